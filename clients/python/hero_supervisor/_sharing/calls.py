"""The worker's side of the calls that share one process."""

from __future__ import annotations

import asyncio
import itertools
import sys
from collections.abc import Mapping
from typing import Any, Callable

from .._masking import Mask, MaskedStream
from .._outcome import Outcome, log
from .._output import Sink

#: A process that has seen more forms of secrets is replaced, since all of them are masked for as long as it lives.
_MAX_PATTERNS = 10_000


class SharedCall:
    def __init__(self, calls: SharedCalls, number: int, job_id: str, output: Sink) -> None:
        self._calls, self._number, self._job_id, self.output = calls, number, job_id, output
        self.response: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self.is_cancelled = False

    def terminate(self, cause: str) -> None:
        if not self.is_cancelled and not self.response.done():
            self.is_cancelled = True
            self._calls.send({"call": self._number, "cancel": cause})
            self.kill_after(self._calls.grace)

    def kill_after(self, seconds: float) -> None:
        timer = asyncio.get_running_loop().call_later(seconds, self._kill)
        self.response.add_done_callback(lambda _: timer.cancel())

    def _kill(self) -> None:
        if not self.response.done():
            self._calls.kill(self._job_id)


class SharedCalls:
    def __init__(self, send: Callable[[Mapping[str, Any]], None], kill: Callable[[], None], grace: float) -> None:
        self.send, self._kill, self.grace = send, kill, grace
        self._running: dict[int, SharedCall] = {}
        self._numbers = itertools.count(1)
        self._was_killed = False
        self._mask = Mask()
        self._strays: dict[str, MaskedStream] = {}

    @property
    def has_too_many_secrets(self) -> bool:
        return len(self._mask.patterns) > _MAX_PATTERNS

    def start(self, request: Mapping[str, Any], variables: Mapping[str, str], output: Sink) -> SharedCall:
        number = next(self._numbers)
        call = self._running[number] = SharedCall(self, number, request["identity"]["HERO_JOB_ID"], output)
        self.admit(output)
        self.send({**request, "call": number, "variables": variables})
        return call

    def admit(self, output: Sink) -> None:
        """Masks the secrets of all earlier calls in a log, since their threads and subprocesses may still write."""
        output.share_mask(self._mask)

    def write(self, number: int, stream: str, data: bytes) -> Sink | None:
        """Returns the output that has received the data, unless the call has ended."""
        if call := self._running.get(number):
            call.output.write(stream, data)
            return call.output
        self.write_stray("ended calls", data)
        return None

    def write_stray(self, source: str, data: bytes, is_last: bool = False) -> None:
        """Copies output that belongs to no running call to the worker's log."""
        if masked := self._strays.setdefault(source, MaskedStream(self._mask)).feed(data, is_last):
            print(masked.decode(errors="replace"), end="", file=sys.stderr, flush=True)

    def finish(self, number: int, outcome: Outcome) -> None:
        if (call := self._running.pop(number, None)) and not call.response.done():
            call.response.set_result(outcome)

    def kill(self, job_id: str) -> None:
        if not self._was_killed:
            self._was_killed = True
            text = "job %s did not end when it was cancelled; killing its process, which interrupts %d other calls"
            log.warning(text, job_id, len(self._running) - 1)
            self._kill()

    def end_all(self, death: Outcome) -> None:
        """After a crash each call fails, or the one that has caused it could repeat for ever."""
        for number, call in list(self._running.items()):
            self.finish(number, {**death, "is_interrupted": self._was_killed or call.is_cancelled})
        for source in self._strays:
            self.write_stray(source, b"", is_last=True)
