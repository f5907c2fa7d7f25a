"""The child processes of a task worker."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any, Callable, Optional

from ._outcome import log
from ._task_entry import start_with_fallback
from ._task_process import TaskProcess

#: The first and the longest delay after a process has failed to start.
_FIRST_DELAY, _MAX_DELAY = 0.5, 15.0


class Pool:
    """Replaces processes in the background, so that no job waits for an import."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        self._processes: set[TaskProcess] = set()
        self._idle: list[TaskProcess] = []
        self._replacements: set[asyncio.Task[None]] = set()
        #: The number of processes that are idle or running a task.
        self.size = 0
        #: Whether processes are no longer replaced.
        self.is_draining = False

    async def start(self, count: int, on_growth: Callable[[], None]) -> None:
        """:raise OSError: if one of the first processes cannot start."""
        self._on_growth = on_growth
        starts = [start_with_fallback(self._grow, self._settings) for _ in range(count)]
        for error in await asyncio.gather(*starts, return_exceptions=True):
            if error:
                raise error

    def take(self) -> Optional[TaskProcess]:
        while self._idle:
            process = self._idle.pop()
            if process.is_usable:
                return process
            self._retire(process)  # It died while it was idle.
        return None

    def give_back(self, process: TaskProcess) -> bool:
        """Returns whether the process can run another task."""
        limit = self._settings["max_memory_per_child"]
        is_fit = process.is_usable and not process.is_spent
        if limit and process.resident_bytes > limit:
            log.info("replacing a process that uses %d MiB (--max-memory-per-child)", process.resident_bytes >> 20)
        elif is_fit and process.tasks_run != self._settings["max_tasks_per_child"]:
            self._idle.append(process)
            return True
        self._retire(process)
        return False

    async def close(self) -> None:
        for replacement in self._replacements:
            replacement.cancel()
        await asyncio.gather(*self._replacements, return_exceptions=True)
        await asyncio.gather(*(process.close() for process in self._processes))

    async def _grow(self, settings: Mapping[str, Any]) -> None:
        process = TaskProcess(settings)
        self._processes.add(process)
        try:
            await process.start()
        except OSError:
            await self._discard(process)
            raise
        self._idle.append(process)
        self.size += 1
        self._on_growth()

    def _retire(self, process: TaskProcess) -> None:
        self.size -= 1
        replacement = asyncio.ensure_future(self._replace(process))
        self._replacements.add(replacement)
        replacement.add_done_callback(self._replacements.discard)

    async def _replace(self, process: TaskProcess) -> None:
        await self._discard(process)
        delay = _FIRST_DELAY
        while not self.is_draining:
            try:
                return await self._grow(self._settings)
            except (OSError, RuntimeError) as error:  # The second is for a thread that cannot start.
                log.error("%s; retrying in %g s", error, delay)
            await asyncio.sleep(delay)
            delay = min(2 * delay, _MAX_DELAY)

    async def _discard(self, process: TaskProcess) -> None:
        await process.close()
        self._processes.discard(process)
