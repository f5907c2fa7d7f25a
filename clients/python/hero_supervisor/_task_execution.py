"""Watches one call of a task: its timeout, its stop and its process. See `worker._Execution`."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, NamedTuple, Optional, Union

from . import _outcome, _task_journal, _task_json
from ._outcome import Outcome, log
from ._sharing.calls import SharedCall
from ._task_lease import LeasedCall, masked_result
from ._task_process import TaskProcess
from .types import LeasedJob

if TYPE_CHECKING:
    from ._task_worker import TaskWorker


class Started(NamedTuple):
    """A call that a process has been given."""

    process: TaskProcess
    #: Set if it shares the process.
    shared: Optional[SharedCall]
    response: asyncio.Future[Outcome]
    #: By `time.monotonic`.
    at: float


class EndedExecution:
    """A call that only has to be reported. Without an outcome, it has not begun."""

    needs_task = is_cancelled = wants_next = False
    never_retry: Outcome = {"retry": False}

    def __init__(self, outcome: Optional[Outcome]) -> None:
        self._outcome, self.has_started = outcome, outcome is not None

    async def run(self, job: LeasedJob) -> Optional[Outcome]:
        return self._outcome

    def cancel(self, verdict: Optional[Outcome] = None) -> None:
        """Nothing is running."""

    def kill_after(self, seconds: float) -> None:
        """Nothing is running."""


class TaskExecution:
    needs_task = False
    never_retry: Outcome = {"retry": False}

    def __init__(self, worker: TaskWorker, call: LeasedCall, started: Optional[Started] = None) -> None:
        self._worker, self._request, self._started = worker, call.request, started
        #: Held while the task runs.
        self._running: Union[TaskProcess, SharedCall, None] = started and (started.shared or started.process)
        self._verdict: Optional[Outcome] = None
        self.has_started = started is not None
        self.is_cancelled = self.wants_next = self._has_lost_lease = False

    async def run(self, job: LeasedJob) -> Optional[Outcome]:
        if not (started := self._started or await self._start(job)):
            return self._verdict
        pool, (process, shared, response, start) = self._worker.pool, started
        time_left = start + job.timeout - time.monotonic()
        timer = asyncio.get_running_loop().call_later(time_left, self._time_out, job) if job.timeout else None
        outcome = await response
        if timer:
            timer.cancel()
        self._running, self.wants_next = None, pool.give_back(process)
        if _task_journal.WINDOW_OVER in outcome:
            self.has_started = False
            return self._verdict
        name, is_unlogged = self._worker.note_changes(process, outcome), outcome.pop("is_unlogged", False)
        outcome.pop("seconds", None)
        outcome.pop("ended_at", None)
        was_killed = self.is_cancelled and not process.is_usable and "success" not in outcome
        is_interrupted = outcome.pop("is_interrupted", False) if shared else was_killed
        if self._verdict:
            outcome = {**_outcome.usage(outcome), **self._verdict}
        # An interrupted call runs again, unless it has only one attempt.
        if is_unlogged and pool.has_listeners and (self._verdict or not is_interrupted or job.max_attempts == 1):
            known = {"identity": self._request["identity"], "max_attempts": job.max_attempts}
            end = {"error": outcome["error"], "cause": self._cause} if is_interrupted else outcome
            process.deaths.append({**known, "task": _task_json.task_name(job.payload), "outcome": end})
        if is_interrupted and not self._verdict:
            return None
        return self._final_outcome(job, name, outcome)

    async def _start(self, job: LeasedJob) -> Optional[Started]:
        files = {"workspace": job.workspace and str(job.workspace), "stdin": job.stdin and str(job.stdin)}
        pool, request = self._worker.pool, {**self._request, "env": dict(job.env_vars), **files}
        group = pool.group_of(request)
        process = None if self.is_cancelled else await pool.take(group)
        if not process or self.is_cancelled or not process.is_usable:
            if process:
                pool.give_back(process)
            return None
        shared = process.shared.start(request, group.variables, job._written) if group else None
        response = shared.response if shared else process.run(request, job._written)
        self._running, self.has_started = shared or process, True
        return Started(process, shared, response, time.monotonic())

    def _final_outcome(self, job: LeasedJob, name: str, outcome: Outcome) -> Outcome:
        if "success" in outcome:
            outcome["success"] = masked_result(outcome["success"], job._written.mask)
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
