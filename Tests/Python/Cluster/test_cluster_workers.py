"""Runners with `workers: "cluster"`, the slots of nodes, and planned stops."""

import json
import os
import random
import signal

import pytest
from harness import QUICK_DETECTION, Cluster, settled, submit
from live_nodes import BINARY, KEY, PATIENCE, job, wait_for

SQLITE = {"sqlite": {}}


def start(sandbox, store, *slots, config=None, **settings):
    """Starts a node for each number of slots. The first owns the runner "r", whose leases outlast any test."""
    cluster = Cluster(sandbox, store, 0, {"jobs": {"drain_seconds": 0, "kill_grace_seconds": 60}} | (config or {}))
    cluster.start(*[cluster.add(config={"jobs": {"slots": count}}) for count in slots])
    cluster.runner("r", cluster.nodes[0], **{"workers": "cluster", "lease_seconds": 3600} | settings)
    return cluster, *cluster.nodes


def get(node, job_id):
    return settled(node, "job.get", job_id=job_id)


def result(node, job_id):
    return settled(node, "job.result", job_id=job_id)


def executors_of(node, job_id):
    return [attempt["node"] for attempt in get(node, job_id)["attempts"]]


def exclusive(gates, job_id, script, runner="r", **fields):
    """A job that logs "overlap" if another of its attempts is alive."""
    lock = f"exec 9>{gates.path}/{job_id}.lock; flock -n 9 || echo overlap >>{gates.log}"
    return job(job_id, runner, f"{lock}; echo {job_id} >>{gates.log}; {script}", **fields)


def test_each_node_adds_its_slots(sandbox, gates):
    cluster, n1, n2 = start(sandbox, SQLITE, 1, 2)
    ids = [f"j{n}" for n in range(6)]
    submit(n2, *[gates.job(job_id, "r") for job_id in ids])
    wait_for("three jobs", lambda: sorted(gates.starts()) == ids[:3])
    assert get(n1, "j3")["waiting"].startswith("waiting for capacity")
    cluster.start(cluster.add(config={"jobs": {"slots": 2}}))
    wait_for("five jobs", lambda: sorted(gates.starts()) == ids[:5])
    assert [executors_of(n1, job_id) for job_id in ids] == [["n1"], ["n2"], ["n2"], ["n3"], ["n3"], []]

    def top():
        rows = json.loads(n1.cli("cluster", "top", "--json").stdout)
        return {row["node"]: (row["running"], row["slots"]) for row in rows}

    wait_for("full nodes", lambda: top() == {"n1": (1, 1), "n2": (2, 2), "n3": (2, 2)})
    assert {"hero_slots 2", "hero_slots_used 2"} <= set(n2.http("GET", "/metrics")[1].splitlines())
    gates.open(*ids)
    assert [result(n1, job_id) for job_id in ids] == [{"success": f"{job_id}\n"} for job_id in ids]
    wait_for("idle nodes", lambda: top() == {"n1": (0, 1), "n2": (0, 2), "n3": (0, 2)})
    cluster.stop(*cluster.nodes)


def test_a_job_on_a_peer_behaves_like_a_local_one(sandbox, store, gates):
    _, n1, n2 = start(sandbox, store, 0, 4)

    def logs(job_id, **params):
        return n1.call("job.logs", job_id=job_id, **params)["data"]

    retry = dict(retry_on=["failed"], max_attempts=2, backoff={"seconds": 0.01})
    submit(
        n1,
        job("ok", "r", "echo $HERO_NODE; echo note >&2"),
        job("bad", "r", "echo why >&2; exit 3", **retry),
        job("slow", "r", "sleep 600", timeout=0.1),
        job("live", "r", "echo early; sleep 600"),
        job("large", "r", "seq 50000"),
    )
    assert (result(n1, "ok"), logs("ok", stream="stderr")) == ({"success": "n2\n"}, "note\n")
    assert result(n1, "bad") == {"error": "exit status 3: why"}
    assert [logs("bad", stream="stderr", attempt=n) for n in (1, 2)] == ["why\n"] * 2
    assert (result(n1, "slow"), get(n1, "slow")["status"]) == ({"error": "timed out after 0.1 s"}, "timeout")
    assert result(n1, "large")["success"] == "".join(f"{n}\n" for n in range(1, 50001))
    assert logs("large", tail=1) == "50000\n"
    wait_for("live output", lambda: logs("live") == "early\n")
    n2.call("job.stop", job_id="live")
    assert (result(n1, "live"), logs("live")) == ({"error": "stopped"}, "early\n")

    # A limit by key, and then the runner's concurrency, each allow one job at a time.
    for prefix, fields in ("key", {"limit": {"key": "k", "concurrency": 1}}), ("runner", {}):
        ids = [f"{prefix}{n}" for n in range(6)]
        script = f"echo $HERO_JOB_ID >>{gates.log}; sleep 0.02; echo $HERO_JOB_ID >>{gates.log}"
        submit(n1, *[job(job_id, "r", script, **fields) for job_id in ids])
        result(n1, ids[-1])
        assert gates.starts(prefix) == sorted(ids * 2)
        n1.call("runner.update", name="r", concurrency=1)


