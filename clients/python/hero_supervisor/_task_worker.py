"""A worker that runs an app's tasks in a pool of child processes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import Any, Optional

from . import _outcome
from ._isolation import Threads
from ._outcome import Outcome, log
from ._task_process import TaskProcess
from .errors import HeroError, NotFound
from .tasks import EXECUTOR
from .types import LeasedJob
from .worker import Worker


class Pool:
    """One process for each slot of the worker."""

    def __init__(self, settings: Mapping[str, Any], max_tasks: Optional[int]) -> None:
        self._settings, self._max_tasks = settings, max_tasks
        self._processes: set[TaskProcess] = set()
        self._idle: list[TaskProcess] = []
        #: Why a process could not be started, which ends the worker.
        self.failure: Optional[OSError] = None

    async def grow(self) -> None:
        try:
            process = TaskProcess(self._settings)
            self._processes.add(process)
            await process.start()
            self._idle.append(process)
        except OSError as error:
            self.failure = error

    async def take(self) -> Optional[TaskProcess]:
        while self._idle:
            process = self._idle.pop()
            if process.is_usable:
                return process
            await self.discard(process)  # It died while it was idle.
            await self.grow()
        return None

    def give_back(self, process: TaskProcess) -> bool:
        """Returns whether the process can run another task."""
        is_reusable = process.is_usable and process.tasks_run != self._max_tasks
        if is_reusable:
            self._idle.append(process)
        return is_reusable

    async def discard(self, process: TaskProcess) -> None:
        await process.close()
        self._processes.discard(process)

    async def close(self) -> None:
        await asyncio.gather(*(process.close() for process in self._processes))


class TaskWorker(Worker):
    def __init__(self, runner: str, pool: Pool, **options: Any) -> None:
        super().__init__(runner, **options)
        self.pool = pool

    async def serve(self) -> None:
        try:
            await self._check_runner()
            await asyncio.gather(*(self.pool.grow() for _ in range(self._concurrency)))
            if not self.pool.failure:
                log.info("worker ready: runner %s, concurrency %d", self._runner, self._concurrency)
                await super().serve()
        finally:
            await self.pool.close()
        if self.pool.failure:
            raise self.pool.failure

    async def _check_runner(self) -> None:
        with contextlib.suppress(HeroError):  # A worker's key may not read settings, and the first fetch reports more.
            try:
                settings = await self._client.runner_settings(self._runner)
            except NotFound:
                log.error("to create the runner: hero-supervisor runner register %s", self._runner)
                return
            if (limit := settings["concurrency"]) < self._concurrency:
                command = f"hero-supervisor runner set {self._runner} --concurrency {self._concurrency}"
                log.warning("the runner's concurrency is only %d; to use all processes: %s", limit, command)

    def _executor_names(self) -> list[str]:
        return [EXECUTOR]

    def _execution(self, executor: str, threads: Threads) -> _TaskExecution:
        return _TaskExecution(self)

    async def replace(self, process: TaskProcess) -> None:
        await self.pool.discard(process)
        if not self._is_stopping:
            await self.pool.grow()


class _TaskExecution:
    """One call of a task. See `worker._Execution`."""

    needs_task = False

    def __init__(self, worker: TaskWorker) -> None:
        self._worker = worker
        #: Held while the task runs, and afterwards if it must be replaced.
        self._process: Optional[TaskProcess] = None
        self._verdict: Optional[Outcome] = None
        self.is_cancelled = self.has_started = self.wants_next = False

    async def run(self, job: LeasedJob) -> Optional[Outcome]:
        pool = self._worker.pool
        process = await pool.take()
        if not process or self.is_cancelled:
            if process:
                pool.give_back(process)
            return self._verdict
        self._process, self.has_started = process, True
        timeout = {"error": f"timed out after {float(job.timeout)} s", "cause": "timeout"}
        timer = asyncio.get_running_loop().call_later(job.timeout, self.cancel, timeout) if job.timeout else None
        outcome = await process.run(_request(job), job._written)
        if timer:
            timer.cancel()
        if pool.give_back(process):
            self._process, self.wants_next = None, True
        if self._verdict:
            outcome = {**_outcome.usage(outcome), **self._verdict}
        elif self.is_cancelled and not process.is_usable:
            return None
        if "success" in outcome:
            outcome["success"] = job._written.mask.json(outcome["success"])
            log.debug("job %s completed", job.id)
        else:
            outcome["error"] = _outcome.error_text(job, outcome["error"])
            log.warning("job %s failed: %.200s", job.id, outcome["error"])
        return outcome

    def cancel(self, verdict: Optional[Outcome] = None) -> None:
        self._verdict, self.is_cancelled = self._verdict or verdict, True
        if self._process:
            self._process.terminate()

    async def close(self) -> None:
        # The slot stays taken meanwhile, so that a slow import does not count against the next task's timeout.
        if self._process:
            await self._worker.replace(self._process)
        if self._worker.pool.failure:
            self._worker.stop()


def _request(job: LeasedJob) -> dict[str, Any]:
    own = {"HERO_JOB_ID": job.id, "HERO_RUNNER": job.runner, "HERO_ATTEMPT": str(job.attempt)}
    return {
        "payload": job.payload,
        "env": job.env_vars,
        "identity": {**own, "HERO_CALLER_ID": job.caller_id, "HERO_CONTEXT_ID": job.context_id},
        "args": job.args or [],
        "workspace": job.workspace and str(job.workspace),
        "stdin": job.stdin and str(job.stdin),
    }
