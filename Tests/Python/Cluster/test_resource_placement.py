"""Where runners and services with resources run, through moves and restarts, on both stores."""

import pytest
from harness import Cluster, settled
from live_nodes import STORES, Sandbox, job, wait_for
from service_probes import wait_for_state
from test_resources import SHOW, output, submit, used, waiting

GPU = {"gpus": 1}


@pytest.fixture(scope="module", params=STORES)
def shared(request, new_store):
    with Sandbox() as sandbox:
        yield Cluster(sandbox, new_store(request.param), 2, {"jobs": {"resources": GPU}})


@pytest.fixture
def node(shared):
    node = shared.nodes[0]
    yield node
    for name in node.call("list_runners"):
        settled(node, "remove_runner", actor_id=name)
    wait_for("the GPUs to be released", lambda: used(node, "gpus") == [0, 0])


def owners(node, *names):
    return [settled(node, "get_runner_status", actor_id=name)["node"] for name in names]


def test_new_runners_are_placed_by_their_settings(node):
    wait_for("the labels", lambda: all(member["labels"] for member in node.call("cluster.members")))
    rows = "{name: a, resources: {gpus: 1}}, {name: b, resources: {gpus: 1}}, "
    rows += "{name: c, prefer: node=n2}, {name: d, prefer: node=n9}"
    (node.sandbox.path / "hero.yaml").write_text(f"name: placed\nrunners: [{rows}]\n")
    node.cli("apply", "-f", "hero.yaml")
    registered = node.cli("runner", "register", "e", "--prefer", "node=n2", "--resource", "gpus=1")
    assert "on one node, 1 at a time" in registered.stderr
    assert owners(node, *"abcde") == ["n1", "n2", "n2", "n1", "n2"]


def test_a_waiting_runner_moves_to_the_free_gpu(shared, node, gates):
    # The runners that must stay come first by name, so they would move first.
    shared.runner("busy", node, resources=GPU, concurrency=2)
    shared.runner("fond", node, resources=GPU, prefer=["node=n1"])
    shared.runner("free", node, resources=GPU)
    submit(node, gates.job("first", "busy"))
    gates.wait_for_start("first")
    submit(node, job("second", "busy", SHOW), job("stays", "fond", SHOW))
    submit(node, job("moves", "free", SHOW))
    assert output(node, "moves") == "n2 no 0"
    assert owners(node, "busy", "fond", "free") == ["n1", "n1", "n2"]
    gates.open("first")
    assert output(node, "stays") == "n1 no 0"


def test_jobs_keep_their_gpus_when_the_runner_moves(shared, node, gates):
    shared.runner("wide", node, resources=GPU, workers="cluster")
    submit(node, gates.job("w1", "wide"), gates.job("w2", "wide"))
    wait_for("both jobs", lambda: len(gates.starts()) == 2)
    shared.move("wide", shared.nodes[1])
    submit(node, job("w3", "wide", SHOW))
    wait_for("the reason", lambda: "room for gpus=1" in waiting(node, "w3"))
    assert used(node, "gpus") == [1, 1]
    gates.open("w1")
    assert output(node, "w3").endswith(" no 0")


def test_the_oldest_service_has_the_gpu_after_a_restart(shared, node, gates):
    other = shared.nodes[1]
    shared.runner("model", other, resources=GPU, require=["node=n2"])
    for name, nodes, state in (("old", "one", "running"), ("new", "all", "failing")):
        node.call("service.create", name=name, runner="model", payload="exec sleep 600", nodes=nodes, resources=GPU)
        wait_for_state(node, name, state)
    # Together these exceed 64 bits.
    huge = {"runner": "model", "payload": "true", "count": 256, "resources": {"memory": "1024TiB"}}
    for number in range(32):
        other.call("service.create", name=f"huge{number}", **huge)
    shared.stop(node)
    submit(other, gates.job("queued", "model"))
    shared.kill(other)
    other.launch()
    node.start()
    wait_for("n2 to be ready", other.is_ready)
    shared.start()
    wait_for_state(other, "old", nodes=["n2"])
    assert "only gpus=0 left" in wait_for_state(other, "new", "failing")["reason"]
    assert gates.starts() == []
    for name in ("new", "old"):
        other.call("service.stop", name=name)
    gates.wait_for_start("queued")
