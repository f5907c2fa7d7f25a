"""Stops on the owner, a peer and a worker, and the causes of endings and errors."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import SAFE_LEASE, Cluster, Gates, settled, submit
from live_nodes import BINARY, KEY, STORES, Sandbox, job, wait_for

STOPPED = {"error": "stopped"}


@pytest.fixture(scope="module", params=STORES)
def cluster(request, new_store):
    """Calls go to `entry`, which has no slots."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store(request.param), 0, {"jobs": {"max_waiting_per_caller": 5}})
        cluster.start(cluster.add(), cluster.add(config={"jobs": {"slots": 0}}))
        cluster.owner, cluster.entry = cluster.nodes
        cluster.gates = Gates(sandbox)
        yield cluster


def lease(cluster, name):
    cluster.runner(name, cluster.owner, workers="remote", lease_seconds=3600)
    submit(cluster.entry, job(name, name))
    return cluster.entry.call("work.fetch", runner=name, worker="w", wait_seconds=60)[0]["lease"]


def cause(node, job_id):
    settled(node, "job.result", job_id=job_id)
    found = node.call("job.get", job_id=job_id).get("cause")
    assert node.call("job.history", job_id=job_id)[-1].get("cause") == found
    return found


@pytest.mark.parametrize("workers", ["local", "cluster", "remote"])
def test_a_job_that_exits_0_on_sigterm_is_no_success(cluster, workers):
    node, gates = cluster.entry, cluster.gates
    # A stop reaches a worker with the next renewal of its lease.
    cluster.runner(workers, node if workers == "cluster" else cluster.owner, workers=workers, lease_seconds=SAFE_LEASE)
    if workers == "remote":
        command = [BINARY, "worker", "--runner", workers, "--endpoint", node.address]
        cluster.sandbox.spawn("worker", command, HERO_SECRET=KEY, TMPDIR=str(cluster.sandbox.path))
    submit(node, job(workers, workers, f"trap 'exit 0' TERM; sleep 600 & echo {workers} >>{gates.log}; wait"))
    gates.wait_for_start(workers)
    node.call("job.stop", job_id=workers)
    assert node.call("job.result", job_id=workers) == STOPPED
    assert cause(node, workers) == "stopped"


@pytest.mark.parametrize("name, expected", [("unaware", {"success": "done"}), ("told", STOPPED)])
def test_a_success_counts_only_if_the_stop_has_not_reached_the_job(cluster, name, expected):
    node, token = cluster.entry, lease(cluster, name)
    with ThreadPoolExecutor(1) as pool:
        stop = pool.submit(node.call, "stop_runner", actor_id=name, force=True)
        wait_for("the pending stop", lambda: node.call("get_runner_status", actor_id=name)["state"] == "stopping")
        if name == "told":
            assert node.call("work.renew", leases=[token])[0]["state"] == "stop"
        node.call("work.finish", lease=token, success="done")
        stop.result()
    assert node.call("job.result", job_id=name) == expected


def test_endings_have_a_cause(cluster):
    node = cluster.entry
    cluster.runner("r", cluster.owner)
    submit(node, job("ok", "r", "true"), job("exit", "r", "exit 3"), job("signal", "r", "kill -9 $$"))
    submit(node, job("timeout", "r", "sleep 600", timeout=0.05), job("dependency", "r", after=["exit"]))
    names = ["exit", "signal", "timeout", "dependency"]
    assert [cause(node, name) for name in ["ok", *names]] == [None, *names]
    assert node.call("job.get", job_id="exit")["attempts"][0]["cause"] == "exit"
    submit(node, cluster.gates.job("running", "r"), job("queued", "r"))
    cluster.gates.wait_for_start("running")
    node.call("remove_runner", actor_id="r")
    assert cause(node, "running") == cause(node, "queued") == "runner_removed"

    cluster.runner("moved", cluster.owner)
    submit(node, cluster.gates.job("left-behind", "moved"))
    cluster.gates.wait_for_start("left-behind")
    cluster.move("moved", node)
    node.call("remove_runner", actor_id="moved")
    assert node.call("job.result", job_id="left-behind") == {"error": "its runner moved was removed"}


def test_a_workers_words_do_not_decide_the_cause(cluster):
    cluster.entry.call("work.finish", lease=lease(cluster, "words"), error="stopped")
    assert cause(cluster.entry, "words") == "error"


def test_errors_keep_their_cause_across_a_link(cluster):
    node = cluster.entry
    cluster.runner("idle", cluster.owner, workers="remote")

    def causes(*jobs, **params):
        outcomes = node.call("jobs.submit", jobs=[each | {"caller_id": "full"} for each in jobs], **params)
        return [outcome["error"]["data"]["cause"] for outcome in outcomes if "error" in outcome]

    assert causes(job("first", "idle")) == []
    assert causes(job("new", "idle"), job("first", "idle", "x"), atomic=True) == ["refused_with_others", "duplicate_id"]
    assert causes(*[job(f"many{n}", "idle") for n in range(6)], atomic=True)[0] == "caller_limit"
    assert causes(job("bad", "idle", timeout="never")) == ["invalid_params"]
    assert node.respond("job.get", {"job_id": "none"})["error"]["data"] == {"job": "none", "cause": "not_found"}


def test_a_crash_is_recorded_as_a_loss(sandbox, store, gates):
    cluster = Cluster(sandbox, store, 1)
    [node] = cluster.nodes
    cluster.runner("r", node)
    submit(node, gates.job("j", "r", max_attempts=1))
    gates.wait_for_start("j")
    cursor = node.call("events.list")["cursor"]
    cluster.kill(node)
    cluster.start(node)
    assert cause(node, "j") == "lost"
    events = node.call("events.list", after=cursor, kinds=["job.failed"], wait_seconds=60)["events"]
    assert [event["cause"] for event in events] == ["lost"]
