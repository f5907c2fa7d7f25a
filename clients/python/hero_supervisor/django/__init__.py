"""The Django integration. Add `hero_supervisor.django` to `INSTALLED_APPS` for its management commands."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import importlib
import sys
from typing import Optional

import django
from django.apps import apps as registry  # `apps` is a module of this package.
from django.utils.module_loading import autodiscover_modules

from ..tasks import App, load_app


def get_app(alias: str = "default") -> App:
    """Returns the `App` of a backend in `TASKS`, for hooks and for tasks that use `@app.task`."""
    from .backend import get_backend

    return get_backend(alias).app


def load_project(target: Optional[str], alias: str) -> App:
    """Sets up Django, imports each installed app's `tasks` module, and returns the named app or the backend's."""
    if not registry.ready:
        django.setup()
    autodiscover_modules("tasks")
    if target:
        return load_app(target)
    from .backend import get_backend

    backend = get_backend(alias)
    for module in backend.options.get("imports", ()):
        importlib.import_module(module)
    for name in backend.options.get("tasks", ()):
        if not backend.app._find(name):
            sys.exit(f"error: TASKS[{alias!r}] has options for {name!r}, but there is no such task")
    return backend.app
