"""A pause holds on an owner that did not hear of it, or had already chosen its next job."""

import subprocess
import time

import pytest
from harness import ENDLESS_LEASE, Cluster, paused, settled, sql, submit, with_lease
from live_nodes import ENVIRONMENT, job, postgres_program, wait_for


def start(sandbox, new_store):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster = Cluster(sandbox, store, 2)
    cluster.runner("r", cluster.nodes[0])
    return store["postgres"]["url"], *cluster.nodes


def test_a_job_whose_start_waits_for_the_database_stays_queued(sandbox, new_store, gates):
    url, owner, peer = start(sandbox, new_store)
    settled(owner, "runner.pause", name="r")
    submit(owner, gates.job("j", "r", held=False, max_attempts=1))
    command, pipes = [postgres_program("psql"), "-XqAt", url], {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=ENVIRONMENT, text=True, **pipes) as lock:
        print("BEGIN; SELECT id FROM hero_jobs FOR UPDATE;", file=lock.stdin, flush=True)
        assert lock.stdout.readline() == "j\n"
        settled(peer, "runner.resume", name="r")
        waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
        wait_for("the start to wait", lambda: sql(url, waiting))
        settled(peer, "runner.pause", name="r")

    def events():
        return [event["event"] for event in settled(owner, "job.history", job_id="j")]

    wait_for("the start to be undone", lambda: gates.starts() or "job.unstarted" in events())
    assert gates.starts() == []
    settled(peer, "runner.resume", name="r")
    assert settled(peer, "job.result", job_id="j") == {"success": "j\n"}


@pytest.mark.timing
def test_an_owner_that_was_frozen_during_a_pause_does_not_fire(sandbox, new_store):
    url, owner, peer = start(sandbox, new_store)
    peer.cli("schedule", "create", "s", "--every=5s", "--runner=r", "true")

    def firings(condition="true"):
        return sql(url, f"SELECT id FROM hero_jobs WHERE id <> 'later' AND {condition}").split()

    before = wait_for("the end of the first run", lambda: firings("status > 2"))
    with paused(owner.process):
        settled(peer, "schedule.pause", name="s")
        time.sleep(5)
    assert settled(owner, "job.run", job=job("later", "r", "sleep 2")) == {"success": ""}
    assert firings() == before
