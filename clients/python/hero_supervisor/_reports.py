"""Reports the tasks that end together in one `work.exchange`, which also leases the next ones for their slots."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping, Sequence
from typing import Any, Callable, NamedTuple, Optional, Protocol

from ._async.calls import AsyncCalls
from ._async.transport import Call
from .errors import HeroError, rpc_error

#: How long a report waits for others, and the most that slow commits can raise that to.
_LINGER_SECONDS, _MAX_LINGER_SECONDS = 0.002, 0.1
#: A job that began within this time may be about to end, so other reports wait briefly for its report.
_RECENT_SECONDS = 0.01
#: The most slots in one call. With more, the worker and the node would wait for each other in turns.
_MAX_SLOTS = 128
#: Larger reports are sent singly, to keep requests within the node's limits.
_MAX_CHARACTERS = 4096

Report = Mapping[str, Any]
#: The reports that were not recorded, by lease.
Refusals = Mapping[str, HeroError]


class Host(Protocol):
    """The worker."""

    def _request_for_slots(self, count: int) -> Optional[dict[str, Any]]:
        ...

    def _start_leased(self, runner: str, items: Sequence[Mapping[str, Any]], since: float) -> None:
        ...

    def _expects_end_within(self, seconds: float) -> bool:
        ...


class _Slot(NamedTuple):
    reports: Sequence[Report]
    wants_next: bool
    done: Callable[[Refusals], None]


def may_share_call(report: Report) -> bool:
    output = report.get("output")
    return len(report.get("success", "")) + (sum(map(len, output.values())) if output else 0) <= _MAX_CHARACTERS


async def exchange(
    calls: AsyncCalls, reports: Sequence[Report], request: Optional[Mapping[str, Any]] = None
) -> tuple[Refusals, Sequence[Mapping[str, Any]]]:
    """Makes the call once, and returns the refusals and the next jobs."""
    params = {"reports": reports, "next": request}
    try:
        result = (await calls._transport.send(Call("work.exchange", params, repeatable=True))).value
    except HeroError as error:
        return dict.fromkeys((report["lease"] for report in reports), error), []
    errors = {refusal["lease"]: refusal["error"] for refusal in result["refused"]}
    return {lease: rpc_error(one["code"], one["message"], one.get("data")) for lease, one in errors.items()}, result[
        "jobs"
    ]


class Reports:
    def __init__(self, calls: AsyncCalls, host: Host) -> None:
        self._calls, self._host = calls, host
        #: How long the last call for several slots took, up to `_MAX_LINGER_SECONDS`.
        self._call_seconds = 0.0
        self._waiting: list[_Slot] = []
        self._linger = 0.0
        self._is_review_due = False
        self._timer: Optional[asyncio.TimerHandle] = None
        self._senders: set[asyncio.Task[None]] = set()

    def add(
        self, reports: Sequence[Report], seconds: float, wants_next: bool, done: Callable[[Refusals], None]
    ) -> None:
        """Sends the reports of one slot. `done` is called after the slot's next jobs have started.

        :param seconds: how long the slot was busy.
        """
        slot = _Slot(reports, wants_next, done)
        if len(reports) > 1 or not may_share_call(reports[0]):
            return self._send([slot])
        self._waiting.append(slot)
        # Tasks that are shorter than a commit would split into two groups, each waiting for the other's commit.
        # Waiting for the call in flight joins them.
        self._linger = self._call_seconds if seconds < self._call_seconds else 0
        if len(self._waiting) >= _MAX_SLOTS:
            self._flush()
        elif not self._is_review_due:
            self._is_review_due = True
            asyncio.get_running_loop().call_soon(self._review)

    async def finish(self, report: Report, seconds: float) -> bool:
        """Returns whether the report is recorded. If not, the caller sends it alone, and handles errors."""
        receipt: asyncio.Future[Refusals] = asyncio.get_running_loop().create_future()
        self.add([report], seconds, True, lambda refusals: None if receipt.done() else receipt.set_result(refusals))
        return report["lease"] not in await receipt

    def _review(self) -> None:
        self._is_review_due = False
        may_be_joined = self._linger and self._senders
        if not may_be_joined and not self._host._expects_end_within(max(2 * self._linger, _RECENT_SECONDS)):
            self._flush()
        elif self._waiting and not self._timer:
            self._timer = asyncio.get_running_loop().call_later(max(self._linger, _LINGER_SECONDS), self._stop_waiting)

    def _stop_waiting(self) -> None:
        if len(self._waiting) == 1:  # The wait was in vain, and no call may follow to correct the estimate.
            self._call_seconds = 0
        self._flush()

    def _flush(self) -> None:
        if self._timer:
            self._timer.cancel()
        slots, self._waiting, self._timer = self._waiting, [], None
        if slots:
            self._send(slots)

    def _send(self, slots: list[_Slot]) -> None:
        sender = asyncio.ensure_future(self._exchange(slots))
        self._senders.add(sender)
        sender.add_done_callback(self._note_sent)

    def _note_sent(self, sender: asyncio.Task[None]) -> None:
        self._senders.discard(sender)
        self._review()

    async def _exchange(self, slots: list[_Slot]) -> None:
        reports = [report for slot in slots for report in slot.reports]
        refusals: Refusals = dict.fromkeys((report["lease"] for report in reports), HeroError("the call was cancelled"))
        try:
            request, start = self._host._request_for_slots(sum(slot.wants_next for slot in slots)), time.monotonic()
            refusals, items = await exchange(self._calls, reports, request)
            if len(slots) > 1:
                self._call_seconds = min(time.monotonic() - start, _MAX_LINGER_SECONDS)
            if request and items:
                self._host._start_leased(request["runner"], items, start)
        finally:
            for slot in slots:
                slot.done(refusals)
