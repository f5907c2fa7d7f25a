"""What users saw during a plan, and what the manual lets its events cause. All times are this machine's Unix time."""

import math
import re
import time
from collections import namedtuple
from dataclasses import dataclass, field
from datetime import datetime

# Patterns for places: the nodes, the separate worker, and both.
NODES, WORKER, EVERYWHERE = r"n\d+", r"(?!n\d+$).*", ".*"
# The ledger has a job under its id, and a service under this prefix and its name.
SERVICE = "service:"
# Patterns for the names in the ledger, and for those of the probes: the runners of the streams, and the services.
ALL, SERVICES, JOBS, FIRINGS = ".*", f"{SERVICE}.*", f"(?!{SERVICE}).*", ".*@.*"
# The jobs that can have a job lease. Those of the runner `own` and of the schedules run on their owner.
LEASED = f"(?!(steady-)?own-|{FIRINGS}){JOBS}"
PINNED = f"{SERVICE}pinned"
# The jobs whose runner has `on_node_loss: fail`.
ONCE = "once-.*"
# The application's services, whose names in the ledger come from `copy_name`, and the jobs of its workers.
WEB, WORKERS, TASKS = f"{SERVICE}web(:.*)?", f"{SERVICE}workers:.*", "(steady-)?shop-.*"
# A copy of a service on all nodes is bound to its node like a pinned one.
UNPINNED, ALL_BUT_PINNED = f"(?!{PINNED}|{WORKERS}){SERVICES}", f"(?!{PINNED}|{WORKERS}).*"
FIRST_VERSION = "v1"
# The version of a program whose code is missing, unprepared or not migrated.
NO_CODE = "none"

# A job as the cluster has it at the end. The times are those of its last attempt, or None.
Outcome = namedtuple("Outcome", "status started ended log")
# What `status` lists, as {(kind, subject): detail}.
Status = namedtuple("Status", "time node items")
# A message of the default webhook that opens or resolves a problem.
Alert = namedtuple("Alert", "time is_open kind subject cause")
# A version of one of the application's services that was found running, or of its schedule, at some time in between.
Sighting = namedtuple("Sighting", "start end name version")
# A start of `before_update`, and whether a process of an earlier one still ran.
Migration = namedtuple("Migration", "time node version is_overlap")
# An attempt of a task that has not completed, and counts towards `max_attempts`.
SpentAttempt = namedtuple("SpentAttempt", "job started cause")
# A call to a node that had no majority, with its error's code or None, and whether its change existed afterwards.
MinorityCall = namedtuple("MinorityCall", "time node method code has_effect")
# The owners of the runners before and after a fault that must not move them.
Ownership = namedtuple("Ownership", "time before after")


@dataclass(kw_only=True)
class Span:
    start: float = field(default_factory=time.time)
    end: float = math.inf

    def close(self):
        self.end = min(self.end, time.time())

    def has(self, moment, longer=0):
        return self.start <= moment <= self.end + longer

    def without(self, spans):
        """Returns the parts that none of the spans covers."""
        parts, start = [], self.start
        for span in sorted(spans, key=lambda span: span.start):
            parts.append(Span(start=start, end=min(span.start, self.end)))
            start = max(start, span.end)
        return [part for part in [*parts, Span(start=start, end=self.end)] if part.start < part.end]


@dataclass
class Scope(Span):
    names: str = ALL

    def covers(self, name):
        return bool(re.fullmatch(self.names, name))


@dataclass
class Excuse(Scope):
    """Lets each job or service start once more, if it ran at the place meanwhile and had not finished."""

    place: str = EVERYWHERE
    # Whether the next start must be on another node.
    moves: bool = False
    # Whether the place crashes at the start, and so loses the results that it has not yet written to its disk.
    is_crash: bool = False
    # The pattern of the jobs whose undelivered results are lost too: with their disk, or because their lease has ended.
    discards: str | None = None
    # Whether the store forgets all attempts and outcomes since the start.
    forgets: bool = False
    # Whether a restored cluster does not know of the attempts that still run for the former one.
    splits: bool = False


def handover(names, former_owner, start, end):
    """A service that runs away from its runner's owner is placed again when the runner gets another.

    On the former owner, it has the excuse of the event that took the runner from there.
    """
    return Excuse(names, place=f"(?!{former_owner}$){NODES}", start=start, end=end)


