"""Which processes of a copy get its signals, and what a copy's ends say about its health."""

import json
import os
import signal
import tempfile
from pathlib import Path

import pytest
from harness import SHORTEST_DELAYS, Cluster, error_code
from live_nodes import BINARY, KEY, Node, Sandbox, wait_for
from service_probes import wait_for_state
from test_confinement import ABI
from test_problems import problems
from test_services_copy import EXECUTORS, copy_with, create, lines, output

from hero_supervisor import Client

# Like a prefork server: it lets its child finish a task, and leaves a helper behind.
SERVER = """
import os, signal, subprocess, sys
task = subprocess.Popen(["sh", "-c", "read word; echo finished"], stdin=subprocess.PIPE)
subprocess.Popen(["sleep", "600"], start_new_session=True)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGHUP])
print("up", os.environ["MODE"], *sys.argv[1:], flush=True)
while signal.sigwait([signal.SIGTERM, signal.SIGHUP]) == signal.SIGHUP:
    print("reloaded", flush=True)
task.communicate(b"go")
"""


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        (sandbox.path / "hosts").write_text("first\n")
        config = {"executors": EXECUTORS, "runners": [{"name": "r", "queue": "r"}]}
        yield Cluster(sandbox, sandbox.store("sqlite"), 1, config, SHORTEST_DELAYS).nodes[0]


@pytest.fixture(autouse=True)
def no_service_remains(node):
    yield
    for service in node.call("service.list"):
        node.call("service.delete", name=service["name"])


@pytest.mark.parametrize("executor", ["shell", "wrapped", "confined", "sandboxed"])
def test_only_the_main_process_gets_signals(node, executor):
    payload = 'MODE="a; b" /usr/bin/python3 -c "$SERVER" "$1" 2>&1 # the server\n'
    create(node, "web", payload, executor, args=["x"], env_vars={"SERVER": SERVER}, stop_target="main", stop_grace=600)
    output(node, "web")
    pid = node.call("service.get", name="web")["copies"][0]["pid"]
    assert Path(f"/proc/{pid}/comm").read_text() == "python3\n"
    assert node.cli("service", "signal", "web", "sighup").stdout == f"sent HUP to n1/0 (PID {pid})\n"
    output(node, "web", 2)
    node.call("service.stop", name="web")
    assert lines(node, "web") == ["up a; b x", "reloaded", "finished"]


def test_a_single_program_gets_signals_without_a_stop_target(node):
    create(node, "web", '/usr/bin/python3 -c "$SERVER" x', env_vars={"SERVER": SERVER, "MODE": "m"})
    output(node, "web")
    node.cli("service", "signal", "web", "HUP")
    assert output(node, "web", 2)[1] == "reloaded"


def test_a_shell_gets_no_signal_and_is_warned_of(node):
    created = node.cli("service", "create", "web", "-r", "r", "--stop-target", "main", "cd /; sleep 600")
    assert "still the shell" in created.stderr
    refused = node.cli("service", "signal", "web", "HUP", check=False)
    assert refused.returncode == 4 and "still the shell" in refused.stderr
    (copy,) = node.call("service.get", name="web")["copies"]
    assert copy["restarts"] == 0
    assert node.cli("service", "show", "web").stdout.split()[-1] == str(copy["pid"])


def test_a_signal_needs_the_rights_of_a_change(node):
    create(node, "web", "exec sleep 600", count=2)
    wait_for_state(node, "web")
    for scopes, runner, code in (["user"], "r", -32001), (["user", "register"], "other", -32002):
        key = node.call("key.create", name=runner, scopes=scopes, runners=[runner])["key"]
        assert error_code(node, "service.signal", secret=key, name="web", signal="WINCH") == code
    for params in {}, {"signal": "STOP"}, {"signal": "HUP", "nodes": []}:
        assert error_code(node, "service.signal", name="web", **params) == -32602
    assert error_code(node, "service.signal", name="web", signal="WINCH", replica=2) == -32003
    with Client(node.address, KEY) as client:
        result = client.signal_service("web", "WINCH", nodes=["n1", "n9"], replica=1)
    assert [copy["replica"] for copy in result["signalled"]] == [1]
    assert [copy["node"] for copy in result["failed"]] == ["n9"]


