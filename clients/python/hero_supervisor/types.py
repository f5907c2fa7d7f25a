"""The API's data types. They ignore fields that newer nodes add; use `Client.call` to read those."""

from __future__ import annotations

import functools
import os
import threading
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import InitVar, dataclass, field, fields
from datetime import date, datetime, timezone
from pathlib import Path
from typing import Any, Literal, Optional, TypeVar, Union

from . import _retries
from ._output import Output

Self = TypeVar("Self", bound="Record")

LocalPath = Union[str, os.PathLike[str]]

#: The states of jobs that have ended.
ENDED = ("completed", "failed", "timeout")
Status = Literal["created", "queued", "running", "completed", "failed", "timeout"]


def _read_time(text: Optional[str]) -> Optional[datetime]:
    # Before Python 3.11 fromisoformat does not know "Z".
    return datetime.fromisoformat(text.replace("Z", "+00:00")) if text else None


def write_time(time: Any) -> Any:
    """Formats a `datetime` as RFC 3339 in UTC, treating a naive one as local time. Other values pass through."""
    return time.astimezone(timezone.utc).isoformat().replace("+00:00", "Z") if isinstance(time, datetime) else time


def _time() -> Any:
    return field(default=None, metadata={"read": _read_time})


def _option(*, single: bool = False, omits_empty: bool = False, read: Any = None) -> Any:
    """Declares an optional field of `Job`.

    :param single: whether the field only makes sense for a single job, and not for a schedule's.
    :param omits_empty: whether an empty or false value is left out, like `None`.
    :param read: converts its JSON.
    """
    return field(default=None, metadata={"single": single, "omits_empty": omits_empty, "read": read})


class Record:
    """A dataclass that can be read from a JSON object."""

    @classmethod
    def read(cls: type[Self], data: Mapping[str, Any]) -> Self:
        readers = _readers(cls)
        known = {name: value for name, value in data.items() if name in readers}
        return cls(**{name: read(value) if (read := readers[name]) else value for name, value in known.items()})


@functools.cache
def _readers(record: Any) -> dict[str, Any]:
    """Maps each field of a record type to the function that converts its JSON, if it has one."""
    return {column.name: column.metadata.get("read") for column in fields(record)}


class FileSet(str):
    """The ID of files that were uploaded for one runner."""


@dataclass(frozen=True)
class _JobBase(Record):
    """The leading fields of `Job` and `LeasedJob`."""

    runner: str
    #: What to run, or what the executor of a worker gets.
    payload: str = ""
    #: `shell`, `python`, `echo`, a configured one, or one of a worker.
    executor: str = "shell"
    #: Seconds after which it is stopped; 0 is the runner's default.
    timeout: float = 0
    env_vars: Mapping[str, str] = field(default_factory=dict)
    id: str = field(default_factory=lambda: str(uuid.uuid4()), metadata={"single": True})
    #: Labels for the submitter and the job's context; `Client.jobs` can filter by them.
    caller_id: str = "python"
    context_id: str = ""
    #: Set by the node.
    created_at: Optional[datetime] = _time()
    updated_at: Optional[datetime] = _time()
    #: From -100 to 100; queued jobs with a higher priority start first.
    priority: Optional[int] = None
    #: The earliest start time, and the time at which the job fails if it has not started.
    run_at: Optional[datetime] = _option(single=True, read=_read_time)
    start_before: Optional[datetime] = _option(single=True, read=_read_time)
    #: The IDs of jobs that must end first, and what to do if one of them does not complete: `fail`, `run` or `wait`.
    after: Optional[Sequence[str]] = _option(single=True)
    on_failure: Optional[str] = _option(single=True)
    #: A limit for the queue's jobs with the same key, on concurrency (`{"key": "customer-7", "concurrency": 2}`) or on
    #: rate (`{"key": "customer-7", "rate": {"starts": 10, "seconds": 60}}`).
    limit: Optional[Mapping[str, Any]] = None
    #: Refused while another job of the runner has this key: `{"key": "sync-7", "for": 3600}`.
    unique: Optional[Mapping[str, Any]] = None
    #: A W3C Trace Context `traceparent` value.
    traceparent: Optional[str] = _option(single=True)
    #: The attempt limit, and the outcomes that cause a retry: `failed`, `timeout`, `signal` or exit statuses.
    max_attempts: Optional[int] = None
    retry_on: Optional[Sequence[Union[str, int]]] = None
    #: The retry delays: `{"kind": "exponential", "seconds": 1, "factor": 2, "max_seconds": 300, "jitter": 0.1}`.
    #: `max_seconds` defaults to 300 or to `seconds`, whichever is greater.
    backoff: Optional[Mapping[str, Any]] = None


