"""Gives each task its own view of the process, and undoes what it changes there."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import os
import signal
import socket
import sys
import time
from collections.abc import Iterator, Mapping
from typing import Any

from ._task_multiprocessing import retire_fork_server
from ._task_signals import ignore_stop_signals


def _open_stdin(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    os.dup2(descriptor, 0)
    os.close(descriptor)
    sys.stdin = open(0, encoding="utf-8", closefd=False)


def _variables() -> dict[bytes, bytes]:
    # Comparing CPython's own dictionary is far faster than iterating over the mapping.
    return getattr(os.environb, "_data", None) or dict(os.environb)


def _decimal_settings(context: Any) -> tuple[Any, ...]:
    return context.prec, context.rounding, context.Emin, context.Emax, context.traps


class ProcessState:
    """The settings of the process once the app has started."""

    def __init__(self, loop: asyncio.AbstractEventLoop, keeps_changes: bool) -> None:
        """:param keeps_changes: whether to undo only what the job has set, and not what the task's code has."""
        self._loop, self._keeps_changes = loop, keeps_changes
        # A descriptor stays valid if a deployment renames or removes the directory.
        self._directory = os.open(".", getattr(os, "O_PATH", os.O_RDONLY))
        self._streams = sys.stdout, sys.stderr
        self._socket_timeout = socket.getdefaulttimeout()
        self._has_timer = any(signal.getitimer(signal.ITIMER_REAL))
        self._umask = os.umask(0o077)
        os.umask(self._umask)
        self._variables = dict(_variables())
        self._identity: dict[str, str] = {}
        self._context = contextvars.copy_context()
        #: The last task's own changes that were undone.
        self.undone: list[str] = []
        ignore_stop_signals()
        retire_fork_server()
        asyncio.set_event_loop(loop)

    def context(self) -> contextvars.Context:
        """Returns the context variables for the next task."""
        return self._context if self._keeps_changes else self._context.copy()

    @contextlib.contextmanager
    def applied(self, request: Mapping[str, Any]) -> Iterator[None]:
        """Applies a job's variables, arguments, directory and stdin for the duration of its task."""
        # Every task has the same `identity` variables, so they need not be restored.
        for name, text in request["identity"].items():
            if text != self._identity.get(name) or self._keeps_changes:
                key, value = name.encode(), os.fsencode(text)
                os.environb[key] = self._variables[key] = value
                self._identity[name] = text
        self.undone, decimal_context = [], None
        try:
            for name, text in request["env"].items():
                os.environ[name] = request["identity"].get(name, text)
            sys.argv[1:] = request["args"]
            if request["workspace"]:
                os.chdir(request["workspace"])
            if request["stdin"]:
                _open_stdin(request["stdin"])
            if not self._keeps_changes and (decimal := sys.modules.get("decimal")):
                decimal_context = decimal.getcontext()
                decimal.setcontext(decimal_context.copy())  # Its context variable holds a mutable object.
            yield
        finally:
            if _variables() != self._variables:
                self._restore_variables(set(map(os.fsencode, request["env"])))
            if request["stdin"]:
                _open_stdin(os.devnull)
            os.fchdir(self._directory)
            asyncio.set_event_loop(self._loop)  # `asyncio.run` unsets it.
            ignore_stop_signals()
            retire_fork_server()
            if not self._keeps_changes:
                self._restore_settings(decimal_context)

    def shared(self, variables: Mapping[str, str]) -> contextlib.AbstractContextManager[None]:
        """Applies the variables that several calls have in common, and removes those that name an earlier job."""
        while self._identity:
            key = self._identity.popitem()[0].encode()
            os.environb.pop(key, None)
            self._variables.pop(key, None)
        return self.applied({"identity": {}, "env": variables, "args": [], "workspace": None, "stdin": None})

    def _restore_variables(self, of_job: set[bytes]) -> None:
        for key in sorted({key for key, _ in _variables().items() ^ self._variables.items()}):
            if self._keeps_changes and key not in of_job:
                continue
            if key in self._variables:
                os.environb[key] = self._variables[key]
            else:
                del os.environb[key]
            if key not in of_job:
                self.undone.append(f"the variable {os.fsdecode(key)}")
        self._variables = dict(_variables())
        time.tzset()

    def _restore_settings(self, decimal_context: Any) -> None:
        if not self._has_timer and any(signal.setitimer(signal.ITIMER_REAL, 0)):
            self.undone.append("the alarm timer")
        if os.umask(self._umask) != self._umask:
            self.undone.append("the umask")
        if socket.getdefaulttimeout() != self._socket_timeout:
            socket.setdefaulttimeout(self._socket_timeout)
            self.undone.append("the default socket timeout")
        if (sys.stdout, sys.stderr) != self._streams:
            sys.stdout, sys.stderr = self._streams
            self.undone.append("sys.stdout or sys.stderr")
        if decimal := sys.modules.get("decimal"):
            if _decimal_settings(decimal.getcontext()) != _decimal_settings(decimal_context or decimal.DefaultContext):
                self.undone.append("the decimal context")