def test_kills_are_a_problem_but_recycling_is_none(node):
    create(node, "killed", "echo out of luck >&2; sleep 2; kill -9 $$")
    create(node, "recycled", "trap 'exit 0' USR1; echo $$; sleep 600 & wait")
    for restarts in range(3):
        pid = output(node, "recycled", restarts + 1)[-1]
        copy_with(node, "recycled", lambda copy, pid=pid: (copy["state"], copy["pid"]) == ("healthy", int(pid)))
        os.kill(int(pid), signal.SIGUSR1)
    assert "out of luck" in wait_for("the problem", lambda: problems(node).get(("service_failing", "killed")))["cause"]
    wait_for_state(node, "killed", "failing")
    copy_with(node, "recycled", lambda copy: (copy["restarts"], copy["state"]) == (3, "healthy"))
    assert node.call("service.get", name="recycled")["state"] == "running"
    exits = [line for line in (node.sandbox.path / "n1.log").read_text().splitlines() if "service copy exited" in line]
    assert len([line for line in exits if "recycled" in line]) == 3


def test_an_early_exit_names_its_likely_causes(node):
    create(node, "daemon", "sleep 600 &", check="false")
    error = copy_with(node, "daemon", lambda copy: copy["last_error"])["last_error"]
    assert error.startswith("exit status 0") and "foreground" in error and "standard input" in error


def test_a_crash_within_the_healthy_time_halts_a_change(node):
    node.cli("service", "create", "web", "-r", "r", "--count", "2", "exec sleep 600")
    node.cli("service", "update", "web", "--healthy-after", "10m", "--no-wait")
    assert node.call("service.restart", name="web")["revision"] == 2
    os.kill(
        copy_with(node, "web", lambda copy: (copy["revision"], copy["state"]) == (2, "healthy"))["pid"], signal.SIGKILL
    )
    assert [copy["revision"] for copy in wait_for_state(node, "web", "halted")["copies"]] == [2, 1]
    file = {
        "name": "f",
        "services": [{"name": "web", "runner": "r", "payload": "exec sleep 601", "healthy_after": 0.2}],
    }
    (node.sandbox.path / "hero.yaml").write_text(json.dumps(file))
    assert "web is running" in node.cli("apply", "-f", "hero.yaml").stdout


@pytest.mark.skipif(ABI < 6, reason="needs Landlock")
def test_a_confined_check_says_why_it_cannot_signal(node):
    create(
        node,
        "web",
        "echo $$ >pid; exec sleep 600",
        "confined",
        check={"command": "kill -0 $(cat pid)", "start_period": 600},
    )
    wait_for("the advice", lambda: any("test -d /proc/PID" in line for line in lines(node, "web", "event")))
    node.call("service.update", name="web", check="test -d /proc/$(cat pid)")
    wait_for_state(node, "web")


def test_a_replaced_file_that_a_copy_cannot_open_is_a_problem(node):
    hosts = node.sandbox.path / "hosts"
    create(node, "web", f"while cat {hosts} >/dev/null; do sleep 0.1; done; echo lost; exec sleep 600", "confined")
    wait_for_state(node, "web")

    def replace_and_look():
        # Repeated, since the node lists the directory only after the start.
        hosts.with_suffix(".new").write_text("second\n")
        hosts.with_suffix(".new").replace(hosts)
        return [row for row in node.call("cluster.problems")["problems"] if row["kind"] == "service_access_lost"]

    (found,) = wait_for("the problem", replace_and_look)
    assert str(hosts) in found["cause"] and "service restart web" in found["remedy"]
    assert output(node, "web") == ["lost"]
    node.cli("service", "restart", "web")
    wait_for("its end", lambda: "service_access_lost" not in str(node.call("cluster.problems")))


@pytest.mark.skipif(ABI < 2, reason="needs Landlock")
def test_a_private_file_in_etc_is_warned_of(node, sandbox):
    warning = "a private file is below /etc"
    assert warning not in (node.sandbox.path / "n1.log").read_text()
    Node(sandbox, BINARY, "etc", {"jobs": {"confine": True, "private_paths": ["/etc/shells"]}}).start()
    # In a container, /etc/hosts is a mount point and cannot be replaced.
    is_replaceable = Path("/etc").stat().st_dev == Path("/etc/hosts").stat().st_dev
    assert (warning in (sandbox.path / "etc.log").read_text()) == is_replaceable


def test_a_new_directory_that_a_copy_cannot_open_is_named(node):
    create(node, "web", "exec sleep 600", "confined")
    wait_for_state(node, "web")

    def deploy_and_look():
        # Repeated, since the node lists the directory only after the start.
        tempfile.mkdtemp(prefix="release-", dir=node.sandbox.path)
        return f"{node.sandbox.path}/release-" in node.cli("service", "show", "web").stderr

    wait_for("the warning", deploy_and_look)
    assert "service_access_lost" not in str(node.call("cluster.problems"))
    node.cli("service", "restart", "web")
    assert "release-" not in node.cli("service", "show", "web").stderr