def test_only_nodes_with_the_labels_and_the_executor_get_a_job(sandbox):
    cluster, n1, _ = start(sandbox, SQLITE, 2, 2)
    cluster.runner("gpu", n1, workers="cluster", require=["gpu"])
    submit(n1, job("labelled", "gpu", executor="echo"), job("special", "r", "x", executor="cat"), job("plain", "r"))
    assert result(n1, "plain") == {"success": ""}
    assert "labels gpu" in get(n1, "labelled")["waiting"]
    assert 'executor "cat"' in get(n1, "special")["waiting"]
    cluster.start(cluster.add(config={"cluster": {"labels": ["gpu"]}, "executors": {"cat": {"command": ["cat"]}}}))
    assert [result(n1, "labelled"), result(n1, "special")] == [{"success": ""}, {"success": "x"}]
    assert executors_of(n1, "labelled") == executors_of(n1, "special") == ["n3"]
    assert {status["node"] for status in n1.call("get_all_runner_status")} == {"n1"}


def test_runners_of_several_owners_share_a_node(sandbox, gates):
    cluster, n1, n2, n3 = start(sandbox, SQLITE, 0, 0, 3)
    cluster.runner("s", n2, workers="cluster")
    cluster.runner("t", n3, concurrency=10)
    submit(n1, *[gates.job(f"r{n}", "r") for n in range(30)])
    wait_for("a full node", lambda: len(gates.starts()) == 3)
    submit(n1, *[gates.job(f"{runner}0", runner) for runner in "st"])
    assert get(n1, "t0")["waiting"].startswith("waiting for capacity: node n3")
    assert len(gates.starts()) == 3
    # One slot is freed at a time, so that the jobs of r cannot run out while another owner is slow to fill its slot.
    for n in range(22):
        gates.open(f"r{n}")
        wait_for("the next job", lambda n=n: len(gates.starts()) == n + 4)
        if {"s0", "t0"} <= set(gates.starts()):
            return
    pytest.fail(f"r kept the slots: {gates.starts()}")


def test_the_death_of_a_node_ends_its_leases(sandbox, store, gates):
    cluster, n1, n2 = start(sandbox, store, 0, 2)
    submit(n1, gates.job("again", "r"), gates.job("once", "r", max_attempts=1))
    wait_for("both jobs", lambda: len(gates.starts()) == 2)
    cluster.kill(n2)
    assert result(n1, "once") == {"error": "its node n2 was lost while it ran (attempt 1 of 1)"}
    cluster.start(n2)
    gates.wait_for_start("again", 2)
    # The owner never sees this restart as a failure.
    n1.process.send_signal(signal.SIGSTOP)
    cluster.kill(n2)
    n2.launch()
    wait_for("the API", lambda: n2.cli("rpc", "rpc.discover", check=False).returncode == 0)
    n1.process.send_signal(signal.SIGCONT)
    gates.wait_for_start("again", 3)


@pytest.mark.timing
def test_a_silent_node_keeps_its_job_until_the_lease_ends(sandbox, gates):
    cluster, n1, n2 = start(sandbox, SQLITE, 0, 1, config=QUICK_DETECTION, lease_seconds=3, max_attempts=100)
    submit(n1, exclusive(gates, "j", "[ $HERO_NODE = n3 ] || sleep 600"))
    gates.wait_for_start("j")
    cluster.start(cluster.add())
    n2.process.send_signal(signal.SIGSTOP)
    assert result(n1, "j") == {"success": ""}
    assert gates.starts("overlap") == []


