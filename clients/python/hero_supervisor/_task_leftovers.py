"""Finds what a task has left in its process that would harm the next task."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
from collections.abc import Collection, Iterator
from typing import Any, Optional


def _callbacks(future: Any, owner: str) -> Iterator[Any]:
    """Yields those of a future's callbacks that this function of asyncio has added. There is no public way to ask."""
    for callback, _ in getattr(future, "_callbacks", None) or ():
        if getattr(callback, "__qualname__", "").lstrip("_").startswith(f"{owner}.<locals>."):
            yield callback


def _is_abandoned(task: asyncio.Task[Any]) -> bool:
    """Whether it belongs to a `gather` that has already raised the exception of another of its awaitables."""
    for callback in _callbacks(task, "gather"):
        cells = dict(zip(callback.__code__.co_freevars, callback.__closure__ or ()))
        with contextlib.suppress(KeyError, ValueError, AttributeError):
            if cells["outer"].cell_contents.done():
                return True
    return False


def _waits_for_thread(task: asyncio.Task[Any]) -> bool:
    return any(_callbacks(getattr(task, "_fut_waiter", None), "chain_future"))


def _cancel(loop: asyncio.AbstractEventLoop, tasks: Collection[asyncio.Task[Any]], seconds: float) -> bool:
    """Returns whether their work has ended."""
    if not tasks:
        return True
    uses_threads = any(map(_waits_for_thread, tasks))
    for task in tasks:
        task.cancel()
    try:
        _, pending = loop.run_until_complete(asyncio.wait(tasks, timeout=seconds))
    except (RuntimeError, SystemExit):  # One of them has stopped the loop.
        return False
    return not pending and not uses_threads


def cancel_abandoned(loop: asyncio.AbstractEventLoop, seconds: float) -> bool:
    """Cancels what remains of failed `gather` calls. Returns whether it has ended within `seconds`."""
    return _cancel(loop, list(filter(_is_abandoned, asyncio.all_tasks(loop))), seconds)


def is_usable(loop: asyncio.AbstractEventLoop) -> bool:
    has_ended = getattr(loop, "_stopping", False) or getattr(loop, "_executor_shutdown_called", False)
    return not (loop.is_closed() or loop.is_running() or has_ended)


def _output_files() -> Optional[tuple[int, int]]:
    try:
        return os.fstat(1).st_ino, os.fstat(2).st_ino
    except OSError:
        return None


class Leftovers:
    """Checks the process after each task.

    The asyncio tasks that a start hook or a successful task has begun are background work, such as that of a pool.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, grace: float) -> None:
        self._loop, self._grace = loop, grace
        self._background = asyncio.all_tasks(loop)
        self._streams, self._files = (sys.stdout, sys.stderr), _output_files()

    def keep_all(self) -> None:
        """Counts every unfinished coroutine as background work."""
        self._background = asyncio.all_tasks(self._loop)

    def clear(self, has_failed: bool) -> Optional[str]:
        """Cancels the task's unfinished coroutines. Returns what the task did, if the process must be replaced."""
        if not is_usable(self._loop):
            return "closed or stopped the event loop"
        stdout, stderr = self._streams
        if getattr(stdout, "closed", False) or getattr(stderr, "closed", False) or _output_files() != self._files:
            return "closed or redirected stdout or stderr"
        if not (pending := asyncio.all_tasks(self._loop)):
            self._background = pending
            return None
        if not cancel_abandoned(self._loop, self._grace):
            return "left work running that could not be cancelled"
        earlier, self._background = self._background, asyncio.all_tasks(self._loop)
        if has_failed and (new := self._background - earlier):
            # They may belong to a pool that the task has opened, which only a new process would open again.
            _cancel(self._loop, new, self._grace)
            return "failed with unfinished asyncio tasks, which were cancelled"
        return None
