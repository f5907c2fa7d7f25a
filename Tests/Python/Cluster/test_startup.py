"""A node's start under a service manager or in a container."""

import json
import os
import signal
import subprocess
from pathlib import Path

import pytest
from live_nodes import BINARY, PATIENCE, Node, wait_for

AS_PID_1 = ["unshare", "--map-root-user", "--pid", "--kill-child"]


def start_without_database(sandbox, url, prefix=(), warnings=1):
    node = Node(sandbox, BINARY, "n1", {"store": {"postgres": {"url": url}}})
    node.launch(prefix)
    log = sandbox.path / "n1.log"
    wait_for("the warning", lambda: not node.is_ready() and log.read_text().count("waiting for the data") >= warnings)
    return node


def test_node_waits_for_its_database(sandbox, new_store):
    url, replacement = sandbox.path / "url", sandbox.path / "new-url"
    url.write_text(f"host={sandbox.path}")
    # The warning repeats after the time at which other commands give up.
    node = start_without_database(sandbox, f"file:{url}", warnings=2)
    replacement.write_text(new_store("postgres")["postgres"]["url"])
    replacement.rename(url)
    wait_for("the node to be ready", node.is_ready)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_pid_1_stops_during_its_start(sandbox, number):
    if subprocess.call([*AS_PID_1, "true"]):
        pytest.skip("needs user namespaces")
    parent = start_without_database(sandbox, f"host={sandbox.path}", AS_PID_1).process
    os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text()), number)
    assert parent.wait(PATIENCE) == 128 + number


def test_health_follows_the_node(sandbox, gates):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}], "jobs": {"drain_seconds": 600}})
    down = node.cli("health", "--json", check=False)
    assert (down.returncode, json.loads(down.stdout)["ok"]) == (1, False)

    def health(*flags):
        """The command gives a node five seconds."""

        def attempt():
            done = node.cli("health", *flags, check=False)
            return "no response" not in done.stderr and done

        done = wait_for("a response", attempt)
        return done.returncode, done.stdout, done.stderr

    node.start()
    assert health("--ready")[:2] == (0, "ready\n")
    node.call("jobs.create", job=gates.job("held", "r"))
    node.call("job.start", job_id="held")
    gates.wait_for_start("held")
    node.process.terminate()
    wait_for("the drain", lambda: not node.is_ready())
    status, _, error = health("--ready")
    assert status == 1 and "503" in error
    assert health()[:2] == (0, "alive\n")

    gates.open("held")
    assert node.process.wait(PATIENCE) == 0 and "node stopping" in (sandbox.path / "n1.log").read_text()
    assert (node.start().cli("job", "result", "held").stdout, gates.starts()) == ("held\n", ["held"])
    node.stop()
