"""The `App` that runs the tasks of one Django backend."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import functools
import importlib
import inspect
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Optional

from django.apps import apps
from django.utils import timezone

from .. import _task_json
from .._outcome import exit_status
from .._signatures import signature
from ..task_context import current_task, is_retry
from ..task_options import check_definition, check_options, merged
from ..tasks import App, Task
from ..types import Job
from . import _times
from ._api import PACKAGE, SUCCESSFUL, Status, base, normalize_json, signals
from ._results import fail, new_result, update

_CLIENT_OPTIONS = ("endpoint", "key", "profile", "ca_file", "tls_certificate", "tls_key", "patience")
APP_OPTIONS = (*_CLIENT_OPTIONS, "name", "pydantic", "time_zone")


def _refuse_placement(options: Mapping[str, Any]) -> None:
    if "runner" in options or "priority" in options:
        raise TypeError("set a task's runner and priority with @task(queue_name=…, priority=…)")


class DjangoApp(App):
    def __init__(self, alias: str, options: Mapping[str, Any]) -> None:
        self._alias, self._prefix = alias, options.get("runner")
        super().__init__(self.runner_of("default"), **{name: options[name] for name in APP_OPTIONS if name in options})
        self._defaults = check_options(options.get("defaults", {}))
        self._overrides = {name: check_definition(given) for name, given in options.get("tasks", {}).items()}
        for given in self._defaults, *self._overrides.values():
            _refuse_placement(given)
        self._definitions: dict[str, Any] = {}

    def runner_of(self, queue: str) -> str:
        if not self._prefix:
            return queue
        return str(self._prefix) if queue == "default" else f"{self._prefix}-{queue}"

    def adopt(self, definition: Any) -> Task[Any, Any, Any]:
        """Returns the task that runs one of Django's, and registers it on first use."""
        name = definition.module_path
        if name not in self._definitions or self._definitions[name].func is not definition.func:
            own = getattr(definition, "options", {})
            _refuse_placement(own)
            options = merged(self._defaults, own, self._overrides.get(name, {}), self.placement(definition))
            self._registrations.pop(name, None)  # Django allows only module-level functions, so this is a reload.
            self.task(name=name, pydantic=False, **options)(functools.partial(self._execute, name))
            self._definitions[name] = definition
            if name in self._schedules:
                self.check_arguments(definition, (), {})
        return self.tasks[name]

    def placement(self, definition: Any) -> dict[str, Any]:
        return {"runner": self.runner_of(definition.queue_name), "priority": int(definition.priority) or None}

    def check_arguments(self, definition: Any, args: Any, kwargs: Any) -> None:
        context = [None] if definition.takes_context else []
        try:
            signature(definition.func, follow_wrapped=False).bind(*context, *args, **kwargs)
        except TypeError as error:
            raise TypeError(f"{definition.module_path}: {error}") from None

    def definition(self, name: str, runner: Optional[str]) -> Any:
        """Returns Django's task with this name and the runner's queue, or `None`."""
        if not self._find(name) or not (found := self._definitions.get(name)):
            return None
        queues = {self.runner_of(queue): queue for queue in found.get_backend().queues}
        queue = queues.get(runner or "", found.queue_name)
        return found if queue == found.queue_name else found.using(queue_name=queue)

    def _prepare(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Task[Any, Any, Any], Job]:
        if not isinstance(task, base.Task):
            return super()._prepare(task, args, kwargs)
        self.check_arguments(task, args, kwargs)
        own = self.adopt(task)
        delay = _times.delay_options(task.run_after, own._options.get("env_vars")) if task.run_after else {}
        own = own.options(**{**self.placement(task), **delay})
        return own, own.job(*normalize_json(args), **normalize_json(kwargs))

    def _find(self, name: str) -> Optional[Task[Any, Any, Any]]:
        if name not in self.tasks:
            module, _, attribute = name.rpartition(".")
            # A payload must not be able to import, and so run, just any module on the path.
            if apps.get_containing_app_config(module) and "__main__" not in module:
                with contextlib.suppress(ModuleNotFoundError):
                    importlib.import_module(module)
            if isinstance(found := getattr(sys.modules.get(module), attribute, None), base.Task):
                self.adopt(found.using(backend=self._alias))
        return self.tasks.get(name)

    def _is_async(self, name: str) -> bool:
        definition = self._definitions.get(name)
        return inspect.iscoroutinefunction(definition.func) if definition else super()._is_async(name)

    def _execute(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        context = current_task()
        assert context
        definition = self.definition(name, context.runner)
        sender, now = type(definition.get_backend()), timezone.now()
        result = new_result(definition, context.id, context.args, context.kwargs)
        enqueued_at = _times.enqueued_at(context.id, context.created_at)
        update(result, status=Status.RUNNING, enqueued_at=enqueued_at, started_at=now, last_attempted_at=now)
        # Django counts attempts by this list. A worker is not told who made the earlier ones.
        result.worker_ids.extend([""] * (context.attempt - 1) + [context.worker])
        signals.task_started.send(sender, task_result=result)
        try:
            leading = [base.TaskContext(task_result=result)] if definition.takes_context else []
            value = definition.func(*leading, *args, **kwargs)
            if inspect.isawaitable(value):
                value = context._resolve(value)
            context._has_bad_result = True
            value = normalize_json(value)
            _task_json.encode(value, f"the result of {name}")
            context._has_bad_result = False
        except BaseException as error:
            if is_retry(error):
                raise
            if not isinstance(error, SystemExit) or exit_status(error):
                fail(result, error)
                signals.task_finished.send_robust(sender, task_result=result)  # One of Django's receivers logs it.
                context._logged = error, PACKAGE
                raise
            value = None
        update(result, status=SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
        signals.task_finished.send_robust(sender, task_result=result)
        return value
