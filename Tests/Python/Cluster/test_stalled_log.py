"""The reader of a node's log stops reading."""

import contextlib
import json
import os
import re

from live_nodes import BINARY, Node, job, wait_for


def dropped_lines(node):
    return sum(map(int, re.findall(r"^hero_log_dropped_lines_total (\d+)", node.http("GET", "/metrics")[1], re.M)))


def logged_call(word):
    """A call that changes nothing, and logs a line with the word."""
    return "runner.update", {"name": word, "concurrency": -1}


def overflow_log(node):
    before = dropped_lines(node)

    def has_dropped():
        node.batch([logged_call("x" * 60)] * 500)
        return dropped_lines(node) > before

    wait_for("dropped lines", has_dropped)


def test_a_node_drops_and_counts_lines_instead_of_waiting(sandbox):
    os.mkfifo(sandbox.path / "pipe")
    reader = os.open(sandbox.path / "pipe", os.O_RDONLY | os.O_NONBLOCK)
    sandbox.callback(os.close, reader)
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}], "log": {"format": "json"}})
    node.start(["sh", "-c", 'exec "$@" 2>pipe', "sh"])
    assert dropped_lines(node) == 0
    overflow_log(node)
    assert node.call("job.run", job=job("j", "r", "echo hello")) == {"success": "hello\n"}

    log = bytearray()

    def logs_again():
        node.respond(*logged_call("resumed"))
        with contextlib.suppress(BlockingIOError):
            while chunk := os.read(reader, 1 << 16):
                log.extend(chunk)
        return b"resumed" in log

    wait_for("new lines", logs_again)
    assert all(json.loads(line) for line in log.split(b"\n")[:-1])

    overflow_log(node)
    node.stop()
