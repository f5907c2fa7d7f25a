"""Worker services, moved services and earlier programs while versions are mixed, and on the way back."""

import json

from live_nodes import BINARY, Sandbox, job, wait_for

from .calls import expect
from .cluster import OLD_BINARY, Cluster

IDLE = "exec sleep 600"


def wait_for_hosts(node, hosts):
    def found():
        services = node.respond("service.list", {"runner": "r"}).get("result", [])
        return sorted(copy["node"] for row in services if row["state"] == "running" for copy in row["copies"])

    wait_for(lambda: f"services on {hosts}, not {found()}", lambda: found() == sorted(hosts))


def interrupt_for_old_owner(sandbox, new, old):
    """The worker cannot release its job, so the node has to."""
    new.call("register_runner", name="w", queue="w", workers="remote", lease_seconds=3600)
    wait_for("the move", lambda: "result" in new.respond("runner.move", {"name": "w", "node": old.name}))
    worker = {"worker": True, "node": new.name, "stop_signal": "KILL", "payload": f"{BINARY} worker --runner w"}
    new.call("service.create", name="worker", runner="w", **worker)
    new.call("jobs.submit", jobs=[job("long", "w", f"touch {sandbox.path}/started; sleep 600")])
    wait_for("the job", (sandbox.path / "started").exists)
    old.call("service.delete", name="worker")
    found = old.call("job.get", job_id="long")
    expect((found["status"], found["attempt"]), ("queued", 0))


def check(store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=2)
        new, old = cluster.nodes
        cluster.replace(new, BINARY)
        interrupt_for_old_owner(sandbox, new, old)

        new.call("register_runner", name="r", queue="r")
        wait_for("the move", lambda: "result" in new.respond("runner.move", {"name": "r", "node": new.name}))
        file = {"name": "f", "services": {name: {"runner": "r", "command": IDLE} for name in "ab"}}
        (sandbox.path / "hero.yaml").write_text(json.dumps(file))
        refused = old.cli("apply", "-f", "hero.yaml", "--undo-on-failure", binary=BINARY, check=False)
        assert refused.returncode == 2 and "0.6.0" in refused.stderr, refused.stderr
        old.cli("apply", "-f", "hero.yaml", binary=BINARY)
        expect(new.respond("cluster.rebalance", {"services": True})["error"]["code"], -32003)
        old.cli("cluster", "drain", old.name, "--wait", binary=BINARY)
        old.cli("cluster", "drain", old.name, "--undo", binary=BINARY)

        cluster.replace(old, BINARY)
        new.cli("service", "update", "a", "--env", "V=2", binary=BINARY)
        new.cli("service", "restart", "a", binary=BINARY)
        new.cli("cluster", "rebalance", "--services", binary=BINARY)
        wait_for_hosts(new, [new.name, old.name])

        cluster.replace(old, OLD_BINARY)
        wait_for_hosts(old, [new.name, new.name])
        expect(old.call("service.get", name="a")["env_vars"], {"V": "2"})
        expect(new.call("service.rollback", name="a")["env_vars"], {})
        wait_for_hosts(old, [new.name, new.name])
        print(f"ok: {store}: services work beside an old node, and leave the way back open", flush=True)
