"""Lets the calls of a worker's task wait through an outage. The task's timeout and lease already limit that wait."""

from __future__ import annotations

import logging
from contextvars import ContextVar
from typing import Optional

from . import _rpc
from .errors import HeroError, RPCError

#: The seconds between two tries, once the client's own patience has run out.
PAUSE = 0.5


class _Default(int):
    """Differs from the same number given by the application only in its type."""


DEFAULT: float = _Default(5)


class RunningTask:
    """One attempt on a worker."""

    #: The attempt that has the process to itself, for its threads, which inherit no context.
    alone: Optional[RunningTask] = None

    def __init__(self) -> None:
        self.has_ended = self.has_warned = False


RUNNING: ContextVar[Optional[RunningTask]] = ContextVar("hero_supervisor.running", default=None)


def keeps_trying(patience: float, error: HeroError, repeatable: bool) -> bool:
    """Whether to repeat a call that would otherwise fail now."""
    task = RUNNING.get() or RunningTask.alone
    if not task or task.has_ended or not isinstance(patience, _Default) or not _rpc.can_fail_over(error, repeatable):
        return False
    if isinstance(error, RPCError) and error.cause == "caller_limit":
        return False  # The jobs that fill the quota may be waiting for this task's slot.
    if not task.has_warned:
        task.has_warned = True
        logging.getLogger("hero_supervisor").warning("%s; retrying until the task ends", error)
    return True
