"""Runs calls for their first 50 ms, during which none needs a timer, a renewal or an asyncio task of its own.

A slot has one call, or a window of them that one process runs in order. Successes are reported as a list. A call that
lasts longer or ends otherwise becomes a `_Work` of the worker, and those behind it return to their queue.
"""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Optional

from . import _reports, _task_journal
from ._outcome import Outcome, log
from ._task_execution import EndedExecution, Started, TaskExecution
from ._task_held import HeldWindow
from ._task_lease import Item, LeasedCall, has_files, masked_result
from .errors import is_permanent

if TYPE_CHECKING:
    from ._task_worker import TaskWorker

#: After this time, a window starts no further call.
_LONGEST_SECONDS = 0.05
#: A call whose timeout or lease could end within that time is watched from its start.
_LEAST_TIME_LEFT = 0.2
#: A larger result is left to `_Work`, which handles the node's limits.
_MAX_RESULT = 64 << 10

#: A call that has succeeded, with its outcome, or one that returns to its queue.
Ended = tuple[LeasedCall, Optional[Outcome]]


class _Slot:
    __slots__ = ("calls", "deadline", "returned", "started")

    def __init__(self, calls: list[LeasedCall], returned: list[LeasedCall], started: Started, deadline: float) -> None:
        self.calls, self.returned, self.started, self.deadline = calls, returned, started, deadline


