# mypy: disable-error-code="import-not-found"

import os
import sys
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError
from django.db import connections

from .... import _task_commands, _task_entry
from ...._task_process import python_command
from ._base import AppCommand


class Command(AppCommand):
    help = "Runs the tasks of one or more queues."

    def add_arguments(self, parser: ArgumentParser) -> None:
        super().add_arguments(parser)
        parser.add_argument("--queue", action="append", help="one of the QUEUES; repeatable (default: default)")
        parser.add_argument("--all-queues", action="store_true", help="serve all of the backend's QUEUES")
        _task_commands.add_worker_options(parser)

    def execute(self, *args: Any, **options: Any) -> Any:
        return _task_entry.resume() if _task_entry.resume else super().execute(*args, **options)

    def handle(self, stdout: object = None, stderr: object = None, **options: Any) -> None:
        if options["queue"] and (options["target"] or options["runner"]):
            raise CommandError("--queue cannot be combined with --runner or MODULE:APP")
        if options["all_queues"] and (options["queue"] or options["target"] or options["runner"]):
            raise CommandError("--all-queues cannot be combined with --queue, --runner or MODULE:APP")
        if not options["target"] and not options["runner"]:
            options["runner"] = _runners(options)
        # A script that has called this command itself may do anything else before.
        if self._called_from_command_line and type(self).__module__.rpartition(".")[2] in sys.argv:
            options["entry"] = _task_entry.describe()
        connections.close_all()
        sys.stdout.flush()
        # Only the worker's children load the project, so that its process-wide settings cannot affect the worker.
        os.execv(sys.executable, python_command("_task_commands", "work_after_exec", options))


def _runners(options: dict[str, Any]) -> list[str]:
    from ...backend import get_backend

    backend, given = get_backend(options["backend"]), options["queue"] or "default"
    queues = sorted(backend.queues) if options["all_queues"] else [given] if isinstance(given, str) else given
    if not queues:
        raise CommandError(f"--all-queues needs a list in TASKS[{backend.alias!r}]['QUEUES']")
    for queue in queues:
        if backend.queues and queue not in backend.queues:
            raise CommandError(f"--queue must be one of {', '.join(sorted(backend.queues))}, got {queue!r}")
    return list(map(backend.app.runner_of, queues))
