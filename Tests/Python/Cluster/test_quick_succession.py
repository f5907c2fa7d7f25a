"""Calls that follow each other within a second, or meet a node that has just stalled."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from database import outage
from harness import Cluster, exchange, paused, settled, sql, submit
from live_nodes import ENVIRONMENT, KEY, job, postgres_program, wait_for


def run_output(node, name):
    run = node.call("schedule.trigger", name=name)
    assert run.startswith(f"{name}@20") and run.endswith("Z")
    return run, node.call("job.result", job_id=run)


@pytest.mark.parametrize("overlap", ["queue", "replace"])
def test_a_changed_schedule_runs_although_it_was_just_triggered(sandbox, store, gates, overlap):
    [node] = Cluster(sandbox, store, 1, {"runners": [{"name": "r"}]}).nodes
    held = {"runner": "r", "payload": gates.job("held", "r")["payload"]}
    node.call("schedule.create", name="s", cron="@yearly", overlap=overlap, job=held)
    time.sleep(1 - time.time() % 1)
    first = node.call("schedule.trigger", name="s")
    node.call("schedule.update", name="s", job={"runner": "r", "payload": "echo new"})
    second = node.call("schedule.trigger", name="s")
    if overlap == "queue":
        gates.open("held")
    assert node.call("job.result", job_id=second) == {"success": "new\n"}
    assert ("success" in node.call("job.result", job_id=first)) == (overlap == "queue")


def test_a_changed_template_runs_although_it_was_just_triggered(sandbox, store, gates):
    [node] = Cluster(sandbox, store, 1, {"runners": [{"name": "r", "concurrency": 4}]}).nodes
    node.call("template.set", name="t", runner="r", steps={"a": {"payload": gates.job("held", "r")["payload"]}})
    node.call("schedule.create", name="s", cron="@yearly", overlap="allow", template="t")
    time.sleep(1 - time.time() % 1)
    node.call("schedule.trigger", name="s")
    node.call("template.set", name="t", runner="r", steps={"a": {"payload": "echo new"}})
    run, _ = run_output(node, "s")
    assert node.call("job.result", job_id=f"{run}.a") == {"success": "new\n"}


def test_a_trigger_never_returns_a_run_that_has_ended(sandbox, store, gates):
    [node] = Cluster(sandbox, store, 1, {"runners": [{"name": "r"}]}).nodes
    quick = {"runner": "r", "payload": gates.job("quick", "r", held=False)["payload"]}
    node.call("schedule.create", name="s", cron="@yearly", job=quick)
    assert len({run_output(node, "s")[0] for _ in range(3)}) == len(gates.starts()) == 3


# After `limit` seconds a silent peer may be skipped: its check times out or, after a restart, it is declared failed.
@pytest.mark.parametrize("restarts, seconds, limit", [(False, 2, 6), (True, 7, 10)], ids=["slow", "just-restarted"])
def test_a_slow_peer_still_refuses_a_duplicate_id(sandbox, new_store, restarts, seconds, limit):
    cluster = Cluster(sandbox, new_store("sqlite"), 2)
    n1, n2 = cluster.nodes
    cluster.runner("one", n1)
    cluster.runner("two", n2)

    def submit_duplicate(name):
        [outcome] = settled(n2, "jobs.submit", jobs=[job(name, "two", "false")])
        return outcome, time.monotonic()

    for name in "first", "second", "third":
        submit(n1, job(name, "one", "true"))
        if restarts:
            n2.cli("cluster", "restart", "n1")
        begun = time.monotonic()
        with ThreadPoolExecutor() as pool, paused(n1.process):
            duplicate = pool.submit(submit_duplicate, name)
            time.sleep(seconds)
        outcome, ended = duplicate.result()
        if "error" in outcome or ended - begun < limit:
            break
        # A stall has extended the pause beyond the limit, so n2 was right to skip n1.
        wait_for("n1 to be asked again", lambda: not exchange(n2, "jobs.create", job=job("probe", "two"))[1])
        cluster.move("one", n1)
    assert outcome["error"]["code"] == -32004


@pytest.mark.timing  # The node must be paused before its requests time out.
@pytest.mark.parametrize(
    "method, params",
    [("job.status", {"job_id": "old"}), ("jobs.create", {"job": job("new", "r")})],
    ids=["read", "write"],
)
def test_a_stalled_node_does_not_blame_its_database(sandbox, new_store, method, params):
    store = new_store("postgres")
    url = store["postgres"]["url"]
    [node] = Cluster(sandbox, store, 1, {"runners": [{"name": "r"}]}).nodes
    node.call("jobs.create", job=job("old", "r"))

    def await_lock(condition):
        ours = "database = (SELECT oid FROM pg_database WHERE datname = current_database())"
        query = f"SELECT 1 FROM pg_locks WHERE {ours} AND relation = 'hero_jobs'::regclass AND {condition}"
        wait_for(f"a lock with {condition}", lambda: sql(url, query))

    with subprocess.Popen([postgres_program("psql"), "-Xq", url], stdin=subprocess.PIPE, text=True) as session:
        print("BEGIN; LOCK hero_jobs;", file=session.stdin, flush=True)
        await_lock("mode = 'AccessExclusiveLock' AND granted")
        with ThreadPoolExecutor() as pool:
            response = pool.submit(node.respond, method, params)
            await_lock("NOT granted")
            with paused(node.process):
                # The database responds now, and the node reads that after its timeout.
                session.stdin.close()
                time.sleep(6)
    assert "result" in response.result()


def test_following_events_outlasts_a_database_outage(sandbox, gates):
    store = sandbox.store("postgres")
    [node] = Cluster(sandbox, store, 1, {"runners": [{"name": "r"}]}).nodes
    submit(node, gates.job("j", "r"))
    variables = ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    output, errors = sandbox.path / "events.out", sandbox.path / "events.err"
    with output.open("w") as stdout, errors.open("w") as stderr:
        follower = subprocess.Popen([node.binary, "events", "-f"], env=variables, stdout=stdout, stderr=stderr)
    sandbox.callback(follower.wait)
    sandbox.callback(follower.kill)

    wait_for("the job's start", lambda: "job.started" in output.read_text())
    with outage(store):
        wait_for("the warning", errors.read_text)
    gates.open("j")
    wait_for("the job's end", lambda: "job.completed" in output.read_text())
