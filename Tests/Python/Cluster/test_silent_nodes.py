"""One node is paused, or loses the database, while the others continue."""

import os
import time

import pytest
from harness import QUICK_DETECTION, SAFE_LEASE, Cluster, paused, settled, sql, submit, with_lease
from live_nodes import job, wait_for
from test_cluster_workers import exclusive, result, start


def requeues(node, job_id):
    return [event for event in settled(node, "job.history", job_id=job_id) if event["event"] == "job.requeued"]


@pytest.mark.timing
def test_the_job_of_a_silent_peer_restarts_when_its_node_lease_ends(sandbox, new_store, gates):
    store = new_store("postgres")
    cluster, n1 = start(sandbox, store, 0, config=QUICK_DETECTION)
    n2 = cluster.add(config={"store": with_lease(store, 10), "jobs": {"slots": 1}})
    cluster.start(n2)
    submit(n1, exclusive(gates, "j", "[ $HERO_NODE = n3 ] || sleep 600"))
    gates.wait_for_start("j")
    cluster.start(cluster.add())
    with paused(n2.process):
        gates.wait_for_start("j", 2)
    assert result(n1, "j") == {"success": ""}
    assert gates.starts() == ["j", "j"]


@pytest.mark.timing
def test_a_paused_owner_takes_the_result_that_a_peer_has_kept(sandbox, gates):
    lease = 6
    _, n1, n2 = start(sandbox, {"sqlite": {}}, 0, 1, config=QUICK_DETECTION, lease_seconds=lease)
    submit(n1, gates.job("j", "r", max_attempts=1))
    gates.wait_for_start("j")
    with paused(n1.process):
        gates.open("j")
        time.sleep(lease + 4)
    assert result(n1, "j") == {"success": "j\n"}
    assert gates.starts() == ["j"]


def test_an_owner_that_alone_loses_the_database_uses_up_no_attempt(sandbox, new_store, gates):
    store = new_store("postgres")
    url, role = store["postgres"]["url"], f"owner_{os.urandom(4).hex()}"
    sql(url, f"CREATE ROLE {role} SUPERUSER LOGIN")
    cluster = Cluster(sandbox, store, 0)
    n1 = cluster.add(config={"store": with_lease({"postgres": {"url": url.replace("hero@", f"{role}@")}}, SAFE_LEASE)})
    n2 = cluster.add()
    cluster.start(n1, n2)
    cluster.runner("r", n1, max_attempts=2, retry_on=["failed"])
    script = f"[ $HERO_NODE = n2 ] || sleep 600; test $(grep -c j {gates.log}) = 3"
    submit(n1, exclusive(gates, "j", script), job("once", "r", "sleep 600", max_attempts=1))
    gates.wait_for_start("j")
    settled(n1, "runner.update", name="r", concurrency=2)
    wait_for("both jobs", lambda: n1.call("job.get", job_id="once")["status"] == "running")

    sql(url, f"ALTER ROLE {role} NOLOGIN")
    sql(url, f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{role}'")

    # The second start fails, and only an unused attempt allows the third.
    assert result(n2, "j") == {"success": ""}
    assert gates.starts() == ["j"] * 3
    assert [event["cause"] for event in requeues(n2, "j")] == ["interrupted"]
    assert "error" in result(n2, "once")
