"""A worker that runs an app's tasks in a pool of child processes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from typing import Any, Callable, Optional

from . import _outcome
from ._isolation import Threads
from ._outcome import Outcome, log
from ._task_call import make_request
from ._task_pool import Pool
from ._task_process import TaskProcess
from ._task_unknown import UnknownTasks
from .errors import HeroError, NotFound
from .tasks import EXECUTOR
from .types import LeasedJob
from .worker import Worker

#: How long a call of an unknown task is kept before its release, so that the jobs behind it can be fetched.
_UNKNOWN_SECONDS = 0.5
#: How often a parked job checks for a stop.
_PARKED_SECONDS = 0.1


class TaskWorker(Worker):
    def __init__(self, runner: str, pool: Pool, unknown: UnknownTasks, **options: Any) -> None:
        super().__init__(runner, **options)
        self.pool, self.unknown = pool, unknown
        #: The slots whose job is leased, but needs no process any more.
        self._parked: set[asyncio.Task[Any]] = set()

    async def serve(self) -> None:
        try:
            await self._check_runner()
            await self.pool.start(self._concurrency, self._wake)
            log.info("worker ready: runner %s, concurrency %d", self._runner, self._concurrency)
            await super().serve()
        except ChildProcessError:
            if not self._is_stopping:  # The signal also ends a child whose interpreter is still starting.
                raise
        finally:
            await self.pool.close()

    def stop(self) -> None:
        super().stop()
        self.pool.is_draining = True

    async def park(self, seconds: float, is_cancelled: Callable[[], bool]) -> None:
        """Keeps the current job's lease for a while, and lets another job have its process."""
        slot, end = asyncio.current_task(), time.monotonic() + seconds
        assert slot
        self._parked.add(slot)
        slot.add_done_callback(self._parked.discard)
        self._wake()
        while (rest := end - time.monotonic()) > 0 and not self._is_stopping and not is_cancelled():
            await asyncio.sleep(min(rest, _PARKED_SECONDS))

    def _free_slots(self) -> int:
        return self.pool.size - len(self._jobs.keys() - self._parked)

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


class _TaskExecution:
    """One call of a task. See `worker._Execution`."""

    needs_task = False
    # `work.finish` cannot forbid a retry, but `retry_on=["failed"]` does not match a signal.
    never_retry: Outcome = {"cause": "signal"}

    def __init__(self, worker: TaskWorker) -> None:
        self._worker = worker
        #: Held while the task runs.
        self._process: Optional[TaskProcess] = None
        self._verdict: Optional[Outcome] = None
        self.is_cancelled = self.has_started = self.wants_next = False

    async def run(self, job: LeasedJob) -> Optional[Outcome]:
        pool = self._worker.pool
        process = pool.take()
        if not process or self.is_cancelled:
            if process:
                pool.give_back(process)
            return self._verdict
        self._process, self.has_started = process, True
        timeout = {"error": f"timed out after {float(job.timeout)} s", "cause": "timeout"}
        timer = asyncio.get_running_loop().call_later(job.timeout, self.cancel, timeout) if job.timeout else None
        started = time.monotonic()
        outcome = await process.run(_request(job, self._worker._name), job._written)
        if timer:
            timer.cancel()
        self._process, self.wants_next = None, pool.give_back(process)
        if self._verdict:
            outcome = {**_outcome.usage(outcome), **self._verdict}
        elif self.is_cancelled and not process.is_usable:
            return None
        if "success" in outcome:
            outcome["success"] = job._written.mask.json(outcome["success"])
            log.debug("job %s completed", job.id)
            return outcome
        # The node ends an attempt as a timeout even if its lease is only parked.
        time_left = max(0.9 * job.timeout - (time.monotonic() - started), 0) if job.timeout else float("inf")
        name = outcome.pop("task", None)
        if outcome.pop("is_unknown", False) and self._worker.unknown.should_release(name, job.id, time.monotonic()):
            self.has_started = False
            await self._park(min(_UNKNOWN_SECONDS, time_left))
            return self._verdict
        outcome["error"] = _outcome.error_text(job, outcome["error"])
        log.warning("job %s failed: %.200s%s", job.id, outcome["error"], f" (task {name})" if name else "")
        await self._apply_retry(job, outcome, time_left)
        return outcome

    async def _apply_retry(self, job: LeasedJob, outcome: Outcome, time_left: float) -> None:
        """Replaces the outcome's `retry` with what `work.finish` can express."""
        retry, retries_signals = outcome.pop("retry", True), outcome.pop("retries_signals", False)
        if retry is False and not retries_signals:
            outcome.update(self.never_retry)
        elif not isinstance(retry, bool):
            if retry > time_left:
                warning = f"Retry(after={retry:g}) waits only {time_left:.1f} s; raise the task's timeout or backoff"
                log.warning("job %s: %s", job.id, warning)
                job.write(f"{warning}\n", stream="stderr")
            await self._park(min(retry, time_left))

    async def _park(self, seconds: float) -> None:
        self.wants_next = False
        await self._worker.park(seconds, lambda: self.is_cancelled)

    def cancel(self, verdict: Optional[Outcome] = None) -> None:
        self._verdict, self.is_cancelled = self._verdict or verdict, True
        if self._process:
            self._process.terminate()

    def kill_after(self, seconds: float) -> None:
        if self._process:
            self._process.kill_after(seconds)


def _request(job: LeasedJob, worker: str) -> dict[str, Any]:
    return {
        **make_request(job, job.attempt, worker),
        "args": job.args or [],
        "workspace": job.workspace and str(job.workspace),
        "stdin": job.stdin and str(job.stdin),
    }
