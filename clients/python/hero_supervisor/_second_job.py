"""Identifies the second job of a call with `on_final_failure`. Nodes recognise it too, so its form must not change."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any

#: The key with which its payload names the call. Workers that do not know it refuse the payload.
PAYLOAD_KEY = "on_failure_of"

_MAX_ID_BYTES = 256


def id_for(call_id: str) -> str:
    job_id = f"on-failure.{call_id}"
    if len(job_id.encode()) > _MAX_ID_BYTES:
        return f"on-failure.{hashlib.sha256(call_id.encode()).hexdigest()}"
    return job_id


def belongs_to(call_id: str, details: Mapping[str, Any]) -> bool:
    """:param details: what `job.get` returns for `id_for(call_id)`, which another job may have taken."""
    return details.get("after") == [call_id] and f'"{PAYLOAD_KEY}":' in details.get("payload", "")
