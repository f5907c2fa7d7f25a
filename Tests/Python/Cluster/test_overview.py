"""Counts, failures, search, schedule outcomes and workers, read through a node that owns only some of the jobs."""

import json

import pytest
from harness import Cluster, error_code
from live_nodes import STORES, Sandbox, job, wait_for

ZERO = dict.fromkeys(["created", "queued", "running", "completed", "failed", "timeout"], 0)
ERRORS = {
    "db1": "exit status 1: starting\nconnection to 10.0.0.1:5432 refused\n",
    "db2": "exit status 1: other text\n/work/abc.payload: connection to 10.0.0.22:5433 refused",
    "db3": "exit status 2: connection to 10.0.0.1:5432 refused",
    "js": "\x1b[31mTypeError\x1b[0m: 100%_é is no function\n    at main.js:1",
}


def submit(node, *jobs):
    assert all("error" not in outcome for outcome in node.call("jobs.submit", jobs=jobs))


def start_with_jobs(sandbox, store):
    cluster = Cluster(sandbox, store, size=2)
    n1, n2 = cluster.nodes
    cluster.is_shared = "postgres" in store
    cluster.runner("a", n1, workers="remote", concurrency=8, lease_seconds=3600)
    cluster.runner("b", n2, workers="remote")
    ends = {name: {"error": error} for name, error in ERRORS.items()}
    ends |= {"slow": {"error": "timed out after 1.0 s", "cause": "timeout"}, "fine": {"success": "refused"}}
    submit(n1, *[job(name, "a", "#!/bin/sh\n\n  make\tall\necho", context_id="c") for name in [*ends, "held"]])
    for leased in n2.call("work.fetch", runner="a", worker="w1", executors=["shell"], max=8):
        if end := ends.get(leased["job"]["id"]):
            n2.call("work.finish", lease=leased["lease"], **end)
    submit(n1, job("task", "b", json.dumps({"task": "app.add", "args": ["x" * 5000, "needle"]}), context_id="c"))
    submit(n1, job("long", "b", "é" * 2000, after=["task"]))
    submit(n2, *[job(f"n{number}", "b") for number in range(1000)])
    key = n2.call("key.create", name="b", scopes=["read"], runners=["b"])["key"]
    cluster.limited = lambda method, **params: n2.respond(method, params, key)
    return cluster


@pytest.fixture(scope="module", params=STORES)
def cluster(request, new_store):
    """For the tests that change no job."""
    with Sandbox() as sandbox:
        yield start_with_jobs(sandbox, new_store(request.param))


def test_overview(cluster):
    overview = cluster.nodes[1].call("jobs.overview")
    assert overview["counts"] == ZERO | {"queued": 1002, "running": 1, "completed": 1, "failed": 4, "timeout": 1}
    assert (overview["capped"], overview["sampled"], "unreachable" in overview) == ([], 5, False)
    assert overview["failures"][0]["count"] == 2
    assert {group["job_id"]: group["reason"] for group in overview["failures"][1:]} == {
        "db3": ERRORS["db3"],
        "js": "TypeError: 100%_é is no function",
        "slow": "timed out after 1.0 s",
    }
    n1 = cluster.nodes[0]
    for group in overview["failures"]:
        assert group["job_id"] in [found["id"] for found in n1.jobs(status=group["status"], search=group["search"])]
    small = n1.call("jobs.overview", sample=2)
    assert (small["sampled"], small["counts"]) == (2, overview["counts"])
    assert small["oldest_wait"]["since"] == n1.call("job.get", job_id="task")["created_at"]
    assert n1.call("jobs.overview", runner="a")["oldest_wait"] is None
    assert "(runner b)" in n1.cli("job", "overview").stdout


def test_counts(cluster):
    n1 = cluster.nodes[0]
    assert n1.cli("job", "count", "--context", "c").stdout.split()[6:] == ["0", "1", "1", "1", "4", "1"]
    for limit, capped in (3, ["failed"]), (4, []):
        for filters in (
            {"context_id": "c"},
            {"runner": "a", "min_attempts": 1},
            {"created_from": "2020-01-01T00:00:00Z"},
        ):
            counted = n1.call("jobs.count", status="failed", limit=limit, **filters)
            assert counted == {"counts": ZERO | {"failed": limit}, "capped": capped}
    assert n1.call("jobs.count", created_before="2020-01-01T00:00:00Z")["counts"] == ZERO


