"""What nodes answer, as values. Fields that a newer node adds are left out; `Client.call` has them."""

from __future__ import annotations

import threading
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime, timezone
from queue import SimpleQueue
from typing import Any, Optional, TypeVar, Union

Self = TypeVar("Self", bound="Record")

#: The states of jobs that have ended.
ENDED = ("completed", "failed", "timeout")


def _read_time(text: Optional[str]) -> Optional[datetime]:
    # Before Python 3.11 fromisoformat does not know "Z".
    return datetime.fromisoformat(text.replace("Z", "+00:00")) if text else None


def write_time(time: Any) -> Any:
    """A `datetime` by RFC 3339, in UTC; one without a zone is local time, as everywhere in Python. All else as it is."""
    return time.astimezone(timezone.utc).isoformat().replace("+00:00", "Z") if isinstance(time, datetime) else time


def _time() -> Any:
    return field(default=None, metadata={"read": _read_time})


class Record:
    """Made of an object of JSON."""

    @classmethod
    def read(cls: type[Self], data: Mapping[str, Any]) -> Self:
        known = {}
        for column in fields(cls):  # type: ignore[arg-type]  # All records are dataclasses.
            if column.name in data:
                known[column.name] = column.metadata.get("read", lambda value: value)(data[column.name])
        return cls(**known)


@dataclass(frozen=True)
class Job(Record):
    """What is to be run, and where.

    The id makes repeated calls harmless: the same job again runs nothing twice. A random one is made when none is
    given.
    """

    runner: str
    #: What to run, or what the executor of a worker gets.
    payload: str = ""
    #: `shell`, `python`, `echo`, a configured one, or one of a worker.
    executor: str = "shell"
    #: Seconds after which it is stopped; 0 is the runner's default.
    timeout: float = 0
    env_vars: Mapping[str, str] = field(default_factory=dict)
    id: str = field(default_factory=lambda: str(uuid.uuid4()))
    #: Who asks, and what it belongs to: filters of `Client.jobs`.
    caller_id: str = "python"
    context_id: str = ""
    #: Set by the node.
    created_at: Optional[datetime] = _time()
    updated_at: Optional[datetime] = _time()
    #: Of the jobs that wait, those with the highest go first: -100 to 100.
    priority: Optional[int] = None
    #: It does not start before, and fails if it was not started by then.
    run_at: Optional[datetime] = _time()
    start_before: Optional[datetime] = _time()
    #: Ids of jobs that must have ended before, and what becomes of it if one did not complete: `fail`, `run`, `wait`.
    after: Optional[Sequence[str]] = None
    on_failure: Optional[str] = None
    #: At most so many jobs of one key at a time in the queue: `{"key": "customer-7", "concurrency": 2}`; or so many starts in a
    #: time: `{"key": "customer-7", "rate": {"starts": 10, "seconds": 60}}`.
    limit: Optional[Mapping[str, Any]] = None
    #: Refused while another job of the runner has this key: `{"key": "sync-7", "for": 3600}`.
    unique: Optional[Mapping[str, Any]] = None
    #: The trace to which it belongs, as the header of this name has it.
    traceparent: Optional[str] = None
    #: How often it may be started in all, and after what it is started again: `failed`, `timeout`, `signal`, exit statuses.
    max_attempts: Optional[int] = None
    retry_on: Optional[Sequence[Union[str, int]]] = None
    #: The pauses between: `{"kind": "exponential", "seconds": 1, "factor": 2, "max_seconds": 300, "jitter": 0.1}`.
    backoff: Optional[Mapping[str, Any]] = None

    def to_json(self) -> dict[str, Any]:
        """All ten fields of the contract, and of the others those that say something."""
        data = {column.name: getattr(self, column.name) for column in fields(Job)}
        given = {name: _plain(value) for name, value in data.items() if value is not None}
        return {**given, "env_vars": dict(self.env_vars), "created_at": "", "updated_at": ""}


