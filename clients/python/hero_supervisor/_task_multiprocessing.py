"""Gives the processes that a task starts with `multiprocessing` that task's variables.

A fork server keeps the environment in which it has started, and passes it to every process. `multiprocessing` has no
public way to end it.
"""

from __future__ import annotations

import contextlib
import copy
import sys
import threading
from typing import Any


def retire_fork_server() -> None:
    """Has the next process start a new server. The present one ends with the last of its own processes."""
    if (module := sys.modules.get("multiprocessing.forkserver")) and (server := module._forkserver)._forkserver_pid:
        with server._lock:
            retired, server._forkserver_pid = copy.copy(server), None
        threading.Thread(target=_stop, args=[retired], name="hero-fork-server", daemon=True).start()


def _stop(server: Any) -> None:
    with contextlib.suppress(FileNotFoundError):  # This process is exiting, and has removed the server's socket.
        server._stop_unlocked()
