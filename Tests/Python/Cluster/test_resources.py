"""Runners and services that declare CPUs, memory, GPUs and other resources."""

import json
import re

import pytest
from harness import SHORT_DELAYS, Cluster, settled, submit
from live_nodes import BINARY, KEY, Sandbox, job, wait_for
from service_probes import wait_for_state

from hero_supervisor import Client

SHOW = "echo $HERO_NODE ${HERO_CPUS-no} ${CUDA_VISIBLE_DEVICES-no}"


@pytest.fixture(scope="module")
def shared(new_store):
    with Sandbox() as sandbox:
        config = {"jobs": {"resources": {"cpus": 2, "memory": "1GiB"}}}
        cluster = Cluster(sandbox, new_store("sqlite"), 0, config, SHORT_DELAYS)
        extras = [{"gpus": 1}, {"gpus": ["a", "b"], "seats": 1}]
        cluster.start(*[cluster.add(config={"jobs": {"resources": extra}}) for extra in extras])
        yield cluster


@pytest.fixture
def node(shared):
    node = shared.nodes[0]
    yield node
    for name in node.call("list_runners"):
        settled(node, "remove_runner", actor_id=name)
    wait_for("everything to be released", lambda: used(node, "cpus") == used(node, "gpus") == [0, 0])


def used(node, name):
    return [row["resources"][name]["used"] for row in node.call("cluster.slots")]


def output(node, job_id):
    return settled(node, "job.result", job_id=job_id)["success"].splitlines()[-1]


def waiting(node, job_id):
    return settled(node, "job.get", job_id=job_id).get("waiting") or ""


def test_each_gpu_has_one_job(shared, node, gates):
    shared.runner("gpu", node, workers="cluster", resources={"gpus": 1, "cpus": 0.5})
    shared.runner("plain", node, workers="cluster")
    ids = [f"g{number}" for number in range(4)]
    submit(node, *[job(name, "gpu", f"{gates.job(name, 'gpu')['payload']}; {SHOW}") for name in ids])
    wait_for("three jobs", lambda: sorted(gates.starts()) == ids[:3])
    assert used(node, "gpus") == [1, 2] and "room for cpus=0.5, gpus=1" in waiting(node, "g3")
    assert "2/2" in node.cli("cluster", "top").stdout
    assert 'hero_resources_used{resource="cpus"} 0.5' in node.http("GET", "/metrics")[1]
    submit(node, job("beside", "plain", SHOW))
    assert output(node, "beside").endswith(" no no")
    gates.open("g1", "g3")
    assert output(node, "g3") == output(node, "g1")
    gates.open(*ids)
    assert {output(node, name) for name in ids} == {"n1 1 0", "n2 1 a", "n2 1 b"}


def test_a_local_runner_moves_to_where_it_fits(shared, node, gates):
    shared.runner("seat", node)
    settled(node, "runner.update", name="seat", concurrency=5, resources={"seats": 1})
    submit(node, gates.job("s1", "seat"), job("s2", "seat", SHOW))
    gates.wait_for_start("s1")
    wait_for("the reason", lambda: "node n2 has no room for seats=1" in waiting(node, "s2"))
    gates.open("s1")
    assert output(node, "s2") == "n2 no"


