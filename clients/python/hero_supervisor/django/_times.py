"""Keeps the times of a `TaskResult` the same in every process.

A node stamps a job with its own clock, and keeps only milliseconds. So the time of `enqueue` is part of the job's ID,
a UUID of version 8 that ends with the milliseconds since 1970.
"""

from __future__ import annotations

import re
import time
import uuid
from datetime import datetime, timedelta, timezone
from typing import Any, Optional

from ..task_options import RUN_AFTER_VARIABLE
from ..types import JobDetails

_ID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[0-9a-f]{4}-(0[0-9a-f]{11})")
_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


def new_id() -> str:
    random = str(uuid.uuid4())
    return f"{random[:14]}8{random[15:24]}{time.time_ns() // 1_000_000:012x}"


def enqueued_at(job_id: str, fallback: Optional[datetime]) -> Optional[datetime]:
    match = _ID.fullmatch(job_id)
    return _EPOCH + timedelta(milliseconds=int(match[1], 16)) if match else fallback


def delay_options(run_after: datetime, variables: Optional[dict[str, str]]) -> dict[str, Any]:
    if run_after.tzinfo and not run_after.microsecond % 1000:
        return {"run_at": run_after}
    return {"run_at": run_after, "env_vars": {**(variables or {}), RUN_AFTER_VARIABLE: run_after.isoformat()}}


def run_after(job: JobDetails) -> Optional[datetime]:
    exact = (job.env_vars or {}).get(RUN_AFTER_VARIABLE)
    return datetime.fromisoformat(exact) if exact else job.run_at
