"""The child processes of a task worker."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Callable, NamedTuple, Optional

from . import _task_journal
from ._cancelling import cancel
from ._outcome import log
from ._task_entry import start_with_fallback
from ._task_process import TaskProcess

#: The first and the longest delay after a process has failed to start.
_FIRST_DELAY, _MAX_DELAY = 0.5, 15.0
#: How long a worker that exits waits for a new process to log the death of an earlier one.
_LAST_LOG_SECONDS = 10
#: The most jobs that a node leases for one slot.
_MAX_WINDOW = 256


class Group(NamedTuple):
    """What the calls in one process must have in common."""

    variables: dict[str, str]
    secret_names: set[str]


class Pool:
    """Replaces processes in the background, so that no job waits for an import."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        self._processes: set[TaskProcess] = set()
        self._idle: list[TaskProcess] = []
        self._replacements: dict[asyncio.Task[None], TaskProcess] = {}
        #: The number of processes that are idle or running a task.
        self.size = 0
        #: Whether processes are no longer replaced.
        self.is_draining = False
        self.calls_per_process = 1
        #: The most calls to lease for one process. Those that it does not live to run return to their queue.
        lifetime = settings["max_tasks_per_child"] or sys.maxsize
        self.window = max(min(lifetime // 4, _MAX_WINDOW), 1) if _task_journal.IS_SUPPORTED else 1
        #: What the newest process has reported: its `async` tasks, and whether the app collects failures.
        self.async_tasks: set[str] = set()
        self.has_listeners = False

    async def start(self, count: int, on_growth: Callable[[], None]) -> None:
        """:raise OSError: if one of the first processes cannot start."""
        self._on_growth = on_growth
        starts = [asyncio.ensure_future(start_with_fallback(self._grow, self._settings)) for _ in range(count)]
        try:
            await asyncio.gather(*starts)
        finally:
            await cancel(*starts)

    def group_of(self, request: Mapping[str, Any]) -> Optional[Group]:
        """Returns `None` for a call that needs a process to itself."""
        return None

    def slots(self, jobs: int) -> int:
        """Returns how many jobs the worker may hold, given how many it holds."""
        return self.size

    async def take(self, group: Optional[Group]) -> Optional[TaskProcess]:
        return self.take_now(group)

    def take_now(self, group: Optional[Group]) -> Optional[TaskProcess]:
        return self._take_idle()

    def calls_left(self, process: TaskProcess) -> int:
        return max((self._settings["max_tasks_per_child"] or sys.maxsize) - process.tasks_run, 1)

    def _take_idle(self) -> Optional[TaskProcess]:
        while self._idle:
            process = self._idle.pop()
            if process.is_usable:
                return process
            self._retire(process)  # It died while it was idle.
        return None

    def give_back(self, process: TaskProcess) -> bool:
        """Returns whether the process can run another task."""
        if self._is_fit(process):
            self._idle.append(process)
            return True
        if self._is_too_large(process):
            log.info("replacing a process that uses %d MiB (--max-memory-per-child)", process.resident_bytes >> 20)
        self._retire(process)
        return False

    def _is_fit(self, process: TaskProcess) -> bool:
        is_spent = process.is_spent or process.tasks_run == self._settings["max_tasks_per_child"]
        return process.is_usable and not is_spent and not self._is_too_large(process)

    def _is_too_large(self, process: TaskProcess) -> bool:
        return 0 < (self._settings["max_memory_per_child"] or 0) < process.resident_bytes

    async def close(self) -> None:
        if logging := [replacement for replacement, process in self._replacements.items() if process.deaths]:
            await asyncio.wait(logging, timeout=_LAST_LOG_SECONDS)
        for replacement in self._replacements:
            replacement.cancel()
        await asyncio.gather(*self._replacements, return_exceptions=True)
        await asyncio.gather(*(process.close() for process in self._processes))

    async def _grow(self, settings: Mapping[str, Any], deaths: Sequence[Any] = ()) -> None:
        process = TaskProcess(settings)
        self._processes.add(process)
        try:
            app = await process.start()
        except OSError:
            await self._discard(process)
            raise
        self.async_tasks, self.has_listeners = set(app.get("async_tasks", ())), app.get("has_listeners", False)
        if deaths and process.is_usable:
            await process.run({"deaths": deaths}, None)  # Only a child has the app's handlers.
        self._add(process)

    def _add(self, process: TaskProcess) -> None:
        self._idle.append(process)
        self.size += 1
        self._on_growth()

    def _retire(self, process: TaskProcess) -> None:
        self.size -= 1
        replacement = asyncio.ensure_future(self._replace(process))
        self._replacements[replacement] = process
        replacement.add_done_callback(self._replacements.pop)

    async def _replace(self, process: TaskProcess) -> None:
        await self._discard(process)
        delay = _FIRST_DELAY
        while not self.is_draining or process.deaths:
            try:
                return await self._grow(self._settings, process.deaths)
            except (OSError, RuntimeError) as error:  # The second is for a thread that cannot start.
                log.error("%s; retrying in %g s", error, delay)
            await asyncio.sleep(delay)
            delay = min(2 * delay, _MAX_DELAY)

    async def _discard(self, process: TaskProcess) -> None:
        await process.close()
        self._processes.discard(process)
