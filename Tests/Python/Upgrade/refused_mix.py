"""This version neither joins nor takes over a running cluster that is two releases behind, and does it no harm."""

import json
import time

from live_nodes import BINARY, KEY, Node, Sandbox, job, wait_for

from .calls import expect
from .cluster import OLD_BINARY, OLDER_BINARY, Cluster, present, running_version
from .in_place import Gate

ADVICE = "stop all nodes"
# Longer than a node's first search for peers and the two that follow it.
WATCH_SECONDS = 20


def readiness(node):
    assert node.process.poll() is None, f"{node.name} exited with status {node.process.returncode}"
    try:
        status, text = node.http("GET", "/ready")
    except ConnectionError:
        return ""
    assert status != 200, f"{node.name} is ready beside the old cluster"
    return text


def cluster_settings(node):
    return json.loads(node.config.read_text())["cluster"]


def launch_new_node(name, store, seeds):
    sandbox, settings = seeds[0].sandbox, cluster_settings(seeds[0])
    settings |= {"listen": f"127.0.0.1:{sandbox.port()}", "seeds": [cluster_settings(seed)["listen"] for seed in seeds]}
    node = Node(sandbox, BINARY, name, {"store": store, "cluster": settings})
    node.launch()
    wait_for(lambda: f"{name} to say what to do, not {readiness(node)!r}", lambda: ADVICE in readiness(node))
    return node


def expect_working(cluster, name):
    for node in cluster.nodes:
        expect(present(node), {"n1", "n2"})
        expect(node.call("job.run", job=job(f"{name}-{node.name}", "r", "echo ran")), {"success": "ran\n"})


def refuse_joins(cluster, store):
    """The second new node also gets a response from the first."""
    first = launch_new_node("new1", store, [cluster.nodes[0]])
    second = launch_new_node("new2", store, [first, cluster.nodes[1]])
    deadline, rounds = time.monotonic() + WATCH_SECONDS, 0
    while time.monotonic() < deadline:
        for node in first, second:
            assert ADVICE in (text := readiness(node)), f"{node.name}: {text}"
        expect_working(cluster, f"beside-{rounds}")
        rounds += 1
        time.sleep(0.5)
    for node in first, second:
        node.stop()


def refuse_restart(node, outdated):
    version, former = running_version(node), node.binary
    node.install(BINARY)
    done = node.cli("cluster", "restart", node.name, check=False)
    assert done.returncode != 0 and "failed its check" in done.stderr and ADVICE in done.stderr, done
    assert f"node {outdated.name} runs {running_version(outdated)}" in done.stderr, done
    node.install(former)
    assert node.is_ready()
    expect(running_version(node), version)


def refuse_restart_with_other_keys(node, outdated):
    text, former = node.config.read_text(), node.binary
    replaced = {"admin_secrets": ["a-new-key-that-the-running-node-lacks"]}
    node.config.write_text(json.dumps(json.loads(text) | {"auth": replaced}))
    node.install(BINARY)
    done = node.cli("cluster", "restart", node.name, check=False)
    assert done.returncode != 0 and "which releases its members run" in done.stderr, done
    node.install(former)
    node.config.write_text(json.dumps(json.loads(text) | {"auth": replaced | {"user_secrets": [KEY]}}))
    refuse_restart(node, outdated)
    node.config.write_text(text)


def check(kind):
    with Sandbox() as sandbox:
        store = sandbox.store(kind)
        cluster, gate = Cluster(sandbox, store, size=2, binary=OLDER_BINARY), Gate(sandbox, "end")
        owner = cluster.nodes[0]
        owner.call("register_runner", name="r", queue="r")
        owner.call("runner.update", name="r", concurrency=2)
        owner.call("runner.move", name="r", node=owner.name)
        owner.call("jobs.submit", jobs=[job("long", "r", f"echo $$; {gate.wait}", timeout=3600)])
        pid = wait_for("the long job", lambda: owner.call("job.logs", job_id="long")["data"])

        refuse_joins(cluster, store)
        refuse_restart(owner, outdated=owner)
        # In an unfinished upgrade to the previous release, only the peer is too old.
        with cluster.restart_in_place(owner, OLD_BINARY):
            pass
        refuse_restart(owner, outdated=cluster.nodes[1])
        refuse_restart_with_other_keys(owner, outdated=cluster.nodes[1])

        gate.open()
        expect(owner.call("job.result", job_id="long"), {"success": pid})
        # A record from a refused node would keep an old one from starting.
        for node in cluster.nodes:
            cluster.replace(node, OLDER_BINARY)
        expect_working(cluster, "after")
        print(f"ok: {kind}: new nodes and a restart in place are refused, and the old cluster works", flush=True)
