"""The file `records`: the cost of a change, and crashes."""

import contextlib
import http.client
import itertools
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from live_nodes import BINARY, Node, wait_for


def create(node, name):
    node.call("schedule.create", name=name, cron="@yearly", job={"runner": "r", "payload": "x" * 500})


def written(node):
    return int(re.search(r"wchar: (\d+)", Path(f"/proc/{node.process.pid}/io").read_text())[1])


def test_a_change_writes_its_own_size_and_survives_a_crash(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
    before, acknowledged = written(node), {f"s{number}" for number in range(100)}
    for name in acknowledged:
        create(node, name)
    # This includes the responses and the log.
    assert written(node) - before < 15 * (node.data / "records").stat().st_size

    def create_until_killed(prefix):
        with contextlib.suppress(OSError, http.client.HTTPException):
            for number in itertools.count():
                create(node, f"{prefix}-{number}")
                acknowledged.add(f"{prefix}-{number}")

    for crash in range(2):
        wanted = len(acknowledged) + 20
        with ThreadPoolExecutor() as pool:
            pool.map(create_until_killed, [f"{writer}{crash}" for writer in "abc"])
            try:
                wait_for("more schedules", lambda wanted=wanted: len(acknowledged) > wanted)
            finally:
                node.process.kill()
        node.process.wait()
        assert acknowledged <= {schedule["name"] for schedule in node.start().call("schedule.list")}