def test_a_job_survives_the_death_of_its_owner(sandbox, store, gates):
    cluster, n1, n2 = start(sandbox, store, 0, 2)
    submit(n1, gates.job("kept", "r"), gates.job("stopped", "r"))
    wait_for("both jobs", lambda: len(gates.starts()) == 2)
    cluster.kill(n1)
    gates.open("kept")
    if "sqlite" in store:
        cluster.start(n1)
    assert result(n2, "kept") == {"success": "kept\n"}
    settled(n2, "job.stop", job_id="stopped")
    wait_for("free slots", lambda: all(node["used"] == 0 for node in n2.call("cluster.slots")))
    assert sorted(gates.starts()) == ["kept", "stopped"]


@pytest.mark.parametrize("workers", ["local", "cluster"])
def test_planned_stops_use_up_no_attempts(sandbox, store, gates, workers):
    cluster, n1, n2 = start(sandbox, store, 2 * (workers == "local"), 2, workers=workers, concurrency=2, max_attempts=2)
    submit(n1, gates.job("long", "r"), gates.job("once", "r", max_attempts=1))
    gates.wait_for_start("once")
    for starts in range(1, 5):
        gates.wait_for_start("long", starts)
        node = n1 if executors_of(n1, "long")[-1] == "n1" else n2
        (cluster.stop if starts <= 2 else cluster.kill)(node)
        cluster.start(node)
    assert result(n1, "long")["error"].endswith("(attempt 2 of 2)")
    assert (result(n1, "once"), gates.starts("once")) == ({"error": "the node was stopped"}, ["once"])


def test_a_worker_awaits_its_runner_and_interrupts_like_a_node(sandbox, gates):
    _, n1 = start(sandbox, SQLITE, 0, workers="remote")
    command = [BINARY, "worker", "--runner", "r", "--name", "w", "--concurrency", "2", "--endpoint", n1.address]
    worker = sandbox.spawn("worker", command, HERO_SECRET=KEY, TMPDIR=str(sandbox.path))
    submit(n1, *[job(f"j{n}", "r", f"echo {n} $HERO_NODE $HERO_RUNNER") for n in range(5)])
    assert [result(n1, f"j{n}") for n in range(5)] == [{"success": f"{n} w r\n"} for n in range(5)]
    [directory] = sandbox.path.glob("hero-worker-*")
    n1.call("remove_runner", actor_id="r")
    wait_for("the worker to miss its runner", lambda: "No runner" in (sandbox.path / "worker.log").read_text())
    n1.call("register_runner", name="r", queue="r", workers="remote", concurrency=2)
    submit(n1, gates.job("long", "r"), gates.job("once", "r", max_attempts=1))
    wait_for("both jobs", lambda: len(gates.starts()) == 2)
    worker.terminate()
    wait_for("the first signal", lambda: "worker stopping" in (sandbox.path / "worker.log").read_text())
    worker.terminate()
    assert result(n1, "once") == {"error": "the worker was stopped"}
    wait_for("the other job to be requeued", lambda: get(n1, "long")["status"] == "queued")
    assert worker.wait(PATIENCE) == 0 and not directory.exists()


@pytest.mark.timing
def test_chaos(sandbox, store, gates):
    """Owners and executing nodes die, stop and change. Every job completes, and none runs beside itself."""
    dice = random.Random(os.environ.get("HERO_SEED", "1"))
    cluster, n1, *_ = start(sandbox, store, 2, 2, 2, config=QUICK_DETECTION, lease_seconds=4, max_attempts=1000)
    ids = []
    for _ in range(int(os.environ.get("HERO_ROUNDS", 4))):
        batch = [f"j{len(ids) + n}" for n in range(10)]
        ids += batch
        for job_id in batch:
            settled(n1, "jobs.create", job=exclusive(gates, job_id, f"sleep {dice.random() / 4:.2f}"))
            settled(n1, "job.start", job_id=job_id)
        gates.wait_for_start(dice.choice(batch))
        dice.choice([cluster.kill, cluster.kill, cluster.stop])(node := dice.choice(cluster.nodes))
        cluster.start(node)
        cluster.move("r", dice.choice(cluster.nodes))
    for job_id in ids:
        assert result(n1, job_id) == {"success": ""}
        assert 1 <= gates.starts().count(job_id) <= get(n1, job_id)["attempt"]
    assert gates.starts("overlap") == []
    wait_for("free slots", lambda: [node["used"] for node in n1.call("cluster.slots")] == [0, 0, 0])
