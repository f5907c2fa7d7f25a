"""How a task's process responds to signals."""

from __future__ import annotations

import asyncio
import faulthandler
import signal
from collections.abc import Awaitable
from typing import Any, Optional

from ._isolation import STOP_SIGNALS
from ._patience import RUNNING, RunningTask
from ._task_logging import INTERRUPTED
from .task_context import TaskInterrupted

#: The worker's request to end the task. Applications rarely use real-time signals.
INTERRUPT = getattr(signal, "SIGRTMAX", signal.SIGUSR2)
#: Ends the main thread's system call, so that Python's handler for `INTERRUPT` can run. That signal may not end it:
#: while SIGTERM is pending too, the kernel gives it to another thread, or restarts the call.
WAKE = INTERRUPT - 1
#: Called after every task. The public wrapper is slow, because it tries to turn the handler into an enum.
_handler_of = getattr(signal, "_signal", signal).getsignal


def _ignore(number: int, frame: object) -> None:
    """Unlike `SIG_IGN`, a handler is not inherited by the programs that a task runs."""


def ignore_stop_signals() -> None:
    """A service manager may signal every process of the worker, which must still finish its tasks."""
    for number in STOP_SIGNALS:
        if _handler_of(number) is not _ignore:
            signal.signal(number, _ignore)
            signal.siginterrupt(number, False)


class Interruption:
    """Within its `with` block, `INTERRUPT` raises `TaskInterrupted`, or cancels a coroutine that is suspended."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._is_armed = False
        self._running = RunningTask()
        self._future: Optional[asyncio.Future[Any]] = None
        #: Set once the signal has arrived. The process runs no further task.
        self.error: Optional[TaskInterrupted] = None
        signal.signal(INTERRUPT, self._on_signal)
        signal.signal(WAKE, _ignore)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [INTERRUPT, WAKE])
        # Prints the stack even if the task is stuck in C, where Python's handler cannot run.
        faulthandler.register(INTERRUPT, file=2, all_threads=False, chain=True)

    def __enter__(self) -> None:
        self._is_armed = True
        if self.error:
            raise self.error
        self._running = RunningTask.alone = RunningTask()
        RUNNING.set(self._running)

    def __exit__(self, *exception: object) -> None:
        self._is_armed, self._running.has_ended = False, True

    def resolve(self, awaitable: Awaitable[Any]) -> Any:
        self._future = asyncio.ensure_future(awaitable, loop=self._loop)
        try:
            return self._loop.run_until_complete(self._future)
        except asyncio.CancelledError as cancellation:
            if self.error:
                raise self.error from cancellation
            raise
        finally:
            self._future = None

    def _on_signal(self, number: int, frame: object) -> None:
        signal.signal(WAKE, signal.SIG_IGN)  # The cleanup is left undisturbed.
        self.error = TaskInterrupted(INTERRUPTED)
        self._running.has_ended = True
        if not self._is_armed:
            return
        if self._future and (running := asyncio.current_task(self._loop)) is not self._future:
            self._loop.call_soon_threadsafe(self._future.cancel)
            if not running:
                return
        raise self.error
