"""The connections of a worker with hundreds of jobs, whose uploads and renewals fall due together."""

from __future__ import annotations

import asyncio
import time
from typing import Optional

from .._async.streams import Stream
from .._async.transport import AsyncTransport
from ..endpoints import Endpoint
from ..errors import CannotConnect

_MAX_HANDSHAKES = 4


class PacedTransport(AsyncTransport):
    """Opens few connections at a time. Hundreds of TLS handshakes would all time out, and then start again.

    Most calls that wait find an idle connection by their turn. Calls are not limited, so slow ones delay no renewal.
    """

    def __init__(self, model: AsyncTransport) -> None:
        super().__init__(model.endpoints, model._key, model._tls, model.patience)
        self._opening = dict.fromkeys(self.endpoints, 0)
        self._waiting: dict[Endpoint, dict[asyncio.Future[None], None]] = {endpoint: {} for endpoint in self.endpoints}

    async def _connection(self, endpoint: Endpoint, deadline: Optional[float]) -> Stream:
        waiting, turn = self._waiting[endpoint], asyncio.get_running_loop().create_future()
        waiting[turn] = None
        self._admit(endpoint)
        try:
            if not turn.done():
                seconds = self.timeout if deadline is None else min(self.timeout, deadline - time.monotonic())
                await asyncio.wait([turn], timeout=seconds)
            if not turn.done():
                raise CannotConnect(f"cannot connect to {endpoint}: earlier connections are still being opened")
            return await super()._connection(endpoint, deadline)
        finally:
            waiting.pop(turn, None)
            self._opening[endpoint] -= turn.done()
            self._admit(endpoint)

    def _admit(self, endpoint: Endpoint) -> None:
        # Before Python 3.12, a semaphore with a timeout can lose a permit or a cancellation.
        waiting = self._waiting[endpoint]
        while waiting and self._opening[endpoint] < _MAX_HANDSHAKES:
            turn = next(iter(waiting))
            del waiting[turn]
            self._opening[endpoint] += 1
            turn.set_result(None)
