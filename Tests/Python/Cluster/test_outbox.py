"""A finished job does not run again: its node keeps the result on disk until the owner or the database is back."""

import contextlib
import sqlite3
import time

import pytest
from database import outage, stall
from guarantees.network import REJECT, Network
from harness import (
    ENDLESS_LEASE,
    JOIN_TIMEOUT,
    SHORTEST_DELAYS,
    Cluster,
    is_locked,
    members,
    paused,
    settled,
    sql,
    submit,
    with_lease,
)
from live_nodes import BINARY, PATIENCE, job, wait_for
from service_probes import wait_for_state
from test_majority import restart_in_place, stop_together

# The lines of output before and after a job's gate. LARGE has 2.7 and 0.7 MB, since 1 MiB of unstored output
# would block the job.
SMALL, LARGE = (1, 2), (400_000, 100_000)
# In lines; three chunks.
ARTIFACT = 200_000
# In seconds: twice the time after which an unacknowledged result goes to disk.
SPOOLING_TIME = 2


def numbers(count, first=1):
    return "".join(f"{number}\n" for number in range(first, first + count))


class Job:
    """Writes output before and after its gate, and then an artifact. With `fails`, its first attempt fails."""

    def __init__(self, node, gates, name, runner, lines=SMALL, stream="stdout", has_artifact=True, fails=False):
        self.gates, self.id, self.lines, self.stream = gates, name, lines, stream
        self.has_artifact, self.fails = has_artifact, fails
        self.lock, self.ended = gates.path / f"{name}.lock", gates.path / f"{name}.ended"
        self.lock.touch()
        script = f"exec 9<{self.lock} >&{1 if stream == 'stdout' else 2}; flock 9; seq {lines[0]}"
        script += f"; {gates.job(name, runner)['payload']}; seq {lines[0] + 1} {sum(lines)}; seq {ARTIFACT} >out"
        script += f"; [ -e {self.ended} ] || {{ touch {self.ended}; exit {3 if fails else 0}; }}"
        options = {"max_attempts": 2, "retry_on": [3]} if fails else {}
        submit(node, job(name, runner, script, **options, **({"artifacts": ["out"]} if has_artifact else {})))

    def log(self, node, attempt=1):
        return getattr(node.cli("job", "logs", self.id, "--attempt", str(attempt)), self.stream)

    def wait_at_gate(self, node):
        self.gates.wait_for_start(self.id)
        wait_for(f"the first output of {self.id}", lambda: self.log(node) == numbers(self.lines[0]))

    def assert_completed(self, node):
        def ended():
            found = settled(node, "job.get", job_id=self.id)
            return found["status"] not in ("queued", "running") and found

        found, attempts = wait_for(f"the end of {self.id}", ended), 2 if self.fails else 1
        history = settled(node, "job.history", job_id=self.id)
        outcome = found["status"], found["attempt"], self.gates.starts().count(self.id)
        assert outcome == ("completed", attempts, attempts), (self.id, history)
        # An attempt that was taken for lost would start again too.
        assert "interrupted" not in [event.get("cause") for event in history], history
        for attempt in range(1, attempts + 1):
            log, (before, after) = self.log(node, attempt), self.lines
            # pytest would take minutes to show the difference.
            is_whole = log == f"{numbers(before)}{self.id}\n{numbers(after, before + 1)}"
            assert is_whole, f"{self.id}, attempt {attempt}: {len(log)} bytes, ending with {log[-40:]!r}"
        if self.has_artifact:
            node.cli("job", "artifacts", self.id, "--output", self.gates.path / self.id)
            is_whole = (self.gates.path / self.id / "out").read_text() == numbers(ARTIFACT)
            assert is_whole, self.id


def finish(jobs):
    for each in jobs:
        each.gates.open(each.id)
    for each in jobs:
        wait_for(f"{each.id} to exit", lambda each=each: each.ended.exists() and not is_locked(each.lock))


def spooled(node, pattern="*"):
    return list(node.data.glob(f"spool/{pattern}"))


def start(sandbox, store, size):
    """n1 owns the runners `own` and `peer`. n2 executes the jobs of `peer`."""
    # Without a drain, a stopping node does not wait for results that it cannot deliver.
    config = {"jobs": {"slots": 8, "max_output_bytes": 8 << 20, "drain_seconds": 0}}
    cluster = Cluster(sandbox, store, 0, config, SHORTEST_DELAYS | {JOIN_TIMEOUT: "1"})
    cluster.start(*[cluster.add(config={"cluster": {"labels": ["peer"] if n == 1 else []}}) for n in range(size)])
    cluster.runner("own", cluster.nodes[0], concurrency=8)
    cluster.runner("peer", cluster.nodes[0], concurrency=8, workers="cluster", require=["peer"])
    return cluster