@dataclass(frozen=True)
class _JobOptions(_JobBase):
    """The options that precede `workspace` in the arguments of `LeasedJob`. Add new ones to `Job`."""

    #: The program's arguments. No shell interprets them.
    args: Optional[Sequence[str]] = _option(omits_empty=True)
    #: Standard input: bytes, or the path of a file. In a `LeasedJob`, the path of its local copy.
    stdin: Union[bytes, LocalPath, None] = _option(single=True, read=FileSet)
    #: Local files and directories to place in the workspace, or the result of `Client.upload`.
    inputs: Union[Sequence[LocalPath], FileSet, None] = _option(single=True, omits_empty=True, read=FileSet)
    #: Paths or patterns in the workspace to collect at the end, for `Client.download_artifacts`.
    artifacts: Optional[Sequence[str]] = _option(omits_empty=True)
    #: `{NAME: JOB_ID}` waits for that job, and provides `NAME/stdout`, `NAME/artifacts/` and a task's `NAME/result`.
    input_from: Optional[Mapping[str, str]] = _option(single=True, omits_empty=True)
    #: `{VARIABLE: SECRET}` sets a variable to one of the runner's secrets.
    secret_env: Optional[Mapping[str, str]] = _option(omits_empty=True)


@dataclass(frozen=True)
class Job(_JobOptions):
    """What is to be run, and where.

    The ID makes submission idempotent: a job that is submitted twice runs once. It defaults to a random UUID.
    """

    #: `False` runs a script under `/bin/sh`. By default, bash ends it at its first failed command, also in a pipe.
    strict: Optional[bool] = None
    #: Runs however the jobs in `after` end, with `HERO_RUN_STATUS` and `HERO_FAILED_STEPS`. `stop_matching` spares it.
    always: Optional[bool] = _option(single=True, omits_empty=True)
    #: Completes with an empty result if its last attempt fails.
    allow_failure: Optional[bool] = _option(single=True, omits_empty=True)
    #: What the job needs on its node, such as `{"cpus": 4, "memory": "8GiB"}`. Needs `workers="cluster"`.
    resources: Optional[Mapping[str, Union[float, str]]] = _option(omits_empty=True)
    #: Labels that its node must have, such as `["gpu", "node=n2"]`. Needs `workers="cluster"`.
    require: Optional[Sequence[str]] = _option(omits_empty=True)
    #: The absolute path in which its command starts.
    directory: Optional[str] = None
    #: Processes that outlive the command by 10 seconds fail the job. `all` waits for them, and `main` kills them.
    wait_for: Optional[str] = None
    #: The number of jobs in its array, whose IDs are `NAME.NUMBER`. Retention keeps them all while one is unfinished.
    array_size: Optional[int] = _option(single=True)
    #: The script completes with the result `true` if it exits with 0, and `false` if its last command returns 1.
    is_condition: Optional[bool] = _option(single=True, omits_empty=True)
    #: Other jobs take their items from it, so it cannot be retried alone once it has completed.
    is_list: Optional[bool] = _option(single=True, omits_empty=True)
    #: The ID of a job with `is_condition`. This job waits for it, and is skipped if it is false or skipped.
    if_job: Optional[str] = _option(single=True)
    #: This job waits for these jobs, and is skipped if all of them are.
    skip_with: Optional[Sequence[str]] = _option(single=True, omits_empty=True)
    #: `{"job": ID, "index": 2, "max": 100}` waits for that job's list, and gets its second item in `HERO_ITEM`. This
    #: job is skipped if the list is shorter, and fails if it has more than `max` items.
    item_from: Optional[Mapping[str, Any]] = _option(single=True)
    #: Sets `max_attempts` to one more, and `retry_on` to `failed`, `timeout` and `signal` unless that is given.
    retries: InitVar[Optional[int]] = None

    def __post_init__(self, retries: Optional[int]) -> None:
        if retries is not None:
            vars(self).update(_retries.fields(retries, self.max_attempts, self.retry_on))

    def to_json(self) -> dict[str, Any]:
        """Returns the ten required fields, plus the optional ones that are set."""
        given = {name: _plain(value) for name in _readers(Job) if (value := getattr(self, name)) is not None}
        for name in _OMITTED_IF_EMPTY:
            if not given.get(name):
                given.pop(name, None)
        return {**given, "env_vars": dict(self.env_vars), "created_at": "", "updated_at": ""}


