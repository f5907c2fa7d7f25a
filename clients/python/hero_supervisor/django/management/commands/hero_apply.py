# mypy: disable-error-code="import-not-found"

from argparse import ArgumentParser
from typing import Any

from django.conf import settings

from .... import _task_commands
from ...._task_schedules import lacks_zone
from ....tasks import App
from ._base import AppCommand


class Command(AppCommand):
    help = "Creates or updates the schedules of the periodic tasks."

    def add_arguments(self, parser: ArgumentParser) -> None:
        super().add_arguments(parser)
        _task_commands.add_apply_options(parser)

    def handle(self, **options: Any) -> str:
        return _task_commands.apply(options, _zone_warnings)


def _zone_warnings(app: App) -> list[str]:
    names = [name for name, schedule in app._schedules.items() if lacks_zone(schedule)]
    if not names or settings.TIME_ZONE in (None, "UTC", "Etc/UTC"):
        return []
    where = '"time_zone": TIME_ZONE in the backend\'s OPTIONS' if hasattr(app, "adopt") else "App(…, time_zone=…)"
    return [
        f"the cron expressions of {', '.join(names)} are in UTC, but TIME_ZONE is {settings.TIME_ZONE}; "
        f'to change that, set {where}, or set time_zone to "UTC" to keep them'
    ]
