"""Leftover processes, `wait_for` and the sizes of arrays while versions are mixed."""

import itertools

from live_nodes import BINARY, Sandbox, job, wait_for

from .calls import expect
from .cluster import OLD_BINARY, Cluster, present

NOTE = "killed 1 process that the command left running"


def check(store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=2)
        new, old = cluster.nodes
        cluster.replace(new, BINARY)
        for owner in cluster.nodes:
            new.call("register_runner", name=owner.name, queue=owner.name, workers="cluster")
            move = {"name": owner.name, "node": owner.name}
            wait_for("the move", lambda move=move: "result" in new.respond("runner.move", move))

        for owner, site in itertools.product(cluster.nodes, repeat=2):
            name = f"{owner.name}-{site.name}"
            flags = ["--id", name, "--runner", owner.name, "--require", f"node={site.name}", "--array", "1-2"]
            new.cli("job", "run", *flags, "sleep 600 &")
            errors = new.call("job.logs", job_id=f"{name}.1", stream="stderr")["data"]
            reason = new.call("job.history", job_id=f"{name}.1")[-1].get("reason", "")
            expect((NOTE in errors, NOTE in reason), (site is new, site is new and owner is new))
            # The old version stores no size, and must still take the members for the same jobs.
            for entry, binary in itertools.product(cluster.nodes, (BINARY, OLD_BINARY)):
                entry.cli("job", "submit", *flags, "sleep 600 &", binary=binary)

        late = ["job", "run", "--runner", new.name, "--wait-for", "all", "(sleep 0.5; echo late) &"]
        for entry in cluster.nodes:
            done = entry.cli(*late, binary=BINARY, check=False)
            assert done.returncode == 4 and "wait_for" in done.stderr, done.stderr
        error = new.respond("job.run", {"job": job("refused", new.name, wait_for="main")}).get("error", {})
        assert error.get("code") == -32003 and old.name in error["message"], error

        cluster.replace(old, BINARY)
        wait_for("wait_for", lambda: new.cli(*late, check=False).stdout == "late\n")
        old.stop()
        log = sandbox.path / f"{old.name}.log"
        log.write_text("")
        old.install(OLD_BINARY)
        old.launch()
        wait_for("the old node to be refused", lambda: old.process.poll() or "of the protocol" in log.read_text())
        assert old.name not in present(new), "an old node has rejoined"
        print(f"ok: {store}: leftover processes are named, and wait_for keeps old nodes out", flush=True)
