"""Runs a child's event loop for as long as the worker sends calls that can share it."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Iterator, Mapping
from typing import Any

from .. import _outcome
from .._task_channel import Channel
from .._task_finality import Finality
from .._task_state import ProcessState
from ..tasks import App
from .attempt import Attempt
from .scope import divert_threads
from .watchdog import Watchdog


@contextlib.contextmanager
def _output_to(descriptor: int) -> Iterator[None]:
    """Subprocesses inherit the descriptor, so that they never write to the log of a later call that runs alone."""
    saved = {number: os.dup(number) for number in (1, 2)}
    for number in saved:
        os.dup2(descriptor, number)
    try:
        yield
    finally:
        divert_threads(descriptor)
        for number, original in saved.items():
            os.dup2(original, number)
            os.close(original)


def _resident_bytes() -> int:
    with contextlib.suppress(OSError), open("/proc/self/statm", "rb", buffering=0) as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return 0


class SharedRunner:
    def __init__(
        self, app: App, channel: Channel, state: ProcessState, finality: Finality, settings: Mapping[str, Any]
    ) -> None:
        self._app, self._channel, self._state, self._finality, self._settings = app, channel, state, finality, settings
        self._loop = asyncio.get_event_loop()
        self._watchdog = Watchdog(channel)
        self._attempts: dict[int, tuple[Attempt, asyncio.Task[None]]] = {}
        self._is_serving = False

    def serve(self) -> None:
        """Returns when the next request is not for a call with the same variables. By then all calls have ended."""
        variables = self._channel.inbox[0]["variables"]
        with self._state.shared(variables), _output_to(self._settings["stray"]), self._watchdog.watching():
            self._is_serving = True
            self._loop.add_reader(self._channel.socket, self._receive, variables)
            self._channel.socket.setblocking(True)  # uvloop has changed that, and a long message would be cut off.
            self._loop.call_soon(self._receive, variables)
            while self._is_serving:
                # asyncio stores these in the task that raised them, where its call finds them.
                with contextlib.suppress(SystemExit, KeyboardInterrupt):
                    self._loop.run_forever()

    def _receive(self, variables: Mapping[str, str]) -> None:
        self._channel.poll()
        inbox = self._channel.inbox
        while inbox and ("cancel" in inbox[0] or inbox[0].get("variables") == variables):
            message = inbox.popleft()
            number = message["call"]
            if "cancel" not in message:
                attempt = Attempt(self._app, message, self._channel, self._finality)
                task = self._state.context().run(self._loop.create_task, self._run(number, attempt))
                self._attempts[number] = attempt, task
            elif number in self._attempts:
                self._attempts[number][0].cancel(message["cancel"])
        if inbox or self._channel.is_closed:
            self._is_serving = False
            self._loop.remove_reader(self._channel.socket)
            self._loop.stop()

    async def _run(self, number: int, attempt: Attempt) -> None:
        try:
            outcome = await attempt.run()
        except BaseException as error:  # For example, no thread could start.
            outcome = _outcome.failure(error, print)
        del self._attempts[number]
        if self._settings["max_memory_per_child"]:
            outcome["resident_bytes"] = _resident_bytes()
        self._channel.send({**outcome, "call": number})
