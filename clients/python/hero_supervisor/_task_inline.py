"""Runs attempts in the process of a test."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import os
import sys
import threading
from collections.abc import Awaitable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Optional

from ._outcome import Outcome
from ._task_call import Call, run_start_hooks
from ._task_lease import request_for
from ._task_leftovers import cancel_abandoned
from .errors import Unsupported
from .tasks import App
from .types import Job, write_time

#: A runner's default.
DEFAULT_MAX_ATTEMPTS = 3
WORKER = "test"
_CLEANUP_SECONDS = 5


class InlineWorker:
    def __init__(self) -> None:
        #: Tasks do not see the context variables that the code under test sets later.
        self._context = contextvars.copy_context()
        self._started: dict[App, contextvars.Context] = {}
        self._starting = threading.RLock()
        self._loop, self._loop_in_use = asyncio.new_event_loop(), threading.Lock()
        #: For each variable, its own value and then those of the running tasks, which can end in any order.
        self._values: dict[str, list[Optional[str]]] = {}
        self._changing = threading.Lock()

    def close(self) -> None:
        self._loop.close()

    def run(
        self, app: App, job: Job, attempt: int, secrets: Mapping[str, str], loop: Optional[asyncio.AbstractEventLoop]
    ) -> tuple[Outcome, Optional[BaseException]]:
        """:param loop: the test's event loop, if it is running in another thread."""
        for option in "args", "stdin", "inputs", "input_from", "artifacts":
            if getattr(job, option):
                raise Unsupported(f"a task with the option {option} can be recorded, but runs only on a worker")
        variables = dict(job.env_vars)
        for variable, secret in (job.secret_env or {}).items():
            if secret not in secrets:
                raise LookupError(f"the task needs the secret {secret!r}; add it to the test mode's secrets")
            variables[variable] = secrets[secret]
        resolve = functools.partial(self._resolve, loop)
        with self._starting:
            if app not in self._started:
                self._started[app] = self._context.copy()
                self._started[app].run(run_start_hooks, app, resolve)
        fields = {**job.to_json(), "env_vars": variables, "created_at": write_time(job.created_at) or ""}
        item = {"job": fields, "attempt": attempt, "max_attempts": job.max_attempts or DEFAULT_MAX_ATTEMPTS}
        request = {**request_for(item, WORKER), "traceparent": job.traceparent}
        call = Call(app, request, resolve)
        try:
            with self._environment({**variables, **request["identity"]}):
                return self._started[app].copy().run(call.run), None
        except (Exception, SystemExit) as error:
            return call.failure(error), error

    @contextlib.contextmanager
    def _environment(self, variables: Mapping[str, str]) -> Iterator[None]:
        with self._changing:
            for name, value in variables.items():
                self._values.setdefault(name, [os.environ.get(name)]).append(value)
                os.environ[name] = value
        try:
            yield
        finally:
            with self._changing:
                for name, value in variables.items():
                    self._withdraw(name, value)

    def _withdraw(self, name: str, value: str) -> None:
        values = self._values[name]
        del values[-1 - values[::-1].index(value)]
        if values[-1] is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = values[-1]
        if len(values) == 1:
            del self._values[name]

    def _resolve(self, loop: Optional[asyncio.AbstractEventLoop], awaitable: Awaitable[Any]) -> Any:
        async def wait() -> Any:
            return await awaitable

        if loop:
            return asyncio.run_coroutine_threadsafe(wait(), loop).result()
        if not asyncio._get_running_loop():
            if "django.db" in sys.modules:
                # Queries return to this thread, whose connection has the test's transaction.
                return sys.modules["asgiref.sync"].async_to_sync(wait)()
            if self._loop_in_use.acquire(blocking=False):
                try:
                    return self._loop.run_until_complete(wait())
                finally:
                    cancel_abandoned(self._loop, _CLEANUP_SECONDS)
                    self._loop_in_use.release()
        context = contextvars.copy_context()
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(lambda: context.run(asyncio.run, wait())).result()
