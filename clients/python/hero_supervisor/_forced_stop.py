"""Ends a worker after its second stop signal. A node kills a worker service two seconds after that signal."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
from typing import NoReturn

from ._outcome import log
from .task_context import TaskInterrupted

# These times count from the signal.
#: A function in a thread that has not seen `job.cancelled` gets `TaskInterrupted`.
RAISE_SECONDS = 0.5
#: The processes of tasks are killed.
KILL_SECONDS = 1.1
#: Jobs that have still not ended are released, and the process exits to end their code.
ABANDON_SECONDS = 1.4
#: Reports that no node has accepted are discarded.
DISCARD_SECONDS = 1.7
#: The process exits, whatever it is waiting for.
EXIT_SECONDS = 1.8


def raise_in_thread(thread_id: int) -> bool:
    """Raises `TaskInterrupted` when the thread next runs Python code. Returns whether this interpreter can do that."""
    try:
        from ctypes import c_ulong, py_object, pythonapi
    except ImportError:
        return False
    return bool(pythonapi.PyThreadState_SetAsyncExc(c_ulong(thread_id), py_object(TaskInterrupted)))


def start_exit_timer() -> threading.Timer:
    """It has its own thread, since a job's cleanup may block the event loop."""
    timer = threading.Timer(EXIT_SECONDS, exit_process)
    timer.daemon = True
    timer.start()
    return timer


def exit_process() -> NoReturn:
    """A normal exit would wait for the threads of jobs."""
    try:
        log.warning("exiting without waiting for the remaining work")
        for stream in sys.stdout, sys.stderr:
            with contextlib.suppress(OSError, ValueError):
                stream.flush()
    finally:
        os._exit(0)
