"""Submits the jobs of task calls to a cluster."""

from __future__ import annotations

import dataclasses
import functools
import time
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Callable, TypeVar

from . import _rpc, _task_repeats, _task_reused_ids
from ._sync.client import Client
from ._sync.transport import _more_informative
from .errors import HeroError, InvalidParams, RequestTooBig, RPCError, rpc_error
from .types import Job

T = TypeVar("T")

#: A call's job, followed by its dependent if it has one.
Unit = Sequence[Job]

#: The size of one submission. Workers start on the first while the next is sent.
_SUBMIT_JOBS, _SUBMIT_CHARACTERS = 500, 512 << 10
#: The first and the longest delay before a submission is repeated.
_FIRST_PAUSE, _MAX_PAUSE = 0.05, 0.5
#: A node's limit on the dependencies of one job.
_MAX_AFTER = 2000
_CHORD_ADVICE = 'wait for slices of the calls, as in "Chords" of the guide "Chain and debounce Python tasks"'


def send(client: Client, units: Sequence[Unit], may_reuse_ids: bool, offsets: Mapping[str, timedelta]) -> None:
    """The jobs' IDs make it safe to repeat a submission whose outcome is unknown.

    :param offsets: those of the calls' times that were given relative to now.
    """

    def send_batch(batch: Sequence[Unit]) -> None:
        if may_reuse_ids:
            _task_reused_ids.clear_before_submission(client, [unit[0].id for unit in batch if len(unit) > 1])
        _send(client, batch, offsets)

    for batch in batches(units):
        try:
            patiently(client, functools.partial(send_batch, batch))
        except InvalidParams as error:
            if len(batch[0][0].after or ()) <= _MAX_AFTER or "after" not in str(error.data.get("field")):
                raise
            raise rpc_error(error.code, f"{error.message}; {_CHORD_ADVICE}", error.data) from None


def batches(units: Sequence[Unit]) -> Iterator[Sequence[Unit]]:
    start = count = size = 0
    for end, unit in enumerate(units, 1):
        count, size = count + len(unit), size + len(unit[0].payload)
        if end == len(units) or count >= _SUBMIT_JOBS or size >= _SUBMIT_CHARACTERS:
            yield units[start:end]
            start, count, size = end, 0, 0


def patiently(client: Client, action: Callable[[], T], *, is_slow: bool = False) -> T:
    """Repeats an action that is safe to repeat, to outlast the restart of a node.

    :param is_slow: whether the client's patience counts from the first failure. A call that the transport does not
        repeat may use it up on one silent node.
    """
    patience, start = client._calls._transport.patience, time.monotonic()
    pause, failure = _FIRST_PAUSE, None
    while True:
        try:
            return action()
        except HeroError as error:
            if not _rpc.can_fail_over(error, True):
                raise
            if is_slow and not failure and not isinstance(error, RPCError):
                start = time.monotonic()
            failure = _more_informative(failure, error)
        if not patience.keeps_trying(failure, True, start, at_least=patience.seconds):
            raise failure
        time.sleep(pause)
        pause = min(2 * pause, _MAX_PAUSE)


def _send(client: Client, units: Sequence[Unit], offsets: Mapping[str, timedelta]) -> None:
    jobs = [job for unit in units for job in unit]
    try:
        # The dependent of a call that was refused would wait forever.
        outcomes = client.submit_many(jobs, atomic=len(jobs) > len(units), allow_partial=True)
    except RequestTooBig:
        if len(units) == 1:
            raise
        _send(client, units[: len(units) // 2], offsets)
        _send(client, units[len(units) // 2 :], offsets)
        return
    errors = {
        outcome["id"]: rpc_error(error["code"], f"job {outcome['id']}: {error['message']}", error.get("data"))
        for outcome in outcomes
        if (error := outcome.get("error"))
    }
    if not errors:
        return
    taken = {job_id for job_id, error in errors.items() if error.cause == "duplicate_id"}
    earlier = [
        (
            _task_repeats.with_stored_times(client, call, offsets) if call.id in taken else call,
            # A repeated call must equal the stored one, and dependents that release 0.4.0 stored have no priority.
            *(_without_priority(job) if job.id in taken else job for job in rest),
        )
        for call, *rest in units
    ]
    if earlier == list(map(tuple, units)):
        raise min(errors.values(), key=lambda error: error.cause == "refused_with_others")
    _send(client, earlier, offsets)


def _without_priority(job: Job) -> Job:
    return dataclasses.replace(job, priority=None)
