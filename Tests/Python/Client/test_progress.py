"""Large calls to a node that sends spaces ahead of a slow response."""

import http.server
import json
import logging
import threading
import time
import unittest

import pytest
from both import CLIENTS
from fake import FakeNode

from hero_supervisor import Client, ConnectionLost, NotFound, TimedOut
from hero_supervisor._http import AnswerParser

PATIENCE = 0.5


class SlowHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        node, request = self.server, json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        node.headers.append(self.headers["Hero-Progress"])
        head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
        end = time.monotonic() + node.seconds
        while time.monotonic() < end:
            if self.headers["Hero-Progress"]:
                self.wfile.write(head + b"1\r\n \r\n")
                head = b""
            time.sleep(PATIENCE / 20)
        if node.ending == "silence":
            self.rfile.read(1)
        elif node.ending != "close":
            is_batch = isinstance(request, list)
            responses = [{"id": call["id"], **node.ending} for call in (request if is_batch else [request])]
            body = json.dumps(responses if is_batch else responses[0]).encode()
            self.wfile.write(head + b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body))
            return
        self.close_connection = True


class SlowNode(http.server.ThreadingHTTPServer):
    """Works on each call for `seconds`. `ending` is the response's fields, "silence" or "close"."""

    def __init__(self, test, seconds, ending):
        super().__init__(("127.0.0.1", 0), SlowHandler)
        self.seconds, self.ending, self.headers = seconds, ending, []
        self.endpoint = f"127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)

    def handle_error(self, request, address):
        pass  # Some clients give up.


class ProgressTests(unittest.TestCase):
    def setUp(self):
        logging.disable(logging.CRITICAL)
        self.addCleanup(logging.disable, logging.NOTSET)

    def test_only_bulk_calls_ask_for_progress(self):
        node = SlowNode(self, 0, {"result": 1})
        with Client(node.endpoint, "", patience=60) as client:
            client.call("jobs.submit")
            client.call("job.result")
            client._calls.batch("job.delete", [{}])
            client._calls.batch("job.result", [{}])
        self.assertEqual(node.headers, ["1", None, "1", None])

    @pytest.mark.timing  # The spaces must arrive within the client's patience.
    def test_a_call_that_makes_progress_is_neither_cut_off_nor_repeated(self):
        for name, make in CLIENTS.items():
            node = SlowNode(self, 3 * PATIENCE, {"result": "slow"})
            with self.subTest(name), FakeNode({"jobs.submit": lambda params: "repeated"}) as other:
                with make([node.endpoint, other.endpoint], "", patience=PATIENCE) as client:
                    self.assertEqual(client.call("jobs.submit"), "slow")

    @pytest.mark.timing  # The other node must respond within the client's patience.
    def test_a_node_that_falls_silent_is_left(self):
        for name, make in CLIENTS.items():
            node = SlowNode(self, 0.1, "silence")
            with self.subTest(name), FakeNode({"jobs.submit": lambda params: "repeated"}) as other:
                with make([node.endpoint, other.endpoint], "", patience=PATIENCE) as client:
                    self.assertEqual(client.call("jobs.submit"), "repeated")

    def test_progress_hides_no_failure(self):
        for name, make in CLIENTS.items():
            for seconds, ending, timeout, error in [
                (0.1, {"error": {"code": -32002, "message": "no such job"}}, None, NotFound),
                (0.1, "close", None, ConnectionLost),
                (60, {"result": 1}, 0.5, TimedOut),
            ]:
                with self.subTest(name, error=error), make(SlowNode(self, seconds, ending).endpoint, "") as client:
                    self.assertRaises(error, client.call, "jobs.delete", timeout=timeout)

    def test_a_day_of_spaces_is_no_long_line(self):
        parser = AnswerParser()
        parser.feed(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        for _ in range(86400 // 3):
            self.assertIsNone(parser.feed(b"1\r\n \r\n"))
        answer = parser.feed(b"2\r\n{}\r\n0\r\n\r\n")
        self.assertEqual((json.loads(answer.body), answer.keeps_alive), ({}, True))
