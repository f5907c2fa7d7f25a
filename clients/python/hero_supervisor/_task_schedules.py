"""Turns a periodic task into a schedule for `config.apply`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .types import Job

_API_NAMES = {"every": "every_seconds", "jitter": "jitter_seconds", "late_after": "late_after_seconds"}
#: The fields that only make sense for a single job.
_SINGLE = {"id", "run_at", "start_before", "after", "on_failure", "traceparent", "stdin", "inputs", "input_from"}


def schedule(name: str, timing: Mapping[str, Any], options: Mapping[str, Any], job: Job) -> dict[str, Any]:
    if ("cron" in timing) == ("every" in timing):
        raise TypeError(f"{name}: a periodic task needs either cron or every, got {', '.join(timing)}")
    if "time_zone" in timing and "every" in timing:
        raise TypeError(f"{name}: time_zone applies to cron, not to every")
    if refused := sorted(_SINGLE.intersection(options)):
        raise TypeError(f"{name}: a periodic task cannot have {', '.join(refused)}")
    fields = {key: value for key, value in job.to_json().items() if key not in _SINGLE and value != ""}
    return {"name": name, **{_API_NAMES.get(key, key): value for key, value in timing.items()}, "job": fields}
