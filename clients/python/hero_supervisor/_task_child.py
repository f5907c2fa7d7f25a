"""The process that runs tasks for a worker, which reads its stdout and stderr. `_task_channel` has their protocol."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import functools
import json
import os
import signal
import sys
import time
import warnings
from collections.abc import Iterator, Mapping
from typing import Any

from . import _django_db, _task_connection, _task_entry, _task_failures, _task_journal, _task_logging
from ._isolation import detached_forks
from ._outcome import Outcome
from ._sharing.runner import SharedRunner
from ._sharing.scope import ScopedExecutor, replace_streams, track_executors
from ._task_call import Call, run_start_hooks
from ._task_channel import Channel
from ._task_finality import Finality
from ._task_leftovers import Leftovers, is_usable
from ._task_meter import Meter
from ._task_signals import Interruption, ignore_stop_signals
from ._task_state import ProcessState
from .task_context import warn_worker
from .task_options import handler_name
from .tasks import App, load_app

#: Sentry drops events while 100 are waiting to be sent.
_SENTRY_BATCH = 50
#: The clock of a window's deadline. A task may replace `time.monotonic`, as libraries that freeze time do.
_now = functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC)


def _die_with_worker(lifeline: int) -> None:
    """Has the kernel kill this process group when the worker's end of the pipe closes, even during a call into C."""
    os.set_inheritable(lifeline, False)
    fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
    if hasattr(fcntl, "F_SETSIG"):
        fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
    fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)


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


def _describe(app: App, settings: Mapping[str, Any], start_directory: str) -> dict[str, Any]:
    return {
        "runner": app.runner,
        "tasks": sorted(app.tasks),
        "handles_failures": any(handler_name(task._options) for task in app.tasks.values()),
        "connection": _task_connection.describe(app.client_options, start_directory),
        "warnings": _django_db.pool_warnings(settings.get("async_concurrency") or 1),
    }


class _Runner:
    """Runs tasks in a process whose app has started."""

    def __init__(
        self, app: App, channel: Channel, loop: asyncio.AbstractEventLoop, settings: Mapping[str, Any]
    ) -> None:
        self._app, self._channel, self._meter, self._finality = app, channel, Meter(), Finality(app)
        self._state, self._interruption = ProcessState(loop, settings["keep_process_state"]), Interruption(loop)
        self._leftovers = Leftovers(loop, settings["stop_grace"])
        self._shared = SharedRunner(app, channel, self._state, self._finality, settings)
        self._can_share, self._settings = "stray" in settings, settings

    def serve(self) -> None:
        channel, meter = self._channel, self._meter
        names = list(filter(self._app._is_async, self._app.tasks))
        meter.start()
        channel.send({**meter.stop(), "async_tasks": names, "has_listeners": _task_logging.has_listeners()})
        while channel.wait():
            if "variables" in channel.inbox[0]:
                self._shared.serve()
                self._leftovers.keep_all()
                channel.send({**meter.stop(), "undone_after_sharing": self._state.undone})
            elif "deaths" in (request := channel.inbox.popleft()):
                self._log_deaths(request["deaths"])
                channel.send(meter.stop())
            elif "window" in request:
                meter.start()
                channel.send(self._run_window(request["window"], request["deadline"]))
            elif "cancel" not in request:
                meter.start()
                channel.send(self._run_measured(request))

    def _run_measured(self, request: Mapping[str, Any]) -> Outcome:
        start = _now()
        outcome = self._state.context().run(self._run, request)
        outcome.update(self._meter.stop(), seconds=round(_now() - start, 6))
        return outcome

    def _run_window(self, requests: list[dict[str, Any]], deadline: float) -> Outcome:
        """Returns the first outcome that is not in the journal, or says that there is none."""
        journal = _task_journal.JournalWriter(self._settings["journal"])
        max_bytes = self._settings["max_memory_per_child"] or sys.maxsize
        for request in requests[:-1]:
            outcome = self._run_measured(request)
            is_fit = "is_spent" not in outcome and outcome.get("resident_bytes", 0) <= max_bytes
            outcome["ended_at"] = _now()
            if not ("success" in outcome and is_fit and journal.write(outcome)):
                return outcome
            if _now() >= deadline:
                return {_task_journal.WINDOW_OVER: True}
        return self._run_measured(requests[-1])

    def _log_deaths(self, deaths: list[dict[str, Any]]) -> None:
        for count, death in enumerate(deaths, 1):
            fields = self._finality.fields(death["task"], death, death["outcome"])
            _task_logging.log_death(death["task"], death["identity"], death["outcome"]["error"], fields)
            if count % _SENTRY_BATCH == 0 and (sentry := sys.modules.get("sentry_sdk")):
                sentry.flush()

    def _failure_fields(self, call: Call, request: Mapping[str, Any], outcome: Outcome) -> dict[str, Any]:
        if call.is_unknown or not _task_logging.has_listeners():
            return {}
        if self._interruption.error:
            self._channel.poll()  # The cause is sent before the signal.
            outcome = {"cause": self._channel.inbox[-1].get("cancel")} if self._channel.inbox else outcome
        return self._finality.fields(call.name, request, outcome)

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
                outcome = call.failure(error)
                outcome = call.logged(error, outcome, self._failure_fields(call, request, outcome))
                if call.is_unknown:
                    return outcome
            if not interruption.error and not damage and _django_db.after_task(interruption.resolve):
                damage = "left a transaction open, which was rolled back"
        if damage:
            job_id = request["identity"]["HERO_JOB_ID"]
            warn_worker(f"task {call.name} (job {job_id}) {damage}; replacing its process")
            outcome["is_spent"] = True
        if self._state.undone:
            outcome.update(task=call.name, undone=self._state.undone)
        if self._can_share and self._app._is_async(call.name):  # Django imports some tasks on their first call.
            outcome.update(task=call.name, is_async=True)
        return outcome


