"""One attempt of a task, from its payload to its outcome. Workers and the test modes share it.

An outcome has the parameters of `work.finish`.
"""

from __future__ import annotations

import contextlib
import inspect
import json
import os
import sys
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Optional

from . import _outcome, _task_json
from ._execution import _exit_child
from ._outcome import Outcome
from ._task_names import qualified_name
from .errors import JobFailed
from .task_context import CURRENT, Resolver, Retry, TaskContext
from .task_options import RETRY_STATUS, RETRY_VARIABLE, lacks_retry_on
from .tasks import App, Task
from .types import Job


def make_request(job: Job, attempt: int, worker: str) -> dict[str, Any]:
    """Returns what a `Call` needs to know of a job, as JSON."""
    own = {"HERO_JOB_ID": job.id, "HERO_RUNNER": job.runner, "HERO_ATTEMPT": str(attempt)}
    return {
        "payload": job.payload,
        "env": job.env_vars,
        "identity": {**own, "HERO_CALLER_ID": job.caller_id, "HERO_CONTEXT_ID": job.context_id},
        "worker": worker,
        "created_at": job.created_at and job.created_at.isoformat(),
        "traceparent": job.traceparent,
    }


def run_start_hooks(app: App, resolve: Resolver) -> None:
    for hook in app._start_hooks:
        if inspect.isawaitable(value := hook()):
            resolve(value)


class Call:
    def __init__(self, app: App, request: Mapping[str, Any], resolve: Resolver) -> None:
        self._app, self._request, self._resolve = app, request, resolve
        self.name = "(unnamed)"
        self.task: Optional[Task[Any, Any, Any]] = None
        self.is_unknown = False
        self.context: Optional[TaskContext] = None

    def run(self) -> Outcome:
        """Sets `current_task`, so it needs a `contextvars` context of its own. Pass what it raises to `failure`."""
        context = self.context = self._parse()
        try:
            self.task = task = self._app._find(self.name)
        except Exception as error:  # During a deployment, a new module may not fit those that are already loaded.
            self.is_unknown = True
            raise JobFailed(f"unknown task {self.name!r}; this worker cannot import it: {error!r}") from error
        if not task:
            self.is_unknown = True
            raise JobFailed(f"unknown task {self.name!r}; this worker has {', '.join(sorted(self._app.tasks))}")
        CURRENT.set(context)
        if not self._app._task_hooks:
            return {"success": self._encode(task, context, self._invoke(task, context))}
        text = "null"  # If a hook suppresses an exception.
        with contextlib.ExitStack() as hooks:
            for hook in self._app._task_hooks:
                hooks.enter_context(hook(context))
            text = self._encode(task, context, self._invoke(task, context))
        return {"success": text}

    def failure(self, error: BaseException) -> Outcome:
        outcome = _outcome.failure(error, sys.stderr.write)
        if self.context and self.context._has_bad_result:
            return {**outcome, "retry": False}
        classes = self._request["env"].get(RETRY_VARIABLE)
        if isinstance(error, Retry):
            advice = {"retry": True} if error.after is None else {"retry_after_seconds": error.after}
            return {**outcome, "exit_status": RETRY_STATUS, **advice}
        if classes and set(classes.split(",")).intersection(map(qualified_name, type(error).__mro__)):
            outcome["exit_status"] = RETRY_STATUS
        # The runner's policy is unknown here. If it retries, a later attempt's outcome replaces this one.
        is_first = self._request["identity"]["HERO_ATTEMPT"] == "1"
        if self.task and is_first and (classes == "" or classes is None and lacks_retry_on(self.task._options)):
            outcome["error"] += ' (a retry needs retry_on as well as max_attempts, such as retry_on=["failed"])'
        return outcome

    def _parse(self) -> TaskContext:
        request, identity = self._request, self._request["identity"]
        try:
            call = json.loads(request["payload"])
            name, args, kwargs = call.pop("task"), call.pop("args", []), call.pop("kwargs", {})
            if call or (type(name), type(args), type(kwargs)) != (str, list, dict):
                raise ValueError
        except (ValueError, TypeError, KeyError, AttributeError):
            raise JobFailed('a task\'s payload must be {"task": NAME, "args": […], "kwargs": {…}}') from None
        self.name = name
        return TaskContext(
            id=identity["HERO_JOB_ID"],
            name=name,
            attempt=int(identity["HERO_ATTEMPT"]),
            runner=identity["HERO_RUNNER"],
            caller_id=identity["HERO_CALLER_ID"],
            context_id=identity["HERO_CONTEXT_ID"],
            worker=request["worker"],
            created_at=request["created_at"] and datetime.fromisoformat(request["created_at"]),
            traceparent=request["traceparent"],
            args=args,
            kwargs=kwargs,
            _resolve=self._resolve,
        )

    def _invoke(self, task: Task[Any, Any, Any], context: TaskContext) -> Any:
        args, kwargs, pid = context.args, context.kwargs, os.getpid()
        if task._hints:
            args, kwargs = task._hints.load_call(args, kwargs)
        try:
            value = task.function(*args, **kwargs)
            if inspect.isawaitable(value):
                value = self._resolve(value)
            if os.getpid() != pid:
                sys.exit()
            return value
        except BaseException as error:
            if os.getpid() != pid:
                _exit_child(error)
            if isinstance(error, SystemExit) and _outcome.exit_status(error) == 0:
                return None
            raise

    def _encode(self, task: Task[Any, Any, Any], context: TaskContext, value: Any) -> str:
        try:
            plain = task._hints.dump_result(value) if task._hints else value
            return _task_json.encode(plain, f"the result of {self.name}")
        except Exception:
            context._has_bad_result = True
            raise
