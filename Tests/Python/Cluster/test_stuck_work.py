"""No running job and no result waits in silence."""

import time

import pytest
from database import outage
from harness import SAFE_LEASE, SHORTEST_DELAYS, Cluster, is_locked, problems, settled, sql, submit
from live_nodes import KEY, PATIENCE, job, wait_for


def status(node, job_id):
    return settled(node, "job.status", job_id=job_id)["status"]


def test_a_job_long_past_its_timeout_is_a_problem_and_can_be_stopped(sandbox, store):
    cluster = Cluster(sandbox, store, 1, {"jobs": {"kill_grace_seconds": 1}}, SHORTEST_DELAYS)
    [node] = cluster.nodes
    cluster.runner("r", node, workers="remote", concurrency=2, lease_seconds=SAFE_LEASE)
    submit(node, job("stuck", "r", timeout=1), job("long", "r", timeout=3600))
    leases = [work["lease"] for work in node.call("work.fetch", runner="r", worker="deaf", max=2)]

    def found():
        node.call("work.renew", leases=leases)
        return problems(node, "job_stuck") or time.sleep(0.5)

    [problem] = wait_for("the problem", found)
    assert problem["subject"] == "stuck" and "worker deaf" in problem["cause"]
    node.call("job.stop", job_id="stuck")
    assert status(node, "stuck") in ("failed", "timeout")
    wait_for("the problem to end", lambda: not problems(node, "job_stuck"))


def test_a_runner_that_jobs_without_a_timeout_block_is_a_problem(sandbox):
    cluster = Cluster(sandbox, {"sqlite": {}}, 1, {"jobs": {"slots": 5, "drain_seconds": 0}}, SHORTEST_DELAYS)
    [node] = cluster.nodes
    for name in "local", "stated", "alone":
        cluster.runner(name, node)
    cluster.runner("patient", node, default_timeout_seconds=86_400)
    cluster.runner("remote", node, workers="remote", lease_seconds=600)
    cluster.runner("spread", node, workers="cluster")
    # The last runner gets the last of the node's slots.
    for name in "remote", "local", "stated", "alone", "patient", "spread":
        submit(node, job(name, name, "sleep 600", timeout=3600 * (name == "stated")))
        if name == "remote":
            node.call("work.fetch", runner=name, worker="hung")
        wait_for(f"the start of {name}", lambda name=name: status(node, name) == "running")
        if name != "alone":
            submit(node, job(f"behind-{name}", name, "true"))
    assert not problems(node, "runner_blocked")

    def blocked():
        return {each["subject"]: each["cause"] for each in problems(node, "runner_blocked")}

    wait_for(lambda: f"three problems: {blocked()}", lambda: "spread" in blocked())
    assert {name: f"job {name} has run" in cause for name, cause in blocked().items()} == dict.fromkeys(
        ["local", "remote", "spread"], True
    )
    node.call("job.stop", job_id="local")
    wait_for("the recovery", lambda: "local" not in blocked())


def test_rows_that_no_node_holds_are_recovered(sandbox, new_store):
    store = new_store("postgres")
    cluster, url = Cluster(sandbox, store, 2), store["postgres"]["url"]
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    n2.call("jobs.submit", jobs=[job(name, "r", "echo ran") for name in ("unheld", "orphan")], start=False)
    running = "UPDATE hero_jobs SET status = 2, attempt = 1, queue_order = 1, started_at = now(), node = 'n1'"
    sql(url, f"{running}, session = (SELECT session FROM hero_nodes WHERE name = 'n1') WHERE id = 'unheld'")
    sql(url, f"{running}, session = 7, runner = 'removed' WHERE id = 'orphan'")
    wait_for("both ends", lambda: [status(n2, name) for name in ("unheld", "orphan")] == ["completed", "failed"])
    assert n2.call("job.result", job_id="orphan") == {"error": "its runner removed was removed"}


def run_on_peer(sandbox, store, gates):
    """Starts a job of n1 on n2. Returns the cluster, and a function that lets the job exit with status 3."""
    cluster, lock = Cluster(sandbox, store, 0), sandbox.path / "lock"
    cluster.start(*[cluster.add(config={"jobs": {"slots": slots, "drain_seconds": 1}}) for slots in (0, 1, 0)])
    cluster.runner("r", cluster.nodes[0], workers="cluster", lease_seconds=600)
    payload = f"exec 9>{lock}; flock 9; {gates.job('j', 'r')['payload']}; exit 3"
    submit(cluster.nodes[0], job("j", "r", payload))
    gates.wait_for_start("j")

    def end():
        gates.open("j")
        wait_for("the job to exit", lambda: not is_locked(lock))

    return cluster, end


