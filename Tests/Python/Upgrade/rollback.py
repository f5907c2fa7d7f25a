"""The ways back to the previous release, which last until the first work with this version's defaults."""

import contextlib
import json
import re
from collections import Counter

from Compatibility import stored_data
from Compatibility.parts import Stores
from Compatibility.recorded import LAST_RELEASE, corrected, recorded_facts
from live_nodes import BINARY, Node, Sandbox, job, wait_for

from .calls import expect
from .cluster import OLD_BINARY, PREVIOUS_RELEASE, Cluster, expect_oldest_release, present
from .defaults import LENIENT, SCRIPT, Definitions


def fields(facts):
    """Counts the fields of all events together, because concurrent jobs log theirs in any order."""
    names = {fact.partition(" = ")[0] for fact in facts if " = " in fact}
    return Counter(re.sub(r"^events\[\d+\]", "events[]", name) for name in names)


@contextlib.contextmanager
def beside_old_member(node):
    """A drained member of the previous release keeps the defaults off. The recorded files need its command line."""
    sandbox, config = node.sandbox, json.loads(node.config.read_text())
    config["cluster"] |= {"listen": f"127.0.0.1:{sandbox.port()}", "seeds": [config["cluster"]["listen"]]}
    peer = Node(sandbox, OLD_BINARY, "n2", {name: config[name] for name in ("store", "cluster", "secrets")}).start()
    wait_for("two members", lambda: len(present(node)) == len(present(peer)) == 2)
    node.cli("cluster", "drain", peer.name, "--wait")
    node.binary = OLD_BINARY
    yield
    node.binary = BINARY
    expect_oldest_release([node], PREVIOUS_RELEASE)
    peer.stop()
    wait_for("the old member's removal", lambda: "result" in node.respond("cluster.forget", {"node": peer.name}))


def read_alone(store):
    """The new version stores data with every old feature, and is killed. Both versions then open a copy of it.

    They have no peer, which could replace what they fail to read. Only the releases come from the old version.
    """
    with Sandbox() as sandbox:
        stored_data.record(BINARY, sandbox.path, store, beside_old_member, deploying_binary=OLD_BINARY)
        stores = Stores(sandbox)
        old, new = (set(stored_data.reopened(each, sandbox.path, stores.new(store))) for each in (OLD_BINARY, BINARY))
        problems = [f"missing: {name}" for name in fields(recorded_facts(LAST_RELEASE, store)) - fields(old)]
        problems += [f"only the old version reads: {fact}" for fact in corrected(LAST_RELEASE, old) - new]
        assert not problems, "\n  ".join([f"{store}, written by the new version:", *sorted(problems)])
        print(f"ok: {store}: the old version reads {len(old)} facts as the new one does", flush=True)


def return_without_new_work(store):
    """Stored work and bare jobs run while no old member remains."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=2)
        nodes, entry = cluster.nodes, cluster.nodes[0]
        entry.call("register_runner", name="anywhere", queue="anywhere", workers="cluster")
        upgraded, returned = (Definitions(nodes, entry, name) for name in ("upgraded", "returned"))
        for node in nodes:
            cluster.replace(node, BINARY)
        upgraded.expect_as_before(entry)
        expect(entry.call("job.run", job=job("bare", "anywhere", SCRIPT)), LENIENT)
        expect_oldest_release(nodes, PREVIOUS_RELEASE)
        for node in nodes:
            cluster.replace(node, OLD_BINARY)
        expect(entry.call("job.result", job_id="bare"), LENIENT)
        returned.expect_as_before(entry)
        print(f"ok: {store}: an upgraded cluster without new work goes back", flush=True)


def check(store):
    read_alone(store)
    return_without_new_work(store)
