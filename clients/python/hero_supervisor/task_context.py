"""What a running task can see and raise."""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Awaitable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Callable, Optional

from ._durations import Duration, delay
from ._exception_groups import leaves

#: Runs an awaitable to its end.
Resolver = Callable[[Awaitable[Any]], Any]

#: Their records go to the worker's log as well as the job's.
WAIT_LOGGER, WARNING_LOGGER = "hero_supervisor.task.wait", "hero_supervisor.task.process"
_WAIT_WARNING_SECONDS = 1


class Retry(Exception):
    """Raised by a task to request another attempt, which counts towards `max_attempts`.

    :param after: how long the job waits in its queue, instead of the backoff.
    """

    after: Optional[float] = None  # A subclass may not call `__init__`.

    def __init__(self, reason: object = "the task asked for a retry", *, after: Optional[Duration] = None) -> None:
        super().__init__(reason)
        self.after = None if after is None else delay(after)


def is_retry(error: BaseException) -> bool:
    """Whether the exception only requests a retry, and so is not reported as a failure."""
    return all(isinstance(one, Retry) for one in leaves(error))


class TaskInterrupted(BaseException):
    """Raised inside a task that has timed out or was stopped. Catching it does not change the outcome."""


@dataclass(frozen=True)
class TaskFailure:
    """A call that has failed for good. The task that its `on_final_failure` names receives this."""

    #: The ID of the call's job, and the name of its task.
    id: str
    name: str
    #: The call's arguments, as JSON values.
    args: list[Any]
    kwargs: dict[str, Any]
    error: str
    #: As in `JobDetails`, such as `error`, `timeout`, `signal`, `lost` or `stopped`.
    cause: Optional[str]
    #: How often the call was started.
    attempts: int


@dataclass
class TaskContext:
    """One attempt of a task."""

    #: The ID of the job, which is the same in every attempt.
    id: str
    name: str
    #: Counts from 1.
    attempt: int
    runner: str
    caller_id: str
    context_id: str
    worker: str
    created_at: Optional[datetime]
    traceparent: Optional[str]
    #: The arguments, as JSON values.
    args: list[Any]
    kwargs: dict[str, Any]
    _resolve: Resolver = field(repr=False)
    _has_warned: bool = field(default=False, repr=False)
    #: Whether the function has returned, but its result could not be encoded.
    _has_bad_result: bool = field(default=False, repr=False)
    #: An exception that a framework has logged, and the name of its logger.
    _logged: Optional[tuple[BaseException, str]] = field(default=None, repr=False)
    _max_attempts: int = field(default=1, repr=False, compare=False)
    #: The time that its run stands for, with the offset of the schedule's zone. It is the same in every attempt.
    scheduled_at: Optional[datetime] = None
    #: What the function has returned, for the code after a hook's `yield`.
    result: Any = field(default=None, init=False, repr=False, compare=False)

    @property
    def max_attempts(self) -> int:
        """The number of the last attempt that the job can get."""
        return max(self._max_attempts, self.attempt)

    @property
    def is_last_attempt(self) -> bool:
        """Whether no retry can follow. An earlier failure is final too, unless it is `Retry` or matches `retry_on`."""
        return self.attempt >= self.max_attempts


CURRENT: ContextVar[Optional[TaskContext]] = ContextVar("hero_supervisor.task", default=None)


def current_task() -> Optional[TaskContext]:
    """Returns the attempt that is running, or `None` outside a task."""
    return CURRENT.get()


def warn_worker(text: str) -> None:
    with contextlib.suppress(ValueError, OSError):  # The task may have closed stderr.
        logging.getLogger(WARNING_LOGGER).warning("%s", text)


@contextlib.contextmanager
def waiting_for(job_id: str) -> Iterator[None]:
    """Warns once if a task blocks on another, which may need the very process that is waiting."""
    task = current_task()
    if not task or task._has_warned:
        yield
        return

    def warn() -> None:
        if not task._has_warned:
            task._has_warned = True
            logging.getLogger(WAIT_LOGGER).warning(
                "task %s (job %s) is waiting for job %s; if every process waits, they deadlock. "
                "Use after=[call], or another runner for subtasks",
                task.name,
                task.id,
                job_id,
            )

    timer = threading.Timer(_WAIT_WARNING_SECONDS, warn)
    with contextlib.suppress(RuntimeError):  # The wait itself needs no thread.
        timer.start()
    try:
        yield
    finally:
        timer.cancel()
