"""The rolling upgrade and its rollback. Run it with scripts/test-upgrade."""

import itertools
import os
import secrets
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from live_nodes import BINARY, Node, Sandbox, job, wait_for

from . import alerts, calls, rollback
from .catalog import Catalog
from .features import Features
from .inventory import Inventory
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
            name = f"n{index + 1}"
            config["jobs"] = {"resources": {"cpus": 16, "memory": "8GiB", "gpus": [f"gpu-of-{name}"]}}
            self.nodes.append(Node(sandbox, OLD_BINARY, name, config).start())
        self.wait_until_whole()

    def wait_until_whole(self):
        wait_for("three members at every node", lambda: all(len(present(node)) == 3 for node in self.nodes))

    def replace(self, node, binary):
        with self.lock:
            self.restarting = node
        node.stop()
        node.binary = binary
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


def roll(store):
    """Upgrades each node, and then takes each back."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store))
        nodes = cluster.nodes
        workload = Workload(sandbox, nodes)
        workload.start()
        features, catalog, inventory = Features(sandbox, nodes), Catalog(sandbox, nodes), Inventory(OLD_BINARY)
        pool = sandbox.enter_context(ThreadPoolExecutor())
        background = [pool.submit(workload.keep_submitting), pool.submit(cluster.keep_watching, workload.ended)]
        try:
            workload.wait_for_progress()
            use_everything(nodes, nodes[0], "start", features, catalog)
            for (direction, binary), node in itertools.product([("up", BINARY), ("back", OLD_BINARY)], nodes):
                step = f"{direction}-{node.name}"
                inventory.take(node)
                cluster.replace(node, binary)
                # Give it running jobs again, so that nodes of both versions work at the same time.
                node.call("runner.move", name=f"load-{node.name}", node=node.name)
                workload.wait_for_progress()
                count = inventory.compare(node)
                use_everything(nodes, node, step, features, catalog)
                versions = {member["name"]: member["version"] for member in node.call("cluster.members")}
                print(f"{store}: {step} kept {count} facts, versions {versions}", flush=True)
        finally:
            workload.ended.set()
            for task in background:
                task.result()
        catalog.finish_run(nodes[0], *catalog.in_flight)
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


def refuse_retry_with_timeout(node):
    """While a member is old, such a retry is refused, and leaves no note that would withhold the run."""

    def call(method, /, **params):
        wait_for(f"{method} to succeed", lambda: "result" in node.respond(method, params))

    call("runner.move", name="main", node=node.name)
    failing = {"runner": "main", "payload": "false"}
    node.call("schedule.create", name="once", cron="@yearly", overlap="replace", job=failing)
    run = node.call("schedule.trigger", name="once")
    call("job.result", job_id=run)
    assert "needs 0.4.0" in node.respond("job.retry", {"job_id": run, "timeout": 60})["error"]["message"]
    call("schedule.update", name="once", overlap="allow")
    call("runner.pause", name="main")
    call("job.retry", job_id=run)
    waiting = node.call("job.get", job_id=run)["waiting"]
    assert "paused" in waiting, waiting
    call("runner.resume", name="main")


def use_new_feature(store):
    """A new feature is refused while a member is old. Its first use keeps old nodes out."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store))
        first, _, last = cluster.nodes
        for name in ("main", "further"):
            first.call("register_runner", name=name, queue=name)
        service = {"name": "s", "runner": "main", "payload": "sleep 600", "worker": True, "worker_runners": ["further"]}
        for node in cluster.nodes[:2]:
            cluster.replace(node, BINARY)
        error = first.respond("service.create", service).get("error", {})
        assert error.get("code") == -32003 and last.name in error["message"], error
        error = first.respond("runner.set_defaults", {"workers": "cluster"}).get("error", {})
        assert error.get("code") == -32003 and last.name in error["message"], error
        refuse_retry_with_timeout(first)
        slow = {"name": "s", "cron": "@yearly", "warn_after_seconds": 60, "job": {"runner": "new", "payload": "true"}}
        applied = first.respond("config.apply", {"name": "app", "runners": [{"name": "new"}], "schedules": [slow]})
        assert applied.get("error", {}).get("code") == -32003, applied
        assert "new" not in first.call("list_runners"), "a refused apply has written a part"
        for control in {"node": first.name}, {"stop_target": "main"}, {"healthy_after": 5}:
            plain = {"name": "s", "runner": "main", "payload": "sleep 600"}
            assert first.respond("service.create", plain | control).get("error", {}).get("code") == -32003, control
        cluster.replace(last, BINARY)
        assert first.call("runner.defaults") == {"workers": None, "concurrency": None}
        wait_for("the service", lambda: "result" in first.respond("service.create", service))
        last.stop()
        log = sandbox.path / f"{last.name}.log"
        log.write_text("")
        last.binary = OLD_BINARY
        last.launch()
        wait_for("the old node to be refused", lambda: "of the protocol, this node" in log.read_text())
        assert last.name not in present(first), "an old node has rejoined"
        print(f"ok: {store}: a new feature keeps old nodes out", flush=True)


def refuse_move():
    """A cluster with an old member does not move to PostgreSQL, whichever node is called."""
    with Sandbox() as sandbox:
        cluster, url = Cluster(sandbox, sandbox.store("sqlite")), sandbox.store("postgres")["postgres"]["url"]
        first, _, last = cluster.nodes
        for node in cluster.nodes[:2]:
            cluster.replace(node, BINARY)
        settings = [node.config.read_text() for node in cluster.nodes]
        for node, words in (first, f"not supported by {last.name}"), (last, "upgrade all members"):
            done = node.cli("store", "move", "--postgres", url, "--yes", binary=BINARY, check=False)
            assert done.returncode == 4 and words in done.stderr, done.stderr
        assert [node.config.read_text() for node in cluster.nodes] == settings
        assert "store move" not in first.http("GET", "/ready")[1]
        cluster.replace(first, OLD_BINARY)
        print("ok: sqlite: a cluster with an old member refuses to move", flush=True)


if __name__ == "__main__":
    for name in sys.argv[1:]:
        rollback.check(name, OLD_BINARY)
        roll(name)
        alerts.check(name, OLD_BINARY)
        return_to_old_node(name)
        use_new_feature(name)
        if name == "sqlite":
            refuse_move()