@pytest.mark.parametrize("restart", ["sigterm", "in-place", pytest.param("kill", marks=pytest.mark.timing)])
def test_a_peer_that_restarts_keeps_a_result_for_an_owner_that_is_down(sandbox, gates, restart):
    cluster = start(sandbox, {"sqlite": {}}, 3)
    owner, peer, _ = cluster.nodes
    finished = Job(owner, gates, "finished", "peer")
    finished.wait_at_gate(owner)
    cluster.kill(owner)
    finish([finished])
    if restart == "in-place":
        restart_in_place(peer)
    elif restart == "sigterm":
        cluster.stop(peer)
        cluster.start(peer)
    else:
        time.sleep(SPOOLING_TIME)
        cluster.kill(peer)
        cluster.start(peer)
    cluster.start(owner)
    finished.assert_completed(owner)
    wait_for("an empty spool", lambda: not spooled(peer))


@pytest.mark.timing
def test_artifacts_outlast_a_crash_of_a_peer_whose_upload_hangs(sandbox, store, gates):
    cluster = start(sandbox, with_lease(store, ENDLESS_LEASE), 3)
    owner, peer, _ = cluster.nodes
    finished = Job(owner, gates, "finished", "peer")
    finished.wait_at_gate(owner)
    with paused(owner.process) if "sqlite" in store else stall(store):
        finish([finished])
        wait_for("the result", lambda: spooled(peer, "*.result"), patience=2 * SPOOLING_TIME)
        # The file is visible before its directory is synced. Only then does the result count as spooled.
        time.sleep(1)
        cluster.kill(peer)
    wait_for("the owner to notice", lambda: members(owner)[peer.name] == "failed")
    # The owner would end the peer's leases within this time.
    time.sleep(SPOOLING_TIME)
    cluster.start(peer)
    finished.assert_completed(owner)


@pytest.mark.timing
def test_a_stopping_owner_does_not_cancel_the_upload_of_a_stopping_peer(sandbox, new_store, gates):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster = start(sandbox, store, 1)
    [owner] = cluster.nodes
    peer = cluster.add(config={"cluster": {"labels": ["peer"]}, "jobs": {"drain_seconds": 60}})
    cluster.start(peer)
    finished = Job(owner, gates, "finished", "peer")
    finished.wait_at_gate(owner)
    peer.process.terminate()
    wait_for("the peer to drain", lambda: peer.name in owner.call("cluster.status")["draining"])
    with outage(store):
        finish([finished])
        cluster.stop(owner)
        assert peer.process.wait(PATIENCE) == 0
    for node in owner, peer:
        node.launch()
    wait_for("the nodes to be ready", lambda: owner.is_ready() and peer.is_ready())
    finished.assert_completed(owner)


@pytest.mark.timing
def test_a_result_that_is_announced_through_a_rejecting_firewall_is_no_proof_of_a_crash(sandbox, gates):
    network, cluster = Network(sandbox), Cluster(sandbox, {"sqlite": {}}, 0)
    owner, peer = cluster.add(), cluster.add(config={"cluster": {"labels": ["peer"]}, "jobs": {"slots": 2}})
    network.start(cluster)
    cluster.runner("peer", owner, concurrency=2, workers="cluster", require=["peer"])
    finished, running = (Job(owner, gates, name, "peer", has_artifact=False) for name in ("finished", "running"))
    for each in finished, running:
        each.wait_at_gate(owner)
    with network.cut(owner, [peer], verdicts=REJECT):
        # The owner's host takes the announcement, and its acknowledgement is reset. The owner reads both at once.
        with paused(owner.process):
            finish([finished])
            wait_for("the result", lambda: spooled(peer, "*.result"))
            time.sleep(0.5)
        # The owner would end the peer's leases within this time.
        time.sleep(SPOOLING_TIME)
    finish([running])
    for each in finished, running:
        each.assert_completed(owner)


