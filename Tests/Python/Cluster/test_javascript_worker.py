"""examples/javascript-worker with the values that a JavaScript function may return, and through stops and failures."""

import json
import shutil
import signal
import time

import pytest
from harness import Cluster, paused, submit
from live_nodes import KEY, ROOT, job, wait_for
from test_confinement import configure
from test_join import Machine

# Each payload is the body of the job's function.
PROGRAM = f"""
import {{ serve }} from "{ROOT}/examples/javascript-worker/worker.mjs";
import {{ setTimeout as sleep }} from "node:timers/promises";
await serve("js", (job, signal) => new Function("sleep", "signal", job.payload)(sleep, signal));
"""
FOREVER = "console.log('started'); return sleep(1e9, null, { signal })"


@pytest.fixture
def node(sandbox, new_store):
    [node] = Cluster(sandbox, new_store("sqlite"), size=1).nodes
    node.call("register_runner", name="js", queue="js")
    node.call("runner.update", name="js", workers="remote", max_attempts=3, retry_on=["failed"], lease_seconds=15)
    return node


@pytest.fixture
def worker(sandbox, node):
    # Nothing listens on the first endpoint.
    endpoints = f"127.0.0.1:{sandbox.port()},{node.address}"
    command = ["node", "--input-type=module", "--eval", PROGRAM]
    return sandbox.spawn("worker", command, HERO_ENDPOINTS=endpoints, HERO_SECRET=KEY)


def wait_for_log(sandbox, text):
    wait_for(f"{text!r} in the worker's log", lambda: text in (sandbox.path / "worker.log").read_text())


def ended(node, job_id):
    node.call("job.result", job_id=job_id)
    return node.call("job.get", job_id=job_id)


def test_every_value_ends_its_job_in_one_attempt(node, worker):
    results = {"": "", "return {a: 1}": '{"a":1}', "return 0": "0", "return '😀'": "😀", "return sleep(50, 'x')": "x"}
    refused = ["return '😀'.slice(0, 1)", "return 'x'.repeat(11 * 2 ** 20)", "throw '😀'.slice(0, 1)"]
    for number, payload in enumerate([*results, *refused]):
        submit(node, job(f"j{number}", "js", payload, timeout=365 * 86400))
        found = ended(node, f"j{number}")
        assert found["attempt"] == 1, found
        if payload in results:
            assert found["result"] == {"success": results[payload]}
        else:
            assert found["result"]["error"].startswith("cannot report the outcome: "), found


def test_an_exception_a_timeout_and_a_stop(node, worker, sandbox):
    submit(node, job("stopped", "js", FOREVER))
    wait_for_log(sandbox, "started")
    node.call("job.stop", job_id="stopped")
    submit(node, job("thrown", "js", "throw new Error('no')", max_attempts=1), job("slow", "js", FOREVER, timeout=1))
    assert [ended(node, job_id)["cause"] for job_id in ("stopped", "slow")] == ["stopped", "timeout"]
    assert ended(node, "thrown")["result"] == {"error": "Error: no"}


def test_a_job_ends_before_its_lease_while_the_node_is_silent(node, worker, sandbox):
    log = sandbox.path / "worker.log"
    first = "signal.onabort = () => console.log(signal.reason); globalThis.again = true; " + FOREVER
    submit(node, job("j", "js", f"if (globalThis.again) return 'done'; {first}"))
    wait_for("the start", lambda: "started" in log.read_text())
    with paused(node.process):
        wait_for("the worker to end the job", lambda: "fenced" in log.read_text())
    assert ended(node, "j")["result"] == {"success": "done"}


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_lets_the_job_finish(node, worker, sandbox, number):
    until_signal = f"new Promise((resolve) => {{ process.once('{number.name}', resolve); console.log('started') }})"
    submit(node, job("first", "js", f"return {until_signal}.then(() => sleep(50, 'done', {{ signal }}))"))
    wait_for_log(sandbox, "started")
    submit(node, job("second", "js", ""))
    worker.send_signal(number)
    assert worker.wait(60) == 0
    assert ended(node, "first")["result"] == {"success": "done"}
    assert node.call("job.get", job_id="second")["status"] == "queued"


@pytest.mark.parametrize(("max_attempts", "expected"), [(3, ("queued", 0)), (1, ("failed", 1))])
def test_a_second_signal_releases_the_job_as_started(node, worker, sandbox, max_attempts, expected):
    submit(node, job("j", "js", FOREVER, max_attempts=max_attempts))
    wait_for_log(sandbox, "started")
    worker.terminate()
    wait_for_log(sandbox, "worker stopping")
    worker.terminate()
    assert worker.wait(60) == 0
    found = node.call("job.get", job_id="j")
    assert (found["status"], found["attempt"]) == expected


def test_an_idle_worker_does_not_wait_for_its_poll(node, worker):
    wait_for("the poll", lambda: node.call("worker.list")["workers"])
    worker.terminate()
    assert worker.wait(10) == 0


def test_a_job_that_arrives_with_the_signal_is_not_lost(node, worker):
    wait_for("the poll", lambda: node.call("worker.list")["workers"])
    with paused(worker):
        submit(node, job("j", "js", ""))
        wait_for("the lease", lambda: node.call("job.get", job_id="j")["status"] == "running")
        worker.terminate()
    assert worker.wait(60) == 0
    found = node.call("job.get", job_id="j")
    assert (found["status"], found["attempt"]) in [("queued", 0), ("completed", 1)]


@pytest.mark.parametrize("needs_client_certificate", [False, True])
def test_the_readme_commands_after_cluster_init(sandbox, needs_client_certificate):
    directory = shutil.copytree(ROOT / "examples/javascript-worker", sandbox.path / "example")
    node = Machine(sandbox, "n1")
    node.init()
    if needs_client_certificate:
        tls = json.loads((node.data / "node.json").read_text())["api"]["tls"]
        configure(node, api={"tls": tls | {"client_ca": str(node.data / "ca.pem")}})
    node.launch()
    wait_for("the node", lambda: "node ready" in node.log)
    node.run("runner", "register", "words", "--workers", "remote")
    command = f"{shutil.which('node')} words.mjs"
    node.run("service", "create", "words", "--runner", "words", "--worker", "--directory", str(directory), command)
    assert node.run("run", "--runner", "words", "one two three").strip() == '{"words":3}'
    since = time.monotonic()
    node.run("service", "stop", "words")
    wait_for("the stop", lambda: "service words: stopped" in node.run("runner", "status", "words"))
    assert time.monotonic() - since < 9, "the poll over TLS has lasted until the end of stop_grace"
