# Made by make_sync.py from the file of this name in _async: change that one.
"""Connection pooling and failover between endpoints."""

from __future__ import annotations

import logging
import math
import os
import ssl
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Optional

from .. import _http, _methods, _rpc, _sockets
from .._patience import Patience
from ..endpoints import Endpoint
from ..errors import CannotConnect, ConnectionLost, HeroError, InvalidAnswer, RPCError, TimedOut, Unavailable
from .streams import Stream, sleep

log = logging.getLogger("hero_supervisor")

#: Nodes close a connection after 60 idle seconds, and a request that races with that close is lost.
_MAX_IDLE_SECONDS = 30.0

#: How many seconds to wait for `100 Continue` before sending a large body anyway.
_CONTINUE_TIMEOUT = 2.0

#: For how many seconds a wait avoids an endpoint that has timed out, as long as another one responds.
_AVOID_SECONDS = 60.0

#: How often the last endpoint may drop a handshake or a repeatable call, and the seconds before the next try.
_MAX_LOSSES = 2
_LOSS_PAUSE = 0.1

#: How a connection ends during the TLS handshake, for example when a load balancer gives up on the node that it chose.
_DROPPED_HANDSHAKE = (ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionResetError)


@dataclass
class Call:
    method: str
    params: Any
    #: Whether the call is idempotent.
    repeatable: bool
    #: How many seconds the node may hold the call before it responds; `None` for no limit.
    wait: Optional[float] = 0
    #: The overall deadline, in `time.monotonic` time.
    deadline: Optional[float] = None
    #: Whether a lost connection is raised to the caller instead of causing a failover.
    raises_on_loss: bool = False
    #: Whether `params` lists the parameters of several calls.
    is_batch: bool = False
    #: Until when to avoid each silent endpoint. The calls of one wait share it, and the transport fills it.
    silent: Optional[dict[Endpoint, float]] = None


@dataclass
class Result:
    value: Any
    #: The members that did not contribute to the result.
    unreachable: tuple[str, ...]


