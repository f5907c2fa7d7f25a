"""A service that a drain, a crash or a full node displaces runs on any node that can run it."""

import os
import subprocess
from collections import Counter

import pytest
from harness import Cluster, Gates, settled, submit
from live_nodes import Sandbox, job, wait_for
from service_probes import Probe, wait_for_state
from test_join import Machine

IDLE = "exec sleep 600"
UNSHARE = ["unshare", "--mount", *["--map-root-user"] * (os.geteuid() != 0)]
needs_mounts = pytest.mark.skipif(subprocess.run([*UNSHARE, "true"]).returncode != 0, reason="needs mount namespaces")


class SeparateDisks(Cluster):
    """Each node has its own contents in the directory `srv`."""

    def start(self, *nodes):
        self.srv = self.sandbox.path / "srv"
        self.srv.mkdir(exist_ok=True)
        can_mount = not needs_mounts.args[0]
        for node in nodes:
            self.disk(node).mkdir(exist_ok=True)
            mount = [*UNSHARE, "sh", "-c", f'mount --bind {self.disk(node)} {self.srv} && exec "$@"', "sh"]
            node.start(mount if can_mount else [])
        super().start()

    def disk(self, node):
        return self.sandbox.path / f"{node.name}.disk"

    def install(self, name, *nodes, works=True):
        for node in nodes:
            (self.disk(node) / name).mkdir(exist_ok=True)
            if works:
                (self.disk(node) / name / "works").touch()

    def create(self, name, **fields):
        """Returns the probe of a service on the runner `r` that needs its directory, and a file in it."""
        probe = Probe(self.sandbox, name)
        fields = {"failover": True} | fields
        fields |= {"payload": f"test -e works || exit 1; {probe.payload}", "directory": f"{self.srv}/{name}"}
        self.nodes[0].call("service.create", name=name, runner="r", **fields)
        return probe


@pytest.fixture(scope="module")
def shared():
    with Sandbox() as sandbox:
        cluster = SeparateDisks(sandbox, sandbox.store("sqlite"), 5, {"jobs": {"resources": {"cpus": 2}}})
        cluster.gates = Gates(sandbox)
        yield cluster


@pytest.fixture
def cluster(shared):
    """n1 owns the runner `r`."""
    n1 = shared.nodes[0]
    shared.runner("r", n1)
    yield shared
    shared.start(*set(shared.nodes) - set(shared.running))
    for node in shared.nodes:
        settled(n1, "node.drain", node=node.name, undo=True)
    wait_for("no drain", lambda: not any(n1.call("node.status", node=node.name)["draining"] for node in shared.nodes))
    for name in n1.call("list_runners"):
        settled(n1, "stop_runner", actor_id=name, force=True)
        settled(n1, "remove_runner", actor_id=name)


def test_services_reach_the_only_node_with_room(cluster):
    n1, *_, n5 = cluster.nodes
    for node in cluster.nodes[:-1]:
        cluster.runner(f"full-{node.name}", node, resources={"cpus": 2})
        submit(node, cluster.gates.job(node.name, f"full-{node.name}"))
        cluster.gates.wait_for_start(node.name)
    names = [f"s{number}" for number in range(8)]
    for name in names:
        cluster.runner(name, n1)
        n1.call("service.create", name=name, runner=name, payload=IDLE, resources={"cpus": 0.25})
    for name in names:
        wait_for_state(n1, name, nodes=[n5.name])


def test_a_service_reaches_a_node_that_short_jobs_keep_full(cluster):
    n1, *_, n5 = cluster.nodes
    for node in cluster.nodes[:-1]:
        cluster.runner(name := f"long-{node.name}", node, resources={"cpus": 2})
        submit(node, cluster.gates.job(name, name))
        cluster.gates.wait_for_start(name)
    cluster.runner("short", n5, resources={"cpus": 0.5}, concurrency=8)
    submit(n5, *(job(f"short-{number}", "short", f"sleep 2.{number % 10}") for number in range(400)))
    wait_for("a short job", lambda: n5.jobs(runner="short", status="completed"))
    n1.call("service.create", name="web", runner="r", payload=IDLE, resources={"cpus": 1.5})
    wait_for_state(n1, "web", nodes=[n5.name])
    assert n5.jobs(runner="short", status="queued")


@needs_mounts
@pytest.mark.parametrize("fault", ["drain", "crash"])
def test_a_displaced_service_passes_over_nodes_that_cannot_run_it(cluster, fault):
    n1, n2, n3, _, n5 = cluster.nodes
    name = f"app-{fault}"
    cluster.install(name, n2, n5)
    cluster.install(name, n3, works=False)
    cluster.move("r", n2)
    probe = cluster.create(name)
    wait_for_state(n1, name, nodes=["n2"])
    if fault == "drain":
        n1.cli("cluster", "drain", "n2", "--wait-services")
        assert n1.call("service.get", name=name)["ready"] == 1
    else:
        cluster.kill(n2)
    wait_for_state(n1, name, nodes=["n5"])
    assert probe.starts() == ["n2", "n5"]


