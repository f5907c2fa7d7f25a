"""examples/javascript-worker with the values that a JavaScript function may return, and through stops and failures."""

import pytest
from harness import Cluster, paused, submit
from live_nodes import KEY, ROOT, job, wait_for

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
    # Nothing listens on the first endpoint.
    endpoints = f"127.0.0.1:{sandbox.port()},{node.address}"
    command = ["node", "--input-type=module", "--eval", PROGRAM]
    sandbox.spawn("worker", command, HERO_ENDPOINTS=endpoints, HERO_SECRET=KEY)
    return node


def ended(node, job_id):
    node.call("job.result", job_id=job_id)
    return node.call("job.get", job_id=job_id)


def test_every_value_ends_its_job_in_one_attempt(node):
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


def test_an_exception_a_timeout_and_a_stop(node, sandbox):
    submit(node, job("stopped", "js", FOREVER))
    wait_for("the start", lambda: "started" in (sandbox.path / "worker.log").read_text())
    node.call("job.stop", job_id="stopped")
    submit(node, job("thrown", "js", "throw new Error('no')", max_attempts=1), job("slow", "js", FOREVER, timeout=1))
    assert [ended(node, job_id)["cause"] for job_id in ("stopped", "slow")] == ["stopped", "timeout"]
    assert ended(node, "thrown")["result"] == {"error": "Error: no"}


def test_a_job_ends_before_its_lease_while_the_node_is_silent(node, sandbox):
    log = sandbox.path / "worker.log"
    first = "signal.onabort = () => console.log(signal.reason); globalThis.again = true; " + FOREVER
    submit(node, job("j", "js", f"if (globalThis.again) return 'done'; {first}"))
    wait_for("the start", lambda: "started" in log.read_text())
    with paused(node.process):
        wait_for("the worker to end the job", lambda: "fenced" in log.read_text())
    assert ended(node, "j")["result"] == {"success": "done"}
