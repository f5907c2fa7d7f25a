"""Retention keeps what unfinished jobs, runs and arrays need."""

import json

import pytest
from harness import SHORTEST_DELAYS, Cluster, settled, submit
from live_nodes import job, wait_for


def ids(node):
    return {found["id"] for found in node.jobs()}


def all_ids(node):
    """A list without a slow member's part would look like a deletion."""
    page = wait_for("a whole list", lambda: not (page := settled(node, "jobs.query")).get("unreachable") and page)
    return {found["id"] for found in page["jobs"]}


def unfinished(node):
    return {found["id"] for found in node.jobs() if not found["completed_at"]}


@pytest.mark.parametrize("limit", [{"days": 1e-6}, {"max_jobs": 1}, {"max_bytes": 1}], ids=lambda limit: min(limit))
def test_retention_spares_dependencies_and_the_jobs_of_unfinished_runs_and_arrays(sandbox, store, gates, limit):
    cluster = Cluster(sandbox, store, size=2, config={"retention": limit}, variables=SHORTEST_DELAYS)
    early, late = cluster.nodes
    cluster.runner("early", early, concurrency=1)
    cluster.runner("late", late, concurrency=2)
    early.call("runner.pause", name="early")
    report = sandbox.path / "report"
    steps = {
        "prep": {"runner": "early", "payload": "echo prepared"},
        "leaf": {"runner": "early", "payload": "true", "array": "1-2"},
        "train": {"payload": gates.job("train", "late")["payload"]},
        "report.v1": {"input_from": ["prep", "train"], "payload": f"cat prep/stdout >{report}", "array": "1"},
    }
    (sandbox.path / "steps").write_text(json.dumps({"runner": "late", "sequential": False, "steps": steps}))
    late.cli("job", "submit", "--pipeline", "steps", "--id", "ml.1", "--context", "other")
    late.call("jobs.submit", jobs=[job("user", "late", after=["plain", "ml.1.train"]), job("plain", "early")])
    hold = gates.job("member", "early")["payload"]
    early.call("runner.update", name="early", concurrency=2)
    array = ["job", "submit", "-r", "early", "--id", "a", "--array", "1-2", f"[ $HERO_INDEX = 1 ] || {{ {hold}; }}"]
    late.cli(*array)
    # These arrays span the stores. A node of version 0.5.0 stores no size.
    marks = {"old": {"env_vars": {"HERO_INDEX": "2"}}, "api": {"array_size": 2}}
    submit(late, *[job(f"{name}.2", "late", **mark) for name, mark in marks.items()], start=False)
    submit(late, *[job(name, "early") for name in ("old.1", "api.1", "a.x", "a.1.1", "a1")])
    early.call("runner.resume", name="early")
    for name in "a.1", "old.1", "api.1", "a.x", "a.1.1", "a1":
        wait_for(f"the end of {name}", lambda name=name: name not in unfinished(early))
    for name in "ml.10", "newest":
        early.call("job.run", job=job(name, "early"))
    if "sqlite" in store:
        # A start runs retention too.
        cluster.stop(early)
        cluster.start(early)
    needed = {"ml.1.prep", "ml.1.leaf.1", "ml.1.leaf.2", "plain", "a.1", "old.1", "api.1"}
    wait_for("retention", lambda: not {"ml.10", "a.x", "a.1.1", "a1"} & all_ids(late))
    assert needed <= all_ids(late)
    first = late.call("job.status", job_id="a.1")
    late.cli(*array)
    assert late.call("job.status", job_id="a.1") == first
    assert "max_jobs" not in limit or "newest" in all_ids(late)

    gates.open("member")
    late.call("jobs.start", ids=["old.2", "api.2"])
    wait_for("the end of the arrays", lambda: not {"a.2", "old.2", "api.2"} & unfinished(late))
    gates.open("train")
    wait_for("the end of the run, and retention", lambda: not needed & all_ids(late))
    assert report.read_text() == "prepared\n"


def test_retention_waits_for_a_sqlite_member_that_is_down(sandbox):
    cluster = Cluster(sandbox, {"sqlite": {}}, size=2, config={"retention": {"days": 1e-6}}, variables=SHORTEST_DELAYS)
    node, peer = cluster.nodes
    cluster.runner("early", node)
    cluster.runner("late", peer)
    peer.call("jobs.submit", jobs=[job("user", "late", after=["needed", "missing"])])
    node.call("job.run", job=job("needed", "early"))
    cluster.kill(peer)
    cluster.stop(node)
    cluster.start(node)
    log = sandbox.path / "n1.log"
    seen = len(log.read_text())
    wait_for("retention", lambda: "jobs on n2 may need them" in log.read_text()[seen:] or not ids(node))
    assert ids(node) == {"needed"}
    wait_for("the peer to be forgotten", lambda: node.cli("cluster", "forget", "n2", "-y", check=False).returncode == 0)
    wait_for("retention", lambda: not ids(node))