def _plain(value: Any) -> Any:
    """As JSON has it."""
    return list(value) if isinstance(value, (tuple, set, frozenset)) else write_time(value)


@dataclass(frozen=True)
class Attempt(Record):
    """One execution of a job."""

    attempt: int
    node: str
    started_at: Optional[datetime] = _time()
    #: `None` while it runs.
    ended_at: Optional[datetime] = _time()
    #: `completed`, `failed`, `timeout`, or `lost` with its node; `None` while it runs.
    outcome: Optional[str] = None
    reason: Optional[str] = None


@dataclass(frozen=True)
class JobDetails(Record):
    """A job with its state, as far as it was asked for: what was not is `None`."""

    id: str
    #: `created`, `queued`, `running`, `completed`, `failed` or `timeout`.
    status: Optional[str] = None
    runner: Optional[str] = None
    executor: Optional[str] = None
    payload: Optional[str] = None
    timeout: Optional[float] = None
    env_vars: Optional[Mapping[str, str]] = None
    caller_id: Optional[str] = None
    context_id: Optional[str] = None
    created_at: Optional[datetime] = _time()
    updated_at: Optional[datetime] = _time()
    started_at: Optional[datetime] = _time()
    completed_at: Optional[datetime] = _time()
    #: Until when it waits for its time, or for its next attempt.
    not_before: Optional[datetime] = _time()
    #: How often the job was started.
    attempt: Optional[int] = None
    #: `{"success": …}` or `{"error": …}`, once it has ended.
    result: Optional[Mapping[str, str]] = None
    #: Names of fields that are left out, since the job with them is bigger than an answer may be.
    omitted: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: Of `Client.get` only: the node that has the job, why it waits, and its attempts.
    node: Optional[str] = None
    waiting: Optional[str] = None
    attempts: tuple[Attempt, ...] = field(
        default=(), metadata={"read": lambda attempts: tuple(Attempt.read(attempt) for attempt in attempts)}
    )


@dataclass(frozen=True)
class JobPage:
    """A page of `Client.query`."""

    jobs: list[JobDetails]
    #: The cursor of the next page; `None` when this is the last.
    next: Optional[str]
    #: Members of the cluster that could not be asked, so that their jobs are missing.
    unreachable: tuple[str, ...]


@dataclass(frozen=True)
class JobStatus(Record):
    job_id: str
    #: `created`, `queued`, `running`, `completed`, `failed` or `timeout`.
    status: str
    created_at: Optional[datetime] = _time()
    started_at: Optional[datetime] = _time()
    completed_at: Optional[datetime] = _time()
    #: Why its queue starts nothing, while the machine or the store is short of something.
    on_hold: Optional[str] = None

    @property
    def has_ended(self) -> bool:
        return self.status in ENDED


@dataclass(frozen=True)
class LogPart:
    """A part of what a job wrote."""

    data: bytes
    #: Where to read on.
    offset: int
    #: Whether the job has ended and this part reaches the end.
    eof: bool
    #: Bytes that were not kept.
    dropped: int
    #: Which attempt wrote it; with each the output begins anew.
    attempt: int


@dataclass(frozen=True)
class LogLine(Record):
    """A line that a job of a runner wrote."""

    job_id: str
    message: str
    #: `error` for standard error, else `info`.
    level: str = "info"
    attempt: int = 0
    #: When the attempt began.
    timestamp: Optional[datetime] = _time()


@dataclass(frozen=True)
class Event(Record):
    """One thing that happened to a job."""

    #: `job.created`, `job.queued`, `job.started`, `job.requeued`, `job.unstarted`, `job.completed`, `job.failed`,
    #: `job.timeout`, `job.moved` or `job.deleted`.
    event: str
    job: str
    runner: str
    #: The node that did it.
    node: str
    #: Which attempt it is about; 0 before the first.
    attempt: int
    at: Optional[datetime] = _time()
    #: The state of the job from then on.
    status: Optional[str] = None
    reason: Optional[str] = None
    #: Who asked for it, such as `key "ci"`; none for what nodes do by themselves.
    by: Optional[str] = None
    #: To which trace the job belongs (W3C Trace Context).
    traceparent: Optional[str] = None
    #: Where to go on after this event, at any node: `Client.events(after=…)`. Events that came together have it once,
    #: at the last of them.
    cursor: Optional[str] = None


