"""What all events have in common."""

import threading
import time

from live_nodes import wait_for

from .history import UNPINNED, Problem
from .reports import FAULT_DELAY


class Event:
    """`begin` returns once the event is in effect, and `recover` once it is over. Another may begin in between."""

    # As in docs/guarantees.md.
    title = None
    stores, store_afterwards = ("sqlite", "postgres"), None
    # Whether one node less accepts runners afterwards.
    takes_node = False
    adds_node = removes_node = False
    # The stores with which the cluster survives it only if another node is left.
    needs_peer_with = ()
    fewest_nodes = 1
    # Whether it replaces all stores, or some node's, so that nothing can be in progress meanwhile.
    is_exclusive = False
    # Whether it is itself a combination of events, and so is left out of the generated pairs and sequences.
    is_combination = False
    # Whether a node or the database does not respond while it lasts.
    is_outage = False
    # How many nodes it keeps from voting at a time, and whether their peers then lack the proof that they have stopped.
    absent_voters, is_silent = 0, False
    # Whether it lasts for a fixed time, and not until the cluster has reacted.
    is_timed = False
    # Whether a node's processes may continue while it hears nothing of the cluster's changes.
    isolates_node = False
    # Whether it calls `outage_began`, which ends a job.
    ends_job = False
    # Whether the manual describes the state before its recovery.
    lasts = False
    # Whether it can keep a restart in place from ending in time.
    may_fail_restarts = False
    # Whether an order may fail, after it has taken effect in a node's memory.
    refuses_writes = False
    # Whether it applies a new version of the application, or of a runner's code.
    deploys = deploys_code = False
    # What the whole plan needs for its sake, and the variables of all nodes.
    needs_volumes = needs_loop_devices = needs_network = needs_standby = needs_own_directories = False
    variables = {}
    # The kinds of problem that it may make true. `require` names those that it must.
    problems = ()

    def __init__(self, scene, target):
        self.scene, self.wanted = scene, target
        # The event that overlaps this one. Commands may fail then, and the operator repeats them,
        # except an `apply` whose plan is stored.
        self.other = None
        self.is_over = threading.Event()

    @classmethod
    def name(cls):
        return "".join(f"-{letter.lower()}" if letter.isupper() else letter for letter in cls.__name__)[1:]

    @classmethod
    def may_overlap(cls, earlier):
        if cls.needs_network and earlier.needs_network:
            # A connection has only one mark.
            return False
        return not cls.is_exclusive and not earlier.is_exclusive and earlier.may_be_overlapped(cls)

    @classmethod
    def may_be_overlapped(cls, later):
        return True

    def prepare(self):
        """Runs on a healthy cluster, just before `begin` or the event that it overlaps."""
        owner = self.scene.owners().get(self.scene.work.runners[0]) if self.wanted == "owner" else self.wanted
        self.target = next((node for node in self.scene.cluster.nodes if node.name == owner), None)
        self.target = self.target or self.scene.cluster.nodes[0]
        self.scene.allow(*self.problems)

    def begin(self):
        raise NotImplementedError

    def recover(self):
        pass

    def conclude(self):
        """Runs once the overlapping event is over too, and all members are back."""

    def verify(self):
        """Checks after the last event that this one's effect has lasted, and then undoes it."""

    def require(self, kind, subject=None, delay=FAULT_DELAY):
        """Close the result when the repair begins. Another event may take away the node that reports the problem."""
        self.scene.allow((kind, subject))
        problem = Problem(kind, subject, delay, must_stay=not self.other)
        return self.scene.add(self.scene.history.required_problems, problem)

    @property
    def roaming(self):
        """The pattern of the services that may run away from their runner's owner."""
        return "|".join(self.scene.roaming.values())

    def moves_services(self):
        """The unpinned services may leave the target."""
        self.scene.excuse(UNPINNED, place=self.target.name, moves=True)

    def services_follow_takeover(self):
        """When several nodes start anew, a service may start just before its runner is taken over, and follow it."""
        self.scene.excuse(UNPINNED, moves=True)

    def takeover_places_anew(self):
        """A node that takes over its dead predecessor's runners calls their services back, as any new owner does."""
        self.scene.excuse(self.roaming)

    def wait_for(self, description, condition):
        return wait_for(description, condition, self.scene.patience)

    def expect(self, description, condition):
        """Waits for an effect that an overlapping event may prevent."""
        if not self.other:
            self.wait_for(description, condition)

    def finish(self, process, *arguments, unless=lambda: False):
        """Waits for a command's success. Only another event may make it fail, and it is then repeated."""
        deadline = time.monotonic() + self.scene.patience
        while status := (process or self.scene.command(*arguments)).wait(self.scene.patience):
            assert self.other and time.monotonic() < deadline, f"{arguments} exited with status {status}"
            process = time.sleep(1)
            if unless():
                return
