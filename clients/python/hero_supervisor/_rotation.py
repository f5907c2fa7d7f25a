"""Shares a worker's slots among several runners.

A fetch names one runner. Those that may have jobs take turns, and each fetches only as many as there are free slots.
One that has none keeps a long poll open, without a slot. If that returns a job and no slot frees up quickly, the job
goes back to its queue, where other workers can take it, and the runner joins the line.
"""

from __future__ import annotations

import asyncio
import time
import weakref
from collections.abc import Mapping, Sequence
from typing import Any, Optional, Protocol

from ._async.calls import AsyncCalls
from ._async.streams import Stream
from ._async.transport import AsyncTransport
from ._cancelling import cancel
from ._outcome import log
from .endpoints import Endpoint
from .errors import HeroError, NotFound, RPCError, is_permanent, rpc_error

#: The longest poll, in seconds. Proxies commonly allow 60.
_MAX_POLL_SECONDS = 30
#: How long a job may wait for a slot. Its timeout is already running, and nodes allow half a second more.
_HOLD_SECONDS = 0.1
#: The delay before a failed fetch is repeated, and before a refused one is.
_PAUSE, _REFUSAL_PAUSE = 1.0, 5.0
#: How long a stopping worker waits for the responses to its fetches.
_STOP_SECONDS = 5

Item = Mapping[str, Any]


class Host(Protocol):
    """The worker."""

    _is_stopping: bool

    def _free_slots(self) -> int: ...
    def _start(self, item: Item, since: float) -> None: ...
    async def _fetch_from(self, calls: AsyncCalls, runner: str, count: int, wait: int) -> list[Item]: ...


class _PollTransport(AsyncTransport):
    """Ends its long polls without losing a job: a node stops waiting when its client hangs up, but still responds."""

    def __init__(self, model: AsyncTransport) -> None:
        super().__init__(model.endpoints, model._key, model._tls, model.patience)
        self._streams: weakref.WeakSet[Stream] = weakref.WeakSet()
        self._has_hung_up = False

    def hang_up(self) -> None:
        self._has_hung_up = True
        self._failing.update(self.endpoints)  # Nothing is worth a warning any more.
        for stream in self._streams:
            stream.hang_up()

    async def _connection(self, endpoint: Endpoint, deadline: Optional[float]) -> Stream:
        if not self._has_hung_up:
            stream = await super()._connection(endpoint, deadline)
            if not self._has_hung_up:
                self._streams.add(stream)
                return stream
            stream.close()
        raise HeroError("the worker is stopping")


