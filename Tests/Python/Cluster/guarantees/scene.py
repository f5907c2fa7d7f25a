"""The cluster under test, and what the events have done to it so far. Two events may use it at a time."""

import contextlib
import math
import signal
import threading
import time
from http.client import HTTPException

from delay_proxy import DelayProxy
from harness import TRANSIENT, Stores, merged
from live_nodes import KEY, PATIENCE, RPCError, wait_for

from .cluster import JoinedCluster
from .history import (
    ALL,
    ALL_BUT_PINNED,
    JOBS,
    LEASED,
    NODES,
    PINNED,
    SERVICE,
    WORKER,
    Excuse,
    History,
    Pause,
    Problem,
    Span,
    clock,
)
from .machines import Machines
from .replication import ReplicatedStores
from .reports import FAULT_DELAY, LONE_NODE_DELAY

# The defaults, in seconds.
JOB_LEASE, SQLITE_PEER_LEASE, POSTGRES_NODE_LEASE, RESTART_LIMIT = 60, 180, 120, 30
# By gossip profile.
SQLITE_NODE_LEASE = {"lan": 20, "wan": 60}
# For how many seconds after a node's lease its work may stay with it, according to docs/guarantees.md.
TAKEOVER, SQLITE_TAKEOVER = 6, 3
# By gossip profile, the seconds until a silent member counts as failed.
DETECTION = {"lan": 5, "wan": 45}
# What may be reported while work has no node.
UNSERVED = ("schedule_failing", "queue_unserved", "runner_unavailable", "service_unplaced")


