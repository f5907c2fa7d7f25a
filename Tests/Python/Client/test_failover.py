"""What is asked again, where, and what is not."""

import contextlib
import logging
import socket
import threading
import time
import unittest
from typing import Any
from unittest import mock

from both import CLIENTS
from cluster import free_port
from fake import FakeNode, Lost

from hero_supervisor import (
    CannotConnect,
    ConnectionLost,
    Job,
    JobFailed,
    NotFinished,
    NotFound,
    OwnerUnreachable,
    TaskResult,
    TimedOut,
    Unauthorized,
    Unavailable,
)
from hero_supervisor._async.transport import AsyncTransport
from hero_supervisor._job_wait import JobWait
from hero_supervisor._sync.transport import Transport


def lost(params: Any) -> Any:
    raise Lost


@contextlib.contextmanager
def silent_endpoint(client):
    """Yields an endpoint that never responds, and the timeouts that were set for it. They are cut short."""
    transport = {"blocking": Transport, "asyncio": AsyncTransport}[client]
    exchange, waits = transport._exchange, []

    def hurried(self, endpoint, body, timeout, deadline):
        if endpoint.port == port:
            waits.append(timeout)
            timeout = 0.01
        return exchange(self, endpoint, body, timeout, deadline)

    with socket.create_server(("127.0.0.1", 0)) as server, mock.patch.object(transport, "_exchange", hurried):
        port = server.getsockname()[1]
        yield f"127.0.0.1:{port}", waits


class FailoverTests(unittest.TestCase):
    def setUp(self) -> None:
        logging.disable(logging.CRITICAL)
        self.addCleanup(logging.disable, logging.NOTSET)

    def test_a_refused_connection_is_followed_by_the_next_node_whatever_the_call(self) -> None:
        for name, make in CLIENTS.items():
            with self.subTest(name), FakeNode({"job.delete": lambda params: None}) as node:
                with make([f"127.0.0.1:{free_port(self)}", node.endpoint], "") as client:
                    client.delete("j")
                    self.assertEqual(node.count("job.delete"), 1)

    def test_without_any_node_it_says_so(self) -> None:
        for name, make in CLIENTS.items():
            with self.subTest(name), make(f"127.0.0.1:{free_port(self)}", "") as client:
                with self.assertRaisesRegex(CannotConnect, "cannot connect to 127.0.0.1:.*refused"):
                    client.run(Job("demo"))

    def test_after_a_loss_only_what_is_safe_is_repeated(self) -> None:
        for name, make in CLIENTS.items():
            methods = {"job.delete": lambda params: None, "list_runners": lambda params: ["demo"]}
            with self.subTest(name), FakeNode(dict.fromkeys(methods, lost)) as first, FakeNode(methods) as second:
                with make([first.endpoint, second.endpoint], "") as client:
                    self.assertEqual(client.list_runners(), ["demo"])
                with make([first.endpoint, second.endpoint], "") as client:
                    with self.assertRaises(ConnectionLost):
                        client.delete("j")
                self.assertEqual(second.count("job.delete"), 0)

    def test_a_silent_node_is_left_with_a_warning_and_not_asked_first_again(self) -> None:
        logging.disable(logging.NOTSET)
        for name, make in CLIENTS.items():
            with self.subTest(name), silent_endpoint(name) as (silent, waits):
                with FakeNode({"list_runners": lambda params: ["demo"]}) as other:
                    with make([silent, other.endpoint], "") as client:
                        with self.assertLogs("hero_supervisor", "WARNING") as logs:
                            self.assertEqual(client.list_runners(), ["demo"])
                        self.assertRegex(logs.output[0], "timed out waiting for 127.0.0.1:.* failing over to 127.0.0.1:")
                        self.assertEqual(client.list_runners(), ["demo"])
                        self.assertEqual(waits, [60])

    def test_a_timeout_ends_a_call(self) -> None:
        for name, make in CLIENTS.items():
            end = threading.Event()
            with self.subTest(name), FakeNode({"job.stop": lambda params, end=end: end.wait(60)}) as silent:
                silent.methods["list_runners"] = lambda params: []
                with make(silent.endpoint, "") as client:
                    client.list_runners()  # Connects, which may take longer than the timeout.
                    self.assertRaises(TimedOut, client.call, "job.stop", {"job_id": "j"}, timeout=1)
                end.set()

    def test_what_nodes_cannot_answer_now_is_asked_again_as_they_say(self) -> None:
        for name, make in CLIENTS.items():
            answers: list[Any] = [
                Unavailable(-32009, "later", {"retry_after_ms": 50}),
                OwnerUnreachable(-32005, "gone"),
            ]

            def busy(params: Any, answers: list[Any] = answers) -> Any:
                if answers:
                    raise answers.pop(0)
                return []

            with self.subTest(name), FakeNode({"list_runners": busy, "job.retry": busy}) as node:
                with make(node.endpoint, "") as client:
                    self.assertEqual(client.list_runners(), [])
                    self.assertEqual(node.count("list_runners"), 3)
                    answers.append(Unavailable(-32009, "later", {"retry_after_ms": 50}))
                    with self.assertRaises(Unavailable) as refusal:
                        client.retry("j")
                    self.assertEqual((refusal.exception.code, refusal.exception.message), (-32009, "later"))
                    self.assertEqual(refusal.exception.data, {"retry_after_ms": 50})

    def test_a_retry_does_without_its_dry_run(self) -> None:
        def refused(params: Any) -> Any:
            raise Unauthorized(-32001, "this key may only change single jobs")

        logging.disable(logging.NOTSET)
        for name, make in CLIENTS.items():
            for dry_run in refused, lost:
                with self.subTest(name), FakeNode({"jobs.retry": dry_run, "job.retry": lambda params: None}) as node:
                    with make(node.endpoint, "") as client:
                        with mock.patch.object(logging.getLogger("hero_supervisor"), "warning") as warning:
                            client.retry("j")
                    self.assertEqual((node.count("job.retry"), warning.call_count), (1, 0))

    def test_a_connection_that_the_node_has_closed_is_not_used_again(self) -> None:
        for name, make in CLIENTS.items():
            with self.subTest(name), FakeNode({"job.delete": lambda params: None}, closes=True) as node:
                with make(node.endpoint, "") as client:
                    client.delete("j")
                    self.assertTrue(node.closed.acquire(timeout=60))
                    client.delete("j")


