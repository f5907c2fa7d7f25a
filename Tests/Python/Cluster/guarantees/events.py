"""The faults and restarts of docs/guarantees.md."""

import contextlib
import os
import signal
import time

from database import outage
from live_nodes import BINARY, job
from volumes import disk, low_disks

from .event import Event
from .history import (
    ALL,
    ALL_BUT_PINNED,
    FIRINGS,
    JOBS,
    LEASED,
    NODES,
    SERVICES,
    UNPINNED,
    LostRuns,
    Span,
)
from .invariants import spool_seconds
from .reports import FAULT_DELAY, HUNG_DISK_DELAY, STANDSTILL_DELAY
from .scene import RESTART_LIMIT, TAKEOVER, UNSERVED

# What SQLite nodes report about the work of a member that is down, or has returned.
OF_ABSENCE = ("run_lost", "run_out_of_order", "results_held", "service_unplaced", "node_alone")
# Within how many seconds the queues of a silent node resume with PostgreSQL, however long its lease is.
QUEUE_TAKEOVER = 25
# By how many seconds a restart in place extends the wait for a silent SQLite node.
RESTART_GRACE = 45


class NodeFault(Event):
    is_outage, absent_voters, problems = True, 1, OF_ABSENCE

    def state(self):
        return {row["name"]: row["state"] for row in self.scene.peek("cluster.members") or []}.get(self.target.name)

    def expect_failure(self):
        if len(self.scene.cluster.nodes) > 1:
            self.expect("the failure", lambda: self.state() == "failed")

    def stop(self, node):
        self.stop_together(node)

    def stop_together(self, *nodes):
        for node in nodes:
            self.scene.signal(node)
        for node in nodes:
            status = node.process.wait(self.scene.patience)
            assert status == 0 or self.other, f"{node.name} exited with status {status}"

    def crash_with_results(self, node):
        """Kills a node late enough for the results of its finished jobs to be on its disk."""
        time.sleep(spool_seconds(self.scene.history))
        self.scene.stop(node, signal.SIGKILL)


class Kill(NodeFault):
    title, lasts, ends_job = "Kill", True, True

    def begin(self):
        self.target = self.scene.take(self.target)
        with self.scene.work.killing():
            self.scene.stop(self.target, signal.SIGKILL)
        self.report = self.require("node_down", self.target.name)
        # A schedule cannot fire in the moment in which its runner has no owner.
        self.scene.allow_until_closed("schedule_failing", None).close()
        if isinstance(self.other, Kill):
            self.services_follow_takeover()
        self.scene.work.outage_began()
        self.expect_failure()

    def recover(self):
        self.report.close()
        self.scene.start(self.target)
        if self.scene.is_shared and self.scene.lacked_nodes:
            self.takeover_places_anew()


class LongAbsence(Kill):
    title, lasts = "Long absence", False

    def recover(self):
        time.sleep(max(self.target.down_since + self.scene.beyond_job_leases - time.time(), 0))
        super().recover()


class PeerRestart(Kill):
    """The jobs finish while their owner is down. One peer then restarts in order, and the others crash in turn."""

    title, stores, lasts = "Peer restart", ("sqlite",), False
    fewest_nodes, absent_voters = 3, 2

    def begin(self):
        super().begin()
        scene = self.scene
        scene.work.finish_jobs()
        for number, peer in enumerate(scene.available):
            if peer in scene.available:
                peer = scene.take(peer)
                self.crash_with_results(peer) if number else self.stop(peer)
                scene.start(peer)


