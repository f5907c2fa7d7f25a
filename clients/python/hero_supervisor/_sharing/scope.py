"""Attributes output and threads to the call in whose context they arise."""

from __future__ import annotations

import concurrent.futures
import contextvars
import functools
import io
import os
import sys
import threading
import weakref
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Callable, Optional, TypeVar

from .._patience import RUNNING
from .._task_call import Call
from .._task_channel import Channel

T = TypeVar("T")

_CHUNK_BYTES = 16 << 10
#: The threads that may still hold work of shared calls, and the descriptor to which they write.
_diverted: weakref.WeakKeyDictionary[threading.Thread, int] = weakref.WeakKeyDictionary()


class Scope:
    """What belongs to one call. Its asyncio tasks and threads may outlive it."""

    def __init__(self, channel: Channel, number: int, call: Call) -> None:
        self._channel, self._number = channel, number
        #: `None` once it has ended.
        self.call: Optional[Call] = call
        self.pid = os.getpid()
        #: Its unfinished work in executors.
        self.futures: set[Future[Any]] = set()
        self._unsent: dict[str, bytes] = {}
        self._writing = threading.RLock()

    def write(self, stream: str, data: bytes) -> None:
        """Buffers up to a line, so that a `print` is one message and a crash loses no complete line."""
        with self._writing:
            unsent = self._unsent[stream] = self._unsent.get(stream, b"") + data
            if b"\n" in data or len(unsent) >= _CHUNK_BYTES or not self.call:
                self.flush()

    def flush(self) -> None:
        with self._writing:
            while self._unsent:
                stream, data = self._unsent.popitem()
                for start in range(0, len(data), _CHUNK_BYTES):
                    text = data[start : start + _CHUNK_BYTES].decode("latin-1")
                    self._channel.send({"call": self._number, "stream": stream, "data": text})


SCOPE: contextvars.ContextVar[Optional[Scope]] = contextvars.ContextVar("hero_supervisor.scope", default=None)


def _current() -> Optional[Scope]:
    scope = SCOPE.get()
    return scope if scope and scope.pid == os.getpid() else None  # A fork must not write to the channel.


def divert_threads(descriptor: int) -> None:
    """Keeps the other threads from printing to the log of a later call that runs alone, except in its context."""
    _diverted.update(dict.fromkeys(set(threading.enumerate()) - {threading.current_thread()}, descriptor))


def _diversion() -> Optional[int]:
    task = RUNNING.get()
    return None if task and not task.has_ended else _diverted.get(threading.current_thread())


class _Stream(io.FileIO):
    def __init__(self, stream: str, descriptor: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self._stream, self.name = stream, f"<{stream}>"

    def write(self, data: Any) -> int:
        if not (scope := _current()):
            descriptor = _diversion() if _diverted else None
            return os.write(descriptor, data) if descriptor else super().write(data)
        data = data if type(data) is bytes else memoryview(data).tobytes()
        scope.write(self._stream, data)
        return len(data)

    def flush(self) -> None:
        if scope := _current():
            scope.flush()

    def close(self) -> None:
        if not _current():  # The other calls still need it.
            super().close()


def replace_streams() -> None:
    """Call it before the app is imported, because logging handlers keep the stream that they find."""
    for name in "stdout", "stderr":
        old = getattr(sys, name)
        new = io.TextIOWrapper(_Stream(name, old.fileno()), old.encoding, old.errors, write_through=True)
        vars(new)["mode"] = "w"
        setattr(sys, name, new)
        setattr(sys, f"__{name}__", new)


class ScopedExecutor(ThreadPoolExecutor):
    """The event loop's default executor. By itself, `run_in_executor` passes no context on."""

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        context = contextvars.copy_context()
        return super().submit(lambda: context.run(function, *args, **kwargs))


def track_executors() -> None:
    """Notes in each call's scope what it submits to any executor, including those of the application."""
    for kind in ThreadPoolExecutor, concurrent.futures.ProcessPoolExecutor:
        kind.submit = _tracked(kind.submit)  # type: ignore[method-assign]


def _tracked(submit: Callable[..., Future[T]]) -> Callable[..., Future[T]]:
    @functools.wraps(submit)
    def submit_in_scope(*args: Any, **kwargs: Any) -> Future[T]:
        future = submit(*args, **kwargs)
        if scope := _current():
            scope.futures.add(future)
            future.add_done_callback(scope.futures.discard)
        return future

    return submit_in_scope
