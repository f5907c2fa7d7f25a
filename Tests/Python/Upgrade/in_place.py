"""Nodes change their version by a restart in place, and their jobs and services keep running."""

import fcntl
import itertools
from pathlib import Path

from Compatibility.results import with_partial_result
from live_nodes import BINARY, Sandbox, job, wait_for

from .calls import expect
from .cluster import DIRECTIONS, NEW_RELEASE, OLD_BINARY, PREVIOUS_RELEASE, Cluster, expect_oldest_release
from .defaults import SCRIPT, STRICT_FAILURE
from .inventory import Inventory
from .workload import Workload

SECRET = "correct-horse"
# More than a pipe holds, so the process blocks until the next program reads it.
LINES = 20_000


def numbers(last):
    return "".join(f"{number}\n" for number in range(1, last + 1))


def is_alive(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class Gate:
    """A lock for which scripts wait without polling."""

    def __init__(self, sandbox, name):
        self.file = sandbox.enter_context(open(sandbox.path / f"{name}.gate", "w"))
        fcntl.flock(self.file, fcntl.LOCK_EX)
        self.wait = f"flock --shared {self.file.name} true"

    def open(self):
        fcntl.flock(self.file, fcntl.LOCK_UN)


class KeptWork:
    """Jobs and services that run through restarts. Each process appends its name and PID to a ledger when it starts."""

    def __init__(self, sandbox, nodes):
        self.sandbox, self.nodes, self.entry = sandbox, nodes, nodes[0]
        self.ledger, self.end = sandbox.path / "starts", Gate(sandbox, "end")
        self.ledger.touch()
        self.lasting, self.services = [], []
        for node, workers in itertools.product(nodes, ("local", "cluster")):
            name = f"{workers}-{node.name}"
            node.call("register_runner", name=name, queue=name)
            node.call("runner.update", name=name, workers=workers, concurrency=32)
            node.call("runner.move", name=name, node=node.name)
            node.call("secret.set", runner=name, name="s", value=SECRET)

    def starts(self, name):
        return [int(line.split()[1]) for line in self.ledger.read_text().splitlines() if line.split()[0] == name]

    def pid(self, name):
        pids = wait_for(f"the start of {name}", lambda: self.starts(name))
        assert len(pids) == 1, f"{name} has started {len(pids)} times"
        return pids[0]

    def script(self, name, before, after):
        return f"{before}; echo {name} $$ >>{self.ledger}; {after}"

    def submit(self, name, placement, before, after):
        fields = {"timeout": 3600, "secret_env": {"S": "s"}} | placement
        # A bare job leaves the way back open, also on a single node.
        self.entry.call("jobs.create", job=job(name, payload=self.script(name, before, after), **fields))
        self.entry.call("job.start", job_id=name)
        return self.pid(name)

    def placements(self, node):
        """The node runs a job of its own, runs one for a peer, and owns one that a peer runs."""
        yield "own", {"runner": f"local-{node.name}"}
        if peer := next((other for other in self.nodes if other != node), None):
            needs = {"resources": {"cpus": 0.1}}
            yield "for-peer", {"runner": f"cluster-{peer.name}", "require": [f"node={node.name}"]} | needs
            yield "at-peer", {"runner": f"cluster-{node.name}", "require": [f"node={peer.name}"]} | needs

    def check_job(self, name, result, stdout, stderr=""):
        outcome = with_partial_result(self.entry, self.entry.respond("job.result", [name])).get("result")
        assert outcome == result, f"{name} ended with {str(outcome)[:200]}"
        for stream, wanted in {"stdout": stdout, "stderr": stderr}.items():
            part, text = {"offset": 0, "eof": False}, ""
            while not part["eof"]:
                part = self.entry.call("job.logs", job_id=name, stream=stream, offset=part["offset"])
                text += part["data"]
            assert text == wanted, f"{stream} of {name} has {len(text)} of {len(wanted)} characters: …{text[-50:]!r}"
        expect(self.entry.call("job.get", job_id=name)["attempt"], 1)
        assert not is_alive(self.pid(name)), f"{name} still runs"

    def start_service(self, name, node, gap):
        after = f"{gap.wait}; echo ' a line'; {self.end.wait}; echo last; exec sleep 6000"
        payload = self.script(name, "echo first; printf half", after)
        settings = {"runner": f"local-{node.name}", "node": node.name, "payload": payload}
        if all(each.binary == BINARY for each in self.nodes):
            # The default would end the way back.
            settings["strict"] = False
        self.entry.call("service.create", name=name, **settings)
        self.pid(name)
        self.services.append(name)

    def check_service(self, name, lines):
        def printed():
            logged = self.entry.call("service.logs", name=name)["lines"]
            return [line["text"] for line in logged if line["stream"] == "stdout"]

        wait_for(lambda: f"{name} to print {lines}, not {printed()}", lambda: printed() == lines)
        expect(self.copies(name), [(self.pid(name), 0)])

    def copies(self, name):
        return [(copy.get("pid"), copy["restarts"]) for copy in self.entry.call("service.get", name=name)["copies"]]

    def restart(self, cluster, node, binary, step):
        """Starts processes with the node's present version, and ends them during, after and long after its restart."""
        gap, later = Gate(self.sandbox, f"{step}-gap"), Gate(self.sandbox, f"{step}-later")
        placements = {f"{step}-{label}": placement for label, placement in self.placements(node)}
        for name, placement in placements.items():
            self.submit(f"{name}-exits", placement, "echo before", f"{gap.wait}; echo during >&2; exit 7")
            self.submit(f"{name}-prints", placement, "seq 9", f"{gap.wait}; seq 10 {LINES}; {later.wait}; echo $$")
            self.submit(f"{name}-masks", placement, "printf %.7s $S", f"{later.wait}; echo ${{S#correct}}")
            self.submit(f"{name}-stops", placement, "echo before", "exec sleep 6000")
            self.submit(f"{name}-lasts", placement, "echo before", f"{self.end.wait}; echo $$; exit 3")
            self.lasting.append(f"{name}-lasts")
        self.start_service(step, node, gap)

        with cluster.restart_in_place(node, binary):
            gap.open()
            wait_for("the exits", lambda: not any(is_alive(self.pid(f"{name}-exits")) for name in placements))

        later.open()
        for name in placements:
            self.check_job(f"{name}-exits", {"error": "exit status 7: during"}, "before\n", "during\n")
            output = f"{numbers(LINES)}{self.pid(f'{name}-prints')}\n"
            self.check_job(f"{name}-prints", {"success": output}, output)
            self.check_job(f"{name}-masks", {"success": "***\n"}, "***\n")
            assert is_alive(self.pid(f"{name}-stops")), f"{name}-stops has died"
            self.entry.call("job.stop", job_id=f"{name}-stops")
            self.check_job(f"{name}-stops", {"error": "stopped"}, "before\n")
        for name in self.lasting:
            assert is_alive(self.pid(name)), f"{name} has died"
        for name in self.services:
            self.check_service(name, ["first", "half a line"])
        expect(self.entry.call("get_runner_status", actor_id=f"local-{node.name}")["node"], node.name)

    def verify(self):
        """Ends the processes that have run through all restarts since their start, and returns a summary."""
        self.end.open()
        for name in self.lasting:
            self.check_job(name, {"error": "exit status 3"}, f"before\n{self.pid(name)}\n")
        for name in self.services:
            self.check_service(name, ["first", "half a line", "last"])
            self.entry.call("service.stop", name=name)
            wait_for(f"the end of {name}", lambda name=name: not is_alive(self.pid(name)))
        names = [line.split()[0] for line in self.ledger.read_text().splitlines()]
        assert len(names) == len(set(names)), f"some have started twice: {sorted(names)}"
        return f"{len(names)} jobs and services kept their processes"


def is_confined(node):
    name = f"confined-{len(node.jobs(fields=['status']))}"
    return "error" in node.call("job.run", job=job(name, f"local-{node.name}", f"cat {node.config} >/dev/null"))


def expect_confinement(node, older_service):
    """A key that can submit makes the new version confine new processes, and name those that it has kept."""

    def older_processes():
        notes = node.call("cluster.attention").get("notes", [])
        return "".join(note["detail"] for note in notes if note["kind"] == "unconfined_processes")

    assert is_confined(node), f"{node.name} does not confine jobs"
    wait_for(f"a note about service {older_service}", lambda: f"service {older_service}" in older_processes())


def restart_alone(store):
    """The node goes up and back, first with only an admin's key and then with another."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=1)
        kept = KeptWork(sandbox, cluster.nodes)
        [node] = cluster.nodes
        for direction, binary in DIRECTIONS:
            kept.restart(cluster, node, binary, direction)
            assert not is_confined(node)
        node.call("key.create", name="submitter", scopes=["user"])
        kept.restart(cluster, node, BINARY, "up-with-key")
        expect_confinement(node, older_service="up-with-key")
        kept.restart(cluster, node, OLD_BINARY, "back-with-key")
        print(f"ok: {store}: a single node in place: {kept.verify()}", flush=True)


def restart_cluster(store):
    """Under load, takes each node up and back beside an old member, and then upgrades all."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), slots=32)
        workload, inventory = Workload(sandbox, cluster.nodes), Inventory(OLD_BINARY)
        workload.start()
        kept = KeptWork(sandbox, cluster.nodes)
        with cluster.under_load(workload):
            wait_for("the workers", lambda: cluster.nodes[0].call("service.get", name="workers")["ready"] == 3)
            workers = sorted(kept.copies("workers"))

            def restart(step, node, binary):
                inventory.take(node)
                kept.restart(cluster, node, binary, step)
                workload.wait_for_progress()
                expect(sorted(kept.copies("workers")), workers)
                print(f"{store}: {step} in place kept {inventory.compare(node)} facts", flush=True)

            for step in cluster.round_trip():
                restart(*step)
                expect_oldest_release(cluster.nodes, PREVIOUS_RELEASE)
            *others, last = cluster.nodes
            last.call("key.create", name="submitter", scopes=["user"])
            for node in others:
                with cluster.restart_in_place(node, BINARY):
                    pass
            restart("up-all", last, BINARY)
            last.call("jobs.submit", jobs=[job("strict", f"local-{last.name}", SCRIPT)])
            assert STRICT_FAILURE in last.call("job.result", job_id="strict")["error"]
            expect_oldest_release(cluster.nodes, NEW_RELEASE)
            for node in cluster.nodes:
                expect_confinement(node, older_service=f"up-{node.name}")
        print(f"ok: {store}: in place: {kept.verify()}; {workload.verify()}", flush=True)


def check(store):
    restart_alone(store)
    restart_cluster(store)
