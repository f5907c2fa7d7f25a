"""`on_final_failure`: a job that waits for a call, and runs the named task only if that call has failed.

The caller submits the two jobs together. For any other call, such as a schedule's, the worker adds the second job.
"""

from __future__ import annotations

import dataclasses
import json
import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Optional, Union

from . import _rpc, _second_job, _task_json, _task_reused_ids
from .errors import Conflict, HeroError, JobFailed, Unauthorized
from .task_context import TaskContext, TaskFailure, warn_worker
from .task_options import HANDLER_VARIABLE, handler_name, job_fields
from .types import Job

if TYPE_CHECKING:
    from .tasks import App, Task

KEY_ADVICE = "on_final_failure needs a worker whose key has the user scope for the runners of both tasks"

#: The handler's options that would delay or refuse a dependent, or be shared by all of them.
_IGNORED = ("run_at", "start_before", "unique")
_PAUSE_SECONDS = 1


def find_handler(task: Task[Any, Any, Any], name: str) -> Optional[Task[Any, Any, Any]]:
    given = task._options.get("on_final_failure")
    if not (found := task.app._find(name)):
        return None
    return given if getattr(given, "name", None) == name else found  # The given one may have other options.


def dependent(
    task: Task[Any, Any, Any], name: str, call: Union[Job, TaskContext], priority: Optional[int]
) -> tuple[Task[Any, Any, Any], Job]:
    """Returns the handler and its job, which takes the call's priority unless the handler has its own."""
    if not (handler := find_handler(task, name)):
        raise ValueError(f"the on_final_failure of {task.name} is {name!r}, but there is no such task")
    options = {key: value for key, value in handler._options.items() if key not in _IGNORED}
    options.update(id=_second_job.id_for(call.id), after=[call.id], on_failure="run", on_final_failure=None)
    options.update(caller_id=call.caller_id, traceparent=call.traceparent)
    if options.get("priority") is None:
        options["priority"] = priority or None
    payload = _task_json.encode({"task": name, _second_job.PAYLOAD_KEY: call.id}, "the job's ID")
    return handler, Job(payload=payload, executor=_task_json.EXECUTOR, **job_fields(options))


def split(task: Task[Any, Any, Any], job: Job) -> tuple[Job, Optional[tuple[Task[Any, Any, Any], Job]]]:
    """Returns the job to submit, and the result of `dependent` if it needs one."""
    if not (name := job.env_vars.get(HANDLER_VARIABLE)):
        return job, None
    call = dataclasses.replace(job, env_vars={**job.env_vars, HANDLER_VARIABLE: ""})
    return call, dependent(task, name, job, job.priority)


def missing_handler(task: Task[Any, Any, Any], variables: Mapping[str, str]) -> str:
    """Returns the name of the handler whose job the caller has not submitted, if any."""
    return variables.get(HANDLER_VARIABLE, handler_name(task._options))


def ensure_dependent(task: Task[Any, Any, Any], context: TaskContext, variables: Mapping[str, str]) -> None:
    """Submits the dependent of a call that is about to run, unless its caller has."""
    if not (name := missing_handler(task, variables)):
        return
    try:
        # A leased job does not have its priority.
        details = task.app.client._calls.try_once("job.get", {"job_id": context.id}) or {}
        handler, job = dependent(task, name, context, details.get("priority"))
        if context.created_at:
            _task_reused_ids.clear_before_attempt(task.app.client, context.id, context.created_at)
        task.app._destination()._submit(handler, [job])
    except Conflict:
        pass  # An earlier attempt has submitted it, with the options of another deployment.
    except (HeroError, ValueError) as error:
        warn_worker(f"{name} will not run if job {context.id} fails: {_with_advice(error)}")


def _with_advice(error: Exception) -> str:
    return f"{error}; {KEY_ADVICE}" if isinstance(error, Unauthorized) else str(error)


def failure_of(app: App, job_id: str) -> Optional[TaskFailure]:
    """Returns how a call has failed, or `None` if it has completed. Waits while its node is unavailable."""
    while True:
        try:
            job = app.get(job_id).details()
            break
        except HeroError as error:
            if not _rpc.can_fail_over(error, True):
                raise JobFailed(f"cannot read the outcome of job {job_id}: {_with_advice(error)}") from None
        time.sleep(_PAUSE_SECONDS)
    if job.status == "completed":
        return None
    # A manual retry may have queued the job again, and cleared its result.
    ended = [attempt for attempt in job.attempts if attempt.outcome]
    text = (job.result or {}).get("error") or (ended and ended[-1].reason) or ""
    cause = job.cause or (ended[-1].cause if ended else None)
    call = json.loads(job.payload or "{}")
    arguments = call.get("args", []), call.get("kwargs", {})
    return TaskFailure(job.id, call.get("task", ""), *arguments, error=text, cause=cause, attempts=job.attempt or 0)
