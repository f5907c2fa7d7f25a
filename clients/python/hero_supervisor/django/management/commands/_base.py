# mypy: disable-error-code="import-not-found"

from argparse import ArgumentParser
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError


class AppCommand(BaseCommand):
    """A command for the tasks of a backend, or of an `App`."""

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("target", nargs="?", metavar="MODULE:APP", help="an App to use instead of a backend")
        parser.add_argument("--backend", default="default", help="the alias in TASKS (default: default)")

    def execute(self, *args: Any, **options: Any) -> Any:
        try:
            return super().execute(*args, **options)
        except ImproperlyConfigured as error:
            raise CommandError(error) from error