class Rotation:
    def __init__(self, host: Host, runners: Sequence[str], calls: AsyncCalls, poll_seconds: int) -> None:
        """:param poll_seconds: the length of a poll for one runner. With more runners, each is polled less often."""
        self._host, self._runners, self._calls = host, runners, calls
        self._poll_seconds = min(poll_seconds * len(runners), _MAX_POLL_SECONDS)
        self._transport = _PollTransport(calls._transport)
        self._polls = AsyncCalls(self._transport)
        #: The runners that wait for their turn, and before them those that hold a job. Each is given a number of slots.
        self._line: dict[str, asyncio.Future[int]] = {}
        self._holding: dict[str, asyncio.Future[int]] = {}
        self._reserved = 0
        self._has_answered: set[str] = set()
        self._failing: set[str] = set()
        self._refused: set[str] = set()
        self._stopped: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def run(self) -> None:
        """Fetches jobs until the worker stops.

        :raise RPCError: if a runner refuses the worker from the start, or all do later.
        """
        tasks = [asyncio.ensure_future(self._serve(runner)) for runner in self._runners]
        try:
            await asyncio.wait([*tasks, self._stopped], return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._stop()
            try:
                await asyncio.wait(tasks, timeout=_STOP_SECONDS)
            finally:
                await cancel(*tasks)
                await self._polls.close()
        if errors := [error for task in tasks if not task.cancelled() and (error := task.exception())]:
            raise errors[0]

    def next_runner(self) -> Optional[str]:
        """Returns the runner whose job a slot should lease with its report, or `None` if it should become free."""
        return None if self._holding else next(iter(self._line), None)

    def note_served(self, runner: str) -> None:
        if runner in self._line:
            self._line[runner] = self._line.pop(runner)

    def distribute(self) -> None:
        """Gives out the free slots. Call it whenever there may be more, and when the worker stops."""
        if self._host._is_stopping:
            self._stop()
        while (free := self._host._free_slots() - self._reserved) > 0 and (waiting := self._holding or self._line):
            share = 1 if self._holding else -(-free // len(waiting))
            turn = waiting.pop(next(iter(waiting)))
            if not turn.done():
                self._reserved += share
                turn.set_result(share)

    def _stop(self) -> None:
        if not self._stopped.done():
            self._stopped.set_result(None)
            self._transport.hang_up()
        for waiting in self._line, self._holding:
            while waiting:
                if not (turn := waiting.popitem()[1]).done():
                    turn.set_result(0)

    async def _serve(self, runner: str) -> None:
        while not self._stopped.done():
            if not await self._take_turn(runner):
                await self._poll(runner)

    async def _take_turn(self, runner: str) -> bool:
        """Returns whether the runner had jobs."""
        turn = self._line[runner] = asyncio.get_running_loop().create_future()
        self.distribute()
        count, since = await turn, time.monotonic()
        try:
            items = await self._fetch(self._calls, runner, count, 0) if count else []
            for item in items:
                self._host._start(item, since)
            return bool(items)
        finally:
            self._reserved -= count
            self.distribute()

    async def _poll(self, runner: str) -> None:
        """Returns once the runner has had a job, or the worker is busy. A failing runner must not take turns."""
        while not self._stopped.done():
            if runner in self._failing:
                await asyncio.wait([self._stopped], timeout=_REFUSAL_PAUSE if runner in self._refused else _PAUSE)
            since = time.monotonic()
            for item in await self._fetch(self._polls, runner, 1, self._poll_seconds):
                return await self._place(runner, item, since)
            if self._host._free_slots() <= 0 and runner not in self._failing:
                return

    async def _place(self, runner: str, item: Item, since: float) -> None:
        turn = self._holding[runner] = asyncio.get_running_loop().create_future()
        self.distribute()
        if not turn.done():
            await asyncio.wait([turn], timeout=_HOLD_SECONDS)
        self._holding.pop(runner, None)
        if turn.done() and turn.result():
            self._reserved -= 1
            return self._host._start(item, since)
        while True:
            try:
                await self._calls.answer("work.release", {"lease": item["lease"]})
                return
            except HeroError as error:
                if is_permanent(error) or time.monotonic() > since + self._poll_seconds + item["lease_seconds"]:
                    return log.warning("cannot return job %s to its queue: %s", item["job"]["id"], error)
            await asyncio.sleep(_PAUSE)

    async def _fetch(self, calls: AsyncCalls, runner: str, count: int, wait: int) -> list[Item]:
        try:
            items = await self._host._fetch_from(calls, runner, count, wait)
        except HeroError as error:
            if not self._stopped.done():
                self._note_failure(runner, error)
            return []
        self._has_answered.add(runner)
        self._failing.discard(runner)
        self._refused.discard(runner)
        return items

    def _note_failure(self, runner: str, error: HeroError) -> None:
        is_known = runner in self._failing
        if is_permanent(error):
            is_known, was_failing = runner in self._refused, is_known
            self._refused.add(runner)
            # After an outage, the node that knows a runner may be the last to return.
            is_final = not (was_failing and isinstance(error, NotFound))
            if is_final and (runner not in self._has_answered or len(self._refused) == len(self._runners)):
                if isinstance(error, RPCError):
                    raise rpc_error(error.code, f"runner {runner}: {error.message}", error.data)
                raise error
        if not is_known:
            log.warning("cannot fetch jobs of runner %s: %s; retrying", runner, error)
        self._failing.add(runner)
