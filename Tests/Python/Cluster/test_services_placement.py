"""Services that stay on their node, leave a bad one, and stop after its jobs."""

import json

import pytest
from database import outage
from harness import Cluster, Gates, error_code, members, problems, settled, with_lease
from live_nodes import BINARY, Node, Sandbox, wait_for
from service_probes import Probe, wait_for_state


@pytest.fixture(scope="module")
def shared():
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store("sqlite"), size=2, config={"jobs": {"drain_seconds": 600}})
        cluster.runner("r", cluster.nodes[0])
        cluster.gates = Gates(sandbox)
        yield cluster


@pytest.fixture
def cluster(shared):
    """Two nodes without services. n1 owns the runner `r`."""
    yield shared
    shared.start(*set(shared.nodes) - set(shared.running))
    n1 = shared.nodes[0]
    for service in n1.call("service.list"):
        n1.call("service.delete", name=service["name"])
    shared.move("r", n1)


def test_a_move_is_announced_and_a_pin_prevents_it(cluster):
    n1, n2 = cluster.nodes
    n2.cli("service", "create", "db", "-r", "r", "--directory", "/usr", "--failover", "exec sleep 600")
    cluster.move("r", n2)
    pid = wait_for_state(n1, "db", nodes=["n2"])["copies"][0]["pid"]
    wait_for("the notice", lambda: "moved from n1 to n2" in n1.cli("service", "show", "db").stderr)
    wait_for("the log line", lambda: "moved from n1 to n2" in n1.cli("service", "logs", "db").stdout)

    assert "warning" not in n1.cli("service", "update", "db", "--pin").stderr
    cluster.move("r", n1)
    pinned = wait_for_state(n1, "db", nodes=["n2"])
    assert (pinned["node"], pinned["copies"][0]["pid"]) == ("n2", pid)
    assert error_code(n1, "service.update", name="db", node="n9") == -32004
    assert error_code(n1, "service.update", name="db", nodes="all") == -32602
    assert error_code(n1, "service.update", name="db", failover=True) == -32602

    def apply(**fields):
        service = {"name": "db", "runner": "r", "directory": "/usr", "payload": "exec sleep 600"}
        (cluster.sandbox.path / "hero.yaml").write_text(json.dumps({"name": "f", "services": [service | fields]}))
        return n1.cli("apply", "-f", "hero.yaml").stdout

    apply(failover=True)
    pid = wait_for_state(n1, "db", nodes=["n1"])["copies"][0]["pid"]
    exported = n1.cli("export", "--name", "f").stdout
    (cluster.sandbox.path / "hero.yaml").write_text(exported)
    assert "failover: true" in exported and n1.cli("apply", "-f", "hero.yaml").stdout == "no changes\n"
    assert "- failover: true" in apply()
    assert wait_for_state(n1, "db", nodes=["n1"])["copies"][0]["pid"] == pid


def test_a_service_waits_for_the_node_of_its_directory(cluster):
    (n1, n2), probe = cluster.nodes, Probe(cluster.sandbox, "stays")
    cluster.move("r", n2)
    assert "warning" not in n1.cli("service", "create", "db", "-r", "r", "--directory", "/usr", probe.payload).stderr
    n1.call("service.create", name="web", runner="r", payload="exec sleep 600")
    cluster.move("r", n1)
    wait_for_state(n1, "web", nodes=["n1"])
    assert "node" not in wait_for_state(n1, "db", nodes=["n2"])
    [displaced] = n1.call("node.status", node="n2", services=True)["services"]
    assert displaced["name"] == "db" and "stays with its directory" in displaced["obstacle"]

    cluster.kill(n2)
    [problem] = wait_for("the problem", lambda: problems(n1, "service_unplaced"))
    assert problem["cause"] == "its files in /usr are on n2, which is down" and "--node" in problem["remedy"]
    assert probe.starts() == ["n2"]
    cluster.start(n2)
    wait_for_state(n1, "db", nodes=["n2"])

    # A pin is the way to move it, and it then stays on its new node.
    n1.cli("service", "update", "db", "--node", "n1")
    pid = wait_for_state(n1, "db", nodes=["n1"])["copies"][0]["pid"]
    cluster.move("r", n2)
    n1.cli("service", "update", "db", "--unset", "node")
    wait_for_state(n1, "web", nodes=["n2"])
    assert wait_for_state(n1, "db", nodes=["n1"])["copies"][0]["pid"] == pid
    n1.cli("service", "update", "db", "--failover")
    wait_for_state(n1, "db", nodes=["n2"])


