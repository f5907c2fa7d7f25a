"""Gives the processes that a task starts with `multiprocessing` that task's variables.

A fork server keeps the environment in which it has started, and passes it to every process. `multiprocessing` has no
public way to change its default method or to end that server.
"""

from __future__ import annotations

import contextlib
import copy
import sys
import threading
from typing import Any


def fork_by_default() -> None:
    """Keeps the default of Python 3.13, with which a process inherits the app, its set-up and the masking of its logs.

    After `set_start_method`, the application's own call of it would raise.
    """
    if sys.version_info >= (3, 14) and sys.platform != "darwin":
        import multiprocessing

        default: Any = multiprocessing.context._default_context  # type: ignore[attr-defined]
        default._default_context = multiprocessing.get_context("fork")


def retire_fork_server() -> None:
    """Has the next process start a new server. The present one ends with the last of its own processes."""
    if (module := sys.modules.get("multiprocessing.forkserver")) and (server := module._forkserver)._forkserver_pid:
        with server._lock:
            retired, server._forkserver_pid = copy.copy(server), None
        threading.Thread(target=_stop, args=[retired], name="hero-fork-server", daemon=True).start()


def _stop(server: Any) -> None:
    with contextlib.suppress(FileNotFoundError):  # This process is exiting, and has removed the server's socket.
        server._stop_unlocked()
