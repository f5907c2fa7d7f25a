"""The events in which a standby replaces the PostgreSQL primary."""

import contextlib
import time

from .events import DatabaseOutage, NodeFault
from .history import ALL_BUT_PINNED, JOBS, NODES, UNPINNED, Span
from .invariants import REPAIR_SECONDS
from .orders import Join, RunnerOrder
from .streams import RUNNERS


class Failover(DatabaseOutage):
    title, needs_standby = "Failover", True
    seconds = 2

    def prepare(self):
        super().prepare()
        self.servers = self.scene.new_store
        self.servers.add_standby()

    def begin(self):
        self.servers.make_synchronous()
        super().begin()
        if not self.other:
            # The promotion does not wait for a report, so that work survives it even with the default lease.
            self.report.close()

    @contextlib.contextmanager
    def outage(self):
        self.servers.kill_primary()
        yield
        self.promote()

    def promote(self):
        self.servers.promote()


class LossyFailover(Failover):
    """The standby misses the starts of some long jobs, and either a move or the event that overlaps this one."""

    title = "Failover that loses commits"

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and not earlier.store_afterwards

    @classmethod
    def may_be_overlapped(cls, later):
        # Such an order would be lost with its commit.
        return not (issubclass(later, RunnerOrder) or later.deploys or later.deploys_code)

    @property
    def overlaps_a_start(self):
        return isinstance(self.other, (Join, NodeFault)) and not self.other.isolates_node

    def begin(self):
        scene, work = self.scene, self.scene.work
        scene.note("the standby falls behind")
        self.rollback = scene.add(scene.history.rollbacks, Span())
        self.processes = {node: node.process for node in scene.available}
        self.servers.stop_replication()
        name = f"orphan-{len(scene.history.rollbacks)}"
        self.gate = work.gate(name)
        self.orphans = [work.submit(f"{name}-{runner}", runner, self.gate) for runner in RUNNERS]
        self.expect("the jobs to start", lambda: all(map(work.starts, self.orphans)))
        if not self.other:
            self.move("spread")

    def move(self, runner):
        scene, owner = self.scene, self.scene.owners()[runner]
        if heirs := [node for node in scene.available if node.name != owner and not scene.is_drained(node)]:
            scene.call("runner.move", name=runner, node=heirs[0].name)

    def recover(self):
        scene = self.scene
        DatabaseOutage.begin(self)
        if self.other:
            # A service follows its runner back to the owner that the standby knows.
            scene.excuse(UNPINNED, moves=True)
        if self.overlaps_a_start:
            scene.allow("lease_too_short")
        super().recover()
        self.repairs = scene.pause(JOBS, REPAIR_SECONDS)
        self.require("commits_lost", "database", REPAIR_SECONDS)
        scene.linger(self.orphans_are_dead, self.repairs.end + 1)
        self.gate.open()
        scene.work.await_reports()

    def promote(self):
        self.rollback.close()
        if self.overlaps_a_start:
            # A node that has started meanwhile loses its lease with the commits, and kills its work.
            steady = "|".join(node.name for node, process in self.processes.items() if node.process is process)
            self.scene.excuse(ALL_BUT_PINNED, place=f"(?!({steady})$){NODES}", start=self.rollback.start)
        super().promote()

    def orphans_are_dead(self):
        seen = Span(start=self.repairs.start, end=time.time())
        alive = dict.fromkeys(filter(self.scene.work.is_running, self.orphans), seen)
        self.scene.history.orphans |= alive
        return not alive


FAILOVERS = (Failover, LossyFailover)
