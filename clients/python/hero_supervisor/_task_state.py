"""Gives each task its own view of the process, and undoes what it changes there."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import sys
import time
from collections.abc import Iterator, Mapping
from typing import Any

from ._task_signals import ignore_stop_signals


def _open_stdin(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    os.dup2(descriptor, 0)
    os.close(descriptor)
    sys.stdin = open(0, encoding="utf-8", closefd=False)


def _variables() -> dict[bytes, bytes]:
    # Comparing CPython's own dictionary is far faster than iterating over the mapping.
    return getattr(os.environb, "_data", None) or dict(os.environb)


class ProcessState:
    """The settings of the process once the app has started."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        # A descriptor stays valid if a deployment renames or removes the directory.
        self._directory = os.open(".", getattr(os, "O_PATH", os.O_RDONLY))
        self._streams = sys.stdout, sys.stderr
        self._socket_timeout = socket.getdefaulttimeout()
        self._has_timer = any(signal.getitimer(signal.ITIMER_REAL))
        self._umask = os.umask(0o077)
        self._variables = dict(_variables())
        self._identity: dict[str, str] = {}
        self._restore()

    @contextlib.contextmanager
    def applied(self, request: Mapping[str, Any]) -> Iterator[None]:
        """Applies a job's variables, arguments, directory and stdin for the duration of its task."""
        # Every task has the same `identity` variables, so they need not be restored.
        for name, text in request["identity"].items():
            if text != self._identity.get(name):
                key, value = name.encode(), os.fsencode(text)
                os.environb[key] = self._variables[key] = value
                self._identity[name] = text
        try:
            for name, text in request["env"].items():
                os.environ[name] = request["identity"].get(name, text)
            sys.argv[1:] = request["args"]
            if request["workspace"]:
                os.chdir(request["workspace"])
            if request["stdin"]:
                _open_stdin(request["stdin"])
            if decimal := sys.modules.get("decimal"):
                decimal.setcontext(decimal.getcontext().copy())  # Its context variable holds a mutable object.
            yield
        finally:
            if (changed := _variables()) != self._variables:
                for key in changed.keys() - self._variables.keys():
                    del os.environb[key]
                os.environb.update(self._variables.items() - changed.items())
                time.tzset()
            if request["stdin"]:
                _open_stdin(os.devnull)
            self._restore()

    def _restore(self) -> None:
        if not self._has_timer:
            signal.setitimer(signal.ITIMER_REAL, 0)
        ignore_stop_signals()
        os.fchdir(self._directory)
        os.umask(self._umask)
        socket.setdefaulttimeout(self._socket_timeout)
        asyncio.set_event_loop(self._loop)  # `asyncio.run` unsets it.
        sys.stdout, sys.stderr = self._streams
