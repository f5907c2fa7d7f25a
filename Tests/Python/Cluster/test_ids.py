"""An id names one job, and unique keys hold, in a whole SQLite cluster.

With the harness's profile, a member has 6 s to reply to the check of an id, and its peers then answer for it. The tests
that count on every reply are marked `timing`. Duplicates arise when a forgotten member returns.
"""

import json
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TRANSIENT, Cluster, error_code, exchange, settled
from live_nodes import job, wait_for

TAKEN = -32004
LATER = "2090-01-01T00:00:00Z"


@pytest.fixture
def cluster(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"))
    cluster.runner("a", cluster.nodes[0])
    cluster.runner("b", cluster.nodes[1])
    return cluster


def codes(node, jobs, **params):
    return [outcome.get("error", {}).get("code") for outcome in node.call("jobs.submit", jobs=jobs, **params)]


def unchecked(node, method, **params):
    """Returns the members that a successful call could not ask."""
    result, names = exchange(node, method, **params)
    assert '"error"' not in json.dumps(result)
    return names


def echo(job_id, runner, payload="", **fields):
    return job(job_id, runner, payload, executor="echo", **fields)


@pytest.mark.timing
def test_a_job_runs_once_although_its_runner_has_moved(cluster, gates):
    n1, n2, n3 = cluster.nodes
    done, running = gates.job("done", "a", held=False), gates.job("running", "a")
    n3.call("job.run", job=done)
    cluster.stop(n1)
    cluster.start(n1)
    assert n3.call("job.run", job=done) == {"success": "done\n"}
    cluster.move("a", n1)
    assert codes(n1, [running]) == [None]
    gates.wait_for_start("running")
    cluster.move("a", n3)
    for node in cluster.nodes:
        assert node.call("job.run", job=done) == {"success": "done\n"}
        assert node.call("job.run", job=done, wait_seconds=60) == {"success": "done\n"}
        assert codes(node, [done, running]) == codes(node, [done, running], atomic=True) == [None, None]
        assert codes(node, [done, running, echo("other", "b")], atomic=True) == [None] * 3
        assert error_code(node, "job.run", job=echo("done", "b")) == TAKEN
        assert error_code(node, "jobs.create", job=echo("running", "a")) == TAKEN
    with ThreadPoolExecutor() as pool:
        result = pool.submit(n2.call, "job.run", job=running)
        gates.open("running")
        assert result.result() == {"success": "running\n"}
    n2.cli("cluster", "drain", "n3", "--wait")
    n2.cli("cluster", "decommission", "n1")
    assert unchecked(n2, "job.run", job=done) is None
    assert gates.starts() == ["done", "running"]


@pytest.mark.timing
def test_a_unique_key_holds_on_former_owners(cluster, gates):
    n1, n2, n3 = cluster.nodes
    key, window, late = {"key": "k"}, {"key": "w", "for": 3600}, {"key": "k", "while": ["queued", "running"]}
    n1.call("job.run", job=echo("old", "a", unique=key))
    n1.call("job.run", job=echo("recent", "a", unique=window))
    cluster.move("a", n2)
    assert codes(n1, [gates.job("holder", "a", unique=key), echo("late", "a", unique=late)], start=False) == [None] * 2
    n1.call("job.start", job_id="holder")
    gates.wait_for_start("holder")
    cluster.move("a", n3)
    jobs = [echo("x", "a", unique=key), echo("y", "a", unique=window), echo("z", "b", unique=key)]
    assert codes(n1, jobs) == [TAKEN, TAKEN, None]
    assert codes(n1, jobs[:1], atomic=True) == [TAKEN]
    assert error_code(n2, "job.start", job_id="late") == error_code(n2, "job.retry", job_id="old") == TAKEN
    n2.call("job.delete", job_id="late")
    gates.open("holder")
    n1.call("job.result", job_id="holder")
    assert codes(n1, jobs[:1]) == [None]


@pytest.mark.timing
def test_concurrent_creators_and_transfers_leave_one_job_per_id(cluster):
    n1, n2, n3 = cluster.nodes

    def decide(node, jobs):
        return wait_for("a decision", lambda: set(TRANSIENT).isdisjoint(found := codes(node, jobs)) and found)

    ids = [f"j{number:03}" for number in range(300)]
    a, b = ([echo(job_id, runner, run_at=LATER) for job_id in ids] for runner in "ab")
    with ThreadPoolExecutor() as pool:
        first, second = pool.map(decide, [n1, n2], [a, b])
        assert all({one, other} == {None, TAKEN} for one, other in zip(first, second, strict=True))
        moves = pool.submit(lambda: [cluster.move(runner, node) for node in (n3, n1, n2) for runner in "ab"])
        while not moves.done():
            for before, now in zip(first + second, codes(n3, a + b), strict=True):
                assert now in (before, *TRANSIENT)
        moves.result()
    assert sorted(found["id"] for found in n3.jobs()) == ids


@pytest.mark.timing
def test_only_the_ids_of_a_silent_member_are_refused_until_it_replies(cluster):
    n1, n2, n3 = cluster.nodes
    cluster.runner("c", n3)
    n3.call("job.run", job=echo("held", "c"))
    n3.process.send_signal(signal.SIGSTOP)
    for node in (n1, n2):
        assert unchecked(node, "jobs.create", job=echo("1", "a")) is None
        assert unchecked(node, "job.run", job=echo("2", "a")) is None
        assert unchecked(node, "jobs.submit", jobs=[echo("3", "a")]) is None
        assert unchecked(node, "jobs.submit", jobs=[echo("4", "a")], atomic=True) is None
        assert error_code(node, "jobs.create", job=echo("1", "b")) == TAKEN
        assert error_code(node, "jobs.create", job=echo("held", "b")) in TRANSIENT
    n3.process.send_signal(signal.SIGCONT)
    wait_for("n3 to be asked again", lambda: error_code(n2, "jobs.create", job=echo("held", "b")) == TAKEN)


@pytest.mark.timing
def test_duplicates_of_an_outage_resolve_to_one_job_and_none_is_lost(cluster, gates):
    n1, n2, n3 = cluster.nodes
    for job_id in ("same", "unstarted", "differs", "running", "queued"):
        n1.call("job.run", job=echo(job_id, "a", "first"))
    assert codes(n1, [echo("moving", "a", "first", run_at=LATER)]) == [None]
    cluster.lose(n1)
    settled(n2, "job.run", job=echo("same", "a", "first"))
    assert unchecked(n2, "jobs.create", job=echo("unstarted", "a", "first")) is None
    n2.call("job.run", job=echo("differs", "b", "second"))
    n2.call("job.run", job=echo("moving", "a", "second"))
    n2.call("runner.update", name="b", concurrency=1)
    assert codes(n2, [gates.job("running", "b")]) == [None]
    gates.wait_for_start("running")

    def results(job_id):
        responses = [node.respond("job.result", {"job_id": job_id, "wait_seconds": 0}) for node in cluster.nodes]
        return {response.get("result", {}).get("success") for response in responses}

    derived = {}

    def listed():
        # A second listing could miss a renamed job, which moves to its runner's owner.
        ids = [found["id"] for found in n3.jobs()]
        derived.update({job_id.split("~")[0]: job_id for job_id in ids if "~" in job_id})
        return sorted(re.sub("~[0-9a-f]{16}$", "~", job_id) for job_id in ids)

    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(n3.call, "job.run", job=echo("queued", "b", "second"))
        wait_for("the job to be queued", lambda: "queued" in listed())
        cluster.start(n1)
        wait_for("the losers to give way", lambda: results("running") == results("queued") == {"first"})
        gates.open("running")
        assert waiter.result() == {"success": "second"}
    expected = "differs differs~ moving moving~ queued queued~ running running~ same unstarted".split()
    wait_for(lambda: f"{listed()} to be settled", lambda: listed() == expected)
    assert sorted([*results("differs"), *results(derived["differs"])]) == ["first", "second"]
    assert results("same") == results("unstarted") == {"first"}
    assert results(derived["running"]) == {"running\n"}
    settled(n1, "job.start", job_id=derived["moving"], now=True)
    assert settled(n1, "job.result", job_id=derived["moving"]) == {"success": "first"}
    events = n3.call("events.list", kinds=["job.moved"])["events"]
    for job_id, new_id in derived.items():
        assert any(event["job"] == job_id and new_id in event["reason"] for event in events)


def test_a_running_duplicate_keeps_its_artifacts(cluster, gates):
    n1, n2, _ = cluster.nodes
    n1.call("job.run", job=echo("running", "a", "first"))
    n1.call("job.run", job=echo("waiting", "a", "first"))
    cluster.lose(n1)
    second = gates.job("running", "b", artifacts=["out"])
    second["payload"] += "; echo kept >out"
    assert codes(n2, [second, echo("waiting", "b", "second", run_at=LATER)]) == [None, None]
    gates.wait_for_start("running")

    def renamed(job_id):
        return any(found["id"].startswith(f"{job_id}~") for found in n2.jobs())

    cluster.start(n1)
    wait_for("the nodes to compare their ids", lambda: renamed("waiting"))
    gates.open("running")
    wait_for("one job to give way", lambda: renamed("running"))
    [kept] = [found for found in n2.jobs(runner="b") if found["id"].startswith("running")]
    assert n2.call("job.result", job_id=kept["id"]) == {"success": "running\n"}
    n2.cli("job", "artifacts", kept["id"])
    assert (n2.sandbox.path / "out").read_text() == "kept\n"


def test_duplicates_with_different_artifacts_are_both_kept(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 2)
    n1, n2 = cluster.nodes
    cluster.runner("a", n1)
    scripts = {"differs": "printf $HERO_NODE >f", "same": "printf same >f"}

    def run_and_export(node):
        for name, script in scripts.items():
            settled(node, "job.run", job=job(name, "a", script, artifacts=["f"]))
        node.cli("store", "export", "--allow-partial", "--output", f"{node.name}.export")

    def contents(node):
        return sorted(node.http("GET", f"/artifacts?job={found['id']}&path=f")[1] for found in node.jobs())

    run_and_export(n1)
    cluster.lose(n1)
    run_and_export(n2)
    cluster.start(n1)
    wait_for("the duplicates to be settled", lambda: contents(n1) == ["n1", "n2", "same"])

    restored = Cluster(sandbox, new_store("sqlite"), 0).add("restored")
    for name in "n1", "n2", "n2":
        restored.cli("store", "import", f"{name}.export", check=False)
    restored.start()
    wait_for("the imported jobs", lambda: restored.is_ready() and contents(restored) == ["n1", "n2", "same"])
    assert "f" in restored.call("job.artifacts", job_id="same")["metadata"]["mtimes"]
