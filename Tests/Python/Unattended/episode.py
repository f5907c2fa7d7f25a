"""One fault and its recovery, and what the manual allows the cluster to report or repeat because of it."""

import math
import time

# The seconds of the default job lease that are left, at least, when a job ends.
LEASE_LEFT = 30
# What any node may report while another is away, or shortly after.
OF_ABSENCE = {"sqlite": {"run_lost", "run_out_of_order"}, "postgres": set()}
# What a node may report that has no database.
OF_OUTAGE = {"database_unavailable", "lease_too_short", "schedule_failing"}
# What a node may report that reaches nobody.
OF_ISOLATION = {
    "sqlite": {"node_down", "node_alone", "queue_unserved", "webhook_failing"},
    "postgres": {"node_down", "node_alone", "webhook_failing", *OF_OUTAGE},
}


class Episode:
    def __init__(self, name, store):
        self.name, self.store, self.start = name, store, time.time()
        # Problems as kind and subject, or only as kind.
        self.true_problems = set()
        # When each node or worker was killed.
        self.kills = {}
        self.stopped, self.isolated, self.full = set(), set(), set()

    def explains_problem(self, event):
        kind, subject, absent = event["kind"], event["subject"], {*self.kills, *self.stopped, *self.isolated}
        if not self.true_problems.isdisjoint([kind, (kind, subject)]):
            return True
        if kind == "node_down" and subject in {*self.kills, *self.isolated}:
            return True
        if kind in OF_ISOLATION[self.store] and self.isolated:
            # With SQLite, either side may be without the only worker.
            return kind == "queue_unserved" or not self.isolated.isdisjoint([subject, event["reported_by"]])
        return bool(absent) and kind in OF_ABSENCE[self.store]

    def explains_repeat(self, end, start):
        """A result is lost with the process that holds it, or if the owner has given up on its holder."""
        is_fired_on_both_sides = self.isolated and self.store == "sqlite" and "@" in end.job
        # With SQLite, an owner that is cut off runs the job on its own side once the lease has expired.
        is_expired = self.store == "sqlite" and start.node in self.isolated and start.time > end.time + LEASE_LEFT
        if is_fired_on_both_sides or is_expired or end.node in self.isolated:
            return True
        return abs(self.kills.get(end.node, math.inf) - end.time) < 2
