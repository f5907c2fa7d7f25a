# mypy: disable-error-code="import-not-found"

import os
import sys
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError
from django.db import connections

from .... import _task_commands
from ...._task_process import python_command
from ._base import AppCommand


class Command(AppCommand):
    help = "Runs the tasks of one queue."

    def add_arguments(self, parser: ArgumentParser) -> None:
        super().add_arguments(parser)
        parser.add_argument("--queue", help="one of the backend's QUEUES (default: default)")
        _task_commands.add_worker_options(parser)

    def handle(self, stdout: object = None, stderr: object = None, **options: Any) -> None:
        if options["queue"] and (options["target"] or options["runner"]):
            raise CommandError("--queue cannot be combined with --runner or MODULE:APP")
        if not options["target"] and not options["runner"]:
            from ...backend import get_backend

            backend, queue = get_backend(options["backend"]), options["queue"] or "default"
            if backend.queues and queue not in backend.queues:
                raise CommandError(f"--queue must be one of {', '.join(sorted(backend.queues))}, got {queue!r}")
            options["runner"] = backend.app.runner_of(queue)
        connections.close_all()
        sys.stdout.flush()
        # Only the worker's children load the project, so that its process-wide settings cannot affect the worker.
        os.execv(sys.executable, python_command("_task_commands", "work_after_exec", options))
