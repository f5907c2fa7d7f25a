"""A worker that runs an app's tasks in a pool of child processes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Any, Optional, Union

from . import _outcome, _task_json, _task_unset
from ._cancelling import cancel
from ._isolation import Threads
from ._outcome import Outcome, log
from ._sharing.calls import SharedCall
from ._sharing.transport import PacedTransport
from ._task_call import make_request
from ._task_failures import KEY_ADVICE
from ._task_pool import Pool
from ._task_process import TaskProcess
from .errors import HeroError, NotFound, Unauthorized
from .tasks import EXECUTOR
from .types import LeasedJob
from .worker import Worker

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

    def note_undone(self, who: str, changes: list[str]) -> None:
        """Code that sets something up only once, such as a lazy import, would otherwise lose it silently."""
        if len(self._undone) < _MAX_UNDONE and (new := [change for change in changes if change not in self._undone]):
            self._undone.update(new)
            advice = "set it in an on_process_start hook, or start the worker with --keep-process-state"
            what = ", ".join(new)
            log.warning("%s changed %s, which was undone; if later tasks need it, %s", who, what, advice)

    def _slots(self) -> int:
        return self.pool.slots(len(self._jobs))

    def _next_request(self) -> dict[str, Any]:
        return {} if self._shares and self._free_slots() < 0 else super()._next_request()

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

    def _execution(self, executor: str, threads: Threads) -> _TaskExecution:
        return _TaskExecution(self)


class _TaskExecution:
    """One call of a task. See `worker._Execution`."""

    needs_task = False
    never_retry: Outcome = {"retry": False}

    def __init__(self, worker: TaskWorker) -> None:
        self._worker = worker
        #: Held while the task runs.
        self._running: Union[TaskProcess, SharedCall, None] = None
        self._verdict: Optional[Outcome] = None
        self.is_cancelled = self.has_started = self.wants_next = self._has_lost_lease = False

    async def run(self, job: LeasedJob) -> Optional[Outcome]:
        pool = self._worker.pool
        group = pool.group_of(job)
        process = None if self.is_cancelled else await pool.take(group)
        if not process or self.is_cancelled or not process.is_usable:
            if process:
                pool.give_back(process)
            return self._verdict
        request, self.has_started = _request(job, self._worker._name), True
        if group:
            self._running = call = process.shared.start(request, group.variables, job._written)
            response = call.response
        else:
            self._running, response = process, process.run(request, job._written)
        timer = asyncio.get_running_loop().call_later(job.timeout, self._time_out, job) if job.timeout else None
        outcome = await response
        if timer:
            timer.cancel()
        self._running, self.wants_next = None, pool.give_back(process)
        name, is_unlogged = outcome.pop("task", None), outcome.pop("is_unlogged", False)
        if outcome.pop("is_async", False):
            pool.async_tasks.add(name)
        if process.undone:
            self._worker.note_undone("an async task", process.undone)
            process.undone = []
        if undone := outcome.pop("undone", None):
            self._worker.note_undone(f"task {name}", undone)
        is_interrupted = outcome.pop("is_interrupted", False) if group else self.is_cancelled and not process.is_usable
        if self._verdict:
            outcome = {**_outcome.usage(outcome), **self._verdict}
        # An interrupted call runs again, unless it has only one attempt.
        if is_unlogged and pool.has_listeners and (self._verdict or not is_interrupted or job.max_attempts == 1):
            known = {"identity": request["identity"], "max_attempts": job.max_attempts}
            end = {"error": outcome["error"], "cause": self._cause} if is_interrupted else outcome
            process.deaths.append({**known, "task": _task_json.task_name(job.payload), "outcome": end})
        if is_interrupted and not self._verdict:
            return None
        return self._final_outcome(job, name, outcome)

    def _final_outcome(self, job: LeasedJob, name: str, outcome: Outcome) -> Outcome:
        if "success" in outcome:
            masked = job._written.mask.json(_task_unset.from_text(outcome["success"]))
            outcome["success"] = _task_unset.to_text(masked)
            log.debug("job %s completed", job.id)
            return outcome
        outcome["error"] = _outcome.error_text(job, outcome["error"])
        if outcome.pop("is_unknown", False) and self._worker._unknown_wait:
            return self._worker.decline(name, outcome)
        log.warning("job %s failed: %.200s%s", job.id, outcome["error"], f" (task {name})" if name else "")
        return outcome

    def cancel(self, verdict: Optional[Outcome] = None) -> None:
        self._verdict, self.is_cancelled = self._verdict or verdict, True
        if self._running:
            self._running.terminate(self._cause)

    def kill_after(self, seconds: float) -> None:
        self._has_lost_lease = True
        if self._running:
            self._running.kill_after(seconds)

    def _time_out(self, job: LeasedJob) -> None:
        self.cancel({"error": f"timed out after {float(job.timeout)} s", "cause": "timeout"})

    @property
    def _cause(self) -> str:
        """Why the call was cancelled."""
        return self._verdict.get("cause", "stopped") if self._verdict and not self._has_lost_lease else "interrupted"


def _request(job: LeasedJob, worker: str) -> dict[str, Any]:
    return {
        **make_request(job, job.attempt, worker),
        "secret_names": getattr(job.env_vars, "secret_names", ()),
        "args": job.args or [],
        "workspace": job.workspace and str(job.workspace),
        "stdin": job.stdin and str(job.stdin),
    }