class Windows:
    def __init__(self, worker: TaskWorker) -> None:
        self._worker, self._pool = worker, worker.pool
        #: In the order of their starts.
        self._running: dict[asyncio.Future[Outcome], _Slot] = {}
        self._timer: Optional[asyncio.TimerHandle] = None
        #: The lists that are being reported, and those of them whose slot no call has kept.
        self._reporting = self._vacated = 0
        self.held: set[HeldWindow] = set()

    @property
    def slots(self) -> int:
        return len(self._running) + self._vacated

    @property
    def is_busy(self) -> bool:
        return bool(self._running or self._reporting or self.held)

    def has_started_within(self, seconds: float) -> bool:
        newest = next(reversed(self._running.values()), None)
        return newest is not None and newest.started.at > time.monotonic() - seconds

    def start(self, items: Sequence[Item], since: float) -> None:
        """Starts the calls of one slot."""
        worker, now = self._worker, time.monotonic()
        calls = [LeasedCall(item, since, worker._name) for item in items]
        count = next((index for index, item in enumerate(items) if not _may_run_unwatched(item)), len(items))
        is_fresh = since + 0.9 * items[0]["lease_seconds"] > now + _LEAST_TIME_LEFT
        group = self._pool.group_of(calls[0].request)
        if not (count and is_fresh and not worker.is_ending and (process := self._pool.take_now(group))):
            worker.start_work(calls[0], TaskExecution(worker, calls[0]))
            return self._report([(call, None) for call in calls[1:]], 0, None)
        count, deadline, shared = min(count, self._pool.calls_left(process)), now + _LONGEST_SECONDS, None
        if group:
            shared = process.shared.start(calls[0].request, group.variables, calls[0])
            response = shared.response
        elif count == 1:
            response = process.run(calls[0].request, calls[0])
        else:
            response = process.run_window([call.request for call in calls[:count]], calls[:count], deadline)
        self._running[response] = _Slot(calls[:count], calls[count:], Started(process, shared, response, now), deadline)
        response.add_done_callback(self._close)
        self._set_timer()

    def _set_timer(self) -> None:
        if not self._timer and self._running:
            delay = next(iter(self._running.values())).deadline - time.monotonic()
            self._timer = asyncio.get_running_loop().call_later(max(delay, 0.001), self._close_overdue)

    def _close_overdue(self) -> None:
        self._timer, now = None, time.monotonic()
        for response in [response for response, slot in self._running.items() if slot.deadline <= now]:
            self._close(response)
        self._set_timer()

    def _close(self, response: asyncio.Future[Outcome]) -> None:
        """Call it when the process has responded, or after the slot's deadline."""
        if not (slot := self._running.pop(response, None)):
            return
        worker, calls, started = self._worker, slot.calls, slot.started
        outcomes = started.process.close_window() if len(calls) > 1 else []
        if outcomes:
            started = started._replace(at=outcomes[-1]["ended_at"])
        last = response.result() if response.done() else {}
        if "success" in last and len(last["success"]) <= _MAX_RESULT:
            outcomes.append(last)
        rest, wants_next = calls[len(outcomes) :] + slot.returned, None
        if outcomes and outcomes[-1] is last or _task_journal.WINDOW_OVER in last:
            wants_next = self._pool.give_back(started.process)
        else:
            worker.start_work(rest[0], TaskExecution(worker, rest[0], started), has_begun=True)
            del rest[0]
        seconds = time.monotonic() - slot.started.at
        for outcome in outcomes:
            worker.note_changes(started.process, outcome)
        self._report([*zip(calls, outcomes), *((call, None) for call in rest)], seconds, wants_next)

    def _report(self, ended: list[Ended], seconds: float, wants_next: Optional[bool]) -> None:
        """:param wants_next: `None` if another call keeps the slot."""
        listed, reports = [], []
        for call, outcome in ended:
            if report := _report_of(call, outcome, seconds):
                listed.append((call, outcome))
                reports.append(report)
            else:
                self._report_singly(call, outcome)
        if not reports:
            return self._worker._wake()
        is_vacated = wants_next is not None
        self._reporting, self._vacated = self._reporting + 1, self._vacated + is_vacated
        done = functools.partial(self._note_reported, listed, reports, is_vacated)
        self._worker._reports.add(reports, seconds, bool(wants_next), done)

    def _note_reported(
        self, ended: list[Ended], reports: list[dict[str, Any]], is_vacated: bool, refusals: _reports.Refusals
    ) -> None:
        self._reporting, self._vacated = self._reporting - 1, self._vacated - is_vacated
        if refusals:
            pending = {}
            for (call, outcome), report in zip(ended, reports):
                if (error := refusals.get(report["lease"])) and len(ended) > 1 and not is_permanent(error):
                    pending[report["lease"]] = report, functools.partial(self._report_singly, call, outcome)
                elif error:
                    self._report_singly(call, outcome)
            if pending:
                first = ended[0][0]
                self._hold(HeldWindow(self._worker._client._calls, pending, first.item["lease_seconds"]))
        self._worker._wake()

    def _hold(self, window: HeldWindow) -> None:
        self.held.add(window)
        window.task.add_done_callback(lambda _: self.held.discard(window))
        window.task.add_done_callback(lambda _: self._worker._wake())

    def _report_singly(self, call: LeasedCall, outcome: Optional[Outcome]) -> None:
        self._worker.start_work(call, EndedExecution(outcome), has_begun=True)


def _may_run_unwatched(item: Item) -> bool:
    return not 0 < item["job"]["timeout"] < _LEAST_TIME_LEFT and not has_files(item)


def _report_of(call: LeasedCall, outcome: Optional[Outcome], slot_seconds: float) -> Optional[dict[str, Any]]:
    """Leaves only the parameters of `work.finish` in the outcome. Returns `None` if its output needs an upload."""
    if outcome is None:
        return {"lease": call.item["lease"], "released": True}
    log.debug("job %s completed", call.item["job"]["id"])
    outcome.pop("ended_at", None)
    seconds = outcome.pop("seconds", slot_seconds)
    if not (output := call.output):
        return {**outcome, "lease": call.item["lease"], "seconds": seconds}
    outcome["success"] = masked_result(outcome["success"], output.mask)
    output.close()
    report = {**output.with_counts(outcome), "lease": call.item["lease"], "seconds": seconds}
    if inline := output.inline(call.item["max_inline_output_bytes"]):
        report["output"] = inline
    return report if inline or output.is_empty else None