_TRAITS = {column.name: column.metadata for column in fields(Job)}
_OMITTED_IF_EMPTY = [name for name, traits in _TRAITS.items() if traits.get("omits_empty")]
#: The fields of `Job` that only make sense for a single job, and not for a schedule's.
SINGLE_JOB_FIELDS = frozenset(name for name, traits in _TRAITS.items() if traits.get("single"))


def scheduled(job: Union[Job, Mapping[str, Any]]) -> dict[str, Any]:
    """Returns a schedule's `job`. Each firing has its own ID and trace, so those of a `Job` are left out."""
    if not isinstance(job, Job):
        return dict(job)
    given = {name: value for name, value in job.to_json().items() if value != "" or name == "payload"}
    if refused := sorted(SINGLE_JOB_FIELDS.intersection(given) - {"id", "traceparent"}):
        raise TypeError(f"a schedule's job cannot have {', '.join(refused)}")
    given["env_vars"].pop("TRACESTATE", None)
    return {name: value for name, value in given.items() if name not in SINGLE_JOB_FIELDS}


def _plain(value: Any) -> Any:
    """Converts a value to a type that JSON can encode."""
    if isinstance(value, str):
        return value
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
    #: The remote worker that executed it.
    worker: Optional[str] = None
    #: User and system time, and the largest resident size; `None` if unknown.
    cpu_seconds: Optional[float] = None
    peak_memory_bytes: Optional[int] = None
    #: Why it did not complete, such as `exit`, `stopped` or `lost`.
    cause: Optional[str] = None
    #: The runner's release with which a node started it.
    release: Optional[str] = None


