"""The process that runs tasks for a worker, one at a time.

It reads a line of JSON for each task from a socket, and responds with a line for its outcome. Its first line says that
the app is imported, and a line with `warning` is for the worker's log. The worker reads its stdout and stderr.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import functools
import json
import os
import resource
import signal
import socket
import sys
import threading
from collections.abc import Mapping
from typing import Any

from . import _django_db, _task_connection, _task_entry, _task_failures, _task_logging
from ._isolation import detached_forks
from ._outcome import Outcome
from ._task_call import Call, run_start_hooks
from ._task_leftovers import Leftovers, is_usable
from ._task_signals import Interruption, ignore_stop_signals
from ._task_state import ProcessState
from .task_context import warn_worker
from .task_options import handler_name
from .tasks import App, load_app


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
            status = os.pread(self._status, 65536, 0)
            own_kib = int(status.partition(b"VmHWM:")[2].split(None, 1)[0])
            usage["resident_bytes"] = 1024 * int(status.partition(b"VmRSS:")[2].split(None, 1)[0])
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


class _Channel:
    def __init__(self, descriptor: int) -> None:
        self._socket = socket.socket(fileno=descriptor)
        self._socket.setblocking(True)
        self._socket.set_inheritable(False)
        self._sending = threading.Lock()
        self.lines = self._socket.makefile("rb")

    def send(self, message: Mapping[str, Any]) -> None:
        with self._sending:
            self._socket.sendall(json.dumps(message).encode() + b"\n")


def import_app(settings: Mapping[str, Any]) -> App:
    if "backend" in settings:
        from .django import load_project

        app = load_project(settings["target"], settings["backend"])
    else:
        app = load_app(settings["target"])
    app.client_options.update(settings["client_options"])
    for task in list(app.tasks.values()):
        if (name := handler_name(task._options)) and not _task_failures.find_handler(task, name):
            sys.exit(f"error: the on_final_failure of {task.name} is {name!r}, but there is no such task")
    return app


def _describe(app: App, start_directory: str) -> dict[str, Any]:
    return {
        "runner": app.runner,
        "tasks": sorted(app.tasks),
        "handles_failures": any(handler_name(task._options) for task in app.tasks.values()),
        "connection": _task_connection.describe(app.client_options, start_directory),
    }


class _Runner:
    """Runs tasks in a process whose app has started."""

    def __init__(self, app: App, loop: asyncio.AbstractEventLoop, settings: Mapping[str, Any]) -> None:
        self._app = app
        self._state, self._interruption = ProcessState(loop, settings["keep_process_state"]), Interruption(loop)
        self._leftovers = Leftovers(loop, settings["stop_grace"])

    def run(self, request: Mapping[str, Any]) -> Outcome:
        return self._state.context().run(self._run, request)

    def _run(self, request: Mapping[str, Any]) -> Outcome:
        interruption, damage = self._interruption, None
        call, outcome = Call(self._app, request, interruption.resolve), {}
        with _task_logging.error_scope():
            try:
                with self._state.applied(request):
                    try:
                        with interruption:
                            _django_db.before_task(interruption.resolve)
                            outcome = call.run()
                    finally:
                        if not interruption.error:
                            damage = self._leftovers.clear(has_failed=not outcome)
                if interruption.error:
                    raise interruption.error  # The task has caught it.
            except BaseException as error:
                outcome = {**call.failure(error), "task": call.name}
                if call.is_unknown:
                    return {**outcome, "is_unknown": True}
                with contextlib.suppress(ValueError, OSError):  # The task has closed stderr.
                    _task_logging.log_failure(call.name, call.context, error)
            if not interruption.error and not damage and _django_db.after_task(interruption.resolve):
                damage = "left a transaction open, which was rolled back"
        if damage:
            job_id = request["identity"]["HERO_JOB_ID"]
            warn_worker(f"task {call.name} (job {job_id}) {damage}; replacing its process")
            outcome["is_spent"] = True
        if self._state.undone:
            outcome.update(task=call.name, undone=self._state.undone)
        return outcome


def _new_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    return loop


def _serve(settings: Mapping[str, Any], channel: _Channel, loop: asyncio.AbstractEventLoop, directory: str) -> None:
    app, meter = import_app(settings), _Meter()
    if settings.get("only_describe"):
        channel.send(_describe(app, directory))
        channel.lines.read()
        return
    with _task_logging.defaults(settings["log_level"], lambda text: channel.send({"warning": text})):
        loop = loop if is_usable(loop) else _new_loop()
        run_start_hooks(app, loop.run_until_complete)
    runner = _Runner(app, loop if is_usable(loop) else _new_loop(), settings)
    meter.start()
    channel.send(meter.stop())
    for line in channel.lines:
        meter.start()
        outcome = runner.run(json.loads(line.decode()))
        channel.send({**outcome, **meter.stop()})


def main() -> None:
    ignore_stop_signals()
    settings = json.loads(sys.argv.pop())
    _die_with_worker(settings["lifeline"])
    # One loop serves all tasks, so that they can share connection pools.
    serve = functools.partial(_serve, settings, _Channel(settings["channel"]), _new_loop(), os.getcwd())
    with detached_forks():
        if entry := settings.get("entry"):
            _task_entry.run(entry, serve)
        else:
            serve()
