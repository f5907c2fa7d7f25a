"""Django's tasks API, or its backport if the project uses that."""
# mypy: disable-error-code="import-not-found"

from importlib import import_module
from typing import Any

import django
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

_IS_BACKPORT = django.VERSION < (6,) or any(name.split(".")[0] == "django_tasks" for name in settings.INSTALLED_APPS)
#: Also the name of its logger.
PACKAGE = "django_tasks" if _IS_BACKPORT else "django.tasks"

try:
    base: Any = import_module(f"{PACKAGE}.base")
    Status = base.TaskResultStatus
    SUCCESSFUL = Status.SUCCESSFUL
except (ImportError, AttributeError) as error:
    raise ImproperlyConfigured("the task backend needs Django 6.0, or django-tasks 0.12 or later") from error

task_backends = import_module(PACKAGE).task_backends
signals = import_module(f"{PACKAGE}.signals")
BaseTaskBackend: Any = import_module(f"{PACKAGE}.backends.base").BaseTaskBackend
TaskResultDoesNotExist = import_module(f"{PACKAGE}.exceptions").TaskResultDoesNotExist
normalize_json = import_module("django_tasks.utils" if _IS_BACKPORT else "django.utils.json").normalize_json
