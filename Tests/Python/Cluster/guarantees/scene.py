"""The cluster under test, and what the events have done to it so far. Two events may use it at a time."""

import contextlib
import math
import signal
import threading
import time
from http.client import HTTPException

from delay_proxy import DelayProxy
from harness import TRANSIENT, merged
from live_nodes import KEY, PATIENCE, RPCError, wait_for
from volumes import Volume

from .cluster import JoinedCluster

# The defaults, in seconds.
JOB_LEASE, NODE_LEASE = 60, 15
# Stands for every node and worker.
EVERYWHERE = "*"


class Scene:
    def __init__(self, sandbox, new_store, kind, settings, work, needs_volumes=False):
        """`work` is the class of the workload, which chooses the nodes' configuration."""
        self.sandbox, self.new_store, self.is_shared = sandbox, new_store, kind == "postgres"
        self.database_delay_ms = settings.get("database_delay_ms")
        # The settings of the store, and the URL with which the nodes reach it.
        self.database = self.url = None
        if self.is_shared:
            self.create_database()
        self.job_lease = settings.get("job_lease", JOB_LEASE)
        self.node_lease = settings.get("node_lease", NODE_LEASE) if self.is_shared else NODE_LEASE
        self.volumes = {name: Volume(sandbox, sandbox.path / name, 64) for name in ("n1", "n2", "n3") if needs_volumes}
        for volume in self.volumes.values():
            # Landlock would keep a deleted file that is right beside the data directory.
            volume.filler = volume.path / "other-program/filler"
            volume.filler.parent.mkdir()
        self.log = sandbox.enter_context((sandbox.path / "scene.log").open("w", buffering=1))
        self.lock = threading.Lock()
        # The nodes that an event has stopped, frozen or begun to remove.
        self.taken = set()
        # The process that was drained, by node. A full restart ends a drain.
        self.drains = {}
        # Where and between which times the guarantees let running jobs be interrupted.
        self.interruptions = []
        # The problems that are true at some time, as kind or as kind and subject.
        self.true_problems = set()
        self.loses_jobs = self.was_split = self.was_restored = self.lacked_nodes = False

        self.work = work(self)
        config = merged({"jobs": {"drain_seconds": 0}}, self.work.config)
        if "profile" in settings:
            config = merged(config, {"cluster": {"profile": settings["profile"]}})
        if self.is_shared and "node_lease" in settings:
            config = merged(config, {"store": {"postgres": {"lease_seconds": self.node_lease}}})
        self.cluster = JoinedCluster(sandbox, self.url, config, self.work.is_confined)
        self.first = self.cluster.nodes[0]

    def create_database(self):
        self.database = self.new_store("postgres")
        self.url = self.database["postgres"]["url"]
        if self.database_delay_ms:
            self.url = self.sandbox.enter_context(DelayProxy.before(self.url, self.database_delay_ms)).url(self.url)

    def note(self, text):
        print(time.strftime("%T", time.gmtime()), text, file=self.log)

    # Nodes

    @property
    def available(self):
        return [node for node in self.cluster.running if node not in self.taken]

    @property
    def node(self):
        """The node that clients call."""
        return wait_for("a node to call", lambda: self.available)[-1]

    def is_drained(self, node):
        return self.drains.get(node) is node.process

    def take(self, preferred, candidates=None):
        """Keeps other events from a node until `release`. It is the preferred one, unless that is not available."""

        def choose():
            with self.lock:
                free = [node for node in candidates or self.cluster.nodes if node in self.available]
                chosen = preferred if preferred in free else next(iter(free), None)
                self.taken.update([chosen] if chosen else [])
                self.lacked_nodes |= not self.available
                return chosen

        return wait_for("an available node", choose, self.patience)

    def release(self, node):
        self.taken.discard(node)

    def stop(self, node, number=signal.SIGTERM):
        """Returns the exit status of a node that the caller has taken."""
        self.note(f"{node.name} gets {number.name}")
        self.may_interrupt(node.name)
        self.true_problems.add(("node_down", node.name))
        if self.available and all(map(self.is_drained, self.available)):
            # A drained node adopts no runner.
            self.true_problems |= {"schedule_failing", "queue_unserved"}
        node.down_since = time.time()
        node.process.send_signal(number)
        return node.process.wait(self.patience)

    def start(self, *nodes):
        """Starts and releases nodes that `stop` has stopped."""
        for node in nodes:
            self.note(f"{node.name} starts")
            node.launch()
        for node in nodes:
            wait_for(f"{node.name} to be ready", node.is_ready, self.patience)
            self.note_absence(node, node.down_since)
            self.release(node)

    # Guarantees

    @property
    def patience(self):
        return PATIENCE + max(self.node_lease, JOB_LEASE)

    def may_interrupt(self, place, since=None):
        """Excuses the attempts that ran at a place at any time since then, until the event's recovery is complete."""
        self.interruptions.append([place, since or time.time(), math.inf])

    def outlasts_job_leases(self, since):
        """A lease is renewed after a third of its time, and its job is killed after nine tenths."""
        return time.time() - since > self.job_lease / 2

    def note_absence(self, node, since):
        """With PostgreSQL, any node can renew the leases of an absent owner."""
        if (self.lacked_nodes or not self.is_shared) and self.outlasts_job_leases(since):
            self.may_interrupt(EVERYWHERE, since)

    def settle(self):
        """Waits until all members are back and see each other."""
        for node in self.cluster.nodes:
            wait_for(f"{node.name} to be ready", node.is_ready, self.patience)
        self.cluster.start()
        self.lacked_nodes = False
        self.interruptions = [[place, start, min(end, time.time())] for place, start, end in self.interruptions]

    # Calls

    def call(self, method, /, **params):
        """Repeats a call until no failover is in its way."""
        errors = []

        def attempt():
            try:
                result = self.node.call(method, **params)
                outcomes = result if method == "jobs.submit" else []
                errors[:] = [each for each in outcomes if each.get("error", {}).get("code") in TRANSIENT]
                return not errors and [result]
            except (OSError, HTTPException, RPCError) as error:
                if isinstance(error, RPCError) and error.code not in TRANSIENT:
                    raise
                errors[:] = [error]

        return wait_for(lambda: f"{method} {params} to be available: {errors}", attempt, self.patience)[0]

    def peek(self, method, /, **params):
        """Returns None instead of any error."""
        with contextlib.suppress(OSError, HTTPException, RPCError, IndexError):
            return self.available[-1].call(method, **params)

    def command(self, *arguments):
        """Starts the command line, with the endpoints of the nodes that are available now."""
        self.note(f"$ {' '.join(arguments)}")
        endpoints = ",".join(node.cli_endpoint for node in [self.node, *self.available[-2::-1]])
        return self.sandbox.spawn("command", [self.first.binary, *arguments], HERO_ENDPOINTS=endpoints, HERO_SECRET=KEY)

    def owners(self):
        return {status["name"]: status["node"] for status in self.peek("get_all_runner_status") or []}
