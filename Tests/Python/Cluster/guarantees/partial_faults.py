"""The events in which a node stays up, but a link, its disk or its loop stalls."""

import itertools
import os
import time
from concurrent.futures import ThreadPoolExecutor

from .event import Event
from .events import OF_ABSENCE, BrokenMachine, DatabaseOutage, RestartInPlace
from .history import ALL_BUT_PINNED, JOBS, LEASED, SERVICES, UNPINNED
from .orders import Join, Move
from .reports import HUNG_DISK_DELAY, LINK_DELAY
from .scene import RESTART_LIMIT

# With SQLite, a disk counts as hung within 40 s, and the new owners then wait 30 s for the former one.
SQLITE_HUNG_DISK_PAUSE = 70
# The seconds until a link that owes a response is closed, and that a new SQLite owner waits for the former one.
LINK_TIMEOUT, FORMER_OWNER_TIMEOUT = 10, 30


def removes_nodes(event):
    """Whether an overlapping event may take away a node that has a fault, or the means to report it."""
    if isinstance(event, RestartInPlace):
        return True
    return event and (event.is_outage or event.takes_node or event.store_afterwards)


def moves_runners(event):
    return removes_nodes(event) or isinstance(event, (Move, Join, BrokenMachine))


class BrokenLink(Event):
    """It lasts longer than the job leases. A third node reaches both ends."""

    title, needs_network, fewest_nodes = "Broken link", True, 3
    may_fail_restarts = isolates_node = is_silent = True
    # Calls across the link may fail for over a minute.
    absent_voters, problems = 1, ("runner_unavailable",)

    def prepare(self):
        super().prepare()
        self.ends = (self.target, self.scene.work.busy_peer(self.target))
        self.owners = set(self.scene.owners().values())

    def begin(self):
        scene = self.scene
        names = [node.name for node in self.ends]
        scene.note(f"packets between {' and '.join(names)} are dropped")
        self.repair, self.since = scene.inject(scene.network.cut(self.ends[0], self.ends[1:])), time.time()
        self.report = self.require("link_down", "|".join(names), LINK_DELAY)
        if removes_nodes(self.other):
            self.report.close()
        # A worker's fetch or a runner's move that crosses the link waits until that is found broken.
        awaits_owner = not scene.is_shared and moves_runners(self.other)
        scene.pause(JOBS, LINK_TIMEOUT + (FORMER_OWNER_TIMEOUT if awaits_owner else 0))
        # With SQLite, or while the database is down, only its owner can renew a job's lease.
        self.needs_link, self.is_partition = not scene.is_shared or isinstance(self.other, DatabaseOutage), False
        self.stop_watching = scene.repeat(0.1, self.note_partition)

    def note_partition(self):
        """Without a third node, which only PostgreSQL can spare, each end takes the other for failed."""
        scene = self.scene
        if self.is_partition or set(scene.available) != set(self.ends):
            return
        self.is_partition = True
        scene.allow(*(("node_down", node.name) for node in self.ends), *OF_ABSENCE)

    def recover(self):
        scene = self.scene
        time.sleep(max(self.since + scene.beyond_job_leases - time.time(), 0))
        self.report.close()
        self.stop_watching()
        self.repair()
        scene.note("the link is back")
        if self.needs_link and scene.outlasts_job_lease(self.since, scene.peer_lease):
            self.excuse_jobs_across()

    def excuse_jobs_across(self):
        self.owners |= {*self.scene.owners().values(), *self.scene.former_owners}
        for owner, holder in itertools.permutations(self.ends):
            if owner.name in self.owners:
                self.scene.excuse(LEASED, place=holder.name, start=self.since, discards=LEASED)


class HungDisk(BrokenMachine):
    title, needs_loop_devices = "Hung disk", True
    may_fail_restarts = refuses_writes = isolates_node = True
    # The node still votes, unless another event stops it and it cannot exit.
    is_silent = True

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and earlier is not cls

    def begin(self):
        scene = self.scene
        scene.note(f"the disk of {self.target.name} hangs")
        self.breaks("node_unhealthy", HUNG_DISK_DELAY)
        # A service that the other event has stopped may be about to start on this disk.
        waiting = ALL_BUT_PINNED if self.other else JOBS
        self.pause = scene.pause(waiting, HUNG_DISK_DELAY if scene.is_shared else SQLITE_HUNG_DISK_PAUSE)
        self.repair = scene.inject(scene.volumes[self.target.name].frozen())
        if isinstance(self.other, RestartInPlace):
            # A restart that waits for the disk makes the node a silent host.
            scene.allow(("node_down", self.target.name), "lease_too_short", *OF_ABSENCE)
            scene.excuse(place=self.target.name, is_crash=True)
            scene.pause(UNPINNED, RESTART_LIMIT + scene.takeover)
        if removes_nodes(self.other):
            self.report.close()

    def has_moved(self):
        return self.scene.owners().get(self.probe) not in (None, self.target.name)

    def recover(self):
        scene = self.scene
        scene.linger(self.has_moved, self.pause.end - (scene.history.margin if self.other else 0))
        assert self.other or not self.has_probe or self.has_moved(), f"the runners stay: {scene.owners()}"
        self.repair()
        self.pause.close()
        self.heals()
        scene.note("the disk is back")


class SlowStarts(Event):
    """Together, the starts block the owner's loop for 15 s."""

    title, services = "Burst of slow starts", 100
    # Only debug builds read it.
    variables = {"HERO_TEST_SPAWN_DELAY_MS": "150"}
    numbers = itertools.count()

    def prepare(self):
        super().prepare()
        scene, self.runner = self.scene, f"burst{next(self.numbers)}"
        owner = next(node for node in (self.target, *scene.cluster.nodes) if not scene.is_drained(node))
        scene.cluster.runner(self.runner, owner)
        # The services wait for their runner, so that they all start at the same moment.
        scene.call("stop_runner", actor_id=self.runner)
        self.names = {f"{self.runner}-{number}" for number in range(self.services)}
        self.marks = scene.sandbox.path / self.runner
        self.marks.mkdir()
        payload = f"echo $$ >{self.marks}/$HERO_SERVICE; exec sleep 9999"
        self.call_for_each("service.create", runner=self.runner, payload=payload)

    def call_for_each(self, method, **params):
        with ThreadPoolExecutor(10) as pool:
            list(pool.map(lambda name: self.scene.call(method, name=name, **params), self.names))

    def begin(self):
        self.scene.note(f"{self.services} services start")
        # The services that the other event restarts take their turn among these.
        self.pause = self.other and self.scene.pause(SERVICES)
        # A node that is short of CPU spreads the burst over more than a minute, and says so.
        self.scene.allow(("service_unplaced", f"{self.runner}-.*"))
        self.scene.call("start_runner", actor_id=self.runner)

    def waiting(self):
        """`service.list` would add to the owner's load, and omits the copies of a node that responds late."""
        # The other event may have ended the first copies, so that the burst begins again.
        pids = {mark.name: mark.read_text().strip() for mark in self.marks.iterdir()}
        return self.names - {name for name, pid in pids.items() if pid and os.path.exists(f"/proc/{pid}")}

    def recover(self):
        if self.other and self.other.is_outage:
            self.wait_for("the end of the other event", self.other.is_over.is_set)
        self.wait_for(lambda: f"{len(self.waiting())} more services to run", lambda: not self.waiting())
        self.scene.note("the services run")
        if self.pause:
            self.pause.close()
        self.call_for_each("service.delete")


PARTIAL_FAULTS = (BrokenLink, HungDisk, SlowStarts)
