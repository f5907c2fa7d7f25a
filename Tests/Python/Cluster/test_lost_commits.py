"""A real standby is promoted under running nodes, with and without the primary's last commits."""

import os
import re
import subprocess
import time
from datetime import datetime

import pytest
from database import wait_for_renewals
from harness import ENDLESS_LEASE, Cluster, is_locked, problems, settled, sql, submit
from live_nodes import ENVIRONMENT, ROOT, job, wait_for
from test_cluster_workers import result

# After a check of its running jobs, a node waits twenty times as long as that has taken.
DELAY_A_CHECK = """DO $$ BEGIN
  LOCK hero_jobs;
  WHILE NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%n.is_over))')
  LOOP
    PERFORM pg_sleep(0.05), pg_stat_clear_snapshot();
  END LOOP;
  PERFORM pg_sleep(1.5);
END $$"""


class Server:
    def __init__(self, sandbox, name):
        self.directory, self.port = sandbox.path / name, str(sandbox.port())
        self.url = f"postgresql://hero@127.0.0.1:{self.port}/hero"
        sandbox.callback(self.run, "stop")

    def run(self, verb, *arguments):
        command = [ROOT / "scripts/postgres", verb, self.directory, self.port, *arguments]
        subprocess.run(command, check=True, cwd="/", env=ENVIRONMENT | {"POSTGRES_OWNER": str(os.getpid())})


class Replicated:
    """A primary and its asynchronous standby."""

    def __init__(self, sandbox):
        self.primary, self.standby = Server(sandbox, "primary"), Server(sandbox, "standby")
        self.primary.run("start", "fsync=off", "wal_keep_size=256MB", "wal_retrieve_retry_interval=500")
        self.standby.run("standby", self.primary.port)
        url = f"postgresql://hero@127.0.0.1:{self.primary.port},127.0.0.1:{self.standby.port}/hero"
        self.store = {"postgres": {"url": url, "lease_seconds": ENDLESS_LEASE}}

    def wait_for_standby(self):
        position = sql(self.primary.url, "SELECT pg_current_wal_flush_lsn()")
        has_replayed = f"SELECT pg_last_wal_replay_lsn() >= '{position}'"
        wait_for("the standby", lambda: sql(self.standby.url, has_replayed) == "t")


@pytest.fixture
def database(sandbox):
    return Replicated(sandbox)


def run(node, job_id, runner):
    submit(node, job(job_id, runner, "true"))
    assert result(node, job_id) == {"success": ""}


def locking_job(gates, job_id, runner):
    """Its Nth start locks the file ID.N for as long as it runs."""
    lock = f"exec 9>{gates.path}/{job_id}.$(($(grep -cx {job_id} {gates.log}) + 1)); flock 9; "
    gated = gates.job(job_id, runner, timeout=3600)
    return gated | {"payload": lock + gated["payload"]}


def test_a_cluster_repairs_itself_and_reports_the_lost_period(sandbox, database, gates):
    cluster = Cluster(sandbox, database.store, 4)
    crashed, steady, target, restarted = cluster.nodes
    for name, owner in ("adopted", crashed), ("moved", steady), ("steady", steady), ("restarted", restarted):
        cluster.runner(name, owner, concurrency=4)
    submit(steady, locking_job(gates, "rerun", "adopted"), locking_job(gates, "kept", "steady"))
    wait_for("both jobs", lambda: len(gates.starts()) == 2)
    database.wait_for_standby()
    database.standby.run("stop")

    cluster.move("moved", target)
    cluster.stop(restarted)
    cluster.kill(crashed)
    gates.wait_for_start("rerun", 2)
    cluster.start(restarted)
    submitting = time.time()
    submit(steady, locking_job(gates, "vanished", "steady"))
    submitted = time.time()
    gates.wait_for_start("vanished")
    database.primary.run("kill")
    database.standby.run("start")
    database.standby.run("promote")

    def starts_jobs(runner):
        target.respond("jobs.submit", {"jobs": [gates.job(f"after-{runner}", runner, held=False)]})
        return gates.starts(f"after-{runner}")

    def missing_repairs():
        repairs = {
            "the moved runner starts jobs": starts_jobs("moved"),
            "the restarted node is ready": restarted.is_ready(),
            "the unknown attempt is killed": not is_locked(gates.path / "rerun.2"),
            "the unknown job is killed": not is_locked(gates.path / "vanished.1"),
            "the loss is reported": problems(target, "commits_lost"),
        }
        return [name for name, is_done in repairs.items() if not is_done]

    wait_for(missing_repairs, lambda: not missing_repairs())
    for node in cluster.running:
        for runner in "adopted", "moved", "restarted":
            run(node, f"{runner}-via-{node.name}", runner)
    gates.open("rerun", "kept")
    assert [result(steady, name) for name in ("rerun", "kept")] == [{"success": "rerun\n"}, {"success": "kept\n"}]
    assert gates.starts("kept") == ["kept"]

    def names_the_period():
        cause = " ".join(each["cause"] for each in problems(steady, "commits_lost") if each["subject"] == "database")
        times = [datetime.fromisoformat(text).timestamp() for text in re.findall(r"\d{4}-\S+Z", cause)]
        return times and min(times) <= submitted and submitting - 1 <= max(times)

    wait_for(lambda: f"the period in {problems(steady, 'commits_lost')}", names_the_period)


@pytest.mark.timing
def test_a_slow_database_before_the_failover_does_not_delay_the_repair(sandbox, database, gates):
    cluster = Cluster(sandbox, database.store, 1)
    [node] = cluster.nodes
    cluster.runner("r", node, concurrency=2)
    submit(node, locking_job(gates, "kept", "r"))
    gates.wait_for_start("kept")
    sql(database.primary.url, DELAY_A_CHECK)
    database.wait_for_standby()
    database.standby.run("stop")
    submit(node, locking_job(gates, "vanished", "r"))
    gates.wait_for_start("vanished")
    database.primary.run("kill")
    database.standby.run("start")
    database.standby.run("promote")
    wait_for("the unknown job to be killed", lambda: not is_locked(gates.path / "vanished.1"), 15)


def test_restarts_and_a_lossless_promotion_raise_no_alarm(sandbox, database, gates):
    cluster = Cluster(sandbox, database.store, 2)
    for node in cluster.nodes:
        cluster.runner(node.name, node, concurrency=2)
        submit(node, gates.job(node.name, node.name, max_attempts=1, timeout=3600))
        gates.wait_for_start(node.name)

    def expect_no_alarm(event, server):
        wait_for_renewals(server.url, cluster.nodes)
        for node in cluster.nodes:
            run(node, f"{event}-{node.name}", node.name)
            assert "commits_lost" not in str(settled(node, "cluster.problems")), event

    for verb in "stop", "kill":
        database.primary.run(verb)
        database.primary.run("start")
        expect_no_alarm(verb, database.primary)
    # A clean shutdown sends the remaining commits to a connected standby.
    database.wait_for_standby()
    database.primary.run("stop")
    database.standby.run("promote")
    wait_for_renewals(database.standby.url, cluster.nodes)
    expect_no_alarm("promotion", database.standby)

    gates.open("n1", "n2")
    assert [result(node, node.name) for node in cluster.nodes] == [{"success": "n1\n"}, {"success": "n2\n"}]
