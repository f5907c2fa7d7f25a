"""Reports tasks that end together in one request, so that they share a commit."""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import Mapping
from typing import Any, Callable, Optional

from ._async.client import AsyncClient
from .errors import HeroError

#: How long a report waits for others, and the most that slow commits can raise that to.
_LINGER_SECONDS, _MAX_LINGER_SECONDS = 0.002, 0.1
#: A job that arrived within this time may be about to end, so other reports wait briefly for its report.
_RECENT_SECONDS = 0.01
#: A node runs this many calls of a batch at a time. Further ones would wait for another commit.
MAX_REPORTS = 16
#: Larger tasks are reported singly, to keep requests and responses within the node's limits.
_MAX_CHARACTERS = 4096

#: Whether the node has recorded an outcome, and the next job for its process, if any.
_Receipt = tuple[bool, list[Any]]
_Report = tuple[Mapping[str, Any], "asyncio.Future[_Receipt]"]


class Reports:
    """Batches `work.finish` calls. Like single calls, a batch leases at most one job for each process that it frees."""

    def __init__(self, client: AsyncClient, count_jobs: Callable[[float], int]) -> None:
        """:param count_jobs: returns how many of the worker's jobs have arrived within the given number of seconds."""
        self._client, self._count_jobs = client, count_jobs
        #: How long the last batch took, up to `_MAX_LINGER_SECONDS`.
        self._batch_seconds = 0.0
        self._waiting: list[_Report] = []
        self._timer: Optional[asyncio.TimerHandle] = None
        self._senders: set[asyncio.Task[None]] = set()

    async def finish(self, params: Mapping[str, Any], payload: str, seconds: float) -> _Receipt:
        """If the outcome is not recorded, the caller makes the idempotent call itself, and handles its errors.

        :param seconds: how long the job took.
        """
        if "next" not in params or "success" not in params:
            return False, []
        if sum(map(len, [payload, params["success"], *params.get("output", {}).values()])) > _MAX_CHARACTERS:
            return False, []
        loop = asyncio.get_running_loop()
        receipt: asyncio.Future[_Receipt] = loop.create_future()
        self._waiting.append((params, receipt))
        # Tasks that are shorter than a commit would split into two groups, each waiting for the other's commit.
        # Waiting for the batch in flight joins them.
        linger = self._batch_seconds if seconds < self._batch_seconds else 0
        count, batch = len(self._waiting), self._waiting
        if count >= MAX_REPORTS or count >= self._count_jobs(max(2 * linger, _RECENT_SECONDS)):
            if count < MAX_REPORTS and count < self._count_jobs(math.inf):
                # Older jobs are not worth a wait, but those that end in the same turn of the loop can join.
                await asyncio.sleep(0)
            if self._waiting is batch:
                await self._send(self._take())
        elif not self._timer:
            self._timer = loop.call_later(max(linger, _LINGER_SECONDS), self._stop_waiting)
        return await receipt

    def _take(self) -> list[_Report]:
        if self._timer:
            self._timer.cancel()
        reports, self._waiting, self._timer = self._waiting, [], None
        return reports

    def _stop_waiting(self) -> None:
        if len(self._waiting) == 1:  # The wait was in vain, and no batch may follow to correct the estimate.
            self._batch_seconds = 0
        sender = asyncio.ensure_future(self._send(self._take()))
        self._senders.add(sender)
        sender.add_done_callback(self._senders.discard)

    async def _send(self, reports: list[_Report]) -> None:
        results: dict[int, Any] = {}
        try:
            if len(reports) > 1:
                start = time.monotonic()
                with contextlib.suppress(HeroError):
                    results = await self._client._calls.batch("work.finish", [params for params, _ in reports])
                    self._batch_seconds = min(time.monotonic() - start, _MAX_LINGER_SECONDS)
        finally:
            for index, (_, receipt) in enumerate(reports):
                receipt.set_result((index in results, results.get(index) or []))
