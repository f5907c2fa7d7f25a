"""One attempt of a task, from its payload to its outcome. Workers and the test modes share it.

An outcome has the parameters of `work.finish`.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import inspect
import json
import os
import sys
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Optional

from . import _outcome, _second_job, _task_failures, _task_json, _task_logging, _task_secrets, _task_tracing
from ._exception_groups import members
from ._execution import _exit_child
from ._outcome import Outcome
from ._task_names import qualified_name
from ._task_schedules import EXPIRY_VARIABLE, scheduled_time
from .errors import JobFailed
from .task_context import CURRENT, Resolver, Retry, TaskContext, TaskFailure
from .task_options import RETRY_STATUS, RETRY_VARIABLE, lacks_retry_on
from .tasks import App, Task

_NO_HOOKS = contextlib.nullcontext()


def run_start_hooks(app: App, resolve: Resolver) -> None:
    for hook in app._start_hooks:
        if inspect.isawaitable(value := hook()):
            resolve(value)


def _drop_tracebacks(error: BaseException) -> None:
    """Futures and frames that hold an exception form cycles, which keep a task's locals until a full collection."""
    pending: list[Any] = [error]
    seen = set()
    while pending:
        if isinstance(one := pending.pop(), BaseException) and id(one) not in seen:
            seen.add(id(one))
            BaseException.with_traceback(one, None)  # A frozen dataclass would refuse an assignment.
            pending += [one.__cause__, one.__context__, *members(one)]