@pytest.mark.parametrize("restart", ["sigterm", "kill"])
def test_results_outlast_a_restart_of_all_nodes_while_the_database_is_down(sandbox, new_store, gates, restart):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster = start(sandbox, store, 2)
    n1, n2 = cluster.nodes
    kinds = {
        "small": {"has_artifact": False},
        "large": {"has_artifact": False, "lines": LARGE},
        "streamed": {"has_artifact": False, "lines": LARGE, "stream": "stderr"},
        "artifact": {},
        "retried": {"fails": True},
    }
    jobs = [Job(n1, gates, f"{runner}-{kind}", runner, **kinds[kind]) for runner in ("own", "peer") for kind in kinds]
    for each in jobs:
        each.wait_at_gate(n1)
    with outage(store):
        finish(jobs)
        if restart == "sigterm":
            stop_together(cluster.nodes)
        else:
            wait_for("the results", lambda: all(len(spooled(node, "*.result")) == len(kinds) for node in (n1, n2)))
            cluster.kill(n1, n2)
        for node in n1, n2:
            node.launch()
    wait_for("the nodes to be ready", lambda: n1.is_ready() and n2.is_ready())
    for each in jobs:
        each.assert_completed(n1)
    wait_for("empty spools", lambda: not spooled(n1) + spooled(n2))


def add_worker_service(cluster, node):
    """Runs a worker of the runner `tasks` as a service on this node."""
    name, command = f"worker-{node.name}", f"{BINARY} worker --runner tasks"
    settled(node, "service.create", name=name, runner="tasks", worker=True, node=node.name, payload=command)
    wait_for_state(node, name)


@pytest.mark.timing
def test_a_healthy_cluster_writes_nothing_to_its_spools(sandbox, store, gates):
    cluster = start(sandbox, store, 2)
    n1, n2 = cluster.nodes
    cluster.runner("tasks", n1, workers="remote")
    add_worker_service(cluster, n2)
    for runner in "own", "peer", "tasks":
        finished = Job(n1, gates, runner, runner)
        finish([finished])
        finished.assert_completed(n1)
    # The first write creates the directory.
    assert [node.name for node in cluster.nodes if (node.data / "spool").exists()] == []


def lease_seconds(owner, store, job_id):
    """No call shows the length of a lease that another has been granted."""
    if "postgres" in store:
        text = sql(store["postgres"]["url"], f"SELECT lease FROM hero_jobs WHERE id = '{job_id}'")
    else:
        with contextlib.closing(sqlite3.connect(f"file:{owner.data}/jobs.db?mode=ro", uri=True)) as database:
            [[text]] = database.execute("SELECT lease FROM jobs WHERE id = ?", [job_id])
    return int(text.split()[1])


def test_leases_on_nodes_outlast_the_node_lease_but_end_with_a_crash(sandbox, store, gates):
    store = with_lease(store, ENDLESS_LEASE)
    cluster = start(sandbox, store, 3)
    n1, n2, n3 = cluster.nodes
    cluster.runner("tasks", n1, workers="remote")
    cluster.runner("separate", n1, workers="remote")
    add_worker_service(cluster, n2)

    def granted(tag, **settings):
        """Returns the lease lengths of a peer, a worker service and a separate worker."""
        for runner in "peer", "tasks", "separate":
            if settings:
                settled(n1, "runner.update", name=runner, **settings)
            submit(n1, gates.job(f"{runner}-{tag}", runner, held=False))
        [work] = settled(n1, "work.fetch", runner="separate", worker="w", wait_seconds=60)
        n1.call("work.finish", lease=work["lease"], success="")
        names = f"peer-{tag}", f"tasks-{tag}"
        assert all("success" in settled(n1, "job.result", job_id=name) for name in names)
        return *(lease_seconds(n1, store, name) for name in names), work["lease_seconds"]

    default, shortest = (ENDLESS_LEASE * 1.5,) * 2 if "postgres" in store else (180, 20)
    assert granted("default") == (default, default, 60)
    assert granted("short", lease_seconds=20) == (shortest, shortest, 20)
    assert granted("long", lease_seconds=3600) == (3600, 3600, 3600)

    # The job lease and PostgreSQL's node lease outlast the wait for the second start.
    submit(n1, gates.job("interrupted", "tasks"))
    gates.wait_for_start("interrupted")
    add_worker_service(cluster, n3)
    cluster.kill(n2)
    wait_for("the second start", lambda: len(gates.starts("interrupted")) == 2, patience=30)
    gates.open("interrupted")
    assert settled(n1, "job.result", job_id="interrupted") == {"success": "interrupted\n"}
