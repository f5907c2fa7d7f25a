"""Which events happen to which cluster. A plan's text is enough to repeat it."""

import dataclasses
import itertools
import random
import re

from harness import SAFE_LEASE
from live_nodes import STORES

from .code_deployments import CODE_DEPLOYMENTS
from .deployments import DEPLOYMENTS
from .events import FAULTS
from .failovers import FAILOVERS
from .features import table
from .interruptions import INTERRUPTIONS
from .orders import ORDERS
from .partial_faults import PARTIAL_FAULTS
from .partitions import PARTITIONS

KINDS = (FAULTS, FAILOVERS, PARTIAL_FAULTS, PARTITIONS, ORDERS, DEPLOYMENTS, CODE_DEPLOYMENTS, INTERRUPTIONS)
EVENTS = {event.name(): event for event in itertools.chain(*KINDS)}
# The events of which the pairs and sequences consist.
PAIRED = [name for name, event in EVENTS.items() if not event.is_combination]
SIZES, USUAL_SIZE = range(2, 7), 3
# PostgreSQL's node lease and round trip, the gossip profile and `History.margin`. Job leases keep their defaults.
SETTINGS = {
    "defaults": {},
    "short": {"node_lease": SAFE_LEASE},
    # For a machine that runs other tests too.
    "patient": {"node_lease": 60, "profile": "wan", "margin": 30},
    "patient-lan": {"node_lease": 60, "margin": 30},
    "distant": {"node_lease": SAFE_LEASE, "database_delay_ms": 10},
    "patient-distant": {"node_lease": 60, "profile": "wan", "margin": 30, "database_delay_ms": 10},
}
# In place of those settings, this checks every feature of the manual through one event.
EVERY_FEATURE = "features"
# What such a plan changes in "patient", by event.
FEATURE_SETTINGS = {
    "long-absence": {"job_lease": SAFE_LEASE, "node_lease": SAFE_LEASE},
    "silent-host": {"job_lease": 600, "node_lease": SAFE_LEASE, "profile": "lan"},
    "partition": {"job_lease": 600, "profile": "lan"},
    "blip": {"job_lease": 600, "profile": "lan"},
    "firewall": {"job_lease": 600},
    "outage-restart": {"job_lease": 600, "node_lease": 120},
    "database-outage": {"job_lease": SAFE_LEASE, "node_lease": 120},
    # Nothing renews a lease while the new program starts.
    "restart-in-place": {"job_lease": 600},
    # With PostgreSQL, no node is left to see that the others have died, so the new ones wait for their leases.
    "lost-disk": {"node_lease": SAFE_LEASE},
    "brief-silence": {"job_lease": 600, "node_lease": 120},
    "failover": {"job_lease": 600, "node_lease": 120},
    # The shortest lease whose renewals PostgreSQL takes in place of the owner.
    "broken-link": {"job_lease": 45, "node_lease": 30},
    "hung-disk": {"job_lease": 600},
    "slow-starts": {"job_lease": 600, "node_lease": SAFE_LEASE},
}


@dataclasses.dataclass(frozen=True)
class Step:
    event: str
    # "n1", which owns all runners at first, or "owner", which does at the time. Or the step of a deployment.
    target: str = "n1"
    # Whether it begins while the previous event is in progress.
    overlaps: bool = False


