"""Worker services, moved services and earlier programs while versions are mixed, and on the way back."""

from live_nodes import BINARY, Sandbox, job, wait_for

from .calls import expect
from .cluster import OLD_BINARY, Cluster


def wait_for_hosts(node, hosts):
    def found():
        services = node.respond("service.list", {"runner": "r"}).get("result", [])
        return sorted(copy["node"] for row in services if row["state"] == "running" for copy in row["copies"])

    wait_for(lambda: f"services on {hosts}, not {found()}", lambda: found() == sorted(hosts))


def register(owner, name, **settings):
    owner.call("register_runner", name=name, queue=name, **settings)
    wait_for("the move", lambda: "result" in owner.respond("runner.move", {"name": name, "node": owner.name}))


def interrupt_worker(site, owner):
    """The worker cannot release its job, so its node has to."""
    name = f"worker-{site.name}"
    started = site.sandbox.path / f"{name}.started"
    register(owner, name, workers="remote", lease_seconds=3600)
    worker = {"worker": True, "node": site.name, "stop_signal": "KILL"}
    owner.call("service.create", name=name, runner=name, payload=f"{site.binary} worker --runner {name}", **worker)
    owner.call("jobs.submit", jobs=[job(name, name, f"touch {started}; sleep 600")])
    wait_for("the job", started.exists)
    owner.call("service.delete", name=name)
    found = owner.call("job.get", job_id=name)
    expect((found["status"], found["attempt"]), ("queued", 0))


def check(store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=2)
        new, old = cluster.nodes
        cluster.replace(new, BINARY)
        interrupt_worker(new, old)
        interrupt_worker(old, new)

        register(new, "r")
        for name in "ab":
            new.cli("service", "create", name, "--runner", "r", "exec sleep 600")
        new.cli("service", "update", "a", "--env", "V=2")
        new.cli("service", "restart", "a")
        new.cli("cluster", "rebalance", "--services")
        wait_for_hosts(old, [new.name, old.name])
        new.cli("cluster", "drain", old.name, "--wait", "--wait-services")
        wait_for_hosts(old, [new.name, new.name])
        new.cli("cluster", "drain", old.name, "--undo")

        cluster.replace(new, OLD_BINARY)
        expect(new.call("service.get", name="a")["env_vars"], {"V": "2"})
        expect(new.call("service.rollback", name="a")["env_vars"], {})
        wait_for("both services", lambda: [row["state"] for row in new.call("service.list")] == ["running"] * 2)
        print(f"ok: {store}: services work beside an old node, and leave the way back open", flush=True)