@dataclass(frozen=True)
class JobDetails(Record):
    """A job and its state. Fields that were not requested are `None`."""

    id: str
    #: `created`, `queued`, `running`, `completed`, `failed` or `timeout`.
    status: Optional[Status] = None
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
    #: The earliest start of a delayed job or of its next attempt.
    not_before: Optional[datetime] = _time()
    #: How often the job was started.
    attempt: Optional[int] = None
    #: `{"success": …}` or `{"error": …}`, once it has ended.
    result: Optional[Mapping[str, str]] = None
    #: The fields that were omitted to keep the response within its size limit.
    omitted: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: Set only by `Client.get`: the job's node, why it is waiting, and its attempts.
    node: Optional[str] = None
    waiting: Optional[str] = None
    attempts: tuple[Attempt, ...] = field(
        default=(), metadata={"read": lambda attempts: tuple(Attempt.read(attempt) for attempt in attempts)}
    )
    #: Set only by `Client.get`: whether the last attempt's stdout exceeded `jobs.max_output_bytes`.
    truncated: Optional[bool] = None
    #: Set only if named in `fields`: the task name, or the start of the payload on one line.
    command: Optional[str] = None
    #: As in `Job`.
    args: Optional[Sequence[str]] = None
    artifacts: Optional[Sequence[str]] = None
    input_from: Optional[Mapping[str, str]] = None
    secret_env: Optional[Mapping[str, str]] = None
    priority: Optional[int] = None
    run_at: Optional[datetime] = _time()
    #: Set only by `Client.get`, if secrets were replaced by `***`: how often in `stdout`, `stderr` and `result`.
    masked: Optional[Mapping[str, int]] = None
    #: Set only by `Client.get`: why the job did not complete, such as `exit`, `stopped` or `dependency`.
    cause: Optional[str] = None
    #: True if it failed without a start, because it was stopped or a dependency failed. In lists, name it in `fields`.
    not_run: Optional[bool] = None
    #: Set only by `Client.get`: the `id`, `node` and `error_lines` of the step or dependency that failed by itself.
    failed_step: Optional[Mapping[str, Any]] = None
    #: Set only by `Client.get`: why the last attempt failed, if the job completed only by `allow_failure`.
    allowed_failure: Optional[str] = None
    resources: Optional[Mapping[str, float]] = None
    require: Optional[Sequence[str]] = None
    directory: Optional[str] = None
    wait_for: Optional[str] = None
    array_size: Optional[int] = None
    #: Set only by `Client.get`: the release that a step keeps, also if its runner gets another.
    release: Optional[str] = None
    #: As in `Job`.
    is_condition: Optional[bool] = None
    is_list: Optional[bool] = None
    if_job: Optional[str] = None
    skip_with: Optional[Sequence[str]] = None
    item_from: Optional[Mapping[str, Any]] = None
    #: True if it has completed without a start, because of `if_job`, `skip_with` or `item_from`. Its result is empty.
    skipped: Optional[bool] = None
    #: True for a skipped member of a computed array, except the first. Lists and counts leave such jobs out.
    unused: Optional[bool] = None
    #: Set only by `Client.get`: what it has taken from `item_from`.
    item: Optional[str] = None


@dataclass(frozen=True)
class JobPage:
    """A page of `Client.query`."""

    jobs: list[JobDetails]
    #: The cursor of the next page; `None` when this is the last.
    next: Optional[str]
    #: Members of the cluster that could not be asked, so that their jobs are missing.
    unreachable: tuple[str, ...]
    #: The view that the node returned, such as `full` or `summary`.
    view: Optional[str] = None
    #: Whether unused members of computed arrays may have been left out.
    omits_unused: bool = False


@dataclass(frozen=True)
class JobStatus(Record):
    job_id: str
    status: Status
    created_at: Optional[datetime] = _time()
    started_at: Optional[datetime] = _time()
    completed_at: Optional[datetime] = _time()
    #: Why the job's queue is on hold, during a resource shortage of the machine or the store.
    on_hold: Optional[str] = None

    @property
    def has_ended(self) -> bool:
        return self.status in ENDED


@dataclass(frozen=True)
class LogTime(Record):
    """When the bytes of a `LogPart` from `index` on were written."""

    index: int
    at: Optional[datetime] = _time()


