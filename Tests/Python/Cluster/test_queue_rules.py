"""Order, concurrency, limits and rates hold when a queue changes owner or is restored."""

import secrets

from harness import Cluster, settled
from live_nodes import BINARY, Node, job, wait_for

HOURLY = {"starts": 1, "seconds": 3600}
IMPATIENT = {"jobs": {"drain_seconds": 0}}


def submit(node, *jobs):
    settled(node, "jobs.submit", jobs=list(jobs))


def statuses(node, *job_ids):
    return [settled(node, "job.get", job_id=job_id)["status"] for job_id in job_ids]


def overtake(node, runner):
    """Runs a job without a limit. Every earlier job of the queue that could start has started by then."""
    settled(node, "job.run", job=job(secrets.token_hex(4), runner, "true", caller_id="other"))


def test_rates_hold_through_moves_restarts_and_a_kill(sandbox, store, gates):
    cluster = Cluster(sandbox, store)
    n1, n2, n3 = cluster.nodes
    cluster.runner("rated", n1, rate=HOURLY)
    cluster.runner("keyed", n1)
    limit = {"key": "k", "rate": HOURLY}
    for number in range(2):
        submit(n1, gates.job(f"r{number}", "rated", False), gates.job(f"k{number}", "keyed", False, limit=limit))
    for job_id in ("r0", "k0"):
        n1.call("job.result", job_id=job_id)
        n1.call("job.delete", job_id=job_id)

    def check_at(owner):
        cluster.move("rated", owner)
        cluster.move("keyed", owner)
        overtake(owner, "keyed")
        assert statuses(owner, "r1", "k1") == ["queued", "queued"]

    check_at(n2)
    cluster.stop(n1, n2)
    check_at(n3)
    cluster.start(n1)
    cluster.kill(n3)
    cluster.start(n3)
    check_at(n3)

    n3.call("runner.update", name="rated", rate=HOURLY | {"starts": 2})
    gates.wait_for_start("r1")


def test_rates_hold_through_an_export_and_its_imports(sandbox, store, new_store, gates):
    twice = HOURLY | {"starts": 2}
    runners = [{"name": "configured", "rate": twice, "concurrency": 4}, {"name": "keyed"}]
    origin = Node(sandbox, BINARY, "origin", {"store": new_store("sqlite"), "runners": runners}).start()
    origin.call("register_runner", name="rated", queue="rated", rate=twice, concurrency=4)
    # The rate that counts is that of the runner which takes the job.
    origin.call("register_runner", name="lent", queue="lent")
    origin.call("register_runner", name="helper", queue="lent", rate=twice, concurrency=4)
    origin.call("runner.pause", name="lent")
    options = {"configured": {}, "rated": {}, "lent": {}, "keyed": {"limit": {"key": "k", "rate": twice}}}

    def submit_to_each(node, number):
        submit(node, *[gates.job(f"{runner}{number}", runner, False, **options[runner]) for runner in options])
        return [f"{runner}{number}" for runner in options]

    for job_id in submit_to_each(origin, 0):
        origin.call("job.result", job_id=job_id)
    origin.stop()
    origin.cli("store", "export", "--output", "backup")

    copy = Node(sandbox, BINARY, "copy", {"store": store, "runners": runners})
    # Neither a repeated import nor one into the original store counts a start again.
    for node in (copy, copy, origin):
        node.cli("store", "import", "backup")
    for node in (copy, origin):
        node.start()
        allowed, held = submit_to_each(node, 1), submit_to_each(node, 2)
        wait_for("the last starts", lambda node=node, ids=allowed: set(statuses(node, *ids)) == {"completed"})
        overtake(node, "keyed")
        assert statuses(node, *held) == ["queued"] * len(held)


def test_the_starts_of_a_killed_owner_count(sandbox, store, gates):
    cluster = Cluster(sandbox, store, size=2)
    heir, owner = cluster.nodes
    cluster.runner("r", owner)
    limit = {"key": "k", "rate": HOURLY}
    submit(owner, *[gates.job(job_id, "r", False, limit=limit) for job_id in ("first", "second")])
    owner.call("job.result", job_id="first")
    cluster.kill(owner)
    overtake(heir, "r")
    cluster.start(owner)
    wait_for("the job to arrive", lambda: settled(heir, "job.get", job_id="second")["node"] == heir.name)
    overtake(heir, "r")
    assert gates.starts() == ["first"]


def test_limits_count_a_job_that_outlasts_its_next_owners(sandbox, store, gates):
    cluster = Cluster(sandbox, store, config={"jobs": {"max_running_per_caller": 1}})
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1, concurrency=4)
    limit = {"key": "k", "concurrency": 1}
    submit(
        n1,
        gates.job("long", "r", limit=limit, caller_id="a"),
        gates.job("same-key", "r", False, limit=limit, caller_id="b"),
        gates.job("same-caller", "r", False, caller_id="a"),
    )
    gates.wait_for_start("long")
    for undo in False, True:
        settled(n1, "node.drain", node="n1", undo=undo)
        overtake(n1, "r")
        assert gates.starts() == ["long"]
    for owner in (n2, n1, n2, n3):
        cluster.move("r", owner)
        overtake(owner, "r")
        assert gates.starts() == ["long"]
    cluster.kill(n3)
    cluster.start(n3)
    overtake(n3, "r")
    assert statuses(n3, "same-key", "same-caller") == ["queued", "queued"]

    gates.open("long")
    for job_id in "same-key", "same-caller":
        assert settled(n3, "job.result", job_id=job_id) == {"success": f"{job_id}\n"}


def test_an_interrupted_job_keeps_its_place(sandbox, store, gates):
    cluster = Cluster(sandbox, store, config=IMPATIENT)
    n1, n2, n3 = cluster.nodes
    cluster.runner("own", n1)
    # The jobs of a paused runner are executed by the other runner of its queue.
    cluster.runner("lent", n1)
    n1.call("register_runner", name="helper", queue="lent")
    n1.call("runner.pause", name="lent")
    runners = ("own", "lent")
    for runner in runners:
        submit(n1, *[gates.job(f"{runner}{number}", runner, held=number == 0) for number in range(100)])
        gates.wait_for_start(f"{runner}0")
        cluster.move(runner, n2)
    for times, node in enumerate((n1, n2), start=2):
        cluster.stop(node)
        for runner in runners:
            wait_for("a start", lambda runner=runner, times=times: len(gates.starts(runner)) >= times)
            assert gates.starts(runner) == [f"{runner}0"] * times
    for runner in runners:
        gates.open(f"{runner}0")
        settled(n3, "job.result", job_id=f"{runner}99")
        assert gates.starts(runner)[3:] == [f"{runner}{number}" for number in range(1, 100)]


def test_a_leased_job_counts_while_its_node_restarts(sandbox, store):
    cluster = Cluster(sandbox, store, size=2, config=IMPATIENT)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1, workers="remote", concurrency=2, lease_seconds=600)
    limit = {"key": "k", "concurrency": 1}

    def fetch():
        fetched = wait_for("a job", lambda: settled(n2, "work.fetch", runner="r", worker="w", wait_seconds=1))[0]
        return fetched["job"]["id"], fetched["lease"]

    submit(n1, job("first", "r", "", limit=limit), job("second", "r", "", limit=limit), job("free", "r", ""))
    _, lease = fetch()
    cluster.stop(n1)
    assert fetch()[0] == "free"
    cluster.start(n1)
    settled(n2, "work.finish", lease=lease, success="")
    assert fetch()[0] == "second"
