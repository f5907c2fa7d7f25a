from argparse import ArgumentParser
from typing import Any

from .... import _task_commands
from ._base import AppCommand


class Command(AppCommand):
    help = "Creates or updates the schedules of the periodic tasks."

    def add_arguments(self, parser: ArgumentParser) -> None:
        super().add_arguments(parser)
        _task_commands.add_apply_options(parser)

    def handle(self, **options: Any) -> str:
        return _task_commands.apply(options)
