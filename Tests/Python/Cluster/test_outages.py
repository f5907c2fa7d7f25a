"""Work survives the failure of its owner or of the database, wherever it executes."""

import re
import time

from database import outage
from harness import SAFE_LEASE, Cluster, error_code, settled, submit, with_lease
from holders import ALL, JOB_LEASE, REMOTE, Holders, completed, expect, finish, release, wait_for_ends, wait_for_starts
from live_nodes import wait_for
from service_probes import wait_for_state


def test_an_owner_that_returns_after_the_lease_gets_the_results(sandbox, new_store):
    holders = Holders(sandbox, new_store("sqlite"))
    holders.add_runners(REMOTE, slots=2)
    short = holders.submit(REMOTE, "short", max_attempts=1)
    long = holders.submit(REMOTE, "long", max_attempts=2, retry_on=[])
    wait_for_starts(short + long)
    peer = long[0].get()["attempts"][0]["node"]

    holders.cluster.kill(holders.owner)
    killed = time.monotonic()
    finish(short)
    wait_for_ends(long)
    time.sleep(max(killed + JOB_LEASE + 1 - time.monotonic(), 0))
    holders.cluster.start(holders.owner)

    expect((short, completed()))
    wait_for_starts(long, times=2)
    release(long)
    expect((long, completed(starts=2)))
    for job in long:
        [event] = [event for event in job.history() if event["event"] == "job.requeued"]
        assert event["cause"] == "interrupted" and "n1" in event["reason"], (job.id, event)
        assert f"{peer} was lost" not in str([job.history(), job.get()])
        assert holders.call("job.logs", job_id=job.id, attempt=1)["data"] == "before\n", job.id


def test_a_result_that_waits_for_its_owner_leaves_the_worker_free(sandbox, new_store):
    holders, workers = Holders(sandbox, new_store("sqlite")), ("worker", "python")
    holders.add_runners(workers, slots=1, lease_seconds=3600)
    first = holders.submit(workers, "first")
    wait_for_starts(first)
    holders.cluster.kill(holders.owner)
    finish(first)
    for name in workers:
        holders.cluster.move(name, holders.node)
    second = holders.submit(workers, "second")
    wait_for_starts(second)
    release(second)
    holders.cluster.start(holders.owner)
    expect((first + second, completed()))


def test_long_outages_lose_no_result_and_use_up_no_attempt(sandbox, new_store):
    lease = SAFE_LEASE
    store = with_lease(new_store("postgres"), lease)
    holders = Holders(sandbox, store)
    holders.add_runners(ALL, slots=2)
    holders.add_runners(ALL, slots=1, suffix="-once", on_node_loss="fail")
    short = holders.submit(ALL, "short", max_attempts=1)
    long = holders.submit(ALL, "long", max_attempts=2, retry_on=[])
    once = holders.submit(ALL, "long", suffix="-once")
    service = holders.start_service()
    wait_for_starts(short + long + once)

    for number in 1, 2:
        with outage(store):
            began = time.monotonic()
            finish(short)
            wait_for_ends(long + once)
            wait_for("the service to stop", lambda: not service.is_running())
            time.sleep(max(began + lease + 1 - time.monotonic(), 0))
        expect((short, completed()))
        wait_for_starts(long, times=number + 1)
        wait_for("the service to start again", lambda number=number: len(service.starts()) > number)

    release(long + once)
    expect((long, completed(starts=3)), (once, ("failed", ["start"])))
    assert "overlap" not in service.starts()

    def remedies():
        problems = holders.call("cluster.problems")["problems"]
        return [problem["remedy"] for problem in problems if problem["kind"] == "lease_too_short"]

    for remedy in wait_for("the problem", remedies):
        # Work survives less than four fifths of a lease.
        assert int(re.search(r"lease_seconds\D*(\d+)", remedy)[1]) * 0.8 > lease + 1, remedy


def test_an_outage_costs_neither_a_moved_lease_nor_a_result_that_its_owner_has_not_stored(sandbox, new_store, gates):
    store, names = with_lease(new_store("postgres"), 120), ("peer", "worker")
    holders = Holders(sandbox, store)
    holders.add_runners(names, slots=1)
    # These jobs upload no output or files before their reports, which therefore reach the owner.
    submit(holders.node, *(gates.job(name, name, max_attempts=1) for name in names))
    wait_for("the jobs to start", lambda: len(gates.starts()) == len(names))
    holders.cluster.runner("moved", holders.owner, workers="remote", lease_seconds=3600)
    submit(holders.node, {"id": "moved", "runner": "moved", "payload": "x"})
    [work] = holders.call("work.fetch", runner="moved", worker="w", wait_seconds=30)
    # The lease stays at the former owner, which only the database records.
    holders.cluster.move("moved", holders.cluster.nodes[1])

    with outage(store):
        gates.open(*names)
        # Each holder renews its lease, and repeats its report, while the owner has the result only in memory.
        time.sleep(JOB_LEASE)
        assert settled(holders.node, "work.renew", leases=[work["lease"]])[0]["state"] == "active"
        holders.cluster.kill(holders.owner)
    assert [holders.call("job.result", job_id=name) for name in names] == [{"success": f"{n}\n"} for n in names]


def test_a_runner_that_stops_in_an_outage_stops_its_services_afterwards(sandbox, new_store):
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 2)
    n1, n2 = cluster.nodes
    for name in "r", "s":
        cluster.runner(name, n1)
        n2.call("service.create", name=name, runner=name, payload="exec sleep 600")
        wait_for_state(n2, name, "running")
    log = sandbox.path / "n2.log"
    with outage(store):
        assert error_code(n2, "stop_runner", actor_id="r") == -32009
        n2.respond("stop_all", {})
        wait_for("the warning", lambda: "cannot stop the services" in log.read_text())
    assert "JSONRPCError" not in log.read_text()
    for name in "r", "s":
        assert settled(n2, "get_runner_status", actor_id=name)["state"] == "stopped"
        wait_for_state(n2, name, "stopped")
