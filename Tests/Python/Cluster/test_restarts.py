"""What happens to one node leaves the work of the others alone."""

import shutil
import signal
from pathlib import Path

import pytest
from harness import Cluster, paused, settled, sql
from live_nodes import BINARY, KEY, PATIENCE, STORES, job, wait_for
from test_cluster_workers import SQLITE, get, result, start, submit


def logs(node, job_id):
    return settled(node, "job.logs", job_id=job_id, stream="stderr", tail=1)


def test_jobs_on_peers_and_workers_outlive_their_owners(sandbox, store, gates):
    cluster = Cluster(sandbox, store, 0, {"jobs": {"drain_seconds": 0, "max_output_bytes": 4 << 20}})
    cluster.start(*[cluster.add(config={"jobs": {"slots": count}}) for count in (0, 0, 8)])
    n1, n2, n3 = cluster.nodes
    cluster.runner("peer", n1, workers="cluster", concurrency=2, lease_seconds=3600)
    cluster.runner("far", n1, workers="remote", concurrency=2, lease_seconds=3600)
    command = [BINARY, "worker", "--runner", "far", "--concurrency", "8"]
    endpoints = ",".join(node.address for node in cluster.nodes)
    sandbox.spawn("worker", command, HERO_SECRET=KEY, HERO_ENDPOINTS=endpoints, TMPDIR=str(sandbox.path))
    lines = {"peer": 1100, "far": 2}
    for runner, count in lines.items():
        held = gates.job(runner, runner)["payload"]
        script = f"seq -f %0999.0f {count} >&2; {held}; echo end | tee a >&2"
        others = [gates.job(f"{runner}-{name}", runner) for name in ("stopped", "next")]
        submit(n1, job(runner, runner, script, artifacts=["a"], max_attempts=1), *others)
    wait_for("the output", lambda: all(logs(n1, name)["offset"] == 1000 * count for name, count in lines.items()))
    wait_for("four jobs", lambda: len(gates.starts()) == 4)

    # The leases pass through n2, while the node that executes them is drained, and end up at that node.
    n3.cli("cluster", "drain", "n3")
    assert ["draining", "n3"] in map(str.split, n3.cli("cluster", "status").stdout.splitlines())
    cluster.stop(n1)
    n3.cli("cluster", "drain", "n3", "--undo")
    cluster.move("peer", n3)
    cluster.stop(n2)
    for runner, count in lines.items():
        assert get(n3, f"{runner}-next")["status"] == "queued"
        settled(n3, "job.stop", job_id=f"{runner}-stopped")
        gates.wait_for_start(f"{runner}-next")
        gates.open(runner)
        assert result(n3, runner) == {"success": f"{runner}\n"}
        assert logs(n3, runner).items() >= {"data": "end\n", "offset": 1000 * count + 4, "dropped": 0}.items()
        assert [file["path"] for file in n3.call("job.artifacts", job_id=runner)["files"]] == ["a"]
    cluster.start(n1, n2)
    assert len(gates.starts()) == len(n1.jobs()) == 6


def test_a_handed_over_lease_is_durable(sandbox):
    cluster, n1, n2 = start(sandbox, SQLITE, 0, 0, workers="remote")
    submit(n1, job("j", "r", artifacts=["a"]))
    lease = n1.call("work.fetch", runner="r", worker="w", features=["files"], wait_seconds=30)[0]["lease"]
    n1.call("files.commit", lease=lease, files=[{"path": "a", "size": 0, "chunks": []}])
    cluster.stop(n1)
    assert get(n2, "j")["status"] == "running"
    cluster.start(n1)
    cluster.kill(n2)
    cluster.start(n2)
    settled(n2, "work.finish", lease=lease, success="done")
    assert result(n2, "j") == {"success": "done"}
    assert [file["path"] for file in n2.call("job.artifacts", job_id="j")["files"]] == ["a"]


