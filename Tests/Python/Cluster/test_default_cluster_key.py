"""A cluster on loopback that has no `cluster.keys` admits only nodes of the same user."""

from harness import members
from live_nodes import BINARY, Node, wait_for


def node_of(user, sandbox, name, seeds=(), **settings):
    address = f"127.0.0.1:{sandbox.port()}"
    cluster = {"listen": address, "seeds": [seed.peer_address for seed in seeds], "join_timeout_seconds": 1}
    node = Node(sandbox, BINARY, name, {"cluster": cluster | settings})
    node.variables["XDG_CONFIG_HOME"], node.peer_address = str(sandbox.path / user), address
    return node


def test_only_nodes_of_the_same_user_join(sandbox):
    first = node_of("owner", sandbox, "n1").start()
    second = node_of("owner", sandbox, "n2", [first]).start()
    # Earlier releases used this key when there was none.
    node_of("other", sandbox, "zeros", [first], keys=["0" * 64]).start()

    node_of("other", sandbox, "stranger", [first]).start()
    assert members(first) == members(second) == {"n1": "alive", "n2": "alive"}


def test_a_member_whose_default_key_has_changed_starts_no_second_cluster(sandbox):
    first = node_of("owner", sandbox, "n1").start()
    second = node_of("owner", sandbox, "n2", [first]).start()
    second.stop()
    second.variables["XDG_CONFIG_HOME"] = str(sandbox.path / "other")
    second.launch()
    wait_for("the advice", lambda: not second.is_ready() and "same cluster.keys" in readiness(second))
    first.stop()
    wait_for("the other reason", lambda: "no majority" in readiness(second))


def readiness(node):
    try:
        return node.http("GET", "/ready")[1]
    except ConnectionError:
        return ""
