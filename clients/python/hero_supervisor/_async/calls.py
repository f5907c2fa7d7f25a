"""Retries and long polling."""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Mapping
from typing import Any, Optional

from .. import _methods, _patience, _rpc
from .._job_wait import JobWait
from ..endpoints import Endpoint
from ..errors import HeroError, JobFailed, NotFinished, PartialAnswer
from .streams import sleep
from .transport import AsyncTransport, Call, Result, log

#: The duration of one long poll, in seconds. Bounding it lets the client detect a dead node.
LONGEST_WAIT = 10

#: They exist to report an outage, so they do not wait through it.
_PROBES = {"cluster.status", "cluster.problems", "cluster.attention"}
#: Without a node's part, their results are wrong. The others describe a state, of which a node that is down is a part.
_NEED_ALL_NODES = {
    *("jobs.list", "jobs.query", "jobs.count", "jobs.overview", "jobs.stop", "jobs.retry", "jobs.delete"),
    *("template.runs", "get_runner_logs", "service.logs", "worker.list", "cluster.slots", "node.history"),
}


class AsyncCalls:
    """The retry layer between the client's methods and the transport."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport
        self._unchecked: tuple[str, ...] = ()

    async def close(self) -> None:
        await self._transport.close()

    async def answer(
        self, method: str, params: Any = None, timeout: Optional[float] = None, allow_partial: bool = False
    ) -> Result:
        """Makes one call, retrying temporary refusals until `timeout` or, by default, for the client's patience."""
        repeatable, patience = method in _methods.REPEATABLE, self._transport.patience
        start = time.monotonic()
        deadline = None if timeout is None else start + timeout
        call = Call(method, params, repeatable, _rpc.waiting_time(method, params), deadline)
        while True:
            try:
                result = await self._transport.send(call)
                break
            except HeroError as error:
                pause = _rpc.pause_before_retry(error, repeatable)
                if pause is None or time.monotonic() + pause > (deadline or start + patience.seconds):
                    if deadline or method in _PROBES or not patience.keeps_trying(error, repeatable, start):
                        raise
                    pause = max(pause or 0, _patience.PAUSE)
            await sleep(pause)
        if method in _methods.CHECKING_IDS:
            # Once for an outage, not once for each job.
            if result.unreachable and result.unreachable != self._unchecked:
                log.warning("job ids and unique keys are not checked at: %s", ", ".join(result.unreachable))
            self._unchecked = result.unreachable
        elif result.unreachable and not allow_partial:
            problem = f"the response to {method} is incomplete; unreachable nodes: {', '.join(result.unreachable)}"
            if method in _NEED_ALL_NODES:
                raise PartialAnswer(problem, result.value, result.unreachable)
            log.warning("%s", problem)
        return result

    async def try_once(self, method: str, params: Any, *, waits_for_rate: bool = False) -> Any:
        """Makes a call whose result is optional. Returns `None` if it fails or takes longer than the failover timeout.

        :param waits_for_rate: whether to repeat the call within that time if the key's rate limit refuses it.
        """
        deadline = time.monotonic() + self._transport.timeout
        while True:
            try:
                return (await self._transport.send(Call(method, params, repeatable=False, deadline=deadline))).value
            except HeroError as error:
                pause = _rpc.pause_for_rate_limit(error) if waits_for_rate else None
                if pause is None or time.monotonic() + pause > deadline:
                    level = logging.DEBUG if pause is None else logging.WARNING
                    log.log(level, "continuing without %s: %s", method, error)
                    return None
            await sleep(pause)

    async def batch(self, method: str, calls: list[Any]) -> dict[int, Any]:
        """Makes calls that do not wait in one request. Returns the results of those that succeed, by position."""
        call = Call(method, calls, method in _methods.REPEATABLE, is_batch=True)
        return dict((await self._transport.send(call)).value)

    async def follow(self, method: str, params: Mapping[str, Any]) -> Any:
        """Makes one long poll, retrying indefinitely while nodes are unavailable."""
        has_warned = False
        while True:
            try:
                return (await self.answer(method, params)).value
            except HeroError as error:
                if not _rpc.can_fail_over(error, True):
                    raise
                if not has_warned:
                    log.warning("%s; retrying", error)
                has_warned = True
            await sleep(1)

    async def wait_for_job(
        self,
        method: str,
        params: Mapping[str, Any],
        job_id: str,
        seconds: Optional[float],
        *,
        was_submitted: bool = False,
        allow_partial: bool = False,
    ) -> str:
        """Calls `job.run` or `job.result`. If a node is lost, keeps waiting for the job by its ID.

        :param seconds: the timeout; `None` for no limit.
        :param was_submitted: whether to wait through an outage that has already begun.
        """
        count = len(self._transport.endpoints)
        wait = JobWait(method, job_id, count, was_submitted)
        deadline = None if seconds is None else time.monotonic() + seconds
        # Silence shows only when a poll is overdue, so polls start short if another endpoint could have the result.
        alternatives = count - 1 if method == "job.result" else 0
        poll = 1 if alternatives else LONGEST_WAIT
        silent: dict[Endpoint, float] = {}
        options = {"allow_partial": True} if allow_partial else {}
        failing_since: Optional[float] = None
        while True:
            start = time.monotonic()
            rest = poll if deadline is None else min(max(math.ceil(deadline - start), 0), poll)
            poll = min(2 * poll, LONGEST_WAIT)
            asked = {**(params if wait.method == method else {"job_id": job_id}), "wait_seconds": rest, **options}
            call = Call(wait.method, asked, wait.method == "job.result", rest, raises_on_loss=True, silent=silent)
            try:
                result = (await self._transport.send(call)).value
                break
            except HeroError as error:
                if deadline is not None and time.monotonic() >= deadline:
                    if not alternatives or not _rpc.is_loss(error):
                        raise
                    alternatives -= 1  # The job may have ended in time.
                    continue
                failing_since = None if isinstance(error, NotFinished) else failing_since or time.monotonic()
                try:
                    pause = wait.after(error, time.monotonic() - start)
                except HeroError as final:
                    if not self._transport.patience.keeps_trying(final, True, failing_since or start):
                        raise
                    pause = _patience.PAUSE
            if pause:
                await sleep(pause)
        if "error" in result:
            raise JobFailed(result["error"], job_id=job_id)
        return str(result["success"])
