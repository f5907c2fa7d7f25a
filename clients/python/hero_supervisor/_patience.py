"""How long a client waits for a node that is silent, and through an outage."""

from __future__ import annotations

import logging
import math
import os
import time
from collections.abc import Sequence
from contextvars import ContextVar
from typing import Optional

from . import _rpc
from .endpoints import Endpoint
from .errors import HeroError, RPCError

log = logging.getLogger("hero_supervisor")

#: The seconds between two tries during an outage.
PAUSE = 0.5
#: For how many seconds a client waits through an outage by default, as the command line does.
OUTAGE_SECONDS = 60
#: Refusals by a healthy node. The jobs that fill a quota may even be waiting for the caller's own slot.
_NO_OUTAGE = ("caller_limit", "incomplete_output")
#: What a node leaves in its data directory, with SQLite and with PostgreSQL.
_TRACES = ("records", "instance.lock")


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


class Patience:
    """One client's limits, and what it knows of its nodes. All of its transports share it."""

    def __init__(self, seconds: float, endpoints: Sequence[Endpoint]) -> None:
        #: For how long temporary refusals and the submissions of tasks are always repeated.
        self.seconds = seconds
        #: How long an endpoint may be silent before the next one is asked.
        self.timeout = seconds or DEFAULT
        #: How long a call waits through an outage, once a node has answered. Before that, the address may be wrong.
        self.outage = OUTAGE_SECONDS if isinstance(seconds, _Default) else seconds
        self.has_answered = False
        self._sockets = [endpoint.socket for endpoint in endpoints if endpoint.socket]
        #: When a call last gave up on all nodes. In a long outage, only the first call waits.
        self._gave_up_at = -math.inf
        self._has_warned = False

    def note_success(self) -> None:
        self._gave_up_at, self._has_warned = -math.inf, False

    def keeps_trying(self, error: HeroError, repeatable: bool, since: float, at_least: float = 0) -> bool:
        """Whether to repeat a call that would otherwise fail now.

        :param since: when the call's wait began, in `time.monotonic` time.
        :param at_least: the seconds to wait even if the error is no known outage.
        """
        if not _rpc.can_fail_over(error, repeatable):
            return False
        is_outage = not (isinstance(error, RPCError) and error.cause in _NO_OUTAGE)
        if is_outage and self._waits_with_task(error):
            return True
        limit = max(self.outage if is_outage and self._knows_node(error) else 0, at_least)
        if not limit:
            return False
        if time.monotonic() - since >= limit or since - self._gave_up_at < limit:
            if not isinstance(error, RPCError):  # A node that responds may still serve other runners.
                self._gave_up_at = time.monotonic()
            return False
        if limit > at_least and not self._has_warned:
            self._has_warned = True
            log.warning("%s; retrying for up to %g s", error, limit)
        return True

    def _knows_node(self, error: HeroError) -> bool:
        if self.has_answered:
            return True
        traces = (os.path.join(os.path.dirname(socket), name) for socket in self._sockets for name in _TRACES)
        is_down = isinstance(error.__cause__, (FileNotFoundError, ConnectionRefusedError))
        return is_down and any(map(os.path.exists, traces))

    def _waits_with_task(self, error: HeroError) -> bool:
        """The calls of a worker's task need no limit of their own, since its timeout and its lease are one."""
        task = RUNNING.get() or RunningTask.alone
        if not task or task.has_ended or not isinstance(self.seconds, _Default):
            return False
        if not task.has_warned:
            task.has_warned = True
            log.warning("%s; retrying until the task ends", error)
        return True