@dataclass(frozen=True)
class EventPage:
    events: list[Event]
    #: Where the next events begin.
    cursor: str
    #: Nodes whose events are missing; they come when the node is back.
    gaps: tuple[str, ...]


@dataclass(frozen=True)
class RunnerStatus(Record):
    name: str
    queue: str
    #: Its owner.
    node: str
    #: `running`, `stopping`, `stopped`, or `unavailable` when the owner cannot be reached.
    state: str
    #: Grows with each other owner.
    epoch: int = 0
    concurrency: int = 0
    #: How many jobs are in which state; `queued` is that of the whole queue.
    queued: int = 0
    running: int = 0
    completed: int = 0
    failed: int = 0
    timeout: int = 0
    #: Whether it takes jobs and starts none.
    paused: bool = False
    #: When the job was created that stands first in its queue.
    waiting_since: Optional[datetime] = _time()


@dataclass(frozen=True)
class Member(Record):
    """A node as the node that answers sees it."""

    name: str
    #: `alive`, `suspect`, `failed` or `left`.
    state: str
    address: str
    api: str
    incarnation: int
    zone: str
    version: str
    #: How many it owns.
    runners: int
    since: Optional[datetime] = _time()
    draining: bool = False
    #: What it says of itself, such as `gpu` or `arch=arm64`.
    labels: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: What does not work between it and other members that are there.
    problems: tuple[str, ...] = field(default=(), metadata={"read": tuple})


@dataclass(frozen=True)
class ClusterStatus(Record):
    """How the node that answers sees the cluster, and how it is itself; `openrpc.json` describes each field."""

    node: str
    cluster: str
    members: Mapping[str, int]
    runners: Mapping[str, int]
    unreachable: tuple[str, ...] = field(metadata={"read": tuple})
    health: int
    ready: bool
    reason: Optional[str]
    handover: Mapping[str, int]
    store: Mapping[str, Any]
    links: tuple[Mapping[str, str], ...] = field(default=(), metadata={"read": tuple})
    alone: Optional[str] = None


@dataclass(frozen=True)
class Key(Record):
    """A key of the API, as far as it may be shown."""

    #: `None` without a key.
    name: Optional[str]
    #: Of `admin`, `user`, `register`, `read` and `worker`.
    scopes: tuple[str, ...] = field(metadata={"read": tuple})
    #: The runners whose jobs it may see and touch; `None` for all.
    runners: Optional[tuple[str, ...]] = field(metadata={"read": lambda names: names and tuple(names)})
    created_at: Optional[datetime] = _time()
    expires_at: Optional[datetime] = _time()
    #: `valid`, `expired` or `revoked`, and the node that made or revoked it; in lists only.
    state: Optional[str] = None
    node: Optional[str] = None
    #: The key itself, which `Client.create_key` answers this once.
    key: Optional[str] = field(default=None, repr=False)
    #: The only one that its jobs may have; `None` for any.
    caller_id: Optional[str] = None


@dataclass(frozen=True)
class LeasedJob(Job):
    """What an executor of a `Worker` gets."""

    #: Which execution of the job this is, from 1.
    attempt: int = 1
    #: Set when the job was stopped, or belongs to another worker by now: the executor should return soon.
    cancelled: threading.Event = field(default_factory=threading.Event, compare=False)
    _written: SimpleQueue[str] = field(default_factory=SimpleQueue, compare=False, repr=False)

    def write(self, text: str) -> None:
        """Says how far it is: others read it while the job runs, as they read what a process writes. For any thread."""
        self._written.put(text)
