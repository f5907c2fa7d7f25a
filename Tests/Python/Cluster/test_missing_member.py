"""With SQLite, what a missing member holds is reported as unreachable, never as nonexistent."""

import sys

import pytest
from harness import WITH_CLIENT, Cluster, error_code, exchange, members, settled
from live_nodes import KEY, job, wait_for

# Two slots: if the response to a report is lost, that job keeps its slot until its lease expires.
WORKER = """
import sys, hero_supervisor
worker = hero_supervisor.Worker("r", endpoint=sys.argv[1], key=sys.argv[2], concurrency=2)
worker.executor("shell")(lambda job: "done")
worker.run()
"""


@pytest.fixture
def cluster(sandbox, new_store):
    return Cluster(sandbox, new_store("sqlite"), config={"cluster": {"join_timeout_seconds": 1}})


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_full_restart_remembers_the_missing_member(sandbox, cluster, how):
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n3, workers="remote")
    cluster.runner("registered-last", n3)
    worker = sandbox.spawn("worker", [sys.executable, "-B", "-c", WORKER, n1.address, KEY], **WITH_CLIENT)
    assert n1.call("job.run", job=job("before", "r")) == {"success": "done"}
    wait_for("the claims on disk", lambda: b"registered-last" in (n1.data / "cluster.peers.state").read_bytes())
    wait_for("the settings on disk", lambda: b"workers=remote" in (n1.data / "records").read_bytes())
    # After a stop of n2, the others could not start without n3.
    getattr(cluster, how)(n1)
    cluster.kill(n2, n3)
    (n2.data / "cluster.peers.state").write_text("damaged")

    cluster.start(n1, n2)
    for node in (n1, n2):
        assert node.call("list_runners") == ["r", "registered-last"]
        assert error_code(node, "job.status", job_id="before") == -32005
        assert members(node)["n3"] == "failed"
        assert node.call("cluster.status")["unreachable"] == ["n3"]
    settled(n2, "jobs.submit", jobs=[job("after", "r")])

    def after():
        return settled(n2, "job.get", job_id="after")

    assert wait_for(after, lambda: after().get("result")) == {"success": "done"}
    assert worker.poll() is None
    cluster.start(n3)
    assert settled(n1, "job.result", job_id="before") == {"success": "done"}


def test_remembered_members_are_tried_before_they_count_as_failed(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    cluster.stop(n1)
    # As after a crash before the first write of its peers' addresses. n1 has no seeds.
    (n1.data / "cluster.peers").unlink()
    cluster.start(n1)
    assert n1.call("get_runner_status", actor_id="r")["node"] == "n2"


def test_results_name_the_node_whose_part_they_lack(cluster):
    n1, _, n3 = cluster.nodes
    cluster.runner("r", n3)
    cluster.runner("here", n1)
    n1.call("runner.pause", name="r")
    n1.call("jobs.submit", jobs=[job("stuck", "r"), job("dependent", "here", after=["stuck"])])
    cursor = n1.call("events.list")["cursor"]
    calls = {
        **{f"jobs.{verb}": {"filter": {"runner": "r"}, "dry_run": True} for verb in ("stop", "retry", "delete")},
        "jobs.query": {},
        "node.history": {},
        "get_runner_status": {"actor_id": "r"},
        "job.get": {"job_id": "dependent"},
    }
    for method, params in calls.items():
        assert "unreachable" not in n1.call(method, **params), method
    wait_for("a whole list", lambda: exchange(n1, "jobs.list")[1] is None)

    cluster.kill(n3)
    wait_for("n3 to fail", lambda: members(n1)["n3"] == "failed")
    for method, params in calls.items():
        assert settled(n1, method, **params)["unreachable"] == ["n3"], method
    assert exchange(n1, "jobs.list")[1] == "n3"
    assert [runner.get("unreachable") for runner in n1.call("get_all_runner_status")] == [None, ["n3"]]
    partial = ["runner status", "runner status r", "webhook list", "job logs --runner r", "cluster top"]
    for command in [*partial, "job list -q", "job count", "job overview", "rpc jobs.query {}"]:
        failed, allowed = n1.cli(*command.split(), check=False), n1.cli(*command.split(), "--allow-partial")
        assert (failed.returncode, "--allow-partial" in failed.stderr) == (1, True), command
        assert "n3 cannot be reached" in failed.stderr and "warning: n3 cannot be reached" in allowed.stderr, command
    assert n1.cli("events", check=False).returncode == 1

    def waiting():
        return n1.call("job.get", job_id="dependent")["waiting"]

    wait_for(waiting, lambda: "unreachable node n3" in waiting())
    assert "finished jobs and undelivered webhook messages" in n1.cli("cluster", "forget", "n3", "--yes").stderr
    assert "forgotten node n3" in waiting()
    assert n1.call("events.list", after=cursor)["gaps"] == ["n3"]
