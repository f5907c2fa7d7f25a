"""When a runner moves between SQLite nodes, priority holds, and a job that cannot follow blocks no other."""

import contextlib
import hashlib
import os
import sqlite3

from harness import Cluster, problems, settled, submit
from live_nodes import wait_for
from volumes import MIB, Volume

CHUNK = MIB // 2
# More than one batch of a transfer.
BACKLOG = 900


def start_giver(sandbox):
    """Returns a cluster whose only node owns the paused runner `r`."""
    cluster = Cluster(sandbox, {"sqlite": {}}, 1)
    cluster.runner("r", cluster.nodes[0], concurrency=1)
    cluster.nodes[0].call("runner.pause", name="r")
    return cluster


def database(node):
    return contextlib.closing(sqlite3.connect(node.data / "jobs.db", isolation_level=None))


def submit_around_input(giver, gates, data):
    """Queues the job `stranded`, which has this input, between two others."""
    (giver.sandbox.path / "input").write_bytes(data)
    submit(giver, gates.job("before", "r", held=False))
    giver.cli("job", "submit", "--runner", "r", "--id", "stranded", "--input", "input", "true")
    submit(giver, gates.job("behind", "r", held=False))


def assert_stranded(cluster, gates, reason):
    giver, receiver = cluster.nodes
    cluster.move("r", receiver)
    settled(receiver, "runner.resume", name="r")
    submit(receiver, gates.job("new", "r", held=False))
    gates.wait_for_start("new")
    assert gates.starts() == ["before", "behind", "new"]
    [problem] = wait_for("the problem", lambda: problems(receiver, "transfer_failing"))
    assert problem["subject"] == "r" and "job stranded stays on n1" in problem["cause"] and reason in problem["cause"]
    assert settled(receiver, "job.get", job_id="stranded")["status"] == "queued"
    with database(receiver) as store:
        # The giver offers the job again every 30 s.
        wait_for("the receiver to have no chunks", lambda: not store.execute("SELECT 1 FROM file_chunks").fetchall())

    receiver.cli("job", "stop", "stranded")
    wait_for("the problem to end", lambda: not problems(giver, "transfer_failing"))


def test_an_urgent_job_behind_a_backlog_starts_first_after_a_move(sandbox, gates):
    cluster = Cluster(sandbox, {"sqlite": {}}, 2, {"jobs": {"slots": 1}})
    giver, receiver = cluster.nodes
    for name in "r", "other":
        cluster.runner(name, giver, concurrency=1)
    # This job takes the giver's only slot.
    submit(giver, gates.job("blocker", "other"))
    gates.wait_for_start("blocker")
    submit(giver, *(gates.job(f"ordinary-{number}", "r") for number in range(BACKLOG)))
    submit(giver, gates.job("urgent", "r", held=False, priority=100))
    cluster.move("r", receiver)
    wait_for("an ordinary job to start", lambda: gates.starts("ordinary"))
    assert gates.starts() == ["blocker", "urgent", "ordinary-0"]


def test_a_job_with_a_damaged_input_stays_behind(sandbox, gates):
    cluster, data = start_giver(sandbox), os.urandom(6 * CHUNK)
    giver = cluster.nodes[0]
    submit_around_input(giver, gates, data)
    cluster.stop(giver)
    # The receiver stores the other chunks before it reaches this one.
    last = hashlib.sha256(data[-CHUNK:]).hexdigest()
    with database(giver) as store:
        damage = store.execute("UPDATE file_chunks SET data = zeroblob(length(data)) WHERE hash = ?", [last])
        assert damage.rowcount == 1
    cluster.start(giver, cluster.add())
    assert_stranded(cluster, gates, "damaged")


def test_a_job_whose_input_does_not_fit_stays_behind(sandbox, gates):
    cluster = start_giver(sandbox)
    giver, receiver = cluster.nodes[0], cluster.add()
    volume = Volume(sandbox, receiver.data, 16)
    cluster.start(receiver)
    submit_around_input(giver, gates, os.urandom(17 * MIB))
    assert_stranded(cluster, gates, "n2 has only")
    assert volume.free_bytes > 12 * MIB and not problems(receiver, "disk_low")
