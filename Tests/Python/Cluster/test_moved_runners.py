"""Lists and counts stay right while runners and their jobs change nodes."""

import contextlib
import random
import sqlite3
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Cluster, error_code, settled
from live_nodes import Sandbox, job, wait_for


@pytest.fixture(scope="module")
def cluster(new_store):
    with Sandbox() as sandbox:
        yield Cluster(sandbox, new_store("sqlite"), config={"jobs": {"drain_seconds": 0}})


def database(node):
    return contextlib.closing(sqlite3.connect(node.data / "jobs.db", timeout=60))


def waiting_jobs(cluster, runner, owner, context, count):
    cluster.runner(runner, owner, workers="remote")
    ids = [f"{runner}-{index}" for index in range(count)]
    owner.call("jobs.submit", jobs=[job(name, runner, context_id=context) for name in ids])
    return ids


def set_creation_times(node, milliseconds):
    """Decides which jobs share a millisecond. A move may restore the real times from the node's memory."""
    with database(node) as store, store:
        store.executemany("UPDATE jobs SET created_at = ? WHERE id = ?", [row[::-1] for row in milliseconds.items()])


def move(cluster, runner, owner, count):
    cluster.move(runner, owner)
    with database(owner) as store:
        query = "SELECT count(*) FROM jobs WHERE runner = ?"
        wait_for("the jobs to arrive", lambda: store.execute(query, [runner]).fetchone() == (count,))


def pages(entry, **query):
    while True:
        page = entry().call("jobs.query", **query)
        yield [found["id"] for found in page["jobs"]]
        if page["next"] is None:
            return
        query["cursor"] = page["next"]


@pytest.mark.parametrize("per_millisecond", [1, 3, 8])
def test_pages_list_each_job_once_across_moves(cluster, per_millisecond):
    choose, context = random.Random(per_millisecond).choice, f"pages{per_millisecond}"
    times = [1000 + index // per_millisecond for index in range(8)]
    owners = {f"{context}a": cluster.nodes[0], f"{context}b": cluster.nodes[1]}
    created = {}
    for runner, owner in owners.items():
        created |= zip(waiting_jobs(cluster, runner, owner, context, len(times)), times, strict=True)
        set_creation_times(owner, created)
    listed = []
    for page in pages(lambda: choose(cluster.nodes), context_id=context, limit=3):
        listed += page
        assert len(listed) == len(set(listed))
        runner = choose(list(owners))
        owners[runner] = choose([node for node in cluster.nodes if node is not owners[runner]])
        move(cluster, runner, owners[runner], len(times))
        set_creation_times(owners[runner], created)
    assert sorted(listed) == sorted(created)
    assert [created[name] for name in listed] == sorted(created.values(), reverse=True)
    for limit in 1, 7, 100:
        listed = sum(pages(lambda: cluster.nodes[1], context_id=context, limit=limit), [])
        assert sorted(listed) == sorted(created)
        assert [created[name] for name in listed] == sorted(created.values(), reverse=True)
    assert error_code(cluster.nodes[1], "jobs.query", cursor="00ff") == -32602


def test_a_long_millisecond_keeps_its_order(cluster):
    ids = waiting_jobs(cluster, "long", cluster.nodes[0], "long", 600)
    set_creation_times(cluster.nodes[0], dict.fromkeys(ids, 9000))
    assert sum(pages(lambda: cluster.nodes[1], context_id="long", limit=270), []) == ids[::-1]
    cluster.nodes[0].call("remove_runner", actor_id="long")


def test_leases_of_former_owners_count_as_running(cluster):
    n1, n2, n3 = cluster.nodes
    cluster.runner("leased", n1, workers="remote", concurrency=4, lease_seconds=3600)
    n1.call("jobs.submit", jobs=[job(name, "leased") for name in "ab"])
    leases = [n1.call("work.fetch", runner="leased", worker="w", max=1, wait_seconds=60)[0]["lease"] for _ in "ab"]

    def expect(count):
        def running():
            return settled(n3, "get_runner_status", actor_id="leased")["running"]

        wait_for(lambda: f"{count} running jobs, not {running()}", lambda: running() == count)

    for node in cluster.nodes:
        cluster.stop(node)
        cluster.start(node)
        expect(2)
    for owner, remaining in [(n2, 1), (n1, 0)]:
        cluster.move("leased", owner)
        expect(remaining + 1)
        settled(n3, "work.finish", lease=leases.pop(), success="")
        expect(remaining)


def test_a_stop_by_filter_covers_the_jobs_in_transit(cluster):
    ids = set(waiting_jobs(cluster, "transit", cluster.nodes[0], "transit", 600))
    with ThreadPoolExecutor() as pool:
        for target in cluster.nodes[1:]:
            moving = pool.submit(cluster.move, "transit", target)
            while not moving.done():
                plan = cluster.nodes[0].call("jobs.stop", filter={"runner": "transit"}, dry_run=True)
                assert ids - set(plan["ids"]) == set()
            moving.result()


def test_a_stop_by_filter_names_the_node_at_which_jobs_cannot_arrive(cluster):
    giver, receiver, _ = cluster.nodes
    ids = waiting_jobs(cluster, "stuck", giver, "stuck", 3)

    def plan(runner):
        return giver.call("jobs.stop", filter={"runner": runner}, dry_run=True)

    with database(receiver) as store, ThreadPoolExecutor() as pool:
        store.execute("CREATE TRIGGER refusal BEFORE INSERT ON jobs BEGIN SELECT RAISE(ABORT, 'refused'); END")
        try:
            moving = pool.submit(cluster.move, "stuck", receiver)
            wait_for("jobs in neither store", lambda: not plan("stuck")["ids"])
            assert [plan(runner).get("unreachable") for runner in ("stuck", "other")] == [["n2"], None]
        finally:
            store.execute("DROP TRIGGER refusal")
        moving.result()
    wait_for("their arrival", lambda: sorted(plan("stuck")["ids"]) == ids)