def test_a_renamed_machine_without_a_cluster_keeps_its_service(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
    node.cli("service", "create", "db", "-r", "r", "--directory", "/usr", "exec sleep 600")
    # The record of its node follows the definition.
    wait_for("both records", lambda: (node.data / "records").read_bytes().count(b"db") >= 2)
    node.stop()
    node.variables["HERO_NODE_NAME"] = "renamed"
    wait_for_state(node.start(), "db", nodes=["renamed"])


def test_a_new_pin_waits_for_the_old_node(cluster):
    (n1, n2), probe = cluster.nodes, Probe(cluster.sandbox, "repinned")
    n1.cli("service", "create", "db", "-r", "r", "--node", "n2", probe.payload)
    n1.call("service.create", name="web", runner="r", nodes="all", payload="exec sleep 600")
    wait_for("the start", probe.starts)
    cluster.kill(n2)
    wait_for("the failure", lambda: members(n1)["n2"] == "failed")
    assert wait_for_state(n1, "db", "waiting")["reason"] == "its node n2 is down"
    assert "n2 cannot be reached" in n1.cli("service", "update", "db", "--node", "n1", "--no-wait").stderr
    assert "may still run on n2" in wait_for_state(n1, "db", "waiting")["reason"]
    assert probe.starts() == ["n2"]
    for change in ("update", "web", "--nodes", "one"), ("delete", "web"):
        assert "n2 cannot be reached; copies there may still run" in n1.cli("service", *change).stderr
    cluster.start(n2)
    wait_for_state(n1, "db", nodes=["n1"])
    assert "overlap" not in probe.starts()


def test_only_a_service_without_files_leaves_a_node_on_which_it_fails(cluster):
    n1, _ = cluster.nodes
    payload = '[ "$HERO_NODE" = n2 ] && exec sleep 600'
    n1.call("service.create", name="stays", runner="r", payload=payload, directory="/usr")
    n1.call("service.create", name="moves", runner="r", payload=payload)
    n1.cli("service", "create", "pinned", "-r", "r", "--pin", "--no-wait", payload)
    wait_for_state(n1, "moves", nodes=["n2"])
    n1.call("service.restart", name="moves")
    wait_for_state(n1, "moves", nodes=["n2"])
    wait_for("the remedy", lambda: "service update stays --node" in str(n1.call("cluster.problems")))
    wait_for_state(n1, "stays", "failing", nodes=["n1"])
    assert wait_for_state(n1, "pinned", "failing", nodes=["n1"])["node"] == "n1"


def test_a_change_begins_at_a_broken_copy(cluster):
    n1, _ = cluster.nodes
    n1.call("service.create", name="web", runner="r", nodes="all", payload='[ "$HERO_NODE" = n1 ] && exec sleep 600')
    wait_for("n1's copy", lambda: wait_for_state(n1, "web", "failing")["ready"])
    n1.call("service.update", name="web", payload="exit 1")
    assert [copy["revision"] for copy in wait_for_state(n1, "web", "halted", nodes=["n1", "n2"])["copies"]] == [1, 2]


def test_a_rebalance_names_the_services_that_move(cluster):
    n1, _ = cluster.nodes
    for name in "abcd":
        cluster.runner(name, n1)
        n1.call("service.create", name=f"{name}-free", runner=name, payload="exec sleep 600")
        n1.call("service.create", name=f"{name}-pinned", runner=name, payload="exec sleep 600", node="n1")
    moves = [move for move in n1.call("cluster.rebalance", dry_run=True)["moves"] if move["queue"] in list("abcd")]
    assert moves and all(move["services"] == [f"{move['queue']}-free"] for move in moves)
    assert f"with the service {moves[0]['queue']}-free" in n1.cli("cluster", "rebalance", "--dry-run").stdout


@pytest.mark.parametrize("how", ["drain", "signal"])
def test_services_stop_after_workers_and_jobs(cluster, how):
    (n1, n2), gates = cluster.nodes, cluster.gates
    server, worker = (Probe(cluster.sandbox, f"{name}-{how}") for name in ("server", "worker"))
    n1.call("service.create", name="server", runner="r", payload=server.payload, node="n1")
    n1.call("service.create", name="worker", runner="r", payload=worker.payload, node="n1", worker=True)
    n1.call("service.create", name="unwanted", runner="r", payload="exec sleep 600", node="n1")
    wait_for("the copies", lambda: server.starts() and worker.starts())
    n1.call("jobs.submit", jobs=[gates.job(how, "r")])
    gates.wait_for_start(how)
    if how == "drain":
        n2.call("node.drain", node="n1")
    else:
        n1.process.terminate()
    wait_for("the worker to stop", lambda: not worker.is_running())
    wait_for("its report", lambda: not n2.call("service.get", name="worker")["copies"])
    n2.call("service.stop", name="unwanted")
    wait_for_state(n2, "unwanted", "stopped")
    assert server.is_running()
    gates.open(how)
    if how == "drain":
        wait_for("an idle node", lambda: n2.call("node.status", node="n1")["idle"])
        assert not server.is_running()
        n2.call("node.drain", node="n1", undo=True)
        wait_for("the end of the drain", lambda: not n2.call("node.status", node="n1")["draining"])
    else:
        wait_for("the node to stop", lambda: n1.process.poll() == 0)
        assert not server.is_running()


@pytest.mark.timing
def test_a_pinned_service_outlasts_the_database(sandbox, new_store):
    store = with_lease(new_store("postgres"), 4)
    cluster = Cluster(sandbox, store, size=1)
    (node,), pinned, free = cluster.nodes, Probe(sandbox, "pinned"), Probe(sandbox, "free")
    settled(node, "register_runner", name="r", queue="r")
    for name, probe in ("pinned", pinned), ("free", free):
        settled(
            node,
            "service.create",
            name=name,
            runner="r",
            payload=probe.payload,
            check={"command": "true", "interval": 0.2},
        )
        wait_for_state(node, name)
    settled(node, "service.update", name="pinned", node="n1")
    (before,) = wait_for_state(node, "pinned")["copies"]
    with outage(store):
        wait_for(
            "the lease to end", lambda: "waits for the database" in wait_for_state(node, "free", "waiting")["reason"]
        )
        assert pinned.is_running() and not free.is_running()
    wait_for_state(node, "free")
    assert wait_for_state(node, "pinned")["copies"][0]["pid"] == before["pid"]
