"""The rolling upgrade, its rollback and the other parts of the test. Run it with scripts/test-upgrade."""

import itertools
import secrets
import sys

from live_nodes import BINARY, STORES, Node, Sandbox, job, wait_for

from . import (
    alerts,
    calls,
    controls,
    default_key,
    deployments,
    full_stop,
    in_place,
    newer_data,
    orders,
    refused_mix,
    rollback,
    runs,
    services,
    succession,
)
from .catalog import Catalog
from .cluster import DIRECTIONS, NEW_PROTOCOL, OLD_BINARY, Cluster, expect_refusal, present
from .defaults import Defaults
from .features import Features
from .inventory import Inventory
from .workload import Workload


def use_everything(nodes, node, step, features, catalog):
    for entry, owner in (pair for pair in itertools.permutations(nodes, 2) if node in pair):
        calls.forwarded(entry, owner, f"{step}-from-{entry.name}-to-{owner.name}")
    calls.old_cli(node, OLD_BINARY, step)
    calls.old_python(node, step)
    features.use(node, OLD_BINARY)
    features.use(nodes[-1], BINARY)
    features.keep_metadata(node, OLD_BINARY, step)
    features.page_through_all_nodes()
    catalog.use(node, step)
    controls.use(nodes, node, step)
    orders.use(nodes, node, step)
    deployments.use(nodes, node, step)


def roll(store):
    """Takes each node up and back beside an old member, and then upgrades all."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store))
        nodes = cluster.nodes
        workload = Workload(sandbox, nodes)
        workload.start()
        features, catalog, inventory = Features(sandbox, nodes), Catalog(sandbox, nodes), Inventory(OLD_BINARY)
        defaults = Defaults(sandbox, nodes)

        def replace(step, replaced, binary):
            inventory.take(replaced[-1])
            for node in replaced:
                cluster.replace(node, binary)
                # Give it running jobs again, so that nodes of both versions work at the same time.
                node.call("runner.move", name=f"load-{node.name}", node=node.name)
            workload.wait_for_progress()
            versions = {member["name"]: member["version"] for member in node.call("cluster.members")}
            print(f"{store}: {step} kept {inventory.compare(node)} facts, versions {versions}", flush=True)

        with cluster.under_load(workload):
            use_everything(nodes, nodes[0], "start", features, catalog)
            defaults.use_beside_old_member(nodes[0], "start")
            for step, node, binary in cluster.round_trip():
                replace(step, [node], binary)
                use_everything(nodes, node, step, features, catalog)
                defaults.use_beside_old_member(node, step)
            replace("up-all", nodes, BINARY)
            defaults.use_when_upgraded(nodes[0])
            use_everything(nodes, nodes[0], "up-all", features, catalog)
        catalog.finish_run(nodes[0], *catalog.in_flight)
        features.verify()
        summary = workload.verify()
        nodes[-1].stop()
        expect_refusal(nodes[-1], OLD_BINARY, NEW_PROTOCOL)
        print(f"ok: {store}: {summary}", flush=True)


def return_to_old_node(store):
    """An old node joins late, and takes over a streamed log and a job that a planned stop has interrupted."""
    with Sandbox() as sandbox:
        config = {
            "store": sandbox.store(store),
            "jobs": {"max_output_bytes": 1 << 24, "drain_seconds": 0},
            "api": {"max_response_bytes": 1 << 20},
        }
        first = {"listen": f"127.0.0.1:{sandbox.port()}", "keys": [secrets.token_hex(32)]}
        second = first | {"listen": f"127.0.0.1:{sandbox.port()}", "seeds": [first["listen"]]}
        new = Node(sandbox, BINARY, "new", config | {"cluster": first}).start()
        new.call("register_runner", name="r", queue="r")
        # Bare jobs have no defaults, which would keep the old node out.
        for bare in job("large", "r", "seq -f %0999.0f 1100"), job("interrupted", "r", "echo started; sleep 600"):
            new.call("jobs.create", job=bare)
            new.call("job.start", job_id=bare["id"])
        wait_for("the second job", lambda: new.call("job.logs", job_id="interrupted")["data"])
        new.call("runner.pause", name="r")
        new.stop()
        new.start()
        old = Node(sandbox, OLD_BINARY, "old", config | {"cluster": second}).start()
        wait_for("two members", lambda: present(new) == present(old) == {"new", "old"})

        def expect(field, value, method, **params):
            wait_for(f"{method} {params}", lambda: old.respond(method, params).get("result", {}).get(field) == value)

        expect("data", "1100\n", "job.logs", job_id="large", offset=1_099_995)
        wait_for("the retry", lambda: "result" in new.respond("job.retry", {"job_id": "large"}))
        wait_for("the move", lambda: "result" in new.respond("runner.move", {"name": "r", "node": "old"}))
        for job_id in "interrupted", "large":
            expect("node", "old", "job.get", job_id=job_id)
        expect("data", "1100\n", "job.logs", job_id="large", offset=1_099_995)
        print(f"ok: {store}: jobs return to an old node", flush=True)


def move_store():
    """A cluster with both versions moves to PostgreSQL, whichever version is called."""
    for entry, (_, binary) in enumerate(DIRECTIONS):
        with Sandbox() as sandbox:
            cluster = Cluster(sandbox, sandbox.store("sqlite"), size=2)
            nodes, url = cluster.nodes, sandbox.store("postgres")["postgres"]["url"]
            cluster.replace(nodes[0], BINARY)
            for node in nodes:
                node.call("register_runner", name=node.name, queue=node.name)
                node.call("runner.move", name=node.name, node=node.name)
                node.call("job.run", job=job(f"finished-{node.name}", node.name, "echo before"))
                node.call("jobs.create", job=job(f"created-{node.name}", node.name, "echo after"))
            nodes[entry].cli("store", "move", "--postgres", url, "--yes", binary=binary)
            for node, other in itertools.permutations(nodes):
                wait_for(f"{node.name} to be ready", node.is_ready)
                calls.expect(node.call("cluster.status")["store"]["shared"], True)
                calls.expect(node.call("job.result", job_id=f"finished-{other.name}"), {"success": "before\n"})
                start = {"job_id": f"created-{other.name}"}
                wait_for("the start", lambda node=node, start=start: "result" in node.respond("job.start", start))
                calls.expect(node.call("job.result", **start), {"success": "after\n"})
    print("ok: sqlite: a cluster with both versions moves to PostgreSQL", flush=True)


def check(store):
    rollback.check(store)
    roll(store)
    runs.check(store)
    default_key.check(store)
    alerts.check(store, OLD_BINARY)
    return_to_old_node(store)
    services.check(store)
    if store == "sqlite":
        move_store()
    else:
        succession.check()


ON_BOTH_STORES = {"in-place": in_place, "full-stop": full_stop, "refused-mix": refused_mix, "newer-data": newer_data}

if __name__ == "__main__":
    for part in sys.argv[1:]:
        if part in ON_BOTH_STORES:
            for name in STORES:
                ON_BOTH_STORES[part].check(name)
        else:
            check(part)