@dataclass(frozen=True)
class LogPart:
    """A part of what a job wrote."""

    data: bytes
    #: The offset of the next read.
    offset: int
    #: Whether the job has ended and this part reaches the end.
    eof: bool
    #: Bytes that were not kept.
    dropped: int
    #: The attempt that wrote it. Each attempt has its own output.
    attempt: int
    #: With `eof`: how often a secret was replaced by `***` in the stream.
    masked: int = 0
    #: If requested and known: where each stretch of `data` begins, and when it was written.
    times: Optional[tuple[LogTime, ...]] = None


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
    #: The initiator, such as `key "ci"`; `None` for a node's own actions.
    by: Optional[str] = None
    #: To which trace the job belongs (W3C Trace Context).
    traceparent: Optional[str] = None
    #: The position for `Client.events(after=…)`, valid at any node. Set only on the last event of each page.
    cursor: Optional[str] = None
    #: As in `JobDetails`, if the event ends an attempt or a job.
    cause: Optional[str] = None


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
    #: Grows with each change of owner.
    epoch: int = 0
    concurrency: int = 0
    #: How many jobs are in which state; `queued` is that of the whole queue.
    queued: int = 0
    running: int = 0
    completed: int = 0
    failed: int = 0
    timeout: int = 0
    #: Whether the runner accepts jobs without starting them.
    paused: bool = False
    #: The creation time of the job at the head of the queue.
    waiting_since: Optional[datetime] = _time()
    #: The nodes whose jobs are missing from the counts.
    unreachable: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: Each service's `name`, `state`, and `ready` and `desired` copies. Only `runner_status` reports them.
    services: tuple[Mapping[str, Any], ...] = field(default=(), hash=False, metadata={"read": tuple})


@dataclass(frozen=True)
class Backfill(Record):
    """A schedule's runs for a past period."""

    #: Differs between two backfills of a schedule.
    id: str
    #: `running`, `cancelling` while its last runs continue, and finally `completed`, `failed` or `cancelled`.
    state: str
    #: The first and the last date, in the schedule's time zone.
    from_: date = field(metadata={"read": date.fromisoformat})
    to: date = field(metadata={"read": date.fromisoformat})
    rerun: bool
    parallel: int
    #: The number of firings in the period, and how many of their runs have completed, failed, or completed before.
    total: int
    completed: int
    failed: int
    kept: int
    requested_at: Optional[datetime] = _time()
    #: The IDs of the runs in flight, and of the first 40 that have failed.
    active_runs: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    failed_runs: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: Why it cannot continue now.
    waiting: Optional[str] = None

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> Backfill:
        return super().read({**data, "from_": data["from"]})

    @property
    def has_ended(self) -> bool:
        return self.state in ("completed", "failed", "cancelled")


@dataclass(frozen=True)
class DeploymentRunner(Record):
    """One runner's part in a deployment."""

    name: str
    #: Counts the runner's deployments from 1. `Client.rollback_runner` takes it as `to`.
    number: int
    #: The number to which a rollback returns from this one; 0 is the state before the first.
    parent: Optional[int] = None
    #: In a rollback, the number to which it returns.
    restores: Optional[int] = None
    release: Optional[str] = None
    previous_release: Optional[str] = None
    #: Each `node` and its `state`. Only `Client.deployment` reports them, while they prepare the release.
    nodes: tuple[Mapping[str, str], ...] = field(default=(), hash=False, metadata={"read": tuple})
    #: The `node`, `state`, `output` and any `error` of `before_update`.
    migration: Optional[Mapping[str, str]] = field(default=None, hash=False)


@dataclass(frozen=True)
class Deployment(Record):
    """A change of runners' code, variables, services, schedules and templates, which the cluster finishes or undoes."""

    id: str
    #: `apply`, `rollback`, or `set` for a change that was written immediately.
    kind: str
    #: Who began it.
    by: str
    #: Such as `preparing`, `migrating`, `updating` or `undoing`, and finally `ended`.
    step: str
    #: `None` until it has ended. Then `succeeded`, `failed` (and undone), `halted` (failed and not undone), or
    #: `withdrawn` (it met another, and changed nothing).
    outcome: Optional[str] = None
    error: Optional[str] = None
    #: What was restored, and what was not.
    notes: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: The name under which the definitions were applied.
    name: Optional[str] = None
    commit: Optional[str] = None
    started_at: Optional[datetime] = _time()
    ended_at: Optional[datetime] = _time()
    #: Those that the key may read.
    runners: tuple[DeploymentRunner, ...] = field(
        default=(), metadata={"read": lambda runners: tuple(DeploymentRunner.read(runner) for runner in runners)}
    )
    #: The `kind`, `name` and `action` of each.
    changes: tuple[Mapping[str, str], ...] = field(default=(), hash=False, metadata={"read": tuple})
    #: Each one's `name`, `state`, `ready`, `desired` and `reason`. Only `Client.deployment` reports them, while the
    #: deployment waits for them.
    services: tuple[Mapping[str, Any], ...] = field(default=(), hash=False, metadata={"read": tuple})