def test_commands(cluster):
    n1, n2 = cluster.nodes
    jobs = {found.pop("id"): found for found in n1.jobs(fields=["command", "after"])}
    assert (jobs["task"], jobs["db1"]) == ({"command": "app.add"}, {"command": "make all echo"})
    assert jobs["long"] == {"command": "é" * 58 + "…", "after": ["task"]}
    assert n2.cli("job", "list", "--search", "needle").stdout.split()[-1] == "app.add"


def test_search(cluster):
    n1, n2 = cluster.nodes
    page = n1.call("jobs.query", search="refused", limit=2)
    assert page["jobs"] == [], "one call examines at most 1,000 jobs"
    pages = []
    while page["next"]:
        page = n2.call("jobs.query", search="refused", limit=2, cursor=page["next"])
        pages.append([found["id"] for found in page["jobs"]])
    assert pages == [["db3", "db2"], ["db1"]]
    for text, ids in {"%_é": ["js"], "hel": ["held"], "REFUSED": [], "d_1": [], "\0": []}.items():
        assert [found["id"] for found in n2.jobs(runner="a", search=text, view="summary")] == ids
    assert n2.jobs(runner="a", search="db", min_attempts=2) == []
    for bad in "", "x" * 1025, 1:
        assert error_code(n1, "jobs.query", search=bad) == -32602
    assert error_code(n1, "jobs.delete", filter={"search": ""}) == -32602


def test_workers(cluster):
    n2 = cluster.nodes[1]
    assert n2.call("work.fetch", runner="a", worker="w2") == []
    rows = [
        [row[key] for key in ("name", "state", "executors", "running")] for row in n2.call("worker.list")["workers"]
    ]
    assert rows == [["w1", "busy", ["shell"], ["held"]], ["w2", "idle", None, []]]
    assert n2.cli("runner", "workers", "a").stdout.split()[6:11] == ["w1", "a", "busy", "shell", "1"]
    assert "n1 (worker w1)" in n2.cli("job", "show", "db1").stdout
    assert error_code(n2, "worker.list", runner="nobody") == -32002


def test_a_limited_key_sees_only_its_runners(cluster):
    overview = cluster.limited("jobs.overview")["result"]
    assert (overview["counts"], overview["failures"]) == (ZERO | {"queued": 1002}, [])
    assert cluster.limited("jobs.count", context_id="c")["result"]["counts"] == ZERO | {"queued": 1}
    assert cluster.limited("jobs.query", context_id="c", search="refused")["result"]["jobs"] == []
    assert cluster.limited("worker.list")["result"] == {"workers": []}


def test_schedule_outcomes(sandbox, store):
    cluster = Cluster(sandbox, store, size=2)
    n1, n2 = cluster.nodes
    cluster.runner("c", n1)
    n2.call("schedule.create", name="s", every_seconds=86400, job={"runner": "c", "payload": "exit 3"})
    earlier = [f"s@2020-01-{day:02}T00:00:00Z" for day in range(1, 23)]
    submit(n1, *[job(name, "c", executor="echo") for name in [*earlier, "s@2021", "S@2021-01-01T00:00:00Z"]])
    last = n2.call("schedule.trigger", name="s")
    n2.call("job.result", job_id=last)
    runs = n2.call("schedule.get", name="s", runs=20)["runs"]
    assert [(run["job_id"], run["outcome"]) for run in runs] == [(last, "failed")] + [
        (name, "completed") for name in earlier[:2:-1]
    ]
    assert n2.cli("schedule", "list").stdout.split()[-1] == "failed"
    assert error_code(n2, "schedule.list", runs=21) == -32602
    wait_for("the outcome's record", lambda: b"failed" in (n2.data / "records").read_bytes())
    n2.call("job.delete", job_id=last)
    assert n2.call("schedule.get", name="s")["last_run"] == runs[0] | {"job_id": None}


def test_a_missing_node_is_named(sandbox, store):
    cluster = start_with_jobs(sandbox, store)
    n1, n2 = cluster.nodes
    n2.call("schedule.create", name="t", every_seconds=1, overlap="skip", job={"runner": "b", "payload": ""})
    wait_for(
        "a skip",
        lambda: (
            [run["outcome"] for run in n2.call("schedule.get", name="t", runs=20)["runs"]][-2:] == ["skipped", "queued"]
        ),
    )
    cluster.kill(n1)
    missing = None if cluster.is_shared else ["n1"]
    assert n2.call("jobs.count", runner="a")["counts"]["failed"] == (4 if cluster.is_shared else 0)
    calls = [
        ("jobs.overview", {"runner": "b"}),
        ("jobs.count", {}),
        ("jobs.query", {"search": "x"}),
        ("schedule.get", {"name": "t"}),
    ]
    assert [response["result"].get("unreachable") for response in n2.batch(calls)] == [missing] * 4