class SilentHost(NodeFault):
    title, may_fail_restarts, ends_job, isolates_node = "Silent host", True, True, True
    is_silent, counts_anew = True, False

    def begin(self):
        scene = self.scene
        self.target, self.since = scene.take(self.target), time.time()
        # It may blame its peers and the database.
        scene.allow("node_down", "database_unavailable" if scene.is_shared else "no_majority")
        self.report = self.require("node_down", self.target.name, scene.detection + FAULT_DELAY)
        self.pause = scene.pause(JOBS if scene.is_shared else ALL_BUT_PINNED, scene.takeover)
        self.limit_pause()
        self.fall_silent()
        if self.ends_job:
            scene.work.outage_began()
        self.await_detection()

    def fall_silent(self):
        self.scene.note(f"{self.target.name} freezes")
        self.target.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.scene.note(f"{self.target.name} continues")
        self.target.process.send_signal(signal.SIGCONT)

    def await_detection(self):
        self.expect_failure()

    def limit_pause(self):
        """Peers count the silence only while they run and reach the database."""
        scene, other = self.scene, self.other
        seconds = QUEUE_TAKEOVER if scene.is_shared else scene.takeover
        if not other or not (other.is_outage or isinstance(other, RestartInPlace)):
            self.pause.end = min(self.pause.end, time.time() + seconds)
        elif not self.counts_anew:
            is_extended = not scene.is_shared and isinstance(other, RestartInPlace)
            self.pause.end = time.time() + seconds + (RESTART_GRACE if is_extended else 0)
            if other.is_over.is_set():
                self.counts_anew = True
                scene.pause(UNPINNED, scene.takeover)

    @property
    def shortest_freeze(self):
        return self.scene.takeover

    def is_taken_over(self):
        scene, overtime = self.scene, time.time() - self.since - self.shortest_freeze
        self.limit_pause()
        if self.other and overtime > 15:
            return True
        return overtime > 0 and (owners := scene.owners()) and self.target.name not in owners.values()

    def await_takeover(self):
        scene = self.scene
        if any(not scene.is_drained(node) for node in scene.cluster.nodes if node is not self.target):
            self.wait_for("the takeover", self.is_taken_over)

    def recover(self):
        scene = self.scene
        self.await_takeover()
        self.report.close()
        self.resume()
        self.excuse_its_work() if scene.is_shared else self.excuse_its_leases()
        scene.note_absence(self.target, self.since)
        scene.release(self.target)

    def excuse_its_work(self):
        """With PostgreSQL, its work survives within its lease, and its services then follow their runners."""
        scene, scope = self.scene, {"place": self.target.name, "start": self.since}
        if self.other:
            # A service that the other event has stopped waits for this node, which might be running it.
            scene.pause(UNPINNED, min(time.time() - self.since, scene.takeover), start=self.since)
        if scene.outlasts_node_lease(self.since):
            scene.allow("lease_too_short", since=self.since)
            scene.pause(UNPINNED, scene.takeover, start=self.since)
            self.target.excuse = scene.excuse(ALL_BUT_PINNED, **scope)
            if scene.lacked_nodes:
                self.services_follow_takeover()
            return
        self.target.excuse = scene.excuse(UNPINNED, moves=True, **scope)
        if scene.outlasts_job_lease(self.since, scene.peer_lease):
            self.target.excuse = scene.excuse(LEASED, **scope)

    def excuse_its_leases(self):
        """With SQLite, its single services end with its node lease, and its jobs only with their own leases."""
        scene, names = self.scene, []
        names += [UNPINNED] if scene.outlasts_node_lease(self.since) else []
        names += [LEASED] if scene.outlasts_job_lease(self.since, scene.peer_lease) else []
        self.target.excuse = scene.excuse("|".join(names), place=self.target.name, start=self.since)


class BriefSilence(SilentHost):
    """The node continues as soon as it has lost its runners, which is within a long node lease."""

    title, stores = "Brief silence", ("postgres",)
    shortest_freeze = 15

    def await_detection(self):
        # Gossip may take longer than the freeze lasts.
        self.report.close()


class DatabaseOutage(Event):
    """It outlasts a worker's job lease if the node lease allows that, and otherwise the node lease."""

    title, stores = "Database outage", ("postgres",)
    is_outage = may_fail_restarts = ends_job = refuses_writes = True
    problems = ("database_unavailable", "schedule_failing", "queue_unserved")

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and not issubclass(earlier, DatabaseOutage)

    @property
    def seconds(self):
        return min(self.scene.job_lease, self.scene.node_lease) + 1

    def outage(self):
        return outage(self.scene.database)

    def begin(self):
        scene, self.since = self.scene, time.time()
        scene.note("the database stops")
        self.pause = scene.pause(JOBS)
        self.repair = scene.inject(self.outage())
        self.report = self.require("database_unavailable")
        scene.work.outage_began()

    def recover(self):
        scene = self.scene
        time.sleep(max(self.since + self.seconds - time.time(), 0))
        self.report.close()
        self.repair()
        self.pause.close()
        scene.note("the database is back")
        # Without the database, only the owner can renew a job's lease.
        stops_node = self.other and (self.other.is_outage or isinstance(self.other, RestartInPlace))
        if isinstance(self.other, NodeFault):
            self.takeover_places_anew()
        is_too_long = scene.outlasts_node_lease(self.since)
        if is_too_long:
            scene.allow("lease_too_short", "service_unplaced", since=self.since)
            scene.excuse(ALL_BUT_PINNED, start=self.since, place=NODES)
        if is_too_long or stops_node:
            scene.excuse_unrenewed_jobs(self.since, nodes=None if is_too_long else NODES)
        # A service that has stopped cannot start without the database.
        if is_too_long or self.other:
            self.pause.names = ALL_BUT_PINNED
            scene.allow("service_unplaced", since=self.since)


