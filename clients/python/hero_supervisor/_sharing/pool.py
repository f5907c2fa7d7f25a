"""Decides which calls share a process, and how many jobs the worker may hold.

A worker cannot choose its jobs, and their timeouts start with the lease. So it fetches more jobs than it has processes
only while they turn out to be shareable, and returns one that finds no process to the head of its queue.
"""

from __future__ import annotations

import asyncio
import contextlib
import resource
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Optional

from .. import _task_json, _task_tracing
from .._outcome import log
from .._task_pool import Group, Pool
from .._task_process import TaskProcess
from .._task_schedules import DATE_VARIABLE, EXPIRY_VARIABLE, TIME_VARIABLE
from ..task_options import HANDLER_VARIABLE, RETRY_VARIABLE, RUN_AFTER_VARIABLE

#: These belong to one call. They are neither compared nor set in its process.
_OWN_VARIABLES = {"TRACEPARENT", EXPIRY_VARIABLE, HANDLER_VARIABLE, RETRY_VARIABLE, RUN_AFTER_VARIABLE}
_OWN_VARIABLES.update(_task_tracing.VARIABLES.values(), [TIME_VARIABLE, DATE_VARIABLE])
#: How long a call waits for a process. Nodes allow half a second more than its timeout.
_WAIT_SECONDS = 0.25
#: The first and the longest delay before the worker checks whether another has taken a job that it returned.
_FIRST_PROBE, _MAX_PROBE = 1.0, 30.0


@dataclass
class _Load:
    group: Group
    calls: int = 0


class SharingPool(Pool):
    def __init__(self, settings: dict[str, Any]) -> None:
        super().__init__(settings)
        self.calls_per_process = settings["async_concurrency"]
        self.window = 1  # Each call has a slot of its own, and many slots are reported together.
        self._shared: dict[TaskProcess, _Load] = {}
        self._waiting: dict[asyncio.Future[TaskProcess], Optional[Group]] = {}
        #: How many jobs the worker may fetch in the hope that they can share a process.
        self._lookahead = 0
        self._probe: Optional[asyncio.TimerHandle] = None
        self._probe_delay = _FIRST_PROBE
        self._has_warned = False
        # Each call may need a connection of its own, in the worker and in the child.
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def group_of(self, request: Mapping[str, Any]) -> Optional[Group]:
        if request["args"] or request["workspace"] or request["stdin"]:
            return None
        if _task_json.task_name(request["payload"]) not in self.async_tasks:
            return None
        secrets, variables = request["secret_names"], request["env"].items()
        return Group(
            {name: text for name, text in variables if name in secrets or name not in _OWN_VARIABLES}, {*secrets}
        )

    def slots(self, jobs: int) -> int:
        if self._waiting:
            return 0
        certain, room = self.size, len(self._idle) * (self.calls_per_process - 1)
        for process, load in self._shared.items():
            certain, room = certain + load.calls - 1, room + self._room(process)
        return certain + min(room, self._lookahead, 2 * jobs)

    def take_now(self, group: Optional[Group]) -> Optional[TaskProcess]:
        return self._place(group)

    async def take(self, group: Optional[Group]) -> Optional[TaskProcess]:
        if process := self._place(group):
            return process
        turn: asyncio.Future[TaskProcess] = asyncio.get_running_loop().create_future()
        self._waiting[turn] = group
        try:
            await asyncio.wait([turn], timeout=_WAIT_SECONDS)
        finally:
            self._waiting.pop(turn, None)
        if not turn.done():
            self._note_miss()
        self._on_growth()
        return turn.result() if turn.done() else None

    def give_back(self, process: TaskProcess) -> bool:
        if (load := self._shared.get(process)) and load.calls > 1:
            load.calls -= 1
            is_fit = self._is_fit(process)
        else:
            self._shared.pop(process, None)
            is_fit = super().give_back(process)
        self._serve_waiting()
        return is_fit

    def _add(self, process: TaskProcess) -> None:
        super()._add(process)
        self._serve_waiting()

    def _serve_waiting(self) -> None:
        for turn, group in list(self._waiting.items()):
            if process := self._place(group):
                del self._waiting[turn]
                turn.set_result(process)

    def _room(self, process: TaskProcess) -> int:
        if not self._is_fit(process):
            return 0
        limit = self.calls_per_process
        if lifetime := self._settings["max_tasks_per_child"]:
            limit = min(limit, lifetime - process.tasks_run)
        return max(limit - self._shared[process].calls, 0)

    def _place(self, group: Optional[Group]) -> Optional[TaskProcess]:
        """Fills one process before the next, which leaves the others to calls that run alone."""
        process = next((one for one, load in self._shared.items() if load.group == group and self._room(one)), None)
        if not process:
            if not (process := self._take_idle()):
                return None
            self._probe_delay = _FIRST_PROBE
        if group:
            self._shared.setdefault(process, _Load(group)).calls += 1
            self._lookahead = min(self._lookahead + 1, self.size * self.calls_per_process)
            self._on_growth()
        elif self._lookahead:
            self._lookahead = max(self._lookahead // 2, 1 if self._shared else 0)
        elif self._shared:
            self._probe_later()
        return process

    def _note_miss(self) -> None:
        self._lookahead = 0
        self._probe_later()
        if not self._has_warned and any(map(self._room, self._shared)):
            self._has_warned = True
            log.warning(
                "a call that cannot share a process is holding up its queue until one is free; "
                "raise --concurrency, or use another worker for plain functions and calls with other variables or files"
            )

    def _probe_later(self) -> None:
        if self._probe:
            self._probe.cancel()
        self._probe = asyncio.get_running_loop().call_later(self._probe_delay, self._allow_probe)

    def _allow_probe(self) -> None:
        if not self._lookahead and not self._idle:
            self._lookahead, self._probe_delay = 1, min(2 * self._probe_delay, _MAX_PROBE)
            self._on_growth()
