"""Submits the calls that have waited for the commit of a transaction."""

from __future__ import annotations

import itertools
import logging
from collections.abc import Sequence
from typing import Callable, NamedTuple, Optional

from . import _task_sending
from ._sync.client import Client


class Waiting(NamedTuple):
    task_name: str
    unit: _task_sending.Unit
    #: `None` if the call needs a submission of its own.
    client: Optional[Client]
    submit_alone: Callable[[], None]
    done: Callable[[], None]
    refused: Callable[[Exception], None]


def submit_all(calls: Sequence[Waiting]) -> None:
    """Raises nothing, since Django would drop the transaction's other callbacks."""
    for client, group in itertools.groupby(calls, lambda call: call.client):
        neighbours = list(group)
        rest = iter(neighbours)
        for units in _task_sending.batches([call.unit for call in neighbours]):
            is_sent = client is not None and len(units) > 1 and _send_together(client, units)
            for call in itertools.islice(rest, len(units)):
                _complete(call, is_sent)


def _send_together(client: Client, units: Sequence[_task_sending.Unit]) -> bool:
    """If that fails, each call is submitted alone, and gets its own error. Their IDs make the repetition safe."""
    try:
        client.submit_many([job for unit in units for job in unit], atomic=True)
    except Exception:
        return False
    return True


def _complete(call: Waiting, is_sent: bool) -> None:
    try:
        if not is_sent:
            call.submit_alone()
        call.done()
    except Exception as error:
        call.refused(error)
        job_id = call.unit[0].id
        logging.getLogger("hero_supervisor.submission").exception(
            "submitting task %s (job %s) failed after its transaction had committed",
            call.task_name,
            job_id,
            extra={"task_name": call.task_name, "job_id": job_id},
        )
