"""A pause holds on an owner that did not hear of it, or had already chosen its next job."""

import subprocess
import time
from urllib.parse import urlsplit

import pytest
from guarantees.network import Network
from harness import ENDLESS_LEASE, Cluster, Stores, settled, sql, submit, with_lease
from live_nodes import ENVIRONMENT, job, postgres_program, wait_for


def test_a_job_whose_start_waits_for_the_database_stays_queued(sandbox, new_store, gates):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster, url = Cluster(sandbox, store, 2), store["postgres"]["url"]
    owner, peer = cluster.nodes
    cluster.runner("r", owner)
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
def test_an_owner_that_was_cut_off_during_a_pause_does_not_fire(sandbox):
    network = Network(sandbox)
    store = with_lease(Stores(sandbox)("postgres"), ENDLESS_LEASE)
    cluster, url = Cluster(sandbox, store, 0), store["postgres"]["url"]
    owner, peer = cluster.add(), cluster.add()
    network.start(cluster)
    cluster.runner("r", owner)
    peer.cli("schedule", "create", "s", "--every=5s", "--runner=r", "true")

    def firings(condition="true"):
        return sql(url, f"SELECT id FROM hero_jobs WHERE id <> 'later' AND {condition}").split()

    before = wait_for("the end of the first run", lambda: firings("status > 2"))
    with network.cut(owner, [peer], [urlsplit(url).port]):
        settled(peer, "schedule.pause", name="s")
        # The next firing becomes due.
        time.sleep(5)
    assert settled(owner, "job.run", job=job("later", "r", "sleep 2")) == {"success": ""}
    assert firings() == before
