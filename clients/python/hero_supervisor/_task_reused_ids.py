"""Deletes the second job that a deleted call has left behind.

For a new call with the same ID, that job would count as already submitted, and the handler would never run.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from datetime import datetime
from typing import Optional

from . import _second_job
from ._sync.client import Client
from .errors import InvalidAnswer, NotFound, RPCError, WrongState
from .types import JobDetails

#: How many jobs one request looks up.
_WINDOW = 100


def clear_before_submission(client: Client, call_ids: Sequence[str]) -> None:
    for start in range(0, len(call_ids), _WINDOW):
        for call_id in _suspects(client, call_ids[start : start + _WINDOW]):
            # The order matters: a second job is started only once its call exists.
            if _second_status(client, call_id) not in (None, "created") and _is_missing(client, call_id):
                _delete(client, call_id)


def clear_before_attempt(client: Client, call_id: str, created_at: datetime) -> None:
    """A second job that has ended since the call's creation stays: the call was retried, and is handled only once."""
    details = client._calls.try_once("job.get", {"job_id": _second_job.id_for(call_id)})
    if details and _second_job.belongs_to(call_id, details):
        if (ended_at := JobDetails.read(details).completed_at) and ended_at <= created_at:
            _delete(client, call_id)


def _suspects(client: Client, call_ids: Sequence[str]) -> Sequence[str]:
    """Returns the IDs that have a second job but no call. Usually that takes one request."""
    try:
        seconds = client._calls.batch("job.status", [{"job_id": _second_job.id_for(name)} for name in call_ids])
        handled = [call_ids[index] for index in seconds]
        calls = client._calls.batch("job.status", [{"job_id": name} for name in handled]) if handled else {}
    except InvalidAnswer:  # The node allows only smaller batches.
        return call_ids
    return [name for index, name in enumerate(handled) if index not in calls]


def _second_status(client: Client, call_id: str) -> Optional[str]:
    with contextlib.suppress(RPCError):
        details = client.call("job.get", {"job_id": _second_job.id_for(call_id)})
        return details["status"] if _second_job.belongs_to(call_id, details) else None
    return None


def _is_missing(client: Client, job_id: str) -> bool:
    try:
        client.status(job_id)
    except RPCError as error:
        return isinstance(error, NotFound)
    return False


def _delete(client: Client, call_id: str) -> None:
    with contextlib.suppress(NotFound, WrongState):  # Another process has deleted it, or it is running.
        client.call("job.delete", {"job_id": _second_job.id_for(call_id)})