class Scene:
    def __init__(self, sandbox, new_store, plan, settings, work):
        """`work` is the class of the workload, which chooses the nodes' configuration."""
        self.sandbox, self.new_store, self.is_shared = sandbox, new_store, plan.store == "postgres"
        machines = Machines(sandbox, plan)
        self.network, self.volumes = machines.network, machines.volumes
        self.directories, self.machines = machines.directories, machines.nodes
        self.has_deployments = any(event.deploys for event in plan.events)
        self.has_code = any(event.deploys_code for event in plan.events)
        if plan.needs_standby:
            self.new_store = ReplicatedStores(sandbox)
        elif self.network:
            # The server that tests share is outside this network.
            self.new_store = Stores(sandbox)
        self.database_delay_ms = settings.get("database_delay_ms")
        # The settings of the store, and the URL with which the nodes reach it.
        self.database = self.url = None
        if self.is_shared:
            self.create_database()
        self.settings, profile = settings, settings.get("profile", "lan")
        # The job lease of a separate worker.
        self.job_lease = settings.get("job_lease", JOB_LEASE)
        self.postgres_lease = settings.get("node_lease", POSTGRES_NODE_LEASE)
        self.sqlite_lease, self.detection = SQLITE_NODE_LEASE[profile], DETECTION[profile]
        # It is closed before the sandbox, which would wait forever for a process on a hung disk.
        self.faults = contextlib.ExitStack()
        self.log = sandbox.enter_context((sandbox.path / "scene.log").open("w", buffering=1))
        self.lock = threading.Lock()
        # The nodes that an event has stopped, frozen or begun to remove.
        self.taken = set()
        # The process that was drained, by node. A full restart ends a drain.
        self.drains = {}
        # By runner, the node to which an operator has just moved it.
        self.heirs = {}
        # The names of the nodes that have given up runners by a move, and may still hold the leases of their jobs.
        self.former_owners = set()
        # By runner, the pattern of its services that may run away from its owner.
        self.roaming = {}
        # Whether jobs hold all of a node's licenses. The case that submits them replaces it.
        self.lacks_licenses = lambda node: False
        # The nodes that run, but cannot start anything. Two events may break the same one.
        self.broken = []
        self.history = History(margin=settings.get("margin", 10))
        # The spans that end when the cluster has recovered, and those that last as long as a state of the nodes.
        self.unsettled, self.lasting = [], {}
        self.loses_jobs = self.lacked_nodes = False

        self.work = work(self)
        config = merged({"jobs": {"drain_seconds": 0}}, self.work.config)
        if "profile" in settings:
            config = merged(config, {"cluster": {"profile": settings["profile"]}})
        if self.is_shared and "node_lease" in settings:
            config = merged(config, {"store": {"postgres": {"lease_seconds": self.node_lease}}})
        self.cluster = JoinedCluster(sandbox, machines, self.url, plan.size, config, self.work.is_confined)
        self.first, self.last_start = self.cluster.nodes[0], time.time()
        self.repeat(0.1, self.note_states)

    def create_database(self):
        self.database = self.new_store("postgres")
        self.url = self.database["postgres"]["url"]
        if self.database_delay_ms:
            self.url = self.sandbox.enter_context(DelayProxy.before(self.url, self.database_delay_ms)).url(self.url)

    def note(self, text):
        print(clock(time.time()), text, file=self.log)

    def repeat(self, seconds, function):
        """Calls a function in the background until the plan ends. Returns a function that stops it sooner."""

        def run():
            while not done.wait(seconds):
                function()

        def stop():
            done.set()
            thread.join()

        done, thread = threading.Event(), threading.Thread(target=run, daemon=True)
        thread.start()
        self.sandbox.callback(stop)
        return stop

    def inject(self, fault):
        """Enters a context manager until the plan ends. Returns a function that leaves it sooner."""
        stack = self.faults.enter_context(contextlib.ExitStack())
        stack.enter_context(fault)
        return stack.close

    def linger(self, condition, bound):
        """Waits for a condition, but only until its absence violates a bound. The invariants then report that."""
        while not condition() and time.time() < bound + self.history.margin + 1:
            time.sleep(0.5)

    # Nodes

    @property
    def available(self):
        return [node for node in self.cluster.running if node not in self.taken]

    @property
    def healthy(self):
        return [node for node in self.available if node not in self.broken]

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
        self.signal(node, number)
        return node.process.wait(self.patience)

    def signal(self, node, number=signal.SIGTERM):
        self.note(f"{node.name} gets {number.name}")
        node.excuse = self.excuse(place=node.name, is_crash=number == signal.SIGKILL)
        self.allow(("node_down", node.name))
        if number == signal.SIGTERM:
            self.pause(PINNED, is_ordered=True)
        node.down_since = time.time()
        node.process.send_signal(number)

    def start(self, *nodes):
        """Starts and releases nodes that `stop` has stopped."""
        self.launch(*nodes)
        self.await_start(*nodes)

    def launch(self, *nodes):
        for node in nodes:
            self.note(f"{node.name} starts")
            node.excuse.close()
            node.launch()

    def await_start(self, *nodes):
        for node in nodes:
            wait_for(f"{node.name} to be ready", node.is_ready, self.patience)
            self.note_absence(node, node.down_since)
            self.release(node)
        self.last_start = time.time()

    def restart_in_place(self, node):
        pause = self.pause(JOBS, RESTART_LIMIT)
        self.node.cli("cluster", "restart", node.name)
        pause.close()
        self.settle()

    # Guarantees

    @property
    def node_lease(self):
        return self.postgres_lease if self.is_shared else self.sqlite_lease

    @property
    def takeover(self):
        """Within how many seconds all work of a silent node has moved."""
        return self.node_lease + (TAKEOVER if self.is_shared else SQLITE_TAKEOVER)

    @property
    def peer_lease(self):
        """The job lease of a peer or a worker service."""
        if self.is_shared:
            return max(self.job_lease, 1.5 * self.node_lease)
        return self.settings.get("job_lease", SQLITE_PEER_LEASE)

    @property
    def beyond_job_leases(self):
        """How long a fault lasts that should outlast them. It spares those of peers if that would take minutes."""
        return (self.peer_lease if self.peer_lease <= 1.5 * JOB_LEASE else self.job_lease) + 1

    @property
    def patience(self):
        return PATIENCE + max(self.node_lease, JOB_LEASE)

    def add(self, spans, span):
        """The span ends when the cluster has recovered, at the latest."""
        spans.append(span)
        self.unsettled.append(span)
        return span

    def excuse(self, names=ALL, **fields):
        return self.add(self.history.excuses, Excuse(names, **fields))

    def pause(self, names, seconds=None, **fields):
        pause = Pause(names, **fields)
        if seconds is None:
            return self.add(self.history.pauses, pause)
        pause.end = pause.start + seconds
        self.history.pauses.append(pause)
        return pause

    def allow(self, *problems, since=None):
        """Each problem is a kind, or a kind and a subject."""
        for problem in problems:
            key = [problem] if isinstance(problem, str) else problem
            self.add(self.history.allowed_problems, Problem(*key, start=since or time.time()))

    def allow_until_closed(self, kind, subject):
        self.history.allowed_problems.append(problem := Problem(kind, subject))
        return problem

    def note_states(self):
        """Work needs a healthy node that is not drained, whichever events have led to the lack of one."""
        history, serving = self.history, [node for node in self.healthy if not self.is_drained(node)]
        is_pin_ordered = self.is_drained(self.first) or self.first not in self.cluster.nodes
        states = [
            (not self.available, history.blackouts, Span()),
            (not serving, history.pauses, Pause(ALL_BUT_PINNED)),
            *((not serving, history.allowed_problems, Problem(kind)) for kind in UNSERVED),
            (not self.available and not self.is_shared, history.allowed_problems, Problem("no_majority")),
            (len(serving) == 1 and self.lacks_licenses(*serving), history.pauses, Pause(f"{SERVICE}licensed")),
            (self.first not in serving, history.pauses, Pause(PINNED)),
            (is_pin_ordered, history.pauses, Pause(PINNED, is_ordered=True)),
            (self.first not in serving, history.allowed_problems, Problem("service_unplaced", "pinned")),
        ]
        self.keep_spans(self, states)
        for problem in history.required_problems:
            if problem.kind == "node_down" and problem.end == math.inf:
                self.review_absence(problem)

    def review_absence(self, problem):
        if self.is_shared and not self.available:
            # Nodes that all start anew do not remember a member that stays away, and wait for its lease.
            problem.close()
            self.pause(ALL_BUT_PINNED, self.takeover)
        elif len(self.available) == 1 and len(self.cluster.nodes) > 2:
            problem.webhook_delay = self.detection + FAULT_DELAY + LONE_NODE_DELAY

    def keep_spans(self, caller, states):
        """Each state is whether it holds, a list of the history, and the span that lasts for as long as it holds."""
        for number, (holds, spans, span) in enumerate(states):
            key = (caller, number)
            if holds and key not in self.lasting:
                spans.append(self.lasting.setdefault(key, span))
            elif not holds and key in self.lasting:
                self.lasting.pop(key).close()

    def outlasts_job_lease(self, since, lease):
        """A lease is renewed after a third of its time, and its job is killed after nine tenths."""
        return time.time() - since > lease / 2

    def outlasts_node_lease(self, since):
        return time.time() - since > self.node_lease * 0.8 - (5 if self.is_shared else 1)

    def note_absence(self, node, since):
        """With PostgreSQL, any node can renew the leases of an absent owner."""
        if self.is_shared and time.time() - since > self.node_lease * 0.8:
            node.excuse.discards = JOBS
        elif not self.is_shared and self.outlasts_job_lease(since, self.peer_lease):
            node.excuse.discards = LEASED
        if self.lacked_nodes or not self.is_shared:
            self.excuse_unrenewed_jobs(since, nodes=f"(?!{node.name}$){NODES}")

    def excuse_unrenewed_jobs(self, since, nodes=NODES):
        """Holders kill the jobs whose leases they cannot renew, but keep the results of those that have finished."""
        for place, lease in (WORKER, self.job_lease), (nodes, self.peer_lease):
            if place and self.outlasts_job_lease(since, lease):
                self.excuse(LEASED, place=place, start=since)

    def settle(self):
        """Waits until all members are back and see each other."""
        for node in self.cluster.nodes:
            wait_for(f"{node.name} to be ready", node.is_ready, self.patience)
        self.cluster.start()

    @contextlib.contextmanager
    def episode(self):
        self.add(self.history.episodes, Span())
        yield
        self.lacked_nodes = False
        self.heirs.clear()
        while self.unsettled:
            self.unsettled.pop().close()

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

    def command(self, *arguments, log="command"):
        """Starts the command line, with the endpoints of the nodes that are available now."""
        self.note(f"$ {' '.join(arguments)}")
        endpoints = ",".join(node.cli_endpoint for node in [self.node, *self.available[-2::-1]])
        return self.sandbox.spawn(log, [self.first.binary, *arguments], HERO_ENDPOINTS=endpoints, HERO_SECRET=KEY)

    def owners(self):
        return {status["name"]: status["node"] for status in self.peek("get_all_runner_status") or []}
