"""A backend for Django's tasks API."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping, Sequence
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone

from ..errors import InvalidParams, NotFound
from . import _times
from ._api import BaseTaskBackend, TaskResultDoesNotExist, signals, task_backends
from ._app import APP_OPTIONS, DjangoApp
from ._definition import Task
from ._results import fail, fill, new_result, update

_OPTIONS = ("runner", "on_commit", "defaults", "tasks", "imports", *APP_OPTIONS)

#: Django creates a backend for each thread or request. Those with equal settings share tasks, hooks and connections.
_apps: dict[str, DjangoApp] = {}


class HeroBackend(BaseTaskBackend):
    """Queues Django's tasks as jobs, with a runner for each queue."""

    task_class = Task
    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        key = repr((alias, self.options))
        try:
            if unknown := sorted(set(self.options).difference(_OPTIONS)):
                raise TypeError(f"unknown option {unknown[0]!r}; expected one of {', '.join(_OPTIONS)}")
            self.app: DjangoApp = _apps.get(key) or _apps.setdefault(key, DjangoApp(alias, self.options))
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]['OPTIONS']: {error}") from None

    def validate_task(self, task: Any) -> None:
        """Django calls this when a task is defined, which is how a worker learns of it."""
        super().validate_task(task)
        self.app.adopt(task)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        self.validate_task(task)
        own, job = self.app._prepare(task, args, kwargs)
        if not own._options.get("id"):
            job = dataclasses.replace(job, id=_times.new_id())
        result = new_result(task, job.id, args, kwargs)

        def submitted() -> None:
            update(result, enqueued_at=_times.enqueued_at(job.id, timezone.now()))
            signals.task_enqueued.send(type(self), task_result=result)

        def refused(error: Exception) -> None:
            if not result.enqueued_at:  # Otherwise a receiver of the signal has raised it.
                fail(result, error)

        if self.options.get("on_commit", True):
            own._submit_on_commit(job, submitted, refused)
        else:
            self.app._destination()._submit(own, [job])
            submitted()
        return result

    def get_result(self, result_id: str) -> Any:
        call = self.app.get(str(result_id))
        try:
            job = call.details()
        except (NotFound, InvalidParams):
            raise TaskResultDoesNotExist(result_id) from None
        try:
            payload = json.loads(job.payload or "")
            name = str(payload["task"])
        except (ValueError, TypeError, KeyError):
            raise TaskResultDoesNotExist(f"job {result_id} is not a task") from None
        if not (task := self.app.definition(name, job.runner)):
            raise TaskResultDoesNotExist(f"job {result_id} is a call of {name}, which is not one of Django's tasks")
        task = task.using(priority=job.priority or 0, run_after=_times.run_after(job))
        result = new_result(task, job.id, payload.get("args", []), payload.get("kwargs", {}))
        fill(result, job, call)
        return result


def get_backend(alias: str) -> HeroBackend:
    backend = task_backends[alias]
    if not isinstance(backend, HeroBackend):
        expected = f"{__name__}.HeroBackend"
        raise ImproperlyConfigured(f"TASKS[{alias!r}]['BACKEND'] must be {expected}, got {type(backend).__name__}")
    return backend