@dataclass(frozen=True)
class Member(Record):
    """A member as the responding node sees it."""

    name: str
    #: `alive`, `suspect`, `failed` or `left`.
    state: str
    address: str
    api: str
    incarnation: int
    zone: str
    version: str
    #: The number of runners that it owns.
    runners: int
    since: Optional[datetime] = _time()
    draining: bool = False
    #: Its placement labels, such as `gpu` or `arch=arm64`.
    labels: tuple[str, ...] = field(default=(), metadata={"read": tuple})
    #: Connectivity faults between it and other live members.
    problems: tuple[str, ...] = field(default=(), metadata={"read": tuple})


@dataclass(frozen=True)
class ClusterStatus(Record):
    """The responding node's health and its view of the cluster; `openrpc.json` describes each field."""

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
    balanced: bool = True
    paused: bool = False
    draining: tuple[str, ...] = field(default=(), metadata={"read": tuple})


@dataclass(frozen=True)
class Key(Record):
    """An API key's metadata."""

    #: `None` if the client sent no key.
    name: Optional[str]
    #: Any of `admin`, `user`, `register`, `read` and `worker`.
    scopes: tuple[str, ...] = field(metadata={"read": tuple})
    #: The runners whose jobs it may access; `None` for all.
    runners: Optional[tuple[str, ...]] = field(metadata={"read": lambda names: None if names is None else tuple(names)})
    created_at: Optional[datetime] = _time()
    expires_at: Optional[datetime] = _time()
    #: `valid`, `expired` or `revoked`, and the node that made or revoked it; in lists only.
    state: Optional[str] = None
    node: Optional[str] = None
    #: The secret, which only `Client.create_key` returns.
    key: Optional[str] = field(default=None, repr=False)
    #: The caller ID that its jobs must have; `None` for any.
    caller_id: Optional[str] = None
    #: Who created it, if known; in lists only.
    created_by: Optional[str] = None
    #: The templates of a trigger-only key, which has no scopes and no runners.
    templates: Optional[tuple[str, ...]] = field(default=None, metadata={"read": lambda names: names and tuple(names)})


@dataclass(frozen=True)
class _LeaseFields(_JobBase):
    """A separate base keeps these arguments of `LeasedJob` in their positions when `Job` gains fields."""

    #: Which execution of the job this is, from 1.
    attempt: int = 1
    #: Set when the job is stopped, times out or loses its lease, or at a forced shutdown. The executor should return.
    cancelled: threading.Event = field(default_factory=threading.Event, compare=False)
    _written: Output = field(default_factory=Output, compare=False, repr=False)


@dataclass(frozen=True)
class _Workspace(_JobOptions, _LeaseFields):
    #: The temporary directory with the inputs, from which artifacts are collected. `None` if the job has no files.
    workspace: Optional[Path] = None


@dataclass(frozen=True)
class LeasedJob(Job, _Workspace):
    """What an executor of a `Worker` gets. Its `env_vars` include its secrets."""

    def write(self, text: Union[str, bytes], *, stream: str = "stdout") -> None:
        """Appends to the job's `stdout` or `stderr`, which clients can read while the job runs. Thread-safe.

        Beyond the node's `jobs.max_output_bytes`, the middle of a stream is dropped and counted.
        """
        if not isinstance(text, (str, bytes, bytearray)):
            raise TypeError(f"job.write takes str or bytes, got {type(text).__name__}")
        self._written.write(stream, text.encode("utf-8", "replace") if isinstance(text, str) else text)