@dataclass
class Release(Span):
    """From the `apply` of a version until only that one may run, or only the former one if it was undone."""

    version: str
    # The service that does not work in it. For a runner's code: `prepare`, `before_update` or `service`.
    flaw: str | None = None
    # Whether another event overlaps it.
    is_disturbed: bool = False
    # Whether a fault may make it fail without a flaw.
    may_fail: bool = False
    # What `deployment.get` reported for its only accepted `apply`, and when. None if it did not end.
    outcome: str | None = None
    ended_at: float = math.inf

    @property
    def is_undone(self):
        return bool(self.flaw) or self.outcome == "failed"


@dataclass
class Pause(Scope):
    """Lets probes stand still."""

    # Whether an operator has ordered it, so that nobody needs to be told.
    is_ordered: bool = False


@dataclass
class Problem(Span):
    kind: str
    # A pattern. None stands for any.
    subject: str | None = None
    # Within how many seconds a required one must be reported, and whether it must then stay so until its end.
    delay: float = 0
    must_stay: bool = False
    # The webhook's delay, if that is longer.
    webhook_delay: float = 0

    def matches(self, kind, subject):
        return kind == self.kind and (self.subject is None or bool(re.fullmatch(self.subject, subject)))


class LostRuns(Problem):
    """Matches only the runs that were due by its start. An alert names just their schedule."""

    def matches(self, kind, subject):
        due = subject.partition("@")[2]
        return kind == self.kind and (not due or datetime.fromisoformat(due).timestamp() <= self.start)


@dataclass
class History:
    # The seconds that every bound gets for the intervals of the probes, and for a busy machine.
    margin: float

    # What happened.

    # The `ledger.Entry`s, with the words start, end, fail, overlap and signal.
    entries: list = field(default_factory=list)
    # By job: when its submission was acknowledged, when an operator stopped or retried it, and its `Outcome`.
    submissions: dict = field(default_factory=dict)
    stops: dict = field(default_factory=dict)
    retries: dict = field(default_factory=dict)
    outcomes: dict = field(default_factory=dict)
    # By job: for each outcome that a client was told, when the cluster had recorded it and when the client knew.
    acknowledgements: dict = field(default_factory=dict)
    # By probe: the times at which a job of the stream succeeded, or the service was found running.
    progress: dict = field(default_factory=dict)
    statuses: list = field(default_factory=list)
    alerts: list = field(default_factory=list)
    # By job whose row a failover lost: from the promotion until it was last found running.
    orphans: dict = field(default_factory=dict)
    sightings: list = field(default_factory=list)
    # Those of the runner with code, named `job` or `service`.
    code_sightings: list = field(default_factory=list)
    migrations: list = field(default_factory=list)
    spent_attempts: list = field(default_factory=list)
    minority_calls: list = field(default_factory=list)
    ownerships: list = field(default_factory=list)
    # By urgent job: the jobs of its runner that were queued before it, with a lower priority.
    backlogs: dict = field(default_factory=dict)
    # While the probes and the schedule ran.
    probed: Span = field(default_factory=Span)
    # Each event, or pair that overlaps, until the cluster had recovered.
    episodes: list = field(default_factory=list)
    # From the last repair to the end.
    well: Span = field(default_factory=Span)

    # What the events may and must cause.

    excuses: list = field(default_factory=list)
    releases: list = field(default_factory=list)
    code_releases: list = field(default_factory=list)
    pauses: list = field(default_factory=list)
    allowed_problems: list = field(default_factory=list)
    required_problems: list = field(default_factory=list)
    # While no node was there to report anything.
    blackouts: list = field(default_factory=list)
    # The jobs that were submitted meanwhile may be gone, and so may the alerts that were open at the end.
    losses: list = field(default_factory=list)
    # From when a standby fell behind until its promotion. The database has forgotten what happened meanwhile.
    rollbacks: list = field(default_factory=list)
    # When a work directory was taken away or put back, with the scripts that shells had yet to open.
    lost_scripts: list = field(default_factory=list)

    def entries_by_name(self):
        found = {}
        for entry in self.entries:
            found.setdefault(entry.job, []).append(entry)
        return found

    def gaps(self, probe):
        times = sorted([self.probed.start, *filter(self.probed.has, self.progress[probe]), self.probed.end])
        return [Span(start=start, end=end) for start, end in zip(times, times[1:], strict=False)]


def copy_name(copy, version):
    """`copy` is `web`, or `workers:` and a node. So the first start of a version is no restart."""
    return f"{SERVICE}{copy}:{version}"


def clock(moment):
    """The format of scene.log."""
    return time.strftime("%T", time.gmtime(moment))
