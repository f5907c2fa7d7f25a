"""Runs or records tasks in unit tests, without a node or a worker.

Arguments and results are encoded as they are for a worker. Delays, timeouts, priorities, limits and unique keys are
recorded, but have no effect.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import traceback
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, Callable, Optional

from . import _task_failures
from ._outcome import Outcome, is_retryable
from ._task_inline import DEFAULT_MAX_ATTEMPTS, WORKER, InlineWorker
from .errors import JobFailed, Unsupported, rpc_error
from .task_results import TaskGroup, TaskResult
from .tasks import App, Task, _test_modes
from .types import ENDED, Attempt, Job, JobDetails, LocalPath, Status

__all__ = ["RecordedCall", "TaskQueue", "eager", "recording"]


@contextlib.contextmanager
def eager(*apps: App, propagate: bool = False, secrets: Optional[Mapping[str, str]] = None) -> Iterator[TaskQueue]:
    """Runs each call when it is submitted, from any thread.

    :param apps: defaults to all.
    :param propagate: whether `submit` raises the exception of a task that fails.
    :param secrets: the values for `secret_env`, by the secret's name.
    """
    yield from _activate(apps, TaskQueue(True, propagate, secrets))


@contextlib.contextmanager
def recording(*apps: App, propagate: bool = False, secrets: Optional[Mapping[str, str]] = None) -> Iterator[TaskQueue]:
    """Keeps calls queued until `TaskQueue.run`. The parameters are those of `eager`."""
    yield from _activate(apps, TaskQueue(False, propagate, secrets))


def _activate(apps: Sequence[App], queue: TaskQueue) -> Iterator[TaskQueue]:
    _test_modes.append((apps, queue))
    try:
        yield queue
    finally:
        _test_modes.remove((apps, queue))
        queue._worker.close()


class RecordedCall:
    """A submitted call. `args` and `kwargs` are what the function receives, and `job` has the options."""

    def __init__(self, task: Task[Any, Any, Any], job: Job) -> None:
        self.id, self.name, self._app = job.id, task.name, task.app
        self.job = dataclasses.replace(job, created_at=_now())
        call = json.loads(job.payload)
        self.args, self.kwargs = call.get("args", []), call.get("kwargs", {})
        if task._hints:
            self.args, self.kwargs = task._hints.load_call(job.payload, (self.args, self.kwargs))
        self.status: Status = "queued"
        self.attempts: list[Attempt] = []
        #: What each attempt raised.
        self._errors: list[Optional[BaseException]] = []
        self._result: dict[str, str] = {}
        self._cause: Optional[str] = None
        #: The `on_final_failure` task and its job, which is recorded only if this call fails.
        self._handling: Optional[tuple[Task[Any, Any, Any], Job]] = None

    def __repr__(self) -> str:
        return f"<RecordedCall {self.name} {self.args} {self.kwargs} {self.status}>"

    @property
    def exception(self) -> Optional[BaseException]:
        """What the last attempt raised."""
        return self._errors[-1] if self._errors else None

    def _end(self, outcome: Outcome) -> None:
        self.status, key = ("completed", "success") if "success" in outcome else ("failed", "error")
        self._result = {key: outcome[key]}
        if key == "error":
            self._cause = outcome.get("cause", "exit" if "exit_status" in outcome else "error")

    def _should_retry(self, outcome: Outcome) -> bool:
        has_attempts = len(self.attempts) < (self.job.max_attempts or DEFAULT_MAX_ATTEMPTS)
        return has_attempts and is_retryable(outcome, self.job.retry_on or ())


class TaskQueue:
    """The calls of one test. `propagate` and `secrets` can be changed at any time."""

    def __init__(self, is_eager: bool, propagate: bool, secrets: Optional[Mapping[str, str]]) -> None:
        self._is_eager, self.propagate, self.secrets = is_eager, propagate, dict(secrets or {})
        self._calls: dict[str, RecordedCall] = {}
        self._queued: dict[str, RecordedCall] = {}
        self._worker = InlineWorker()
        #: What `App.set_schedule` would send to a node, by name. These schedules never fire.
        self.schedules: dict[str, Mapping[str, Any]] = {}

    @property
    def calls(self) -> list[RecordedCall]:
        """All calls, in the order of submission."""
        return list(self._calls.values())

    def calls_of(self, task: Any) -> list[RecordedCall]:
        """Returns the calls of an app's task, or of one of Django's."""
        return [call for call in self.calls if call.name == getattr(task, "module_path", task.name)]

    def run(self) -> None:
        """Runs the queued calls, and those that they submit."""
        self._drain(None)

    async def arun(self) -> None:
        """Like `run`, with `async` tasks on the current event loop."""
        await _in_thread(self._drain)

    def _submit(self, task: Task[Any, Any, Any], jobs: list[Job]) -> None:
        for job in jobs:
            if self._record(task, job) and self._is_eager:
                self._start(self._calls[job.id], None)

    async def _asubmit(self, task: Task[Any, Any, Any], jobs: list[Job]) -> None:
        for job in jobs:
            if self._record(task, job) and self._is_eager:
                await _in_thread(self._start, self._calls[job.id])

    def _handle(self, job_id: str) -> TaskResult[Any]:
        return _Result(self._calls, job_id)

    def _group(self, context_id: str, calls: list[TaskResult[Any]]) -> TaskGroup[Any]:
        return _Group(context_id, calls)

    def _set_schedule(self, definition: Mapping[str, Any]) -> None:
        self.schedules[definition["name"]] = definition

    def _delete_schedule(self, name: str) -> bool:
        return self.schedules.pop(name, None) is not None

    def _record(self, task: Task[Any, Any, Any], job: Job) -> bool:
        """Returns whether the job is new."""
        if earlier := self._calls.get(job.id):
            if (earlier.job.runner, earlier.job.payload) != (job.runner, job.payload):
                raise rpc_error(-32004, f"job {job.id}: a different job has this ID")
            return False
        job, handling = _task_failures.split(task, job)
        self._calls[job.id] = RecordedCall(task, job)
        self._calls[job.id]._handling = handling
        if not self._is_eager:
            self._queued[job.id] = self._calls[job.id]
        return True

    def _start(self, call: RecordedCall, loop: Optional[asyncio.AbstractEventLoop]) -> None:
        if self._is_ready(call):
            self._execute(call, loop)
        else:
            self._queued[call.id] = call
        self._drain(loop)

    def _drain(self, loop: Optional[asyncio.AbstractEventLoop]) -> None:
        while ready := [call for call in list(self._queued.values()) if self._is_ready(call)]:
            for call in ready:
                if self._queued.pop(call.id, None):
                    self._execute(call, loop)

    def _is_ready(self, call: RecordedCall) -> bool:
        states = ("completed",) if call.job.on_failure == "wait" else ENDED
        return all(name in self._calls and self._calls[name].status in states for name in call.job.after or ())

    def _execute(self, call: RecordedCall, loop: Optional[asyncio.AbstractEventLoop]) -> None:
        if call.status == "queued":  # It may have been stopped.
            self._make_attempts(call, loop)
        if call.status == "failed" and call._handling:
            handling = self._calls[call._handling[1].id] = RecordedCall(*call._handling)
            handling.args = [_task_failures.failure_of(call._app, call.id)]
            self._execute(handling, loop)
        if self.propagate and call.exception is not None:
            raise call.exception

    def _make_attempts(self, call: RecordedCall, loop: Optional[asyncio.AbstractEventLoop]) -> None:
        for name in call.job.after or ():
            if self._calls[name].status != "completed" and call.job.on_failure != "run":
                reason = f"job {name}, after which it was to run, did not complete"
                return call._end({"error": reason, "cause": "dependency"})
        call.status = "running"
        while call.status == "running":
            number, started = len(call.attempts) + 1, _now()
            outcome, error = self._worker.run(call._app, call.job, number, self.secrets, loop)
            status = "completed" if error is None else "failed"
            call.attempts.append(Attempt(number, WORKER, started, _now(), status, outcome.get("error"), WORKER))
            call._errors.append(error)
            if not call._should_retry(outcome):
                call._end(outcome)


class _Result(TaskResult[Any]):
    def __init__(self, calls: Mapping[str, RecordedCall], job_id: str) -> None:
        self._calls, self.id = calls, job_id

    @property
    def _call(self) -> RecordedCall:
        if self.id not in self._calls:
            raise rpc_error(-32002, f"job {self.id} was not submitted in this test")
        return self._calls[self.id]

    def result(self, timeout: Optional[float] = None, *, allow_partial: bool = False) -> Any:
        if not self.done():
            raise rpc_error(-32011, f"job {self.id} is {self.status()}; call run() on the test's queue first")
        if "error" in self._call._result:
            raise JobFailed(self._call._result["error"], job_id=self.id) from self._call.exception
        return self._decode(self._call._result["success"])

    async def aresult(self, timeout: Optional[float] = None, *, allow_partial: bool = False) -> Any:
        return self.result()

    def details(self) -> JobDetails:
        call, attempts = self._call, tuple(self._call.attempts)
        return dataclasses.replace(
            JobDetails.read(call.job.to_json()),
            status=call.status,
            result=call._result or None,
            cause=call._cause,
            attempt=len(attempts),
            attempts=attempts,
            created_at=call.job.created_at,
            started_at=attempts[-1].started_at if attempts else None,
            completed_at=attempts[-1].ended_at if attempts and self.done() else None,
        )

    def status(self) -> Status:
        return self._call.status

    def done(self) -> bool:
        return self.status() in ENDED

    def stop(self) -> None:
        if self.status() == "queued":
            self._call._end({"error": "stopped", "cause": "stopped"})

    def logs(self, stream: str = "stdout", *, attempt: Optional[int] = None) -> str:
        if stream != "stderr":
            raise Unsupported("in a test mode, tasks print to the test's own stdout; capture that instead")
        error = self._call._errors[attempt - 1] if attempt else self._call.exception
        return "" if error is None else "".join(traceback.format_exception(type(error), error, error.__traceback__))

    def download_artifacts(self, directory: LocalPath = ".", *, force: bool = False) -> list[Path]:
        raise Unsupported("artifacts need a node and a worker")


class _Group(TaskGroup[Any]):
    def __init__(self, context_id: str, calls: list[TaskResult[Any]]) -> None:
        self.context_id, self.calls = context_id, calls

    def _completed(self, window: list[TaskResult[Any]], seconds: int) -> dict[str, str]:
        return {}


async def _in_thread(function: Callable[..., None], *arguments: Any) -> None:
    """Passes the running loop as the last argument. Nested submissions could exhaust a shared pool of threads."""
    loop, thread = asyncio.get_running_loop(), ThreadPoolExecutor(1)
    try:
        await loop.run_in_executor(thread, lambda: function(*arguments, loop))
    finally:
        thread.shutdown(wait=False)


def _now() -> datetime:
    return datetime.now(timezone.utc)
