"""An atomic submission is all or none, also across a crash and against other nodes."""

from concurrent.futures import ThreadPoolExecutor

from harness import Cluster, sql
from live_nodes import job, wait_for

TAKEN, WITH_OTHERS = -32004, -32602


def waiting(job_id, runner, **fields):
    return job(job_id, runner, run_at="2090-01-01T00:00:00Z", **fields)


def codes(node, jobs, atomic=True, **params):
    outcomes = node.call("jobs.submit", jobs=jobs, atomic=atomic, **params)
    return [outcome.get("error", {}).get("code") for outcome in outcomes]


def start(sandbox, store, config=None):
    """Starts two nodes with the runners a and b, which have different owners if the store is shared."""
    cluster = Cluster(sandbox, store, size=2, config=config)
    cluster.runner("a", cluster.nodes[0], concurrency=1)
    cluster.runner("b", cluster.nodes["postgres" in store])
    return cluster


def submit_and_kill(cluster, node):
    """Kills the called node as soon as one job is visible, and returns how many were submitted."""
    jobs = [waiting(f"j{number}", "ab"[number % 2]) for number in range(3000)]
    with ThreadPoolExecutor() as pool:
        pool.submit(codes, node, jobs)
        wait_for("the first job", lambda: cluster.nodes[0].call("jobs.query", limit=1)["jobs"])
        cluster.kill(node)
    return len(jobs)


def test_killing_the_called_node_does_not_split_a_submission(sandbox, store):
    cluster = start(sandbox, store)
    assert submit_and_kill(cluster, cluster.nodes[1]) == len(cluster.nodes[0].jobs(status="queued"))


def test_killing_the_owner_does_not_split_a_submission(sandbox, store):
    cluster = Cluster(sandbox, store, size=1, config={"runners": [{"name": "a"}, {"name": "b"}]})
    (node,) = cluster.nodes
    wait_for("the runners", lambda: len(node.call("list_runners")) == 2)
    assert submit_and_kill(cluster, node) == len(node.start().jobs(status="queued"))


def test_a_refusal_writes_nothing_and_accepted_jobs_run_in_order(sandbox, store, gates):
    _, node = start(sandbox, store, {"jobs": {"max_waiting_per_caller": 20}}).nodes
    assert codes(node, [waiting("holder", "a", unique={"key": "k"})]) == [None]
    for runner in "ab":
        good = waiting("good", runner, unique={"key": "g"})
        assert codes(node, [good, job("holder", "a")]) == [WITH_OTHERS, TAKEN]
        assert codes(node, [good, job("good", "a")]) == [WITH_OTHERS, TAKEN]
        assert codes(node, [good, job("x", "a", unique={"key": "k"})]) == [WITH_OTHERS, TAKEN]
        assert codes(node, [good, job("x", runner, unique={"key": "g"})]) == [WITH_OTHERS, TAKEN]
        assert None not in codes(node, [good, job("x", "a", executor="unknown")])
        assert None not in codes(node, [good, job("x", "a", after=["x"])])
        assert None not in codes(node, [good] + [job(f"x{number}", "a") for number in range(20)])
    assert {event["job"] for event in node.call("events.list")["events"] if "job" in event} == {"holder"}
    for runner in "ab":
        ids = [f"{runner}{number}" for number in range(5)]
        jobs = [gates.job(job_id, "a", held=False) for job_id in ids] + [job(runner, runner, after=ids)]
        jobs = [one | {"caller_id": runner} for one in jobs]
        assert codes(node, jobs[2:3], start=False) == [None]
        assert codes(node, jobs + jobs[:1]) == codes(node, jobs + jobs[:1]) == [None] * 7
        assert node.call("job.result", job_id=runner) == {"success": ""}
        assert gates.starts(runner) == ids


def test_a_cycle_through_waiting_jobs_is_refused(sandbox, store):
    cluster = Cluster(sandbox, store, size=2)
    for runner, owner in zip("ab", cluster.nodes, strict=True):
        cluster.runner(runner, owner)
    node, ids = cluster.nodes[0], [f"link {number}, 100% \u00e9" for number in range(12)]
    chain = [job(ids[number], "ab"[number % 2], after=[ids[number - 1]]) for number in range(12)]
    # One job has a long list, and one is not queued.
    chain[4]["after"] = [f"{number:0200}" for number in range(8)] + chain[4]["after"]
    assert codes(node, chain[1:8] + chain[9:], atomic=False) == [None] * 10
    assert codes(node, chain[8:9], start=False) == [None]
    for atomic in (False, True):
        (outcome,) = node.call("jobs.submit", jobs=chain[:1], atomic=atomic)
        assert "dependency cycle" in str(outcome["error"])
    # A job that has ended waits for nothing.
    node.call("job.stop", job_id=ids[8])
    assert codes(node, chain[:1]) == [None]


def test_postgres_decides_between_nodes_that_have_both_found_a_name_free(sandbox, new_store):
    store = new_store("postgres")
    n1, n2 = start(sandbox, store).nodes
    url = store["postgres"]["url"]
    # The transaction of a job with this payload stays open until another one waits for it.
    sql(
        url,
        """CREATE FUNCTION linger() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          WHILE NOT EXISTS (SELECT FROM pg_locks WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))) LOOP
            PERFORM pg_sleep(0.02);
          END LOOP; RETURN NEW; END $$;
        CREATE TRIGGER linger AFTER INSERT ON hero_jobs
          FOR EACH ROW WHEN (NEW.payload = 'first') EXECUTE FUNCTION linger()""",
    )

    def race(first, second):
        with ThreadPoolExecutor() as pool:
            winner = pool.submit(codes, *first)
            wait_for("the transaction", lambda: sql(url, "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
            outcome = codes(*second)
            assert set(winner.result()) == {None}
            return outcome

    def first(name):
        return waiting(name, "a", payload="first", unique={"key": name})

    def rival(name):
        return waiting("rival", "a", unique={"key": name})

    # n2 writes jobs of two owners itself, as it does for an owner that it cannot reach.
    assert race((n2, [first("1"), waiting("b", "b")]), (n1, [rival("1")], False)) == [TAKEN]
    assert race((n1, [first("2")], False), (n2, [rival("2"), waiting("x", "b")])) == [TAKEN, WITH_OTHERS]
    assert race((n1, [first("3")], False), (n2, [waiting("3", "b"), waiting("x", "b")])) == [TAKEN, WITH_OTHERS]
    assert sorted(found["id"] for found in n1.jobs()) == ["1", "2", "3", "b"]


def test_postgres_takes_a_submission_for_a_dead_owner(sandbox, new_store):
    cluster = start(sandbox, new_store("postgres"))
    n1, n2 = cluster.nodes
    cluster.kill(n1)
    assert codes(n2, [job("first", "a"), job("second", "a", after=["first"])]) == [None, None]
    assert n2.call("job.result", job_id="second") == {"success": ""}
