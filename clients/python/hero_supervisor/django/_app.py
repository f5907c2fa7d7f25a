"""The `App` that runs the tasks of one Django backend."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import functools
import importlib
import inspect
import sys
import traceback
from collections.abc import Mapping
from typing import Any, Optional

from django.apps import apps
from django.utils import timezone

from .. import _task_json
from .._task_names import qualified_name
from ..task_context import Retry, current_task
from ..task_options import check_definition, check_options
from ..tasks import App, Task
from ._api import PACKAGE, SUCCESSFUL, Status, base, normalize_json, signals
from ._results import new_result, update

APP_OPTIONS = ("endpoint", "key", "profile", "ca_file", "tls_certificate", "tls_key", "patience", "name", "pydantic")


class DjangoApp(App):
    def __init__(self, alias: str, options: Mapping[str, Any]) -> None:
        self._alias, self._prefix = alias, options.get("runner")
        super().__init__(self.runner_of("default"), **{name: options[name] for name in APP_OPTIONS if name in options})
        self._defaults = check_options(options.get("defaults", {}))
        self._overrides = {name: check_definition(given) for name, given in options.get("tasks", {}).items()}
        for given in self._defaults, *self._overrides.values():
            if "runner" in given or "priority" in given:
                raise TypeError("set a task's runner and priority with @task(queue_name=…, priority=…)")
        self._definitions: dict[str, Any] = {}

    def runner_of(self, queue: str) -> str:
        if not self._prefix:
            return queue
        return str(self._prefix) if queue == "default" else f"{self._prefix}-{queue}"

    def adopt(self, definition: Any) -> Task[Any, Any, Any]:
        """Returns the task that runs one of Django's, and registers it on first use."""
        name = definition.module_path
        if name not in self._definitions or self._definitions[name].func is not definition.func:
            options = {**self._defaults, **self._overrides.get(name, {}), **self.placement(definition)}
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
            inspect.signature(definition.func, follow_wrapped=False).bind(*context, *args, **kwargs)
        except TypeError as error:
            raise TypeError(f"{definition.module_path}: {error}") from None

    def definition(self, name: str, runner: Optional[str]) -> Any:
        """Returns Django's task with this name and the runner's queue, or `None`."""
        if not self._find(name) or not (found := self._definitions.get(name)):
            return None
        queues = {self.runner_of(queue): queue for queue in found.get_backend().queues}
        queue = queues.get(runner or "", found.queue_name)
        return found if queue == found.queue_name else found.using(queue_name=queue)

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

    def _execute(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        context = current_task()
        assert context
        definition = self.definition(name, context.runner)
        sender, now = type(definition.get_backend()), timezone.now()
        result = new_result(definition, context.id, args, kwargs)
        update(result, status=Status.RUNNING, enqueued_at=context.created_at, started_at=now, last_attempted_at=now)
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
        except Retry:
            raise
        except BaseException as error:
            path = qualified_name(type(error))
            result.errors.append(base.TaskError(exception_class_path=path, traceback=traceback.format_exc()))
            update(result, status=Status.FAILED, finished_at=timezone.now())
            signals.task_finished.send_robust(sender, task_result=result)  # One of Django's receivers logs the error.
            context._logged = error, PACKAGE
            raise
        update(result, status=SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
        signals.task_finished.send_robust(sender, task_result=result)
        return value