def _new_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    return loop


def _loop_of_app(first: asyncio.AbstractEventLoop) -> asyncio.AbstractEventLoop:
    """Returns the loop that the import has set, or one of the kind that its policy creates, such as uvloop's."""
    # There is no current loop after `asyncio.run`, or with a new policy.
    with contextlib.suppress(RuntimeError), warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        if is_usable(loop := asyncio.get_event_loop()):
            return loop
    loop = _new_loop()
    if is_usable(first) and type(first) is type(loop):  # Objects that the import has created may be bound to it.
        loop.close()
        asyncio.set_event_loop(loop := first)
    return loop


@contextlib.contextmanager
def _reporting_failure(channel: Channel, problem: str) -> Iterator[None]:
    """The exit status would not tell the worker the cause, and a thread of the app can prevent the exit."""
    try:
        yield
    except Exception as error:
        channel.send({"start_error": f"{problem}: {type(error).__name__}: {error}".rstrip(": \n")})
        raise


def _serve(settings: Mapping[str, Any], channel: Channel, loop: asyncio.AbstractEventLoop, directory: str) -> None:
    with _reporting_failure(channel, "cannot import the app"):
        app = import_app(settings)
    if settings.get("only_describe"):
        channel.send(_describe(app, settings, directory))
        channel.wait()
        return
    with _task_logging.defaults(settings["log_level"], lambda text: channel.send({"warning": text})):
        loop = _loop_of_app(loop)
        if "stray" in settings:
            # Threads start on demand. With fewer, calls that wait in them would hold up the DNS lookups of all others.
            loop.set_default_executor(ScopedExecutor(settings["async_concurrency"] + 32, "asyncio"))
        with _reporting_failure(channel, "an on_process_start hook failed"):
            run_start_hooks(app, loop.run_until_complete)
    _Runner(app, channel, loop if is_usable(loop) else _new_loop(), settings).serve()


def main() -> None:
    ignore_stop_signals()
    settings = json.loads(sys.argv.pop())
    _die_with_worker(settings["lifeline"])
    if "journal" in settings:
        os.set_inheritable(settings["journal"], False)
    if "stray" in settings:
        os.set_inheritable(settings["stray"], False)
        replace_streams()
        track_executors()
    # One loop serves all tasks, so that they can share connection pools.
    serve = functools.partial(_serve, settings, Channel(settings["channel"]), _new_loop(), os.getcwd())
    with detached_forks():
        if entry := settings.get("entry"):
            _task_entry.run(entry, serve)
        else:
            serve()
