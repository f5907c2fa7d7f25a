"""Submits the jobs of task calls to a cluster."""

from __future__ import annotations

import time
import weakref
from collections.abc import Iterator, Sequence

from . import _rpc
from ._sync.client import Client
from ._sync.transport import _more_informative
from .errors import HeroError, RequestTooBig, RPCError, rpc_error
from .types import Job

#: A call's job, followed by its dependent if it has one.
Unit = Sequence[Job]

#: The size of one submission. Workers start on the first while the next is sent.
_SUBMIT_JOBS, _SUBMIT_CHARACTERS = 500, 512 << 10
#: The first and the longest delay before a submission is repeated.
_FIRST_PAUSE, _MAX_PAUSE = 0.05, 0.5

#: When each client last found no node. During a long outage, only the first submission waits.
_outages: weakref.WeakKeyDictionary[Client, float] = weakref.WeakKeyDictionary()


def send(client: Client, units: Sequence[Unit]) -> None:
    for batch in _batches(units):
        _send_patiently(client, batch)


def _batches(units: Sequence[Unit]) -> Iterator[Sequence[Unit]]:
    start = count = size = 0
    for end, unit in enumerate(units, 1):
        count, size = count + len(unit), size + len(unit[0].payload)
        if end == len(units) or count >= _SUBMIT_JOBS or size >= _SUBMIT_CHARACTERS:
            yield units[start:end]
            start, count, size = end, 0, 0


def _send_patiently(client: Client, units: Sequence[Unit]) -> None:
    """Outlasts the restart of a node. The jobs' IDs make it safe to repeat a submission whose outcome is unknown."""
    patience, start = client._calls._transport.timeout, time.monotonic()
    pause, failure = _FIRST_PAUSE, None
    while True:
        try:
            _send(client, units)
            if _outages:
                _outages.pop(client, None)
            return
        except HeroError as error:
            if not _rpc.can_fail_over(error, True):
                raise
            failure = _more_informative(failure, error)
        is_known_outage = start - _outages.get(client, -patience) < patience
        if is_known_outage or time.monotonic() + pause > start + patience:
            if not isinstance(failure, RPCError):  # A node that responds may still accept the jobs of other runners.
                _outages[client] = time.monotonic()
            raise failure
        time.sleep(pause)
        pause = min(2 * pause, _MAX_PAUSE)


def _send(client: Client, units: Sequence[Unit]) -> None:
    jobs = [job for unit in units for job in unit]
    try:
        # The dependent of a call that was refused would wait forever.
        outcomes = client.submit_many(jobs, atomic=True) if len(jobs) > len(units) else client.submit_many(jobs)
    except RequestTooBig:
        if len(units) == 1:
            raise
        _send(client, units[: len(units) // 2])
        _send(client, units[len(units) // 2 :])
        return
    errors = [
        rpc_error(error["code"], f"job {outcome['id']}: {error['message']}", error.get("data"))
        for outcome in outcomes
        if (error := outcome.get("error"))
    ]
    if errors:
        raise min(errors, key=lambda error: error.cause == "refused_with_others")
