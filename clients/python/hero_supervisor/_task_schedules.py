"""Schedules for tasks: those that an app's definitions give to `config.apply`, and those made from its data."""

from __future__ import annotations

import contextlib
import re
import sys
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Optional

from ._sync.client import Client
from ._task_json import EXECUTOR
from ._task_sending import patiently
from ._task_tracing import VARIABLES
from .errors import Conflict, NotFound, rpc_error
from .types import SINGLE_JOB_FIELDS, Job, _read_time

#: The job's variable with the seconds after which a call expires. A schedule's job cannot have `start_before`.
EXPIRY_VARIABLE = "HERO_START_WITHIN"
#: A node gives these to each job of a firing.
TIME_VARIABLE, DATE_VARIABLE = "HERO_SCHEDULED_AT", "HERO_DATE"

_API_NAMES = {name: f"{name}_seconds" for name in ("every", "jitter", "late_after", "warn_after")}
#: What a node assumes for a new schedule. An update would keep the present values instead.
_DEFAULTS = {
    "jitter_seconds": 0,
    "overlap": "queue",
    "catch_up": "one",
    "late_after_seconds": 900,
    "warn_after_seconds": 0,
}


def scheduled_time(variables: Mapping[str, str]) -> Optional[datetime]:
    """A job's own variable replaces the node's, and may hold anything. Only a time with an offset counts."""
    try:
        time = _read_time(variables.get(TIME_VARIABLE))
    except ValueError:
        return None
    return time if time and time.tzinfo else None


def _lacks_zone(timing: Mapping[str, Any]) -> bool:
    return "cron" in timing and "time_zone" not in timing and not re.match(r"\s*\w+=", timing["cron"])


def in_zone(definition: Mapping[str, Any], zone: Optional[str]) -> Mapping[str, Any]:
    """Gives a cron schedule that names no zone the app's, or else Django's if this process has its settings."""
    django = sys.modules.get("django.conf")
    zone = zone or (django.settings.TIME_ZONE if django and django.settings.configured else None)
    return {**definition, "time_zone": zone} if zone and _lacks_zone(definition) else definition


def schedule(name: str, timing: Mapping[str, Any], options: Mapping[str, Any], job: Job) -> dict[str, Any]:
    """Returns the parameters of `schedule.create`."""
    if ("cron" in timing) == ("every" in timing):
        raise TypeError(f"{name}: a periodic task needs either cron or every, got {', '.join(timing) or 'neither'}")
    if "time_zone" in timing and "every" in timing:
        raise TypeError(f"{name}: time_zone applies to cron, not to every")
    given = {key for key, value in options.items() if value is not None}
    if refused := sorted(given.intersection(SINGLE_JOB_FIELDS) - {"start_before"}):
        raise TypeError(f"{name}: a periodic task cannot have {', '.join(refused)}")
    fields = {key: value for key, value in job.to_json().items() if key not in SINGLE_JOB_FIELDS and value != ""}
    for variable in set(VARIABLES.values()).difference(options.get("env_vars") or ()):
        fields["env_vars"].pop(variable, None)
    if (expiry := options.get("start_before")) is not None:
        if not isinstance(expiry, timedelta):
            raise TypeError(f'{name}: the start_before of a periodic task must be a duration, such as "10m"')
        fields["env_vars"][EXPIRY_VARIABLE] = f"{expiry.total_seconds() + timing.get('jitter', 0):.3f}"
    return {"name": name, **{_API_NAMES.get(key, key): value for key, value in timing.items()}, "job": fields}


def save(client: Client, definition: Mapping[str, Any]) -> None:
    """Creates a schedule, or replaces its whole definition. It stays paused if it is."""
    patiently(client, lambda: _save(client, definition), is_slow=True)


def _save(client: Client, definition: Mapping[str, Any]) -> None:
    if not (present := _own(client, definition["name"])):
        with contextlib.suppress(Conflict):
            client.create_schedule(**definition)
            return
        present = _own(client, definition["name"]) or {}  # Another process has just created it.
    reset = {key: value for key, value in _DEFAULTS.items() if present.get(key, value) != value}
    if _lacks_zone(definition):
        reset["time_zone"] = "UTC"
    client.update_schedule(**{**reset, **definition})


def delete(client: Client, name: str) -> bool:
    """Returns whether the schedule existed, also if the response to its deletion was lost."""
    existed = False

    def attempt() -> None:
        nonlocal existed
        if _own(client, name):
            existed = True
            with contextlib.suppress(NotFound):
                client.delete_schedule(name)

    patiently(client, attempt, is_slow=True)
    return existed


def _own(client: Client, name: str) -> Optional[Mapping[str, Any]]:
    """Returns the schedule with this name, if any, and raises `Conflict` if it is managed elsewhere."""
    try:
        present = client.schedule(name)
    except NotFound:
        return None
    remedy = "use another name"
    if present.get("owner"):
        problem = f"is applied under the name {present['owner']!r}"
        remedy += ", or remove it from that file and run `apply --disown`"
    elif present.get("source") == "config":
        problem = "is defined in a node's configuration"
    elif present.get("template") or present["job"]["executor"] != EXECUTOR:
        problem = "does not run a task"
    else:
        return present
    raise rpc_error(-32004, f"schedule {name!r} {problem}; {remedy}", {"schedule": name})