class Call:
    def __init__(self, app: App, request: Mapping[str, Any], resolve: Resolver) -> None:
        self._app, self._request, self._resolve = app, request, resolve
        self.name = "(unnamed)"
        self.task: Optional[Task[Any, Any, Any]] = None
        self.is_unknown = self._is_expired = False
        #: The call whose failure this one handles, if it is a dependent.
        self._failed_id: Optional[str] = None
        self._handled: Optional[TaskFailure] = None
        self.context: Optional[TaskContext] = None
        self._pid = os.getpid()
        if names := request.get("secret_names"):
            _task_secrets.admit(request["env"][name] for name in names)

    def run(self) -> Outcome:
        """Sets `current_task`, so it needs a `contextvars` context of its own. Pass what it raises to `failure`."""
        context = self.context = self._parse()
        text = "null"  # If there is no failure to handle, or a hook suppresses an exception.
        if self._failed_id is None or self._load_failure(context, self._failed_id):
            task = self._find_task(context)
            _task_failures.ensure_dependent(task, context, self._request["env"])
            with self._hook_stack() as hooks:
                args, kwargs = self._begin(task, context, hooks)
                try:
                    if inspect.isawaitable(value := task.function(*args, **kwargs)):
                        value = self._resolve(value)
                except BaseException as error:
                    if not self._is_clean_exit(error):
                        raise
                    value = None
                text = self._encode(task, context, value)
        return {"success": text}

    async def arun(self, resolve: Resolver) -> Outcome:
        """Like `run`, on an event loop that it must not block. `resolve` is a coroutine function."""
        context = self.context = self._parse()
        text = "null"
        if self._failed_id is None or await asyncio.to_thread(self._load_failure, context, self._failed_id):
            task = self._find_task(context)
            if _task_failures.missing_handler(task, self._request["env"]):
                await asyncio.to_thread(_task_failures.ensure_dependent, task, context, self._request["env"])
            with self._hook_stack() as hooks:
                args, kwargs = self._begin(task, context, hooks)
                try:
                    if inspect.isawaitable(value := task.function(*args, **kwargs)):
                        value = await resolve(value)
                except BaseException as error:
                    if not self._is_clean_exit(error):
                        raise
                    value = None
                text = self._encode(task, context, value)
        return {"success": text}

    def logged(self, error: BaseException, outcome: Outcome, fields: Mapping[str, Any]) -> Outcome:
        """Logs a failure with these further fields, frees its frames, and returns the outcome for the worker."""
        if self.is_unknown:
            return {**outcome, "task": self.name, "is_unknown": True}
        with contextlib.suppress(ValueError, OSError):  # The task has closed stderr.
            _task_logging.log_failure(self.name, self.context, error, fields)
        _drop_tracebacks(error)
        return {**outcome, "task": self.name}

    def _load_failure(self, context: TaskContext, job_id: str) -> bool:
        self._handled = _task_failures.failure_of(self._app, job_id)
        if self._handled:
            context.args = [dataclasses.asdict(self._handled)]
        return bool(self._handled)

    def _find_task(self, context: TaskContext) -> Task[Any, Any, Any]:
        try:
            self.task = task = self._app._find(self.name)
        except Exception as error:  # During a deployment, a new module may not fit those that are already loaded.
            self.is_unknown = True
            raise JobFailed(f"unknown task {self.name!r}; this worker cannot import it: {error!r}") from error
        if not task:
            self.is_unknown = True
            raise JobFailed(f"unknown task {self.name!r}; this worker has {', '.join(sorted(self._app.tasks))}")
        CURRENT.set(context)
        return task

    def failure(self, error: BaseException) -> Outcome:
        outcome = _outcome.failure(error, sys.stderr.write)
        if self._is_expired or self.context and self.context._has_bad_result:
            return {**outcome, "retry": False}
        classes = self._request["env"].get(RETRY_VARIABLE)
        raised = members(error)
        if requests := [one for one in raised if isinstance(one, Retry)]:
            delays = [one.after for one in requests if one.after is not None]
            advice: Outcome = {"retry_after_seconds": max(delays)} if delays else {"retry": True}
            return {**outcome, "exit_status": RETRY_STATUS, **advice}
        kinds = (qualified_name(kind) for one in raised for kind in type(one).__mro__)
        if classes and not set(classes.split(",")).isdisjoint(kinds):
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
            self._failed_id = call.pop(_second_job.PAYLOAD_KEY, None)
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
            _max_attempts=request["max_attempts"],
            scheduled_at=scheduled_time(request["env"]),
        )

    def _check_expiry(self, context: TaskContext) -> None:
        limit, waited = self._request["env"].get(EXPIRY_VARIABLE), self._request["waited"]
        if limit and context.attempt == 1 and waited > float(limit):
            self._is_expired = True
            raise JobFailed(f"expired: it waited {waited:.1f} s for its start, and start_before is {float(limit):g} s")

    def _hook_stack(self) -> contextlib.AbstractContextManager[Any]:
        """Even an empty stack is a noticeable part of a short task."""
        return contextlib.ExitStack() if self._app._task_hooks or _task_tracing.is_in_use() else _NO_HOOKS

    def _begin(self, task: Task[Any, Any, Any], context: TaskContext, hooks: Any) -> tuple[Any, Any]:
        """Enters the span and the hooks, and returns the function's arguments."""
        self._check_expiry(context)
        if hooks and _task_tracing.is_in_use():
            hooks.enter_context(_task_tracing.span(context, self._request["env"]))
        for hook in self._app._task_hooks if hooks else ():
            hooks.enter_context(hook(context))
        if self._handled:
            return [self._handled], context.kwargs
        arguments = context.args, context.kwargs
        return task._hints.load_call(self._request["payload"], arguments) if task._hints else arguments

    def _is_clean_exit(self, error: BaseException) -> bool:
        if os.getpid() != self._pid:
            _exit_child(error)
        return isinstance(error, SystemExit) and _outcome.exit_status(error) == 0

    def _encode(self, task: Task[Any, Any, Any], context: TaskContext, value: Any) -> str:
        if os.getpid() != self._pid:  # A fork has returned from the function.
            _exit_child(SystemExit())
        context.result = value
        try:
            plain = task._hints.dump_result(value) if task._hints else value
            return _task_json.encode(plain, f"the result of {self.name}")
        except Exception:
            context._has_bad_result = True
            raise
