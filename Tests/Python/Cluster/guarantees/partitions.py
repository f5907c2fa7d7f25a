"""The events in which a node keeps running, but its packets reach no peer. Clients can still call it."""

import random
import re
import time

from harness import error_code
from live_nodes import job

from .events import SilentHost
from .history import MinorityCall, Ownership
from .network import DROP, REJECT


class Cut(SilentHost):
    needs_network, verdicts, cuts_database = True, DROP, True
    problems = (*SilentHost.problems, "link_down", "schedule_failing")

    def fall_silent(self):
        scene = self.scene
        # A node that joins meanwhile is on the other side too.
        nodes = [*scene.cluster.nodes, *([self.other.newcomer] if self.other and self.other.adds_node else [])]
        peers = [node for node in nodes if node is not self.target]
        ports = re.findall(r"127\.0\.0\.1:(\d+)", scene.url) if scene.is_shared and self.cuts_database else []
        scene.note(f"{self.target.name} is cut off")
        self.repair = scene.inject(scene.network.cut(self.target, peers, ports, self.verdicts))

    def resume(self):
        self.repair()
        self.scene.note(f"{self.target.name} is back")


class Partition(Cut):
    """It lasts beyond the node lease. An operator tries changes on the cut-off node, within its lease and after it."""

    title, stores = "Partition", ("sqlite",)
    # Its clients are refused, and its workers find no owner.
    problems = (*Cut.problems, "queue_unserved", "runner_unavailable")

    def prepare(self):
        super().prepare()
        self.runners, self.calls = [f"{word}{time.time_ns()}" for word in ("early", "late")], []
        owner = next(node for node in (self.target, *self.scene.cluster.nodes) if not self.scene.is_drained(node))
        for runner in self.runners:
            self.scene.cluster.runner(runner, owner)

    def await_detection(self):
        self.try_changes(self.runners[0])
        super().await_detection()

    def try_changes(self, name):
        """Each change comes with a function that tells whether it exists."""
        scene = self.scene

        def is_updated():
            return scene.call("runner.get", name=name)["concurrency"] == 7

        def is_submitted():
            return bool(scene.call("jobs.query", runner=name)["jobs"])

        changes = [
            ("runner.update", {"name": name, "concurrency": 7}, is_updated),
            ("jobs.create", {"job": job(name, name, "true")}, is_submitted),
        ]
        for method, params, exists in changes:
            # `Member` would repeat the call while the missing nodes run.
            others, self.target.others = self.target.others, ()
            self.calls.append((time.time(), method, error_code(self.target, method, **params), exists))
            self.target.others = others

    def resume(self):
        if not self.other:
            assert self.target.http("GET", "/ready")[0] == 503, "a node without its lease is ready"
            kinds = [item["kind"] for item in self.target.call("cluster.attention")["items"]]
            assert "no_majority" in kinds, f"the cut-off node reports only {kinds}"
        self.try_changes(self.runners[1])
        super().resume()

    def conclude(self):
        for moment, method, code, exists in self.calls:
            self.scene.history.minority_calls.append(MinorityCall(moment, self.target.name, method, code, exists()))


class TimedCut(Cut):
    is_timed = True

    def await_detection(self):
        # Gossip may take longer than the cut lasts.
        self.report.close()

    def await_takeover(self):
        while time.time() < self.since + self.seconds:
            self.limit_pause()
            time.sleep(0.1)


class Blip(TimedCut):
    """It ends within the node lease."""

    title = "Blip"

    @property
    def seconds(self):
        return random.Random(self.other.name()).uniform(5, 12) if self.other else 12

    def prepare(self):
        super().prepare()
        self.owners = self.scene.owners()

    def conclude(self):
        scene = self.scene
        if not self.other and not scene.is_shared:
            before = {name: owner for name, owner in self.owners.items() if name in scene.work.runners}
            scene.history.ownerships.append(Ownership(time.time(), before, scene.owners()))


class Firewall(Blip):
    """The connections between the node and its peers are reset and refused, as if their processes had died."""

    title, verdicts, cuts_database = "Rejecting firewall", REJECT, False


class CutOffPeer(TimedCut):
    """It lasts beyond its runners' `lease`, which binds only separate workers. Its jobs finish meanwhile."""

    title, stores, ends_job = "Cut-off peer", ("postgres",), False
    fewest_nodes = 2

    @property
    def seconds(self):
        return self.scene.job_lease + 6

    def prepare(self):
        super().prepare()
        self.target = self.scene.work.busy_peer(self.target)

    def begin(self):
        super().begin()
        self.scene.work.finish_jobs()


PARTITIONS = (Partition, Blip, Firewall, CutOffPeer)