@pytest.mark.timing
def test_a_deadline_ends_only_the_job_that_it_covers(sandbox, gates):
    cluster, n1, n2 = start(sandbox, SQLITE, 0, 4)
    cluster.runner("short", n1, workers="cluster", lease_seconds=3, max_attempts=1)
    cluster.runner("own", n2, max_attempts=1)
    pid = sandbox.path / "pid"
    submit(n1, gates.job("local", "own"), gates.job("leased", "r"), gates.job("upload", "short", artifacts=["a"]))
    submit(n1, job("covered", "short", f"echo $$ >{pid}; echo covered >>{gates.log}; exec sleep 600"))
    wait_for("four jobs", lambda: len(gates.starts()) == 4)
    n1.process.send_signal(signal.SIGSTOP)
    gates.open("upload")
    n2.process.send_signal(signal.SIGSTOP)
    wait_for("the guard", lambda: not Path("/proc", pid.read_text().strip()).exists())
    for node in n1, n2:
        node.process.send_signal(signal.SIGCONT)
    gates.open("local", "leased")
    assert [result(n2, name) for name in ("local", "leased")] == [{"success": "local\n"}, {"success": "leased\n"}]
    assert len(gates.starts()) == 4


def test_a_schedule_replaces_the_run_of_a_node_that_was_down(sandbox, gates):
    cluster, n1, n2 = start(sandbox, SQLITE, 0, 4)
    run = {"runner": "r", "payload": f"echo $HERO_JOB_ID >>{gates.log}; exec sleep 600"}
    n1.call("schedule.create", name="s", every_seconds=1, overlap="replace", job=run)
    wait_for("a run", gates.starts)
    cluster.kill(n1)
    before = len(gates.starts())
    wait_for("two more runs", lambda: len(gates.starts()) >= before + 2)
    settled(n2, "schedule.pause", name="s")
    cluster.start(n1)
    wait_for("only the latest run", lambda: [run["id"] for run in n2.jobs(status="running")] == gates.starts()[-1:])


@pytest.mark.timing
@pytest.mark.parametrize("kind", [kind for kind in STORES if kind == "postgres"])
def test_a_clone_is_refused_until_the_original_is_dead(sandbox, new_store, gates, kind):
    cluster = Cluster(sandbox, new_store(kind), 1, {"store": {"postgres": {"lease_seconds": 5}}})
    n1, clone = cluster.nodes[0], cluster.add("clone", {"cluster": {"seeds": []}})
    cluster.runner("r", n1)
    submit(n1, gates.job("j", "r"))
    gates.wait_for_start("j")
    with paused(n1.process):
        shutil.copytree(n1.data, clone.data, ignore=shutil.ignore_patterns("*.sock*", "work"))
    clone.variables["HERO_NODE_NAME"] = "n1"
    clone.launch()
    assert clone.process.wait(PATIENCE) == 1
    assert "is a copy of that of node n1" in (sandbox.path / "clone.log").read_text()
    assert "check store.postgres.url" not in (sandbox.path / "clone.log").read_text()
    gates.open("j")
    assert (result(n1, "j"), gates.starts()) == ({"success": "j\n"}, ["j"])
    # This is also how a node looks after a power cut.
    cluster.kill(n1)
    assert settled(clone.start(), "job.run", job=job("later", "r")) == {"success": ""}


@pytest.mark.parametrize("kind", [kind for kind in STORES if kind == "postgres"])
def test_a_ready_node_knows_the_runners_of_a_slow_database(sandbox, new_store, kind):
    store = new_store(kind)
    cluster = Cluster(sandbox, store, 1)
    (n1,) = cluster.nodes
    cluster.runner("r", n1)
    cluster.stop(n1)
    slow_join = """
        CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NEW; END';
        CREATE TRIGGER slow BEFORE UPDATE OF address ON hero_nodes FOR EACH ROW EXECUTE FUNCTION slow()"""
    sql(store["postgres"]["url"], slow_join)
    assert n1.start().call("list_runners") == ["r"]
    assert settled(n1, "job.run", job=job("j", "r")) == {"success": ""}