class WaitTests(unittest.TestCase):
    """`run` asks for the job by its id after a loss, and runs it again only when no node can have it."""

    def setUp(self) -> None:
        logging.disable(logging.CRITICAL)
        self.addCleanup(logging.disable, logging.NOTSET)

    def test_a_run_that_was_lost_is_asked_for_at_the_next_node(self) -> None:
        for name, make in CLIENTS.items():
            with self.subTest(name), FakeNode({"job.run": lost}) as first:
                with FakeNode({"job.result": lambda params: {"success": params["job_id"]}}) as second:
                    with make([first.endpoint, second.endpoint], "") as client:
                        self.assertEqual(client.run(Job("demo", id="j1")), "j1")
                        self.assertEqual(second.count("job.run"), 0)

    def test_a_node_that_hangs_does_not_keep_a_run(self) -> None:
        for name, make in CLIENTS.items():
            with self.subTest(name), silent_endpoint(name) as (silent, waits):
                with FakeNode({"job.result": lambda params: {"success": "done"}}) as second:
                    with make([silent, second.endpoint], "") as client:
                        self.assertEqual(client.run(Job("demo")), "done")
                self.assertEqual(waits, [10 + 60])

    def test_a_result_asks_a_silent_node_briefly_and_once(self) -> None:
        for name, make in CLIENTS.items():
            refusals = [OwnerUnreachable(-32005, "n1 is silent"), Unavailable(-32009, "the runner moves")]

            def result(params: Any, refusals: list[Any] = refusals) -> Any:
                if refusals:
                    raise refusals.pop(0)
                return {"success": "done"}

            with self.subTest(name), silent_endpoint(name) as (silent, waits), FakeNode({"job.result": result}) as node:
                with make([silent, node.endpoint], "") as client:
                    with mock.patch("hero_supervisor._job_wait._PAUSE", 0):
                        self.assertEqual(client.result("j"), "done")
                self.assertEqual(waits, [1 + 60])

    def test_a_poll_for_a_result_passes_a_silent_node(self) -> None:
        for name, make in CLIENTS.items():
            with self.subTest(name), silent_endpoint(name) as (silent, waits):
                with FakeNode({"job.result": lambda params: {"success": "done"}}) as node:
                    with make([silent, node.endpoint], "") as client:
                        self.assertEqual(client.result("j", wait_seconds=0), "done")
                    with make([silent, node.endpoint], "") as client:
                        client.call("job.result", {"job_id": "j", "wait_seconds": 0})
                with make([silent, silent], "") as client, self.assertRaises(TimedOut):
                    client.result("j", wait_seconds=0)
                self.assertEqual(waits, [60] * 4)

    def test_a_task_is_waited_for_if_the_outage_began_first(self) -> None:
        result = mock.Mock(side_effect=[Unavailable(-32009, "starting"), OwnerUnreachable(-32005, ""), {"success": "3"}])
        with FakeNode({"job.result": result}) as node, CLIENTS["blocking"](node.endpoint, "") as client:
            with mock.patch("hero_supervisor._job_wait._PAUSE", 0):
                self.assertEqual(TaskResult(client, "j").result(), 3)

    def test_a_job_that_nobody_has_is_run_again(self) -> None:
        def unknown(params: Any) -> Any:
            raise NotFound(-32002, "no such job")

        for name, make in CLIENTS.items():
            with self.subTest(name), FakeNode({"job.run": lost}) as first:
                with FakeNode({"job.result": unknown, "job.run": lambda params: {"error": "exit status 1"}}) as second:
                    with make([first.endpoint, second.endpoint], "") as client:
                        with self.assertRaises(JobFailed) as failure:
                            client.run(Job("demo", id="j1"))
                        self.assertEqual((failure.exception.reason, failure.exception.job_id), ("exit status 1", "j1"))

    def test_a_job_that_was_seen_and_is_gone_is_not_run_again(self) -> None:
        wait = JobWait("job.run", "j", 2)
        self.assertEqual((wait.after(NotFinished(-32011, ""), 10), wait.method), (0, "job.result"))
        with self.assertRaises(NotFound):
            wait.after(NotFound(-32002, ""), 0)

    def test_a_job_on_a_node_that_is_away_is_waited_for(self) -> None:
        away = OwnerUnreachable(-32005, "n3 has failed", {"nodes": ["n3"]})
        with self.assertRaises(OwnerUnreachable):
            JobWait("job.result", "j", 2).after(away, 0)
        wait = JobWait("job.run", "j", 2)
        wait.after(ConnectionLost(""), 0)
        for _ in range(100):
            self.assertEqual((wait.after(away, 0), wait.method), (1, "job.result"))

    def test_a_refusal_of_all_nodes_stands_when_nobody_has_the_job(self) -> None:
        wait = JobWait("job.run", "j", 2)
        refusal = Unavailable(-32009, "the node stops")
        for method in ("job.result", "job.run", "job.result"):
            wait.after(refusal if method == "job.result" else NotFound(-32002, ""), 0)
            self.assertEqual(wait.method, method)
        with self.assertRaises(Unavailable):
            wait.after(NotFound(-32002, ""), 0)

    def test_without_any_node_it_ends_after_a_while(self) -> None:
        wait = JobWait("job.run", "j", 2)
        for _ in range(10):
            wait.after(ConnectionLost("first") if not wait._rounds else CannotConnect(""), 0)
        with self.assertRaisesRegex(ConnectionLost, "first"):
            wait.after(CannotConnect(""), 0)

    def test_a_wait_has_a_bound_if_one_is_given(self) -> None:
        def unfinished(params: Any) -> Any:
            time.sleep(params["wait_seconds"])
            raise NotFinished(-32011, "not yet", {"status": "running"})

        for name, make in CLIENTS.items():
            with self.subTest(name), FakeNode({"job.result": unfinished}) as node, make(node.endpoint, "") as client:
                with self.assertRaises(NotFinished):
                    client.result("j1", wait_seconds=1)