class OutageRestart(DatabaseOutage, NodeFault):
    """The jobs finish while the database is down. One peer then crashes, the other nodes stop, and all start again."""

    title, problems, seconds = "Outage restart", (*DatabaseOutage.problems, *OF_ABSENCE), 0

    def begin(self):
        super().begin()
        scene = self.scene
        scene.work.finish_jobs()
        self.report.close()
        self.nodes = [scene.take(node) for node in scene.available]
        for node in self.nodes[1:2]:
            self.crash_with_results(node)
        self.stop_together(*self.nodes[:1], *self.nodes[2:])
        scene.launch(*self.nodes)

    def recover(self):
        super().recover()
        self.services_follow_takeover()
        self.takeover_places_anew()
        self.scene.await_start(*self.nodes)


class BrokenMachine(Event):
    problems = ("node_unhealthy", "queue_unserved", "service_failing", "service_unplaced")

    def prepare(self):
        super().prepare()
        self.probe = f"probe{len(self.scene.owners())}"
        self.has_peer = sum(not self.scene.is_drained(node) for node in self.scene.cluster.nodes) > 1
        self.has_probe = self.has_peer and not self.scene.is_drained(self.target)
        if self.has_probe:
            self.scene.cluster.runner(self.probe, self.target)

    def breaks(self, kind, delay=FAULT_DELAY):
        self.scene.broken.append(self.target)
        self.scene.former_owners.add(self.target.name)
        self.moves_services()
        self.report = self.require(kind, self.target.name, delay)

    def heals(self):
        self.report.close()
        self.scene.broken.remove(self.target)

    def runs_elsewhere(self):
        if self.probe not in self.scene.owners():
            return True
        result = self.scene.call("job.run", job=job(f"probe-{time.time_ns()}", self.probe, "echo $HERO_NODE"))
        return result["success"] != f"{self.target.name}\n"


class SickNode(BrokenMachine):
    title, lasts = "Sick node", True

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and earlier is not cls

    def prepare(self):
        super().prepare()
        self.scene.work.before_files_vanish()

    def begin(self):
        self.work, self.misplaced = self.target.data / "work", self.target.data / "misplaced"
        # On a hung disk, the directory cannot be misplaced either.
        self.breaks("node_unhealthy", HUNG_DISK_DELAY if self.other and self.other.needs_loop_devices else FAULT_DELAY)
        self.misplace()
        if self.other or self.runs_elsewhere():
            return
        # The node still held the directory that the previous repair deleted, so it has healed itself with a new one.
        assert self.work.exists()
        self.repair()
        self.misplace()
        assert self.runs_elsewhere()

    def misplace(self):
        self.work.rename(self.misplaced)
        self.scene.history.lost_scripts.append(time.time())

    def recover(self):
        self.heals()
        self.repair()

    def repair(self):
        # A node that has started meanwhile has made a new one.
        with contextlib.suppress(FileExistsError):
            self.work.mkdir(0o711)
        # A launch that has just failed is put down to its job if the node's own trial then passes.
        self.scene.history.lost_scripts.append(time.time())
        self.wait_for("the misplaced directory to be empty", self.move_back)

    def move_back(self):
        """The node still holds the directory, so entries can come and go meanwhile."""
        with contextlib.suppress(OSError):
            for path in self.misplaced.iterdir():
                path.rename(self.work / path.name)
            self.misplaced.rmdir()
        return not self.misplaced.exists()


class FullDisk(BrokenMachine):
    title, needs_volumes, refuses_writes = "Full disk", True, True
    problems = (*BrokenMachine.problems, "disk_low", "schedule_failing")

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and earlier is not cls

    def begin(self):
        scene = self.scene
        volume = scene.volumes[self.target.name]
        self.breaks("disk_low")
        volume.fill()
        self.expect("the problem", lambda: self.target.name in low_disks(scene.node))
        self.expect("the refusal", lambda: scene.is_shared or disk(self.target)["full"])
        # The node may have freed some space since.
        self.expect("a job to run elsewhere", lambda: volume.fill() or self.runs_elsewhere())

    def recover(self):
        self.heals()
        self.scene.volumes[self.target.name].free()


