"""The process that runs tasks for a worker, one at a time.

It reads a line of JSON for each task from a socket, and responds with a line of `work.finish` parameters. Its first
line says that the app is imported. The worker reads its stdout and stderr.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import inspect
import json
import logging
import os
import resource
import signal
import socket
import sys
import traceback
from collections.abc import Iterator, Mapping
from typing import Any

from . import _outcome, _task_json
from ._execution import _exit_child
from .errors import JobFailed
from .tasks import App, load_app

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"


class _Meter:
    """Measures the CPU time and peak memory of one task in a reused process."""

    def __init__(self) -> None:
        self._reset = self._status = -1
        with contextlib.suppress(OSError):
            self._reset = os.open("/proc/self/clear_refs", os.O_WRONLY)
            self._status = os.open("/proc/self/status", os.O_RDONLY)

    def start(self) -> None:
        self._before = self._usage()
        if self._status >= 0:
            os.write(self._reset, b"5")  # Resets VmHWM; see proc(5).

    def stop(self) -> dict[str, float]:
        seconds, children_kib = self._usage()
        usage = {"cpu_seconds": max(round(seconds - self._before[0], 6), 0), "total_cpu_seconds": seconds}
        if self._status >= 0:
            own_kib = int(os.pread(self._status, 65536, 0).partition(b"VmHWM:")[2].split(None, 1)[0])
            # The subprocesses' peak cannot be reset, so it belongs to this task only if it rose.
            usage["peak_memory_bytes"] = 1024 * max(own_kib, children_kib if children_kib > self._before[1] else 0)
        return usage

    @staticmethod
    def _usage() -> tuple[float, int]:
        own, children = resource.getrusage(resource.RUSAGE_SELF), resource.getrusage(resource.RUSAGE_CHILDREN)
        return own.ru_utime + own.ru_stime + children.ru_utime + children.ru_stime, children.ru_maxrss


def _die_with_worker(lifeline: int) -> None:
    """Has the kernel kill this process group when the worker's end of the pipe closes, even during a call into C."""
    os.set_inheritable(lifeline, False)
    fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
    if hasattr(fcntl, "F_SETSIG"):
        fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
    fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)


def _open_stdin(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    os.dup2(descriptor, 0)
    os.close(descriptor)
    sys.stdin = open(0, encoding="utf-8", closefd=False)


@contextlib.contextmanager
def _surroundings(request: Mapping[str, Any]) -> Iterator[None]:
    """Applies a job's variables, arguments, directory and stdin for the duration of its task."""
    previous, directory = {name: os.environ.get(name) for name in request["env"]}, os.getcwd()
    try:
        # Every task has the same `identity` variables, so they need not be restored.
        for name, text in {**request["env"], **request["identity"]}.items():
            os.environ[name] = text
        sys.argv[1:] = request["args"]
        if request["workspace"]:
            os.chdir(request["workspace"])
        if request["stdin"]:
            _open_stdin(request["stdin"])
        yield
    finally:
        for name, value in previous.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value
        if request["stdin"]:
            _open_stdin(os.devnull)
        os.chdir(directory)


def _parse(app: App, payload: str) -> tuple[str, list[Any], dict[str, Any]]:
    try:
        call = json.loads(payload)
        name, args, kwargs = call.pop("task"), call.pop("args", []), call.pop("kwargs", {})
        if call or (type(name), type(args), type(kwargs)) != (str, list, dict):
            raise ValueError
    except (ValueError, TypeError, KeyError, AttributeError):
        raise JobFailed('a task\'s payload must be {"task": NAME, "args": […], "kwargs": {…}}') from None
    if name not in app.tasks:
        raise JobFailed(f"unknown task {name!r}; this worker has {', '.join(sorted(app.tasks))}")
    return name, args, kwargs


def _run(app: App, request: Mapping[str, Any], loop: asyncio.AbstractEventLoop) -> _outcome.Outcome:
    pid = os.getpid()
    try:
        name, args, kwargs = _parse(app, request["payload"])
        with _surroundings(request):
            value = app.tasks[name].function(*args, **kwargs)
            if inspect.isawaitable(value):
                value = loop.run_until_complete(value)
        if os.getpid() != pid:
            sys.exit()
        return {"success": _task_json.encode(value, f"the result of {name}")}
    except BaseException as error:
        if os.getpid() != pid:
            _exit_child(error)
        if isinstance(error, SystemExit) and _outcome.exit_status(error) == 0:
            return {"success": "null"}
        traceback.print_exception(type(error), error, error.__traceback__ and error.__traceback__.tb_next)
        return _outcome.failure(error, sys.stderr.write)


def main() -> None:
    settings = json.loads(sys.argv.pop())
    _die_with_worker(settings["lifeline"])
    channel = socket.socket(fileno=settings["channel"])
    channel.set_inheritable(False)
    # One loop serves all tasks, so that they can share connection pools.
    loop, meter = asyncio.new_event_loop(), _Meter()
    asyncio.set_event_loop(loop)
    app = load_app(settings["target"])
    app.client_options.update(settings["client_options"])
    logging.basicConfig(level=settings["log_level"], format=LOG_FORMAT)  # Unless the app has configured logging.
    meter.start()
    channel.sendall(json.dumps(meter.stop()).encode() + b"\n")
    for line in channel.makefile("rb"):
        meter.start()
        outcome = _run(app, json.loads(line.decode()), loop)
        channel.sendall(json.dumps({**outcome, **meter.stop()}).encode() + b"\n")
