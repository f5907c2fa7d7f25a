"""A long node lease protects a silent node's own processes, and delays nothing else."""

import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from database import stall, wait_for_renewals
from harness import ENDLESS_LEASE, Cluster, members, paused, problems, settled, sql, submit, with_lease
from live_nodes import BINARY, KEY, job, wait_for
from service_probes import Probe, wait_for_state
from test_cluster_workers import exclusive, executors_of, result

# In seconds: longer than the silence after which peers take a node's runners, and one more poll.
LONG_SILENCE = 20


def owners(url):
    return set(sql(url, "SELECT owner FROM hero_runners").split())


@contextlib.contextmanager
def locked_out(url, role):
    sql(url, f"ALTER ROLE {role} NOLOGIN")
    sql(url, f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{role}'")
    yield
    sql(url, f"ALTER ROLE {role} LOGIN")


class OwnWork:
    """A job and an unpinned `one` service on their runner's owner."""

    def __init__(self, cluster, owner, gates):
        self.gates, self.owner, self.service = gates, owner, Probe(cluster.sandbox, "service")
        cluster.runner("local", owner, concurrency=4)
        script = f"until [ -e {gates.path}/own.open ]; do sleep 0.2; done"
        submit(owner, exclusive(gates, "own", script, "local", timeout=3600))
        settled(owner, "service.create", name="service", runner="local", nodes="one", payload=self.service.payload)
        gates.wait_for_start("own")
        wait_for("the service to start", self.service.starts)
        assert executors_of(owner, "own") == self.service.starts() == [owner.name]

    def expect_undisturbed_service(self):
        assert self.service.starts() == [self.owner.name] and self.service.is_running()

    def finish_job(self, node):
        self.gates.open("own")
        assert result(node, "own") == {"success": ""}
        assert self.gates.starts("own") == ["own"] and not self.gates.starts("overlap")


@pytest.mark.parametrize("trouble", ["frozen", "without_database"])
def test_queues_leave_a_silent_owner_whose_own_work_continues(sandbox, new_store, gates, trouble):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    url, role = store["postgres"]["url"], f"owner_{os.urandom(4).hex()}"
    sql(url, f"CREATE ROLE {role} SUPERUSER LOGIN")
    cluster = Cluster(sandbox, store, 0, {"jobs": {"slots": 4}})
    # Its own job takes its only slot, so the others run elsewhere.
    n1 = cluster.add(config={"store": {"postgres": {"url": url.replace("hero@", f"{role}@")}}, "jobs": {"slots": 1}})
    n2, n3 = cluster.add(), cluster.add()
    cluster.start(n1, n2, n3)
    own = OwnWork(cluster, n1, gates)
    full_queues = {"peer": "cluster", "worker": "remote"}
    for name, workers in full_queues.items():
        cluster.runner(name, n1, workers=workers, concurrency=1, lease_seconds=3600)
        submit(n1, gates.job(name, name, max_attempts=1, timeout=3600), gates.job(f"next-{name}", name, held=False))
    sandbox.spawn("worker", [BINARY, "worker", "--runner", "worker"], HERO_ENDPOINTS=n2.address, HERO_SECRET=KEY)
    cluster.runner("ticks", n1, workers="cluster", lease_seconds=3600)
    tick = {"runner": "ticks", "payload": f"echo $HERO_JOB_ID >>{gates.log}"}
    settled(n1, "schedule.create", name="often", every_seconds=2, overlap="allow", job=tick)
    for name in full_queues:
        gates.wait_for_start(name)
    wait_for("the schedule to fire", lambda: gates.starts("often"))

    with paused(n1.process) if trouble == "frozen" else locked_out(url, role):
        wait_for("the runners to move", lambda: "n1" not in owners(url))
        for node in n2, n3:
            submit(node, job(f"via-{node.name}", "local", "true"))
            assert result(node, f"via-{node.name}") == {"success": ""}
        now = time.strftime("often@%FT%TZ", time.gmtime())
        wait_for("the schedule to fire again", lambda: max(gates.starts("often")) > now)

        assert gates.starts("next") == [], "the new owner exceeds the concurrency"
        gates.open(*full_queues)
        for name in full_queues:
            gates.wait_for_start(f"next-{name}")
            assert result(n3, name) == {"success": f"{name}\n"}
        if trouble == "frozen":
            wait_for(
                lambda: f"the lease in {problems(n2, 'node_down')}", lambda: "lease" in str(problems(n2, "node_down"))
            )
            own.expect_undisturbed_service()

    wait_for_renewals(url, [n1])
    wait_for("n1 to return", cluster.is_connected)
    own.finish_job(n2)
    # The service follows its runner, once n1 can confirm that its copy has stopped.
    successor = sql(url, "SELECT owner FROM hero_runners WHERE name = 'local'")
    wait_for_state(n2, "service", nodes=[successor])
    wait_for("the new copy", lambda: successor in own.service.starts())
    assert own.service.starts() == ["n1", successor]
    starts = gates.starts()
    assert len(starts) == len(set(starts)), starts


def test_a_database_stall_moves_no_runner(sandbox, new_store, gates):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    url, cluster = store["postgres"]["url"], Cluster(sandbox, store)
    own = OwnWork(cluster, cluster.nodes[0], gates)
    for node in cluster.nodes[1:]:
        cluster.runner(node.name, node)
    ownership = "SELECT name, owner, epoch, session FROM hero_runners ORDER BY name"
    before = sql(url, ownership)
    with stall(store):
        time.sleep(LONG_SILENCE)
    wait_for_renewals(url, cluster.nodes)
    own.finish_job(cluster.nodes[1])
    own.expect_undisturbed_service()
    assert sql(url, ownership) == before


def test_a_silent_host_s_lease_ends_once_it_refuses_connections(sandbox, new_store, gates):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster = Cluster(sandbox, store, 2)
    n1, n2 = cluster.nodes
    own = OwnWork(cluster, n1, gates)
    with paused(n1.process):
        wait_for("n1 to fail", lambda: members(n2)["n1"] == "failed")
        # The probe that follows the failure finds the port open.
        wait_for_renewals(store["postgres"]["url"], [n2])
        own.expect_undisturbed_service()
        cluster.kill(n1)
    gates.wait_for_start("own", 2)
    wait_for("the service to move", lambda: "n2" in own.service.starts())
    assert "overlap" not in gates.starts() + own.service.starts()


def test_forget_dead_ends_a_lease_unless_it_is_renewed(sandbox, new_store, gates):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    url, cluster = store["postgres"]["url"], Cluster(sandbox, store, 2)
    n1, n2 = cluster.nodes
    own = OwnWork(cluster, n1, gates)
    forget = "cluster", "forget", "n1", "--dead"
    assert n2.cli(*forget, check=False).returncode == 4

    with paused(n1.process), ThreadPoolExecutor() as pool:

        def forget_once_failed():
            wait_for("n1 to fail", lambda: members(n2)["n1"] == "failed")
            return n2.cli(*forget, check=False)

        # To its peers, n1 looks like a node that reaches only the database.
        attempt = pool.submit(forget_once_failed)
        while not attempt.done():
            sql(url, "UPDATE hero_nodes SET beat = beat + 1 WHERE name = 'n1'")
            time.sleep(1)
        assert attempt.result().returncode == 4 and "renew" in attempt.result().stderr
        n2.cli(*forget, "--dry-run", check=False)
        assert "n1" in members(n2) and sql(url, "SELECT is_over FROM hero_nodes WHERE name = 'n1'") == "f"
        own.expect_undisturbed_service()

        n2.cli(*forget)
        assert "n1" not in members(n2)
        gates.wait_for_start("own", 2)
        wait_for("the service to move", lambda: "n2" in own.service.starts())