class FailingJobs(Event):
    """Every job of one stream fails, as with an expired password, until that has been reported."""

    title, runner = "Failing jobs", "spread"

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and earlier is not cls

    def begin(self):
        scene = self.scene
        scene.allow(("jobs_failing", self.runner))
        # A new owner counts the failures from zero, so the delay begins after the other event.
        self.pause = scene.pause(self.runner, is_ordered=True)
        scene.work.failure_mark(self.runner).touch()

    def recover(self):
        scene = self.scene
        if self.other:
            self.wait_for("the end of the other event", self.other.is_over.is_set)
        self.pause.close()
        pause, report = scene.pause(self.runner), self.require("jobs_failing", self.runner, STANDSTILL_DELAY)
        scene.work.await_reports()
        report.close()
        scene.work.failure_mark(self.runner).unlink()
        pause.close()


class Restart(NodeFault):
    title = "Restart"

    def begin(self):
        self.target = self.scene.take(self.target)
        self.stop(self.target)

    def recover(self):
        self.scene.start(self.target)


class RollingRestart(NodeFault):
    title = "Rolling restart"

    def begin(self):
        self.rest = list(self.scene.available)
        self.stop_next()

    def stop_next(self):
        self.rest = [node for node in self.rest if node in self.scene.available]
        self.current = self.rest and self.scene.take(self.rest.pop(0))
        if self.current:
            self.stop(self.current)

    def recover(self):
        while self.current:
            self.scene.start(self.current)
            self.stop_next()


class FullRestart(NodeFault):
    title, lasts, is_silent = "Full restart", True, True

    def begin(self):
        scene = self.scene
        self.target = scene.take(self.target)
        others = [scene.take(node) for node in reversed(scene.available)]
        # The owner stops last, so it cannot hand anything over.
        if scene.is_shared:
            for node in (*others, self.target):
                self.stop(node)
        else:
            # One by one, they would lend it their votes, and could not start without it.
            self.stop_together(*others, self.target)
            scene.allow(*UNSERVED)
        scene.start(*others)
        if not scene.is_shared:
            # Nothing tells them that it has stopped.
            scene.pause(ALL_BUT_PINNED, scene.takeover)

    def recover(self):
        self.scene.start(self.target)


class RestartInPlace(Event):
    title, absent_voters = "Restart in place", 1
    problems = ("service_unplaced",)

    def begin(self):
        self.copies = None if self.other else self.running()
        if self.copies is not None:
            self.owners = {each["name"]: each["node"] for each in self.scene.call("get_all_runner_status")}
        self.since = time.time()
        self.pause = self.scene.pause(JOBS, RESTART_LIMIT * len(self.scene.cluster.nodes))
        self.process = self.scene.command("cluster", "restart", "--all")
        # The next event meets a restart, and not only its check.
        time.sleep(1 if self.other else 0)

    def running(self):
        # The services of a stopped runner may still await their own stop.
        stopped = {each["name"] for each in self.scene.call("get_all_runner_status") if "stop" in each["state"]}
        services = [each for each in self.scene.call("service.list") if each["runner"] not in stopped]
        names = [each["name"] for each in services if each["state"] in ("running", "halted")]
        running = [self.scene.call("service.get", name=name) for name in names]
        # A halted service keeps its state while a copy stops and starts, as when its runner moves away and back.
        copies = [(each, c) for each in running for c in each["copies"] if c["pid"] and c["state"] != "stopping"]
        return {(each["name"], each["runner"], c["node"], c["pid"]) for each, c in copies}

    def lost(self):
        """A copy may follow its runner, which the previous event may have moved a moment before the restart."""
        now = self.running()
        followed = self.at_owner(now) - self.at_owner(self.copies)
        return {copy for copy in self.copies - now if copy[0] not in followed}

    def at_owner(self, copies):
        return {name for name, runner, node, _ in copies if node == self.owners[runner]}

    def recover(self):
        self.finish(self.process, "cluster", "restart", "--all", unless=self.replace_the_dead)
        self.pause.close()
        if self.other and self.other.may_fail_restarts:
            # The command skips a node that is down, whose process cannot even exit while its disk hangs.
            self.wait_for("the end of the other event", self.other.is_over.is_set)
            self.wait_for("all nodes to respond", lambda: self.replace_the_dead() or self.do_all_respond())
        if self.copies is not None:
            self.scene.settle()
            self.wait_for(lambda: f"the copies {self.lost()} among {self.running()}", lambda: not self.lost())

    def do_all_respond(self):
        nodes = [node for node in self.scene.cluster.nodes if node not in self.scene.taken]
        return all(node.process.poll() is None and node.try_call("cluster.members") for node in nodes)

    def replace_the_dead(self):
        """Does what systemd would. A restart that meets an outage may miss its limit, and then ends like a crash."""
        scene = self.scene
        for node in scene.cluster.nodes:
            if node not in scene.taken and node.process.poll() is not None and self.other.may_fail_restarts:
                scene.note(f"{node.name} has died in its restart")
                scene.taken.add(node)
                node.excuse = scene.excuse(place=node.name, start=self.since, is_crash=True)
                scene.allow(("node_down", node.name), *OF_ABSENCE, since=self.since)
                node.down_since = self.since
                scene.start(node)


