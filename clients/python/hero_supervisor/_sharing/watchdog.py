"""Names the task that blocks a shared event loop."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from typing import Any

from .._task_channel import Channel
from .scope import SCOPE

#: The loop is blocked if it is still in the same callback after this many further samples.
_SAMPLE_SECONDS, _SAMPLES = 0.25, 4


class Watchdog:
    """Samples the main thread's stack, which costs the calls nothing."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._thread = threading.get_ident()
        self._named: set[str] = set()

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        done = threading.Event()
        threading.Thread(target=self._watch, args=[done], name="hero-watchdog", daemon=True).start()
        try:
            yield
        finally:
            done.set()

    def _watch(self, done: threading.Event) -> None:
        previous, count, cpu_seconds = None, 0, self._cpu_seconds()
        while not done.wait(_SAMPLE_SECONDS):
            callback, place = self._sample()
            count = count + 1 if callback is previous else 0
            # No sample is taken during a call into C that keeps the GIL.
            has_kept_gil = self._cpu_seconds() - cpu_seconds > _SAMPLES * _SAMPLE_SECONDS
            if callback and (count == _SAMPLES or has_kept_gil):
                self._warn(callback, place)
            previous, cpu_seconds = callback, self._cpu_seconds()

    def _cpu_seconds(self) -> float:
        if not hasattr(time, "pthread_getcpuclockid"):
            return 0
        return time.clock_gettime(time.pthread_getcpuclockid(self._thread))

    def _sample(self) -> tuple[Any, str]:
        """Returns the loop's running callback, if any, and the innermost line of a coroutine in it."""
        place = ""
        for frame, line in traceback.walk_stack(sys._current_frames()[self._thread]):
            if frame.f_code is asyncio.Handle._run.__code__:
                return frame.f_locals.get("self"), place
            if not place and frame.f_code.co_flags & inspect.CO_COROUTINE:
                place = f" at {frame.f_code.co_filename}:{line}"
        return None, ""

    def _warn(self, callback: Any, place: str) -> None:
        scope = callback._context.get(SCOPE)
        call = scope and scope.call
        task = call and call.context
        if (name := task.name if task else place) not in self._named:
            self._named.add(name)
            who = f"task {task.name} (job {task.id})" if task else "background work"
            advice = "other calls wait for it, so use asyncio.to_thread or a plain function"
            self._channel.send({"warning": f"{who} has blocked the event loop for a second{place}; {advice}"})