@dataclasses.dataclass(frozen=True)
class Plan:
    store: str
    settings: str
    steps: tuple
    # The number of nodes at first.
    size: int = USUAL_SIZE

    def __str__(self):
        """As in `postgres/defaults/5/drain+kill@owner,move`, where the kill overlaps the drain on five nodes."""
        texts = [f"{'+' if step.overlaps else ','}{step.event}@{step.target}" for step in self.steps]
        size = "" if self.size == USUAL_SIZE else f"{self.size}/"
        return f"{self.store}/{self.settings}/{size}{''.join(texts)[1:].replace('@n1', '')}"

    @classmethod
    def parse(cls, text):
        store, settings, *size, steps = text.split("/")
        found = re.findall(r"([,+])([\w-]+)(?:@(\w+))?", "," + steps)
        steps = tuple(Step(event, target or "n1", mark == "+") for mark, event, target in found)
        plan = cls(store, settings, steps, *map(int, size[:1]))
        is_known = settings in SETTINGS and all(step.event in EVENTS for step in plan.steps)
        if not (is_known or plan in single_events()) or str(plan) != text or not plan.is_possible():
            raise ValueError(f"{text} is no possible sequence of {', '.join(EVENTS)}")
        return plan

    @property
    def most_nodes(self):
        return self.size + sum(EVENTS[step.event].adds_node for step in self.steps)

    @property
    def events(self):
        return [EVENTS[step.event] for step in self.steps]

    @property
    def needs_standby(self):
        return any(event.needs_standby for event in self.events)

    @property
    def has_application(self):
        return self.settings != EVERY_FEATURE

    @property
    def values(self):
        """What the name of its settings stands for."""
        if self.settings != EVERY_FEATURE:
            return SETTINGS[self.settings]
        # With SQLite, a job waits for a killed owner only while its lease lasts.
        lease = {"job_lease": SAFE_LEASE if self.store == "postgres" else 600}
        return SETTINGS["patient"] | lease | FEATURE_SETTINGS.get(self.steps[0].event, {})

    def groups(self):
        """Splits the steps into single events and pairs that overlap."""
        groups = []
        for step in self.steps:
            groups[-1].append(step) if step.overlaps else groups.append([step])
        return groups

    def keeps_majority(self):
        """Whether a SQLite cluster has enough voters for the events whose nodes are not known to have stopped."""
        store, voters = self.store, self.size
        for group in self.groups():
            events = [EVENTS[step.event] for step in group]
            needs_majority = store == "sqlite" and any(event.is_silent for event in events)
            if needs_majority and voters <= 2 * sum(event.absent_voters for event in events):
                return False
            for event in events:
                store, voters = event.store_afterwards or store, voters + event.adds_node - event.removes_node
        return True

    def is_possible(self):
        store, spare_nodes = self.store, self.size - 1
        for event in self.events:
            spare_nodes -= event.takes_node
            if store not in event.stores or spare_nodes < (1 if store in event.needs_peer_with else 0):
                return False
            if spare_nodes + 1 < event.fewest_nodes:
                return False
            store = event.store_afterwards or store
        if not self.steps or self.steps[0].overlaps or self.size not in SIZES or self.most_nodes not in SIZES:
            return False
        if not self.keeps_majority():
            return False
        # The proxy that adds the delay serves one server.
        if self.needs_standby and "database_delay_ms" in self.values:
            return False
        groups = [[EVENTS[step.event] for step in group] for group in self.groups()]
        return all(len(group) == 1 or len(group) == 2 and group[1].may_overlap(group[0]) for group in groups)

    def simplifications(self):
        """The plans with one event or one overlap less."""
        steps = self.steps
        alone = [dataclasses.replace(step, overlaps=False) for step in steps]
        shorter = [(*steps[:n], *alone[n + 1 : n + 2], *steps[n + 2 :]) for n in range(len(steps))]
        calmer = [(*steps[:n], alone[n], *steps[n + 1 :]) for n in range(len(steps)) if steps[n].overlaps]
        return [plan for steps in shorter + calmer if (plan := dataclasses.replace(self, steps=steps)).is_possible()]


def choose(names, store, seed):
    """Picks the size, settings, targets and overlaps of some events. Returns None if they are impossible."""
    chance = random.Random(f"{seed} {store} {names}")
    targets = ["n1", *(chance.choice(["n1", "owner"]) for _ in names[1:])]
    has_database = store == "postgres" or any(EVENTS[name].store_afterwards for name in names)
    can_delay = has_database and not any(EVENTS[name].needs_standby for name in names)
    settings = chance.choice(["defaults", *(["short"] if has_database else []), *(["distant"] if can_delay else [])])
    sized = [Plan(store, settings, tuple(map(Step, names, targets)), size) for size in SIZES]
    if not (possible := list(filter(Plan.is_possible, sized))):
        return None
    plan = chance.choice(possible)
    for n in range(1, len(names)):
        steps = (*plan.steps[:n], Step(names[n], targets[n], overlaps=True), *plan.steps[n + 1 :])
        if chance.random() < 2 / 3 and (overlapping := dataclasses.replace(plan, steps=steps)).is_possible():
            plan = overlapping
    return plan


def single_events():
    titles = [title for title, _ in table("Events")]
    listed = [event for event in EVENTS.values() if event.title in titles]
    return [Plan(store, EVERY_FEATURE, (Step(event.name()),)) for event in listed for store in event.stores]


def interruptions():
    return [Plan(store, "patient", (Step(event.name()),)) for event in INTERRUPTIONS for store in event.stores]


def pairs(seed):
    chosen = (choose(names, store, seed) for names in itertools.product(PAIRED, repeat=2) for store in STORES)
    return list(filter(None, chosen))


def sequences(seed, count, length=5):
    chance = random.Random(seed)
    drawn = (choose(tuple(chance.choices(PAIRED, k=length)), store, seed) for store in itertools.cycle(STORES))
    return list(itertools.islice(filter(None, drawn), count))


def shrink(plan, failure, play):
    """Returns the shortest plan that also fails, and its failure. `play` returns a plan's failure, or None."""
    for simpler in plan.simplifications():
        if found := play(simpler):
            return shrink(simpler, found, play)
    return plan, failure