def test_a_result_for_a_dead_owner_is_named_wherever_it_blocks(sandbox, new_store, gates):
    cluster, end = run_on_peer(sandbox, new_store("sqlite"), gates)
    n1, n2, n3 = cluster.nodes
    cluster.kill(n1)
    end()
    [problem] = wait_for("the problem", lambda: problems(n3, "results_held"))
    reason = f"{problem['cause']}; {problem['remedy']}"
    assert reason == "n2 holds 1 result for n1; start n1, or forget it"

    n3.cli("cluster", "restart", "n2")
    assert reason in n3.cli("cluster", "drain", "n2", "--wait", "--timeout", "8s", check=False).stderr

    cluster.start(n1)
    assert settled(n3, "job.result", job_id="j") == {"error": "exit status 3"}
    wait_for("the problem to end", lambda: not problems(n3, "results_held"))


def test_a_stop_during_an_outage_keeps_the_result_and_needs_no_wait_after_a_reboot(sandbox, new_store, gates):
    store = new_store("postgres")
    store["postgres"]["lease_seconds"] = 600
    cluster, end = run_on_peer(sandbox, store, gates)
    with outage(store):
        end()
        for node in cluster.nodes:
            node.process.terminate()
        assert [node.process.wait(PATIENCE) for node in cluster.nodes] == [0, 0, 0]
        assert "discarded the result" not in (sandbox.path / "n2.log").read_text()
        assert len(list(cluster.nodes[1].data.glob("spool/*.result"))) == 1
        reboot(cluster.nodes[0])
        wait_for("the hint", lambda: "it waits for its database" in local_error(cluster.nodes[0]))
    wait_for("the node", cluster.nodes[0].is_ready)

    cluster.kill(cluster.nodes[0])
    reboot(cluster.nodes[0])
    wait_for("the hint", lambda: "did not stop cleanly, and waits 600 s" in local_error(cluster.nodes[0]))
    cluster.kill(cluster.nodes[0])
    assert "start one with" in local_error(cluster.nodes[0])


def reboot(node):
    """To the node, another lock file is another boot."""
    lock = node.data / "instance.lock"
    lock.rename(node.data / f"{time.time_ns()}.lock")
    node.launch(["env", "HERO_CLUSTER_JOIN_TIMEOUT_SECONDS=1"])


def local_error(node):
    return node.cli("cluster", "status", "--endpoint", f"unix:{node.data}/api.sock", check=False).stderr


@pytest.mark.parametrize("begins", ["before", "during"])
def test_following_a_log_waits_for_the_database(sandbox, new_store, gates, begins):
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 1)
    [node], log = cluster.nodes, sandbox.path / "follower.log"
    cluster.runner("r", node)
    submit(node, job("j", "r", f"echo first; {gates.job('j', 'r')['payload']}"))
    gates.wait_for_start("j")

    def follow():
        command = [node.binary, "job", "logs", "--follow", "j"]
        return sandbox.spawn("follower", command, HERO_ENDPOINTS=node.address, HERO_SECRET=KEY)

    if begins == "before":
        follower = follow()
        wait_for("the first line", lambda: "first" in log.read_text())
    with outage(store):
        follower = follower if begins == "before" else follow()
        wait_for("the warning", lambda: "retrying" in log.read_text() or follower.poll() is not None)
        # Longer than it waits for a node.
        time.sleep(32 if begins == "before" else 0)
    gates.open("j")
    assert follower.wait(PATIENCE) == 0
    assert [line for line in log.read_text().splitlines() if not line.startswith("warning")] == ["first", "j"]


def test_a_stop_that_the_database_refused_is_saved_when_it_returns(sandbox, new_store):
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 1)
    [node] = cluster.nodes
    cluster.runner("r", node)
    with outage(store):
        assert node.cli("runner", "stop", "r", check=False).returncode == 4
    assert settled(node, "get_runner_status", actor_id="r")["state"] == "stopped"
    wait_for("the write", lambda: sql(store["postgres"]["url"], "SELECT is_stopped FROM hero_runners") == "t")