@needs_mounts
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root and strace")
def test_a_service_is_running_only_once_the_node_of_its_data_is_known(cluster):
    n1, n2, n3, _, n5 = cluster.nodes
    cluster.install("new", n2)
    cluster.install("new", n3, works=False)
    cluster.move("r", n2)
    delay = ["-P", n2.data / "records.new", "-etrace=/^rename", "-einject=/^rename:delay_enter=3s"]
    command = ["strace", "-f", "-bexecve", "-o/dev/null", "-p", str(n2.process.pid), *delay]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as slow_disk:
        try:
            assert "attached" in slow_disk.stderr.readline()
            # Peers can fetch a record before it is written, but the write of this one delays that of the next.
            n1.call("service.create", name="first", runner="r", payload=IDLE, directory="/usr")
            cluster.create("new")
            wait_for_state(n1, "new", nodes=["n2"])
            cluster.kill(n2)
        finally:
            slow_disk.kill()
    wait_for_state(n1, "new", "failing", nodes=["n3"])
    cluster.install("new", n5)
    # If the others did not know of n2, they would take the launch on n3 for the first, and hold the service there.
    wait_for_state(n1, "new", nodes=["n5"])


@needs_mounts
def test_a_service_that_fails_elsewhere_returns_after_the_drain(cluster):
    n1, n2, *_ = cluster.nodes
    cluster.install("picky", n1)
    cluster.create("picky")
    wait_for_state(n1, "picky", nodes=["n1"])
    refused = n2.cli("cluster", "drain", "n1", "--wait-services", check=False)
    assert refused.returncode == 1 and "n2: cannot start in" in refused.stderr
    assert not n2.call("node.status", node="n1")["draining"]
    stranded = n2.cli("cluster", "drain", "n1", "--wait", check=False)
    assert stranded.returncode == 1 and "no other node can run service picky" in stranded.stderr
    assert "--no-wait-services" in stranded.stderr and n2.call("node.status", node="n1")["draining"]
    n2.cli("cluster", "drain", "n1", "--undo")
    wait_for_state(n2, "picky", nodes=["n1"])

    cluster.install("picky", n2, works=False)
    n2.cli("cluster", "drain", "n1", "--wait", "--no-wait-services")
    failed = n2.cli("cluster", "drain", "n1", "--wait", check=False)
    assert failed.returncode == 1 and "service picky is failing" in failed.stderr and "--undo" in failed.stderr
    n2.cli("cluster", "drain", "n1", "--undo")
    wait_for_state(n2, "picky", nodes=["n1"])


@needs_mounts
def test_a_lost_mount_moves_no_service_to_stale_data(cluster):
    n1 = cluster.nodes[0]
    cluster.install("db", *cluster.nodes)
    probe = cluster.create("db")
    pid = wait_for_state(n1, "db", nodes=["n1"])["copies"][0]["pid"]
    (cluster.disk(n1) / "db").rename(cluster.disk(n1) / "unmounted")
    os.kill(pid, 9)
    wait_for("five failures", lambda: wait_for_state(n1, "db", "failing")["copies"][0]["restarts"] >= 5)
    assert probe.starts() == ["n1"]


def test_a_drain_waits_for_healthy_copies(cluster):
    n1, n2, *_ = cluster.nodes
    check = {"command": "test -e up", "interval": 0.2}
    n1.call("service.create", name="slow", runner="r", count=2, check=check, payload=f"sleep 2; touch up; {IDLE}")
    wait_for_state(n1, "slow")
    n2.cli("cluster", "drain", "n1", "--wait")
    assert n2.call("service.get", name="slow")["ready"] == 2


def test_a_rebalance_spreads_services_on_request(cluster):
    n1, n2, *_ = cluster.nodes
    for name in "abcd":
        n1.call("service.create", name=name, runner="r", payload=IDLE)
    n1.call("service.create", name="files", runner="r", payload=IDLE, directory="/usr")

    def hosts():
        return {name: wait_for_state(n2, name)["copies"][0]["node"] for name in [*"abcd", "files"]}

    assert set(hosts().values()) == {"n1"}
    assert "--services would move 4" in n2.cli("cluster", "rebalance").stderr
    assert n2.cli("cluster", "rebalance", "--services", "--dry-run").stdout.count("would move service") == 4
    assert n2.cli("cluster", "rebalance", "--services").stdout.count("moved service") == 4
    spread = hosts()
    assert spread["files"] == "n1" and set(Counter(spread.values()).values()) == {1}
    assert "no service can move" in n2.cli("cluster", "rebalance", "--services").stdout


def test_a_rebalance_fails_if_a_service_comes_back(cluster):
    n1, n2, *_ = cluster.nodes
    for name in "ab":
        n1.call("service.create", name=name, runner="r", payload=f'[ "$HERO_NODE" = n1 ] && {IDLE}')
        wait_for_state(n2, name, nodes=["n1"])
    done = n2.cli("cluster", "rebalance", "--services", check=False)
    assert done.returncode == 1 and "service a is still on n1, or has returned there" in done.stderr, done.stderr


def test_a_machine_cannot_take_the_name_that_a_service_waits_for(sandbox):
    first, second = Machine(sandbox, "n1"), Machine(sandbox, "db1")
    token = first.init()
    first.start()
    second.join(token).start()
    wait_for("the member", lambda: len(first.call("cluster.members")) == 2)
    first.run("service", "create", "db", "--node", "db1", IDLE)
    first.run("cluster", "decommission", "db1")
    successor = Machine(sandbox, "successor")
    flags = ["--name", "db1", "--api", successor.address, "--cluster", successor.peers, "--sqlite"]
    refused = successor.cli("cluster", "join", token, *flags, check=False)
    assert refused.returncode == 4 and "would start there without its files" in refused.stderr
    first.run("service", "stop", "db")
    assert "service db is pinned to the name of this node" in successor.cli("cluster", "join", token, *flags).stderr