class Transport:
    """Sends each call to the endpoint that last responded, and fails over to the others.

    A failure to connect always fails over, since nothing was sent. A lost connection, a timeout or a temporary refusal
    fails over only if the call is repeatable. The last endpoint gets the time to restart in place.
    """

    def __init__(
        self, endpoints: Sequence[Endpoint], key: Optional[str], tls: Optional[ssl.SSLContext], patience: Patience
    ) -> None:
        self.endpoints = endpoints
        self.patience, self.timeout = patience, patience.timeout
        self._key = key
        self._tls = tls
        self._preferred = 0
        #: Endpoints whose last call failed, so that each outage is logged once.
        self._failing: set[Endpoint] = set()
        #: Idle connections, each with the time of its last use.
        self._pool: dict[Endpoint, list[tuple[Stream, float]]] = {endpoint: [] for endpoint in endpoints}

    def send(self, call: Call) -> Result:
        count = len(self.endpoints)
        first = self._preferred
        untried = [*range(first, count), *range(first)]
        failure: Optional[HeroError] = None
        while True:
            number = untried.pop(0)
            endpoint = self.endpoints[number]
            try:
                result = (self._ask(endpoint, call, is_last=False) if untried else self._ask_last(endpoint, call))
            except HeroError as error:
                is_down = _rpc.is_loss(error) or isinstance(error, (CannotConnect, Unavailable))
                self._preferred = (number + 1) % count if is_down else number
                failure = _more_informative(failure, error)
                is_over = call.deadline is not None and time.monotonic() >= call.deadline
                was_silent = isinstance(error, TimedOut) or isinstance(error.__cause__, TimeoutError)
                if was_silent and call.silent is not None:
                    call.silent[endpoint] = time.monotonic() + _AVOID_SECONDS
                if call.raises_on_loss and _rpc.is_loss(error):
                    raise
                if call.silent and isinstance(error, RPCError):
                    untried = [n for n in untried if call.silent.get(self.endpoints[n], 0) <= time.monotonic()]
                    self._preferred = untried[0] if is_down and untried else number
                if not untried or is_over or not _rpc.can_fail_over(error, call.repeatable):
                    raise failure from failure.__cause__
                if endpoint not in self._failing:
                    log.warning("%s; failing over to %s", error, self.endpoints[untried[0]])
                self._failing.add(endpoint)
            else:
                self._preferred = number
                self._failing.discard(endpoint)
                self.patience.note_success()
                return result

    def _ask_last(self, endpoint: Endpoint, call: Call) -> Result:
        """A node that restarts in place closes its connections, and serves no new one for up to 30 seconds."""
        end = min(time.monotonic() + 6 * self.timeout, math.inf if call.deadline is None else call.deadline)
        failure: Optional[HeroError] = None
        losses = 0
        while True:
            try:
                return self._ask(endpoint, call, is_last=True)
            except HeroError as error:
                failure = _more_informative(failure, error)
                # A worker repeats its own calls, and has to know of the outage.
                if time.monotonic() >= end or call.raises_on_loss or call.method.startswith("work."):
                    raise failure from failure.__cause__
                if isinstance(error, CannotConnect) and isinstance(error.__cause__, TimeoutError):
                    repeats = self._is_listening(endpoint)
                else:
                    losses += 1
                    is_unsent = isinstance(error, CannotConnect) and isinstance(error.__cause__, _DROPPED_HANDSHAKE)
                    is_cut_off = isinstance(error, ConnectionLost) and not isinstance(error, TimedOut)
                    repeats = (is_unsent or call.repeatable and is_cut_off) and losses <= _MAX_LOSSES
                if not repeats:
                    raise failure from failure.__cause__
            sleep(_LOSS_PAUSE)

    def _is_listening(self, endpoint: Endpoint) -> bool:
        """Tells a node that has yet to answer the TLS handshake from a host that is down."""
        try:
            if endpoint.is_secure:
                (Stream.open(endpoint, None, min(self.timeout, 1))).close()
        except OSError:
            return False
        return endpoint.is_secure

    def _ask(self, endpoint: Endpoint, call: Call, is_last: bool) -> Result:
        # The last endpoint gets longer, because nodes wait up to ten seconds for each other. A call that cannot be
        # repeated gets longer still, because a timeout leaves its outcome unknown.
        timeout = self.timeout * (6 if not call.repeatable else 3 if is_last else 1)
        if call.raises_on_loss:
            timeout = self.timeout
        idle_timeout = None if call.wait is None else call.wait + timeout
        is_bulk = call.method in _methods.BULK
        if call.is_batch:
            body = _rpc.batch_request(call.method, call.params)
            answer = self._exchange(endpoint, _http.Request(body, is_bulk), idle_timeout, call.deadline)
            return Result(_rpc.batch_results(answer, str(endpoint)), answer.unreachable)
        number, body = _rpc.request(call.method, call.params)
        answer = self._exchange(endpoint, _http.Request(body, is_bulk), idle_timeout, call.deadline)
        return Result(_rpc.result(answer, number, str(endpoint)), answer.unreachable)

    def _exchange(
        self, endpoint: Endpoint, request: _http.Request, idle_timeout: Optional[float], deadline: Optional[float]
    ) -> _http.Answer:
        """Sends a request and reads the response. `idle_timeout` limits each read and write, `deadline` the total."""
        stream, body = self._connection(endpoint, deadline), request.body
        parser = _http.AnswerParser()
        answer, is_sent = None, False
        try:
            release = os.environ.get("HERO_RELEASE", "")
            head = _http.request_head(endpoint, self._key, len(body), request.wants_progress, release)
            if _http.expects_continue(len(body)):
                _send_all(stream, head, idle_timeout, deadline)
                answer = _refusal(stream, parser, deadline)
                head = b""
            if not answer:
                is_sent = _send_all(stream, head + body, idle_timeout, deadline)
            while not answer:
                answer = parser.feed(stream.receive(_io_timeout(idle_timeout, deadline)))
        except TimeoutError:
            raise TimedOut(f"timed out waiting for {endpoint}") from None
        except (OSError, _http.Ended) as error:
            if _sockets.is_refused_by_tls(error):
                raise CannotConnect(f"{endpoint} rejected the TLS handshake: {_sockets.reason(error)}") from error
            raise ConnectionLost(
                f"the connection to {endpoint} was lost before the response arrived: {_sockets.reason(error)}"
            ) from error
        except _http.Malformed as error:
            raise InvalidAnswer(f"invalid response from {endpoint}: {error}") from error
        finally:
            if answer and answer.keeps_alive and is_sent:
                self._pool[endpoint].append((stream, time.monotonic()))
            else:
                stream.close()
        self.patience.has_answered = True
        return answer

    def _connection(self, endpoint: Endpoint, deadline: Optional[float]) -> Stream:
        while idle := self._take(endpoint):
            stream, since = idle
            if time.monotonic() - since < _MAX_IDLE_SECONDS and stream.is_reusable():
                return stream
            stream.close()
        timeout = _io_timeout(self.timeout, deadline)
        assert timeout is not None
        try:
            return Stream.open(endpoint, self._tls if endpoint.is_secure else None, timeout)
        except (OSError, UnicodeError) as error:
            raise CannotConnect(f"cannot connect to {endpoint}: {_sockets.reason(error)}") from error

    def _take(self, endpoint: Endpoint) -> Optional[tuple[Stream, float]]:
        try:
            return self._pool[endpoint].pop()
        except IndexError:  # Checking for emptiness first would race with other threads.
            return None

    def close(self) -> None:
        """Closes idle connections."""
        for endpoint in self.endpoints:
            while idle := self._take(endpoint):
                idle[0].close()


def _refusal(stream: Stream, parser: _http.AnswerParser, deadline: Optional[float]) -> Optional[_http.Answer]:
    """Waits for `100 Continue`. Returns the node's early response, or `None` if the body should be sent."""
    try:
        while not parser.got_continue:
            answer = parser.feed(stream.receive(_io_timeout(_CONTINUE_TIMEOUT, deadline)))
            if answer:
                return answer
    except TimeoutError:
        pass  # A proxy may not support `Expect: 100-continue`.
    return None


def _send_all(stream: Stream, data: bytes, idle_timeout: Optional[float], deadline: Optional[float]) -> bool:
    """Returns whether all data was sent. If not, the node may still have sent an error response."""
    rest = memoryview(data)
    try:
        while rest:
            rest = rest[stream.send(rest, _io_timeout(idle_timeout, deadline)) :]
    except TimeoutError:
        raise
    except OSError:
        return False
    return True


def _io_timeout(idle_timeout: Optional[float], deadline: Optional[float]) -> Optional[float]:
    """Returns the timeout of the next I/O operation, in seconds."""
    if deadline is None:
        return idle_timeout
    rest = max(deadline - time.monotonic(), 0.001)
    return rest if idle_timeout is None else min(rest, idle_timeout)


def _more_informative(earlier: Optional[HeroError], later: HeroError) -> HeroError:
    """Picks the error to report. A node's response ranks first, then a lost connection, whose call may have been
    executed, then a failure to connect."""

    def weight(error: HeroError) -> int:
        return 0 if isinstance(error, CannotConnect) else 1 if isinstance(error, ConnectionLost) else 2

    return later if earlier is None or weight(later) >= weight(earlier) else earlier
