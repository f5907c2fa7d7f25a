"""Keeps the reports of a window while no node can store them. As one list, they cost no more than one job's report."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping
from typing import Callable

from ._async.calls import AsyncCalls
from ._outcome import log
from ._reports import Report, exchange
from .errors import HeroError, is_permanent

#: The first and the longest delay before the list is sent again, and how long it is kept.
_FIRST_PAUSE, _MAX_PAUSE, _HOLD_SECONDS = 0.25, 4.0, 86400


class HeldWindow:
    def __init__(
        self, calls: AsyncCalls, reports: Mapping[str, tuple[Report, Callable[[], None]]], lease_seconds: float
    ) -> None:
        """:param reports: by lease, each with what to do if a node refuses it for good."""
        self._calls, self._reports, self.lease_seconds = calls, dict(reports), lease_seconds
        self._gives_up_at = time.monotonic() + _HOLD_SECONDS
        self.task = asyncio.ensure_future(self._deliver())

    def give_up_after(self, seconds: float) -> None:
        self._gives_up_at = min(self._gives_up_at, time.monotonic() + seconds)

    async def _deliver(self) -> None:
        log.warning("keeping the reports of %d jobs until a node can store them", len(self._reports))
        pause, renewed = _FIRST_PAUSE, time.monotonic()
        while self._reports:
            await asyncio.sleep(min(pause, self.lease_seconds / 6))
            pause = min(2 * pause, _MAX_PAUSE)
            refusals, _ = await exchange(self._calls, [report for report, _ in self._reports.values()])
            for lease in list(self._reports):
                if lease not in refusals:
                    del self._reports[lease]
                elif is_permanent(refusals[lease]):
                    self._reports.pop(lease)[1]()
            if self._reports and time.monotonic() >= self._gives_up_at:
                reason = refusals[next(iter(self._reports))]
                return log.error(
                    "discarding the reports of %d jobs, which may run again: %s", len(self._reports), reason
                )
            if self._reports and time.monotonic() > renewed + self.lease_seconds / 4:
                renewed = time.monotonic()
                with contextlib.suppress(HeroError):  # A node that returns may still accept the reports.
                    await self._calls.answer("work.renew", {"leases": list(self._reports)}, timeout=_MAX_PAUSE)
