"""A cluster on loopback without `cluster.keys` upgrades by stopping all nodes, and never splits on the way."""

from live_nodes import BINARY, Sandbox, job, wait_for

from .calls import expect
from .cluster import OLD_BINARY, InstalledNode, present
from .refused_mix import ADVICE, readiness


def check(kind):
    with Sandbox() as sandbox:
        store, addresses = sandbox.store(kind), [f"127.0.0.1:{sandbox.port()}" for _ in range(2)]
        first, second = nodes = [
            InstalledNode(
                sandbox, OLD_BINARY, f"n{n}", {"store": store, "cluster": {"listen": own, "seeds": addresses}}
            )
            for n, own in enumerate(addresses, 1)
        ]
        for node in nodes:
            node.variables["XDG_CONFIG_HOME"] = str(sandbox.path)
            node.launch()
        wait_for("two members", lambda: all(node.is_ready() and len(present(node)) == 2 for node in nodes))
        first.call("register_runner", name="r", queue="r")
        first.call("jobs.create", job=job("kept", "r", "echo ran"))

        second.install(BINARY)
        done = second.cli("cluster", "restart", second.name, check=False)
        assert done.returncode != 0 and "cluster.keys" in done.stderr, done
        second.stop()
        second.launch()
        wait_for("the advice", lambda: ADVICE in readiness(second))

        first.stop()
        first.install(BINARY)
        first.launch()
        wait_for("two members", lambda: all(node.is_ready() and len(present(node)) == 2 for node in nodes))
        wait_for("the start", lambda: "result" in second.respond("job.start", {"job_id": "kept"}))
        expect(second.call("job.result", job_id="kept"), {"success": "ran\n"})
        print(f"ok: {kind}: a cluster without keys gets the default one after a full stop", flush=True)
