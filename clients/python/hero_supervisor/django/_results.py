"""Builds Django's `TaskResult` objects."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import builtins
import re
import traceback
from datetime import datetime
from typing import Any, Optional

from django.conf import settings
from django.utils import timezone

from .._task_names import qualified_name
from ..errors import NotFound, PartialResult
from ..task_results import TaskResult
from ..types import JobDetails
from . import _times
from ._api import SUCCESSFUL, Status, base

_STATUS = {"created": Status.READY, "queued": Status.READY, "running": Status.RUNNING, "completed": SUCCESSFUL}


class Result(base.TaskResult):
    """A task whose value was masked has succeeded, so only reading that value raises."""

    @property
    def return_value(self) -> Any:
        if isinstance(value := super().return_value, PartialResult):
            raise value
        return value


def new_result(task: Any, job_id: str, args: Any, kwargs: Any) -> Any:
    times = dict.fromkeys(["enqueued_at", "started_at", "last_attempted_at", "finished_at"])
    call = {"task": task, "args": args, "kwargs": kwargs, "backend": task.backend}
    return Result(id=job_id, status=Status.READY, errors=[], worker_ids=[], **call, **times)


def update(result: Any, **fields: Any) -> None:
    """Sets fields of the frozen result, as Django's own backends do."""
    for name, value in fields.items():
        if isinstance(value, datetime) and not settings.USE_TZ and timezone.is_aware(value):
            value = timezone.make_naive(value, timezone.get_default_timezone())
        object.__setattr__(result, name, value)


def fail(result: Any, error: BaseException) -> None:
    trace = "".join(traceback.format_exception(type(error), error, error.__traceback__))
    result.errors.append(base.TaskError(exception_class_path=qualified_name(type(error)), traceback=trace))
    update(result, status=Status.FAILED, finished_at=timezone.now())


def fill(result: Any, job: JobDetails, call: TaskResult[Any]) -> None:
    """Copies the state of a job."""
    failed = [attempt for attempt in job.attempts if attempt.outcome not in (None, "completed")]
    update(
        result,
        status=_STATUS.get(job.status or "", Status.FAILED),
        enqueued_at=_times.enqueued_at(job.id, job.created_at),
        started_at=job.attempts[0].started_at if job.attempts else job.started_at,
        last_attempted_at=job.attempts[-1].started_at if job.attempts else job.started_at,
        finished_at=job.completed_at,
        worker_ids=[attempt.worker or attempt.node for attempt in job.attempts],
        errors=[_error(attempt.reason, _stderr(call, attempt.attempt)) for attempt in failed],
    )
    if job.status == "completed":
        update(result, _return_value=_value(job, call))
    elif job.result and not failed:
        result.errors.append(_error(job.result["error"], ""))


def _value(job: JobDetails, call: TaskResult[Any]) -> Any:
    if job.result and not (job.masked or {}).get("result"):
        return call._decode(job.result["success"])
    try:
        return call.result()
    except PartialResult as error:
        return error


def _stderr(call: TaskResult[Any], attempt: int) -> str:
    try:
        return call.logs("stderr", attempt=attempt)
    except NotFound:
        return ""


def _error(reason: Optional[str], stderr: str) -> Any:
    """A job keeps only the last lines of a traceback, which begin with the class. Other failures are `JobFailed`."""
    match = re.search(r"^([^\W\d][\w.<>]*)(:| \(|$)", reason or "", re.MULTILINE)
    path = match[1] if match else ""
    if "." not in path:
        path = f"builtins.{path}" if hasattr(builtins, path) else "hero_supervisor.errors.JobFailed"
    start = stderr.find("Traceback (most recent call last):")
    return base.TaskError(exception_class_path=path, traceback=stderr[start:] if start >= 0 else reason or "")
