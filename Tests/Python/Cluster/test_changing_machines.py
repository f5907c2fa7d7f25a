"""Long absences, new addresses, and a single node that grows into a cluster."""

import glob
import json

from harness import Cluster, members, merged, problems, settled
from live_nodes import KEY, Node, wait_for
from test_join import Machine, echo


def schedule(node, name, runner):
    return node.cli("schedule", "create", name, "--cron", "@yearly", "--runner", runner, "true").stderr


def later(days):
    """A command prefix that advances the wall clock."""
    library = glob.glob("/usr/lib/*/faketime/libfaketime.so.1")[0]
    # If the library had to add this variable, Swift would not find the command line.
    shared = "FAKETIME_SHARED=/faketime_sem_none /faketime_shm_none"
    return ["env", f"LD_PRELOAD={library}", f"FAKETIME=+{days}d", "FAKETIME_DONT_FAKE_MONOTONIC=1", shared]


def test_nothing_deleted_returns_and_nothing_else_is_lost(sandbox, store):
    config = {"cluster": {"join_timeout_seconds": 0}, "secrets": {"keys": ["5a" * 32]}}
    cluster = Cluster(sandbox, store, size=2, config=config)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    cluster.runner("old", n2)
    assert "may run on any node (n1, n2)" in schedule(n1, "deleted", "r")
    n1.call("runner.update", name="r", require=["node=n1"])
    n1.call("secret.set", runner="r", name="password", value="hunter2")
    wait_for("n2's disk", lambda: b"password" in (n2.data / "records").read_bytes())
    assert "run only on n1" in schedule(n2, "kept", "r")
    # A write shows in the file before its header commits it, which is certain only once the next one shows.
    wait_for("n2's next write", lambda: b"kept" in (n2.data / "records").read_bytes())
    cluster.kill(n2)
    n1.call("schedule.delete", name="deleted")
    n1.call("secret.delete", runner="r", name="password")
    settled(n1, "remove_runner", actor_id="old")
    schedule(n1, "new", "r")
    n1.stop()

    # Removed claims expire by running time, which cannot be advanced.
    (n1.data / "cluster.peers.state").unlink(missing_ok=True)
    n1.start(later(400))
    # A node that never saw the deletions passes them on.
    n3 = cluster.add()
    for node in (n2, n3):
        node.variables["HERO_CLUSTER_JOIN_TIMEOUT_SECONDS"] = "60"
    n3.start(later(400))
    n1.stop()
    n2.variables["HERO_CLUSTER_SEEDS"] = cluster.seeds[2]
    n2.start(later(400))
    for node in (n2, n3):
        assert [row["name"] for row in node.call("schedule.list")] == ["kept", "new"]
        assert node.call("secret.list") == []
        assert "old" not in node.cli("runner", "list", "--quiet").stdout
    assert wait_for("the report", lambda: problems(n3, "records_set_aside"))[0]["subject"] == "n2"
    aside = n2.data / "set-aside.jsonl"
    assert {json.loads(line)["name"] for line in aside.read_text().splitlines()} == {"deleted", "password"}
    aside.unlink()
    wait_for("the end of the report", lambda: not problems(n2, "records_set_aside"))
    cluster.stop(n2, n3)


def test_all_addresses_change(sandbox, store):
    cluster = Cluster(sandbox, store, size=2)
    n1, n2 = cluster.nodes
    cluster.stop(n2, n1)
    for node in cluster.nodes:
        address = f"127.0.0.1:{sandbox.port()}"
        node.variables |= {"HERO_CLUSTER_LISTEN": address, "HERO_CLUSTER_JOIN_TIMEOUT_SECONDS": "0.2"}
    n1.start()
    n2.launch()
    if "sqlite" in store:
        wait_for("the API", lambda: "node ready" in (sandbox.path / "n2.log").read_text().split("node stopped")[-1])
        assert not n2.is_ready()
        assert "cluster.seeds" in wait_for("the report", lambda: problems(n2, "node_alone"))[0]["remedy"]
        n2.stop()
        n2.variables["HERO_CLUSTER_SEEDS"] = n1.variables["HERO_CLUSTER_LISTEN"]
        n2.launch()
    wait_for("n2 to be ready", n2.is_ready)
    wait_for("one cluster", lambda: members(n1) == members(n2) == {"n1": "alive", "n2": "alive"})


def test_a_single_node_is_adopted(sandbox, store):
    n1, n2 = Machine(sandbox, "n1"), Machine(sandbox, "n2")
    assert "no node has run" in n1.refusal(2, "init", "--adopt")
    (sandbox.path / "greeting").write_text("hi")
    executors = {"shell": {"env": {"GREETING": {"file": "greeting"}}}}
    single = Node(sandbox, n1.binary, "n1", {"store": store, "executors": executors, "runners": [{"name": "default"}]})
    single.variables |= n1.variables
    single.start()
    single.cli("job", "run", "--runner", "default", "--id", "before", "echo hello")
    single.cli("key", "create", "ci", "--scope", "user")
    single.call("secret.set", runner="default", name="password", value="hunter2")
    assert "any node" not in schedule(single, "yearly", "default")
    adopt = ["cluster", "init", "--adopt", "--config", single.config, "--api", n1.address, "--cluster", n1.peers]
    assert "stop it first" in n1.run(*adopt, status=2)
    single.stop()
    assert "--adopt" in n1.set_up("init", status=2)
    keys = (n1.data / "secrets.keys").rename(sandbox.path / "keys")
    assert "cannot decrypt 1 secret" in n1.run(*adopt, status=2)
    keys.rename(n1.data / "secrets.keys")

    result = json.loads(n1.run(*adopt, "--json"))
    assert (result["node"], result["confine"]) == ("n1", False)
    assert "already belongs" in n1.set_up("init", "--adopt", status=2)
    n1.start()
    settled(n1, "runner.get", name="default")
    assert n1.run("job", "run", "--runner", "default", "echo $GREETING") == "hi\n"
    n2.join(result["token"]).start()
    assert n2.files()["admin.secret"].decode().strip() == KEY
    assert n2.run("job", "logs", "before") == "hello\n"
    assert [n2.run(noun, "list", "--quiet") for noun in ("key", "schedule")] == ["ci\n", "yearly\n"]
    settled(n2, "runner.move", name="default", node="n2")
    n1.stop()
    echo(n2, "--secret-env", "S=password")

    rotated = "5a" * 32 + "\n" + n2.files()["secrets.keys"].decode().strip()
    (n2.data / "secrets.keys").write_text(rotated)
    n2.run("cluster", "recovery-file")
    first, second = (json.loads(node.files()["recovery.json"]) for node in (n1, n2))
    # The key `ci` has made n1 confine, and n2 has followed the cluster.
    assert second == merged(first, {"credentials": {"secrets.keys": rotated}, "confine": True})
