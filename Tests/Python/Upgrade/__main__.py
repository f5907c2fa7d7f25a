"""The rolling upgrade. Run it with scripts/test-upgrade."""

import itertools
import os
import secrets
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from live_nodes import BINARY, STORES, Node, Sandbox, job, wait_for

from . import calls
from .features import Features
from .workload import Workload

OLD_BINARY = Path(os.environ["HERO_OLD_BINARY"]).resolve()


def present(node):
    return {member["name"] for member in node.call("cluster.members") if member["state"] in ("alive", "suspect")}


class Cluster:
    def __init__(self, sandbox, store):
        addresses, keys = [f"127.0.0.1:{sandbox.port()}" for _ in range(3)], [secrets.token_hex(32)]
        self.nodes, self.restarting, self.lock = [], None, threading.Lock()
        for index, address in enumerate(addresses):
            cluster = {"listen": address, "seeds": addresses[:index], "keys": keys}
            config = {"cluster": cluster, "store": store, "secrets": {"keys": ["5e" * 32]}}
            self.nodes.append(Node(sandbox, OLD_BINARY, f"n{index + 1}", config).start())
        self.wait_until_whole()

    def wait_until_whole(self):
        wait_for("three members at every node", lambda: all(len(present(node)) == 3 for node in self.nodes))

    def replace(self, node):
        with self.lock:
            self.restarting = node
        node.stop()
        node.binary = BINARY
        node.start()
        assert len(present(node)) == 3, f"{node.name} became ready with only {present(node)}"
        self.wait_until_whole()
        self.restarting = None

    def keep_watching(self, ended):
        """Checks that all nodes but the restarting one stay in one cluster."""
        while not ended.wait(0.1):
            with self.lock:
                running = set(self.nodes) - {self.restarting}
                for node in running:
                    missing = {other.name for other in running} - present(node)
                    assert not missing, f"{node.name} has lost {missing}"


def upgrade(store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store))
        workload = Workload(sandbox, cluster.nodes)
        workload.start()
        features = Features(sandbox, cluster.nodes)
        pool = sandbox.enter_context(ThreadPoolExecutor())
        background = [pool.submit(workload.keep_submitting), pool.submit(cluster.keep_watching, workload.ended)]
        try:
            workload.wait_for_progress()
            for node in cluster.nodes:
                cluster.replace(node)
                # Give it running jobs again, so that nodes of both versions work at the same time.
                node.call("runner.move", name=f"load-{node.name}", node=node.name)
                workload.wait_for_progress()
                for entry, owner in itertools.permutations(cluster.nodes, 2):
                    calls.forwarded(entry, owner, f"after-{node.name}-from-{entry.name}-to-{owner.name}")
                calls.old_cli(node, OLD_BINARY)
                calls.old_python(node)
                features.use(node, OLD_BINARY)
                features.use(cluster.nodes[-1], BINARY)
                features.store_template(node, OLD_BINARY)
                features.declare_resources(node, OLD_BINARY)
                features.collect_pattern(node, OLD_BINARY)
                features.page_through_all_nodes()
                versions = {member["name"]: member["version"] for member in node.call("cluster.members")}
                print(f"{store}: replaced {node.name}, versions {versions}", flush=True)
        finally:
            workload.ended.set()
            for task in background:
                task.result()
        features.verify()
        print(f"ok: {store}: {workload.verify()}", flush=True)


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
        jobs = [job("large", "r", "seq -f %0999.0f 1100"), job("interrupted", "r", "echo started; sleep 600")]
        new.call("jobs.submit", jobs=jobs)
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


if not set(sys.argv[1:]) <= set(STORES):
    sys.exit("usage: scripts/test-upgrade [sqlite|postgres]")
for name in sys.argv[1:] or STORES:
    upgrade(name)
    return_to_old_node(name)
