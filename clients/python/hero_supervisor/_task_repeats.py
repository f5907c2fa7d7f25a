"""Recognizes a repeated call whose `run_at` or `start_before` is relative, and so resolves to another time."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from ._sync.client import Client
from .errors import NotFound, Unauthorized
from .types import Job

#: A stored offset counts from `created_at`, so it is off by the call's latency and the clock skew. As in the CLI.
_TOLERANCE = timedelta(minutes=1)


def offsets(options: Mapping[str, Any]) -> dict[str, timedelta]:
    return {name: options[name] for name in ("run_at", "start_before") if isinstance(options.get(name), timedelta)}


def with_stored_times(client: Client, job: Job, relative: Mapping[str, timedelta]) -> Job:
    """Takes over the times of the job with the same ID if their offsets match. The node compares all other fields."""
    if relative:
        with contextlib.suppress(NotFound, Unauthorized):
            details = client.call("job.get", {"job_id": job.id})
            stored = Job.read({name: details.get(name) for name in ("runner", "created_at", *relative)})
            times = {name: getattr(stored, name) for name in relative}
            if all(at and abs(at - stored.created_at - relative[name]) <= _TOLERANCE for name, at in times.items()):
                return dataclasses.replace(job, **times)
    return job