class Upgrade(RestartInPlace):
    """The node goes back to the previous release, and is upgraded again. Without HERO_OLD_BINARY, both are this one."""

    title = "Upgrade"

    def prepare(self):
        super().prepare()
        # A deployment needs this release on all members, and its plan ends the way back.
        has_plans = self.scene.has_deployments or self.scene.has_code
        self.target.install(BINARY if has_plans else os.environ.get("HERO_OLD_BINARY", BINARY))
        self.scene.restart_in_place(self.target)
        self.target.install(BINARY)


class LostDisk(Event):
    title, is_exclusive, problems = "Lost disk", True, (*OF_ABSENCE, "dependency_missing", "queue_unserved")
    needs_peer_with, needs_own_directories = ("sqlite",), True

    def begin(self):
        scene = self.scene
        self.lost = [scene.take(node) for node in (scene.available if scene.is_shared else [self.target])]
        with scene.work.killing():
            for node in self.lost:
                scene.stop(node, signal.SIGKILL)
                node.excuse.discards = JOBS
        scene.cluster.wipe(*self.lost)
        scene.work.disks_were_lost(self.lost)
        if scene.is_shared:
            # No node is left to see that the others have died, so the new ones wait for their leases.
            # A firing that the kill interrupted cannot create its job until then.
            scene.pause(ALL, scene.takeover)
            scene.allow("node_down", "runner_unavailable", ("schedule_failing", "pipeline"))
            self.services_follow_takeover()
            self.takeover_places_anew()
        else:
            scene.loses_jobs = True
            scene.history.losses.append(Span(start=0, end=time.time()))
            # Only the lost disk knew of the latest firings.
            scene.excuse(FIRINGS, start=0, forgets=True)
            # It returns while its runners move.
            self.services_follow_takeover()
            # Its unfinished runs are lost, and stay listed for an hour.
            scene.history.allowed_problems.append(LostRuns("run_lost"))

    def recover(self):
        self.scene.start(*self.lost)
        self.scene.work.disks_were_replaced(self.lost)
        if self.scene.is_shared:
            # The nodes take over their runners one after another.
            time.sleep(TAKEOVER)


class Restore(Event):
    title, is_exclusive, problems = "Restore", True, (*OF_ABSENCE, "queue_unserved")

    def begin(self):
        scene, self.backup = self.scene, str(self.scene.sandbox.path / f"backup-{time.time_ns()}")
        # Firings after a backup are rightly repeated by its restore.
        self.schedules = [each["name"] for each in scene.call("schedule.list") if not each["paused"]]
        self.loss = scene.add(scene.history.losses, Span())
        for name in self.schedules:
            scene.call("schedule.pause", name=name)
        # The new cluster knows nothing that follows the export, and does not wait for the workers of the former one.
        scene.excuse(JOBS, forgets=True, splits=True)
        scene.node.cli("store", "export", *([] if scene.is_shared else ["--cluster"]), "-o", self.backup)
        self.nodes = [scene.take(node) for node in scene.available]
        with scene.work.killing():
            for node in self.nodes:
                scene.stop(node, signal.SIGKILL)
                node.excuse.names = SERVICES
        scene.cluster.wipe(*self.nodes)

    def recover(self):
        scene = self.scene
        if scene.is_shared:
            scene.create_database()
            for node in self.nodes:
                (node.data / "postgres.url").write_text(scene.url + "\n")
        self.nodes[-1].cli("store", "import", self.backup)
        scene.start(*reversed(self.nodes))
        scene.settle()
        for name in self.schedules:
            scene.call("schedule.resume", name=name)
        self.loss.close()


FAULTS = (
    *(Kill, LongAbsence, SilentHost, BriefSilence, DatabaseOutage, SickNode, FullDisk, FailingJobs, LostDisk, Restore),
    *(Restart, RollingRestart, FullRestart, RestartInPlace, Upgrade, PeerRestart, OutageRestart),
)
