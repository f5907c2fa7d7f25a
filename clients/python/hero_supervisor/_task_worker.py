"""A worker that runs an app's tasks in a pool of child processes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Any, Optional, Union

from ._cancelling import cancel
from ._outcome import Outcome, log
from ._reports import Reports
from ._sharing.transport import PacedTransport
from ._task_failures import KEY_ADVICE
from ._task_lease import Item, LeasedCall
from ._task_pool import Pool
from ._task_process import TaskProcess
from ._task_windows import Windows
from .errors import HeroError, NotFound, Unauthorized
from .tasks import EXECUTOR
from .worker import Worker, _Execution, _Work

#: Bounds the warnings if tasks keep setting variables with new names.
_MAX_UNDONE = 100
#: The time between checks for a stop while the first processes start.
_START_CHECK_SECONDS = 0.1


class TaskWorker(Worker):
    def __init__(
        self, runner: Union[str, Sequence[str]], pool: Pool, unknown_wait: float, handles_failures: bool, **options: Any
    ) -> None:
        super().__init__(runner, **options)
        self.pool, self._unknown_wait, self._handles_failures = pool, unknown_wait, handles_failures
        self._shares = pool.calls_per_process > 1
        if self._shares:
            self._client._calls._transport = PacedTransport(self._client._calls._transport)
        self._reports, self._windows = Reports(self._client._calls, self), Windows(self)
        #: The unknown tasks that have been logged.
        self._unknown: set[str] = set()
        #: The undone changes that have been logged.
        self._undone: set[str] = set()

    async def serve(self) -> None:
        """A node takes the first `work.*` call as proof that a new version works, so none precedes `_prepare`."""
        preparing = asyncio.ensure_future(self._prepare())
        try:
            while not (preparing.done() or self._is_stopping):
                await asyncio.wait([preparing], timeout=_START_CHECK_SECONDS)
            if preparing.done():
                preparing.result()
                await super().serve()
        except ChildProcessError:
            if not self._is_stopping:  # The signal also ends a child whose interpreter is still starting.
                raise
        finally:
            await cancel(preparing)
            await self.pool.close()
            await self._client.close()

    async def _prepare(self) -> None:
        await self._check_runners()
        await self._check_key()
        await self.pool.start(self._concurrency, self._wake)
        sharing = f", async concurrency {self.pool.calls_per_process}" if self._shares else ""
        log.info("worker ready: runner %s, concurrency %d%s", ", ".join(self._runners), self._concurrency, sharing)

    def stop(self) -> None:
        super().stop()
        self.pool.is_draining = True

    def decline(self, name: str, outcome: Outcome) -> Outcome:
        """Leaves a call of a task that this worker lacks to other workers."""
        if name not in self._unknown:
            self._unknown.add(name)
            log.warning("unknown task %.200r; leaving its calls to other workers for %g s", name, self._unknown_wait)
        return {**outcome, "decline_seconds": self._unknown_wait}

    def note_changes(self, process: TaskProcess, outcome: Outcome) -> str:
        """Takes from an outcome what a process says about itself, and returns the task's name if that is included."""
        name: str = outcome.pop("task", "")
        if outcome.pop("is_async", False):
            self.pool.async_tasks.add(name)
        if process.undone:
            self._note_undone("an async task", process.undone)
            process.undone = []
        if undone := outcome.pop("undone", None):
            self._note_undone(f"task {name}", undone)
        return name

    def _note_undone(self, who: str, changes: list[str]) -> None:
        """Code that sets something up only once, such as a lazy import, would otherwise lose it silently."""
        if len(self._undone) < _MAX_UNDONE and (new := [change for change in changes if change not in self._undone]):
            self._undone.update(new)
            advice = "set it in an on_process_start hook, or start the worker with --keep-process-state"
            what = ", ".join(new)
            log.warning("%s changed %s, which was undone; if later tasks need it, %s", who, what, advice)

    @property
    def is_ending(self) -> bool:
        return self._is_stopping or self._is_cancelling

    def start_work(self, call: LeasedCall, execution: _Execution, has_begun: bool = False) -> None:
        """Has a call watched and reported by itself."""
        work = _Work(self._client, call.item, call.since, execution, self._hold, call.full_output(), self)
        self._start_work(work, has_begun)

    def _start(self, item: Item, since: float) -> None:
        self._windows.start([item], since)

    def _start_leased(self, runner: str, items: Sequence[Item], since: float) -> None:
        firsts = [index for index, item in enumerate(items) if "follows" not in item]
        for first, end in zip(firsts, [*firsts[1:], len(items)]):
            self._windows.start(items[first:end], since)
        if self._rotation:
            self._rotation.note_served(runner)

    def _request_for_slots(self, count: int) -> Optional[dict[str, Any]]:
        """Returns the fetch for slots that become free with their reports."""
        runner = self._rotation.next_runner() if self._rotation else self._runners[0]
        count += min(self._free_slots(), 0) if self._shares else 0
        if self.is_ending or runner is None or count <= 0:
            return None
        return {**self._request(runner), "max": count, "window": self.pool.window}

    def _expects_end_within(self, seconds: float) -> bool:
        return self._windows.has_started_within(seconds)

    def _occupied_slots(self) -> tuple[int, int]:
        held = len(self._windows.held)
        return len(self._jobs) + self._windows.slots + held, len(self._held) + held

    def _slots(self) -> int:
        return self.pool.slots(self._occupied_slots()[0])

    def _is_busy(self) -> bool:
        return super()._is_busy() or self._windows.is_busy

    def _give_up_held(self, seconds: Optional[float]) -> None:
        super()._give_up_held(seconds)
        for window in self._windows.held:
            window.give_up_after(window.lease_seconds if seconds is None else seconds)

    async def _check_runners(self) -> None:
        limit, wanted = 0, self._concurrency * self.pool.calls_per_process
        with contextlib.suppress(HeroError):  # A worker's key may not read settings, and the first fetch reports more.
            for runner in self._runners:
                try:
                    limit += (await self._client.runner_settings(runner))["concurrency"]
                except NotFound:
                    log.error("to create the runner: hero-supervisor runner register %s", runner)
                    return
                except Unauthorized:
                    if self._shares:
                        log.info("this key cannot read the runner's concurrency; all slots need at least %d", wanted)
                    return
            if limit < wanted:
                whose = "the runner's" if len(self._runners) == 1 else "the runners' total"
                command = f"hero-supervisor runner set {self._runners[0]} --concurrency {wanted}"
                what = "slots" if self._shares else "processes"
                log.warning("%s concurrency is only %d; to use all %s: %s", whose, limit, what, command)

    async def _check_key(self) -> None:
        with contextlib.suppress(HeroError):
            if self._handles_failures and {"user", "admin"}.isdisjoint((await self._client.current_key()).scopes):
                log.warning("%s", KEY_ADVICE)

    def _executor_names(self) -> list[str]:
        return [EXECUTOR]
