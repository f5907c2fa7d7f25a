"""One copy of a service on one machine: isolation, restarts, checks, stops and logs."""

import fcntl
import functools
import os
import signal
import subprocess
import time
from datetime import datetime
from pathlib import Path

import pytest
from harness import SHORT_DELAYS, Cluster, problems
from live_nodes import Sandbox, wait_for
from service_probes import wait_for_state
from test_confinement import ABI

SHELL = {"command": ["/bin/sh", "{payload_file}"], "payload": "file"}
EXECUTORS = {"shell": SHELL, "wrapped": SHELL | {"wrapper": ["env"]}}
if ABI >= 2:
    EXECUTORS["confined"] = SHELL | {"confine": True}
if subprocess.run(["unshare", "-mpnf" if os.geteuid() == 0 else "-rmpnf", "--mount-proc", "true"]).returncode == 0:
    EXECUTORS["sandboxed"] = SHELL | {"sandbox": True}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = {"executors": EXECUTORS, "runners": [{"name": "r", "queue": "r"}]}
        config["secrets"] = {"keys": [os.urandom(32).hex()]}
        yield Cluster(sandbox, sandbox.store("sqlite"), 1, config).nodes[0]


def create(node, name, payload, executor="shell", **fields):
    if executor not in EXECUTORS:
        pytest.skip(f"this machine cannot run {executor} programs")
    node.call("service.create", name=name, runner="r", payload=payload, executor=executor, **fields)


def lines(node, name, stream="stdout"):
    return [line["text"] for line in node.call("service.logs", name=name)["lines"] if line["stream"] == stream]


def output(node, name, count=1):
    wait_for(lambda: f"output: {node.call('service.logs', name=name)}", lambda: len(lines(node, name)) >= count)
    return lines(node, name)


def copy_with(node, name, condition):
    def copies():
        return node.call("service.get", name=name)["copies"]

    return wait_for(lambda: f"a change in {copies()}", lambda: next(filter(condition, copies()), None))


