"""What a job's processes get: arguments, a grace period, and runtimes in the sandbox."""

import os
import shutil

import pytest
from live_nodes import BINARY, Node, Sandbox, job, wait_for

HANDLER = """
import signal, sys, time
def finish(*_):
    time.sleep(0.3)
    print("saved", flush=True)
    sys.exit()
signal.signal(signal.SIGTERM, finish)
print("ready", flush=True)
time.sleep(600)
"""


def idle_children(wrapper):
    """Returns a script that starts 200 processes, and waits until all of them run `sleep`.

    An earlier signal could be lost: a new child still has its shell's handlers, and may be leaving the job's group.
    """
    start = f'for i in $(seq 200); do {wrapper} sleep 600 & idle="$idle $!"; done'
    return start + "; for i in $idle; do until read name </proc/$i/comm && [ $name = sleep ]; do sleep 0.01; done; done"


@pytest.fixture(scope="module", params=["plain", "sandbox"])
def node(request):
    if request.param == "sandbox" and os.geteuid() != 0:
        pytest.skip("needs root")
    executor = {"sandbox": True, "limits": {"cpu_seconds": 60}}
    executors = {"shell": executor, "python": executor} if request.param == "sandbox" else {}
    with Sandbox() as sandbox:
        # A job that a failed test leaves behind must not block those of the other tests.
        jobs, runner = {"kill_grace_seconds": 3600, "slots": 16}, {"name": "r", "concurrency": 16}
        config = {"runners": [runner], "jobs": jobs, "executors": executors}
        node = Node(sandbox, BINARY, "n1", config)
        node.variables["PATH"] = "/usr/bin:/bin"
        yield node.start()


def test_every_process_gets_the_grace_period(node):
    script = 'setsid python3 -c "$CODE" & setsid -f python3 -c "$CODE"; python3 -c "$CODE"; true'
    node.call("jobs.submit", jobs=[job("j", "r", script, env_vars={"CODE": HANDLER})])
    wait_for("three handlers", lambda: node.cli("job", "logs", "j").stdout.count("ready") == 3)
    node.call("job.stop", job_id="j")
    assert node.cli("job", "logs", "--follow", "j", check=False).stdout.count("saved") == 3


@pytest.mark.parametrize(
    "name, payload, others",
    [("session", 'setsid sh -c "$INNER" & wait', ""), ("groups", 'exec sh -c "$INNER"', "setsid")],
)
def test_a_script_does_not_continue_after_a_stop(node, name, payload, others):
    # The idle processes lengthen the time between the signals to the script's command and to the script.
    idle = idle_children(others)
    in_script, in_command = (idle, "true") if name == "session" else ("true", idle)
    inner = f"trap 'echo stopped; exit' TERM; {in_script}; {others} sh -c \"$WORK\"; echo continued"
    variables = {"INNER": inner, "WORK": f"{in_command}; echo ready; exec sleep 600"}
    node.call("jobs.submit", jobs=[job(name, "r", payload, env_vars=variables)])
    wait_for("the command", lambda: "ready" in node.cli("job", "logs", name).stdout)
    node.call("job.stop", job_id=name)
    assert node.cli("job", "logs", "--follow", name, check=False).stdout == "ready\nstopped\n"


@pytest.mark.parametrize("node", ["plain"], indirect=True)
def test_a_child_that_blocks_all_signals_gets_the_stop_before_the_script(node):
    """deploy/hero-container relies on it. The idle children would delay that child's signal."""
    script = f"""
        {idle_children("setsid")}
        setsid env --block-signal sleep 600 &
        trap 'while read -r key value; do [ "$key" != ShdPnd: ] || echo $value; done </proc/$!/status; kill -9 $!' TERM
        until grep -q sleep /proc/$!/comm; do sleep 0.05; done
        echo ready
        wait"""
    node.call("jobs.submit", jobs=[job("witness", "r", script)])
    wait_for("the child", lambda: "ready" in node.cli("job", "logs", "witness").stdout)
    node.call("job.stop", job_id="witness")
    assert node.cli("job", "logs", "--follow", "witness", check=False).stdout == "ready\n0000000000004000\n"


@pytest.mark.parametrize("line", ["/missing/sh -e", "/usr/bin/env missing", "/bin/bash -eu", "/usr/bin/env -S sh -e"])
def test_a_script_gets_its_arguments(node, line):
    script = job(line, "r", f'#!{line}\nprintf "<%s>" "$@"', args=["a b", "-c", ""])
    assert node.call("job.run", job=script) == {"success": "<a b><-c><>"}


@pytest.mark.parametrize(
    ("executor", "payload"),
    [
        ("python", "import ssl, sqlite3; print(42)"),
        ("shell", "perl -E 'say 42'"),
        ("shell", "java -version && keytool -list -cacerts -storepass changeit >/dev/null && echo 42"),
    ],
)
def test_runtimes_work(node, executor, payload):
    assert shutil.which("java"), "install default-jre-headless"
    assert node.call("job.run", job=job(payload, "r", payload, executor=executor)) == {"success": "42\n"}


def test_a_sourced_file_is_guarded_in_each_isolation(node):
    script = 'echo "$LIBRARY" >lib.sh; . ./lib.sh; if has; then echo found; else echo missing; fi'
    variables = {"LIBRARY": "has() { seq 1000000 | grep -q 1; }"}
    assert node.call("job.run", job=job("sourced", "r", script, env_vars=variables), defaults=True) == {
        "success": "found\n"
    }
