"""Keeps a job's forks and `sys.exit` calls from harming the worker whose process it shares."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import os
import signal
import sys
import threading
import traceback
from collections.abc import Coroutine, Iterator
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any, Callable, Optional, TypeVar

T = TypeVar("T")

STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)

#: One entry for each worker that is serving in this process.
_serving: set[object] = set()
#: `mask` is the signal mask of a thread that is forking.
_fork = threading.local()


@contextlib.contextmanager
def detached_forks() -> Iterator[None]:
    """Detaches forked children from the event loop's signal handling.

    A child inherits the loop's handlers and wakeup socket. It would ignore the SIGTERM with which `multiprocessing`
    ends it, and pass that signal to the worker instead.
    """
    _fork_by_default()
    token = object()
    _serving.add(token)
    try:
        yield
    finally:
        _serving.discard(token)


def _fork_by_default() -> None:
    """Keeps the default of Python 3.13, with which a process of `multiprocessing` inherits the application's set-up.

    A fork server would also import the worker's script, and so start another worker. `set_start_method` is not used,
    because the application's own call of it would then raise.
    """
    if sys.version_info >= (3, 14) and sys.platform != "darwin":
        import multiprocessing

        default: Any = multiprocessing.context._default_context  # type: ignore[attr-defined]
        default._default_context = multiprocessing.get_context("fork")


def _before_fork() -> None:
    # A signal must not reach the child before its handlers are reset.
    _fork.mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS) if _serving else None


def _restore_mask() -> None:
    if getattr(_fork, "mask", None) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, _fork.mask)


def _detach_child() -> None:
    if _serving:
        _serving.clear()
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        # Ctrl-C reaches the whole process group, yet must let jobs finish. Unlike SIG_IGN, a handler ends at exec.
        signal.signal(signal.SIGINT, lambda number, frame: None)
    _restore_mask()


os.register_at_fork(before=_before_fork, after_in_parent=_restore_mask, after_in_child=_detach_child)


class Threads:
    """A thread pool for jobs.

    It replaces `ThreadPoolExecutor`, whose exit hook fails in a `multiprocessing.Process` that was forked from one of
    its threads, so that the child exits with status 1.
    """

    def __init__(self) -> None:
        self._calls: SimpleQueue[Optional[tuple[Callable[[], Any], Future[Any]]]] = SimpleQueue()
        self._idle = threading.Semaphore(0)
        self._count = 0

    async def run(self, function: Callable[[], T]) -> T:
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._serve, name=f"hero-job_{self._count}").start()
            self._count += 1
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        self._calls.put((function, future))
        while not future.done():
            # A thread cannot be cancelled, so its job has not ended before the function returns.
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wrap_future(future)
        return future.result()

    def close(self) -> None:
        """Ends each thread as soon as it is idle."""
        for _ in range(self._count):
            self._calls.put(None)

    def _serve(self) -> None:
        while call := self._calls.get():
            function, future = call
            try:
                future.set_result(function())
            except BaseException as error:
                future.set_exception(error)
            del call, function, future
            self._idle.release()


def run_loop(main: Coroutine[Any, Any, None]) -> None:
    """Like `asyncio.run`, but continues when a task that a job created raises `SystemExit` or `KeyboardInterrupt`.

    asyncio stores these in the task, where the job finds them, but also raises them out of the loop.
    """
    loop = asyncio.new_event_loop()
    task = loop.create_task(main)
    try:
        asyncio.set_event_loop(loop)
        while not task.done():
            try:
                loop.run_until_complete(task)
            except (SystemExit, KeyboardInterrupt) as error:
                frames = traceback.walk_tb(error.__traceback__)
                if not any(frame.f_code.co_flags & inspect.CO_COROUTINE for frame, _ in frames):
                    raise  # It comes from one of the program's own signal handlers.
        task.result()
    finally:
        with contextlib.closing(loop):
            loop.run_until_complete(_wind_down(task))
        asyncio.set_event_loop(None)


async def _wind_down(main: asyncio.Task[None]) -> None:
    main.cancel()
    await asyncio.wait([main])
    leftovers = asyncio.all_tasks() - {asyncio.current_task()}
    for task in leftovers:
        task.cancel()
    await asyncio.gather(*leftovers, return_exceptions=True)
    await asyncio.get_running_loop().shutdown_asyncgens()
    await asyncio.get_running_loop().shutdown_default_executor()