def test_a_copy_is_not_healthy_before_its_program_runs(sandbox):
    program = sandbox.path / "slow"
    program.write_text("#!/bin/sh\nexec sleep 600\n")
    program.chmod(0o755)
    executors = {"shell": SHELL, "slow": {"command": [str(program)]}}
    config = {"executors": executors, "runners": [{"name": "r", "queue": "r"}]}
    node = Cluster(sandbox, sandbox.store("sqlite"), 1, config, SHORT_DELAYS).nodes[0]

    def stalls():
        return [each["cause"] for each in problems(node, "service_unplaced") if each["subject"] == "slow"]

    with program.open() as held:
        # A lease on the file blocks its execution until it is closed. SIGURG, unlike SIGIO, is ignored.
        fcntl.fcntl(held, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(held, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        create_slow = functools.partial(node.call, "service.create", runner="r", payload="x", executor="slow")
        create_slow(name="slow")
        copy_with(node, "slow", lambda copy: copy["uptime_seconds"] is not None)
        node.cli("cluster", "restart", "--local")
        create_slow(name="checked", check={"command": "true", "interval": 1, "timeout": 1, "start_period": 0})
        ended = copy_with(node, "checked", lambda copy: copy["last_error"])
        assert ended["last_error"] == "its program has not started in 6 s"
        (copy,) = node.call("service.get", name="slow")["copies"]
        assert (copy["state"], copy["restarts"]) == ("starting", 0) and copy["uptime_seconds"] < 6
        assert wait_for("the problem", stalls) == ["its program has not been launched on n1 for a minute"]
    copy = copy_with(node, "slow", lambda copy: copy["state"] == "healthy")
    assert copy["pid"] and copy["restarts"] == 0
    wait_for("the recovery", lambda: not stalls())


@pytest.mark.parametrize("executor", ["shell", "wrapped", "confined", "sandboxed"])
def test_directory_and_stop_signal(node, executor):
    payload = 'trap "printf bye; exit" USR1; (echo $(pwd) $HERO_SERVICE $HERO_REPLICA; exec sleep 600) & wait'
    create(node, executor, payload, executor, directory="/usr/share", stop_signal="USR1", stop_grace=10)
    output(node, executor)
    node.call("service.stop", name=executor)
    assert lines(node, executor) == [f"/usr/share {executor} 0", "bye"]


def test_a_directory_does_not_widen_confinement(node):
    (node.data / "private").write_text("leaked\n")
    probe = "! cat private && ! touch planted"
    create(node, "in", f"{probe} && echo denied; sleep 600", "confined", directory=str(node.data), check=probe)
    assert output(node, "in") == ["denied"]
    copy_with(node, "in", lambda copy: copy["state"] == "healthy")


def test_a_directory_is_not_mounted_in_the_sandbox(node):
    create(node, "out", "ls", "sandboxed", directory="/var/log")
    assert "enter the directory" in copy_with(node, "out", lambda copy: copy["last_error"])["last_error"]
    node.call("service.delete", name="out")


def test_a_crash_loop_shows_its_masked_error(node):
    node.call("secret.set", runner="r", name="token", value="correct-horse")
    create(node, "crash", "echo bad $TOKEN >&2; exit 3", secret_env={"TOKEN": "token"})
    assert copy_with(node, "crash", lambda copy: copy["restarts"] >= 2)["last_error"] == "exit status 3: bad ***"
    node.call("service.stop", name="crash")
    assert set(lines(node, "crash", "stderr")) == {"bad ***"}
    assert "exit status 3; restarting in 0.5 s" in lines(node, "crash", "event")


def test_a_killed_or_unhealthy_copy_is_replaced(node):
    broken = node.sandbox.path / "broken"
    check = {"command": f"! cat {broken} 2>/dev/null", "interval": 0.1, "timeout": 60}
    create(node, "web", f"rm -f {broken}; echo $$; exec sleep 600", check=check)
    assert copy_with(node, "web", lambda copy: copy["state"] == "healthy")["memory_bytes"] > 0
    os.kill(int(output(node, "web")[-1]), signal.SIGKILL)
    copy_with(node, "web", lambda copy: copy["restarts"] and copy["state"] == "healthy")
    assert not [event for event in lines(node, "web", "event") if "restarting in" in event]
    broken.write_text("down")
    copy = copy_with(node, "web", lambda copy: copy["restarts"] >= 2)
    assert copy["last_error"].startswith("the check failed 3 times (exit status 1: down)")
    node.call("service.delete", name="web")


def test_a_check_times_out(node):
    check = {"command": "sleep 600", "interval": 0.1, "timeout": 0.1, "start_period": 0}
    create(node, "slow", "sleep 600", check=check)
    assert "timed out after 0.1 s" in copy_with(node, "slow", lambda copy: copy["last_error"])["last_error"]
    node.call("service.delete", name="slow")


def test_a_stop_ends_processes_that_ignore_it(node):
    create(node, "deaf", "trap '' TERM; setsid sleep 600 & echo $$ $!; wait", stop_grace=0.2)
    pids = output(node, "deaf")[0].split()
    node.call("service.stop", name="deaf")
    assert not [pid for pid in pids if Path("/proc", pid).exists()]


def test_a_cursor_returns_every_line_once(node):
    begun = time.time()
    create(node, "many", "seq -f %0200g 3000; yes € | head -n 90000 | tr -d '\\n'; echo; echo end; sleep 600")
    wait_for("the last line", lambda: lines(node, "many")[-1:] == ["end"])
    read, page = [], {"cursor": {node.name: 0}}
    while (page := node.call("service.logs", name="many", cursor=page["cursor"]))["lines"]:
        read += page["lines"]
    texts = [line["text"] for line in read if line["stream"] == "stdout"]
    assert list(map(int, texts[:3000])) == list(range(1, 3001))
    assert "".join(texts[3000:]) == "€" * 90000 + "end"
    assert node.call("service.logs", name="many", tail=2000)["lines"] == read[-2000:]
    assert begun - 1 < datetime.fromisoformat(read[0]["time"]).timestamp() < time.time()


def test_a_tail_that_exceeds_one_response(node):
    create(node, "wide", "seq -f %05000g 300; echo end; sleep 600")
    wait_for("the last line", lambda: lines(node, "wide")[-1:] == ["end"])
    printed = node.cli("service", "logs", "wide", "--tail=251").stdout.splitlines()
    assert [int(line.split()[-1].lstrip("0")) for line in printed[:-1]] == list(range(51, 301))
    assert node.call("service.logs", name="wide", tail=5)["truncated"] == {}
    start = node.call("service.logs", name="wide", tail=251)["truncated"]
    assert node.call("service.logs", name="wide", cursor=start)["lines"][0]["text"].lstrip("0") == "51"


def test_logs_rotate(node):
    create(node, "loud", "exec yes $(seq -f %05000g 1)")
    (directory,) = wait_for("its log", lambda: list(node.data.glob("services/loud-*")))
    wait_for("a fifth file", lambda: any(int(file.stem) > 30 << 20 for file in directory.glob("*.log")))
    node.call("service.stop", name="loud")
    wait_for_state(node, "loud", "stopped")
    assert sum(file.stat().st_size for file in directory.iterdir()) <= 32 << 20
    assert node.call("service.logs", name="loud", cursor={node.name: 0})["skipped_bytes"] > 0
    node.call("service.delete", name="loud")
    wait_for("the log's removal", lambda: not directory.exists())


def test_output_that_cannot_be_written_is_counted(node):
    create(node, "blocked", "sleep 600")
    (obstacle,) = wait_for("its log", lambda: list(node.data.glob("services/blocked-*")))
    node.call("service.stop", name="blocked")
    obstacle.rename(node.sandbox.path / "blocked-log")
    obstacle.touch()
    node.call("service.update", name="blocked", payload="yes $(seq -f %0999g 1) | head -n 20000; sleep 600")
    node.call("service.start", name="blocked")
    total = 20_000_000 + len("starting\n")
    wait_for("the count", lambda: node.call("service.logs", name="blocked")["dropped_bytes"] == total)
    obstacle.unlink()
    node.call("service.stop", name="blocked")
    assert lines(node, "blocked", "event")[0].startswith(f"dropped {total} bytes")