def test_a_large_job_reserves_one_node_until_it_starts(shared, node, gates):
    for name in ("n1", "n2"):
        shared.runner(name, node, workers="cluster", require=[f"node={name}"])
        submit(node, gates.job(f"long-{name}", name))
        gates.wait_for_start(f"long-{name}")
    shared.runner("large", node, workers="cluster", resources={"cpus": 2})
    shared.runner("huge", node, workers="cluster", resources={"memory": "2G"})
    submit(node, job("huge", "huge", "echo $HERO_MEMORY"), gates.job("large", "large"))

    reserved = wait_for("the reservation", lambda: re.search("node (n.) is reserved", waiting(node, "large")))[1]
    other = {"n1": "n2", "n2": "n1"}[reserved]
    submit(node, job("unreserved", other, SHOW))
    assert output(node, "unreserved") == f"{other} no no"
    gates.open("long-n1")
    gates.wait_for_start("large")
    submit(node, job("resumed", "n2", SHOW, priority=9))
    assert output(node, "resumed") == "n2 no no"

    cause = "runner huge needs memory=2.0 GiB, which no available node has (at most memory=1.0 GiB)"
    assert waiting(node, "huge") == cause
    wait_for("the problem", lambda: cause in [row["cause"] for row in node.call("cluster.problems")["problems"]])
    node.call("runner.update", name="huge", resources={"memory": "100MB"})
    gates.open("large")
    assert output(node, "huge") == "100000000"


def test_services_spread_and_keep_their_gpus(shared, node):
    shared.runner("models", shared.nodes[1], workers="cluster", resources={"gpus": 1})

    def create(name, gpus):
        fields = {"payload": "exec sleep 600", "check": '[ "$CUDA_VISIBLE_DEVICES" ]', "resources": {"gpus": gpus}}
        node.call("service.create", name=name, runner="models", **fields)

    for name, gpus in (("z", 2), ("y", 1), ("x", 1), ("w", 3)):
        create(name, gpus)
    assert [wait_for_state(node, name)["copies"][0]["node"] for name in "zy"] == ["n2", "n1"]
    assert "only gpus=0 left" in wait_for_state(node, "x", "failing")["reason"]
    assert "no available node" in wait_for_state(node, "w", "waiting")["reason"]
    submit(node, job("late", "models", SHOW))
    node.call("service.restart", name="z")
    wait_for_state(node, "z")
    assert "services leave less on n1, n2" in waiting(node, "late")
    node.call("service.delete", name="x")
    node.call("service.delete", name="y")
    assert output(node, "late") == "n1 no 0"


def test_a_worker_service_passes_its_resources_on(shared, node):
    shared.runner("remote", node, workers="remote", resources={"gpus": 99})
    payload = f"exec {BINARY} worker --runner remote"
    node.call("service.create", name="worker", runner="remote", worker=True, payload=payload, resources={"gpus": 2})
    submit(node, job("passed", "remote", "echo $CUDA_VISIBLE_DEVICES $HERO_RESOURCE_GPUS"))
    assert output(node, "passed") == "a,b a,b"


def test_definitions(node):
    def apply(*sizes):
        rows = [f"  - {{name: q{index}, queue: q, resources: {size}}}\n" for index, size in enumerate(sizes)]
        (node.sandbox.path / "hero.yaml").write_text("name: sizes\nrunners:\n" + "".join(rows))
        return node.cli("apply", "-f", "hero.yaml", check=False)

    assert "needs the same resources" in apply("{cpus: 1}", "{}").stderr
    assert apply("{cpus: 1, memory: 0.5GiB}", "{memory: 512M, cpus: 1.0}").returncode == 0
    assert "needs the same" in node.respond("register_runner", {"name": "q2", "queue": "q"})["error"]["message"]
    node.call("runner.pause", name="q0")
    changed = node.cli("runner", "set", "q0", "--json", "--resource", "cpus=0", "--resource", "gpus=1")
    resources = json.loads(changed.stdout)["resources"]
    assert resources == {"memory": 1 << 29, "gpus": 1}
    submit(node, job("held", "q1", "echo ran"))
    assert "declare different resources" in waiting(node, "held")
    with Client(node.address, KEY) as client:
        client.update_runner("q1", resources=resources)
    assert output(node, "held") == "ran"

    for bad in ([], {"cpu": 1}, {"cpus": -1}, {"cpus": "nan"}, {"memory": 8}, {"gpus": 0.5}, {"a,b": 1}, {"x": [1]}):
        error = node.respond("runner.update", {"name": "q0", "resources": bad})["error"]
        assert error["code"] == -32602 and "resources" in error["message"]
