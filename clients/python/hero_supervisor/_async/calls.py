"""Retries and long polling."""

from __future__ import annotations

import contextlib
import logging
import math
import re
import time
from collections.abc import Mapping
from typing import Any, Optional

from .. import _methods, _patience, _rpc
from .._job_wait import JobWait
from ..endpoints import Endpoint
from ..errors import HeroError, JobFailed
from .streams import sleep
from .transport import AsyncTransport, Call, Result, log

#: The duration of one long poll, in seconds. Bounding it lets the client detect a dead node.
LONGEST_WAIT = 10

#: What replaces the dropped output in a result. `job.run` and `job.result` have no field for it.
_TRUNCATION_MARKER = re.compile(r"\n\[output cut: \d+ bytes beyond max_output_bytes")
MASK_WARNING = "a secret was replaced by *** in the %s of job %s; write data to an artifact, which is not masked"


class AsyncCalls:
    """The retry layer between the client's methods and the transport."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport
        self._unchecked: tuple[str, ...] = ()

    async def close(self) -> None:
        await self._transport.close()

    async def answer(self, method: str, params: Any = None, timeout: Optional[float] = None) -> Result:
        """Makes one call, retrying temporary refusals until `timeout` or, by default, the failover timeout."""
        repeatable = method in _methods.REPEATABLE
        start = time.monotonic()
        deadline = None if timeout is None else start + timeout
        call = Call(method, params, repeatable, _rpc.waiting_time(method, params), deadline)
        while True:
            try:
                result = await self._transport.send(call)
                break
            except HeroError as error:
                pause = _rpc.pause_before_retry(error, repeatable)
                if pause is None or time.monotonic() + pause > (deadline or start + self._transport.timeout):
                    if deadline or not _patience.keeps_trying(self._transport.timeout, error, repeatable):
                        raise
                    pause = max(pause or 0, _patience.PAUSE)
            await sleep(pause)
        if method in _methods.CHECKING_IDS:
            # Once for an outage, not once for each job.
            if result.unreachable and result.unreachable != self._unchecked:
                log.warning("job ids and unique keys are not checked at: %s", ", ".join(result.unreachable))
            self._unchecked = result.unreachable
        elif result.unreachable:
            log.warning("the response to %s is incomplete; unreachable nodes: %s", method, ", ".join(result.unreachable))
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
        self, method: str, params: Mapping[str, Any], job_id: str, seconds: Optional[float], was_submitted: bool = False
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
        while True:
            start = time.monotonic()
            rest = poll if deadline is None else min(max(math.ceil(deadline - start), 0), poll)
            poll = min(2 * poll, LONGEST_WAIT)
            asked = {**(params if wait.method == method else {"job_id": job_id}), "wait_seconds": rest}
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
                try:
                    pause = wait.after(error, time.monotonic() - start)
                except HeroError as final:
                    if not _patience.keeps_trying(self._transport.timeout, final, True):
                        raise
                    pause = _patience.PAUSE
            if pause:
                await sleep(pause)
        if "error" in result:
            raise JobFailed(result["error"], job_id=job_id)
        text = str(result["success"])
        if _TRUNCATION_MARKER.search(text):
            log.warning("the result of job %s is truncated; raise jobs.max_output_bytes to keep more", job_id)
        if "***" in text:
            with contextlib.suppress(HeroError):  # The key may be allowed to run jobs but not to inspect them.
                if (await self.answer("job.get", {"job_id": job_id})).value.get("masked", {}).get("result"):
                    log.warning(MASK_WARNING, "result", job_id)
        return text
