"""Runs an executor for one attempt, and cancels it on request or at its timeout."""

from __future__ import annotations

import asyncio
import dataclasses
import inspect
import os
import sys
import threading
import traceback
from collections.abc import Awaitable
from typing import Any, Callable, NoReturn, Optional, Union

from . import _outcome
from ._isolation import Threads
from ._outcome import Outcome, log
from .types import LeasedJob


class _Cancellation(threading.Event):
    """An event that records whether the function has seen it set. If so, its result may be incomplete."""

    was_observed = False

    def is_set(self) -> bool:
        return self._observe(super().is_set())

    def wait(self, timeout: Optional[float] = None) -> bool:
        return self._observe(super().wait(timeout))

    def _observe(self, is_set: bool) -> bool:
        if is_set:
            self.was_observed = True
        return is_set


class Execution:
    """One call of an executor."""

    wants_next = False
    needs_task = True
    never_retry: Outcome = {}

    def __init__(self, executor: Callable[[LeasedJob], object], threads: Threads) -> None:
        self._cancellation = _Cancellation()
        self._executor = executor
        self._threads = threads
        self.is_cancelled = False
        self.has_started = False
        #: The outcome of a stop or a timeout, which replaces the function's own.
        self._verdict: Optional[Outcome] = None
        #: The task that is awaiting the executor, while it does.
        self._awaiting: Optional[asyncio.Task[Any]] = None

    async def run(self, job: LeasedJob) -> Optional[Outcome]:
        """Returns the outcome once the function has ended, or `None` if the job should go back to its queue."""
        if self.is_cancelled:
            return self._verdict
        self.has_started = True
        self._job = dataclasses.replace(job, cancelled=self._cancellation)
        timeout = self._job.timeout
        timer = asyncio.get_running_loop().call_later(timeout, self._time_out) if timeout else None
        try:
            is_async = inspect.iscoroutinefunction(self._executor)
            value = self._call() if is_async else await self._threads.run(self._call)
            outcome = value if isinstance(value, dict) else await self._await(value)
        except BaseException as error:  # Not even sys.exit() in a job may end the worker.
            outcome = _outcome.raised(self._job, error)
        if timer:
            timer.cancel()
            if not self._verdict and asyncio.get_running_loop().time() >= timer.when():
                self._time_out()  # The function has blocked the loop.
        was_interrupted = self.is_cancelled and self._cancellation.was_observed
        return self._verdict or (None if was_interrupted else outcome)

    def cancel(self, verdict: Optional[Outcome] = None) -> None:
        """Tells the function to end. The first verdict counts."""
        self._verdict = self._verdict or verdict
        if not self.is_cancelled:
            self.is_cancelled = True
            self._cancellation.set()
            self._cancel_task()

    def kill_after(self, seconds: float) -> None:
        """A thread cannot be killed."""

    def _cancel_task(self) -> None:
        if self._awaiting:
            self._cancellation.was_observed = True
            self._awaiting.cancel()

    def _time_out(self) -> None:
        reason = f"timed out after {float(self._job.timeout)} s"
        log.warning("job %s %s; it keeps its slot until its function returns", self._job.id, reason)
        self.cancel({"error": reason, "cause": "timeout"})

    def _call(self) -> Union[Outcome, Awaitable[object]]:
        pid = os.getpid()
        try:
            value = self._executor(self._job)
        except BaseException as error:
            if os.getpid() != pid:
                _exit_child(error)
            return _outcome.raised(self._job, error)
        if os.getpid() != pid:
            _exit_child(SystemExit())
        return value if inspect.isawaitable(value) else _outcome.returned(self._job, value)

    async def _await(self, value: Awaitable[object]) -> Outcome:
        self._awaiting = asyncio.current_task()
        if self.is_cancelled:
            asyncio.get_running_loop().call_soon(self._cancel_task)
        try:
            return _outcome.returned(self._job, await value)
        finally:
            self._awaiting = None


def _exit_child(error: BaseException) -> NoReturn:
    """Ends a child of `os.fork` that has left the executor, before it runs the worker's code."""
    try:
        if not isinstance(error, SystemExit):
            traceback.print_exc()
        sys.stdout.flush()
    finally:
        os._exit(_outcome.exit_status(error) if isinstance(error, SystemExit) else 1)
