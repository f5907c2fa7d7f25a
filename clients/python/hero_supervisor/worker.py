"""A remote worker that executes a runner's jobs with Python functions."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import math
import os
import signal
import socket
import threading
import time
from collections.abc import Awaitable, Mapping, Sequence
from typing import Any, Callable, Optional, Protocol, TypeVar, Union

from . import _outcome, _reports, _task_secrets
from ._async.calls import AsyncCalls
from ._async.client import AsyncClient
from ._cancelling import cancel
from ._execution import Execution
from ._isolation import STOP_SIGNALS, Threads, detached_forks, run_loop
from ._masking import Mask, SecretVariables
from ._output import Output
from ._rotation import Rotation
from ._workspace import Workspace
from .errors import HeroError, NotFound, OwnerUnreachable, RPCError, WrongState, is_permanent
from .types import LeasedJob

log = logging.getLogger("hero_supervisor.worker")

Executor = Callable[[LeasedJob], Union[Optional[str], Awaitable[Optional[str]]]]
F = TypeVar("F", bound=Executor)

#: The duration of one long poll for jobs, in seconds. A stopping worker lets the poll finish and releases any jobs that
#: it returns. It is shorter in a service, whose rolling changes wait for each stop.
_FETCH_SECONDS = 1 if "HERO_SERVICE" in os.environ else 5
#: The most jobs that one call may fetch.
_MAX_FETCH = 100
#: The delay between retries, in seconds.
_PAUSE = 1.0
#: The time between uploads of a running job's output.
_UPLOAD_SECONDS = 1.0
#: The time between checks for stopped jobs, and the most leases that one call may name.
_STOP_CHECK_SECONDS, _MAX_LEASES = 0.5, 1000
#: How long an ended job's report is kept after its lease has run out, and how many such reports take no slot.
_HOLD_SECONDS, _MAX_HELD = 86400, 256
#: How long a worker that has cancelled its jobs repeats their reports.
_LAST_REPORT_SECONDS = 5
#: The optional job fields that this worker handles. Nodes offer it no job that needs others.
_FEATURES = ["args", "files", "secrets"]


class _Execution(Protocol):
    """Runs the code of one attempt, in a thread or in a child process."""

    has_started: bool
    is_cancelled: bool
    #: Whether the report should also lease the slot's next job.
    wants_next: bool
    #: Whether the code can see or cancel the current asyncio task, and so needs one of its own.
    needs_task: bool
    #: What to add to the report of a refused result, so that the code does not run again.
    never_retry: _outcome.Outcome

    async def run(self, job: LeasedJob) -> Optional[_outcome.Outcome]:
        """Returns the outcome, or `None` if the job should go back to its queue."""

    def cancel(self, verdict: Optional[_outcome.Outcome] = None) -> None:
        """Ends the code. The first verdict replaces its outcome."""

    def kill_after(self, seconds: float) -> None:
        """Limits the time that cancelled code has to clean up."""


class _Refilling(_reports.Host, Protocol):
    """A worker that leases a slot's next jobs with its report."""

    _reports: _reports.Reports


class Worker:
    """Runs jobs of a runner, several at a time.

    ::

        worker = Worker("reports", endpoint="http://127.0.0.1:8082", key="…", concurrency=4)

        @worker.executor("greet")
        def greet(job):
            return "hello " + job.payload

        worker.run()

    An executor returns the job's result: a string or `None`. Any exception fails the job; raise `JobFailed` to set the
    reason. A plain function runs in a thread. An `async` one runs on the worker's event loop and must not block it.

    If a job is stopped, times out or loses its lease, `job.cancelled` is set, an `async` function is cancelled, and the
    function's result is discarded. A function that ignores cancellation keeps occupying its slot.

    If no node can be reached, a job is cancelled before its lease ends. A result that is complete is kept for a day, and
    counts unless the job has been queued again.

    :param runner: the name of the runner, or several names. Their jobs take turns.
    :param concurrency: how many jobs this worker runs at a time. The runner's own `concurrency`, 1 by default, limits
        all of its workers together.
    :param name: the worker's name in listings. Defaults to `HOST:PID`.
    :param options: those of `AsyncClient`, such as `ca_file`.
    """

    def __init__(
        self,
        runner: Union[str, Sequence[str]],
        *,
        endpoint: Union[str, Sequence[str], None] = None,
        key: Optional[str] = None,
        concurrency: int = 1,
        name: Optional[str] = None,
        **options: Any,
    ) -> None:
        if concurrency < 1:
            raise ValueError(f"concurrency must be at least 1, got {concurrency}")
        self._runners = [runner] if isinstance(runner, str) else list(dict.fromkeys(runner))
        if not self._runners:
            raise ValueError("the list of runners is empty")
        self._rotation: Optional[Rotation] = None
        # Sandboxed copies of a service, and their successors, all have the same process ID.
        suffix = f":{os.urandom(3).hex()}" if "HERO_SERVICE" in os.environ else ""
        self._name = name or f"{socket.gethostname()}:{os.getpid()}{suffix}"
        self._concurrency = concurrency
        self._client = AsyncClient(endpoint, key, **options)
        self._client._calls._transport.patience.outage = 0  # It repeats its own calls, and has to know of an outage.
        self._executors: dict[str, Executor] = {}
        #: In the order of their arrival.
        self._jobs: dict[asyncio.Task[None], _Work] = {}
        #: Those of `_jobs` that have ended and outlived their lease, and only wait to be reported.
        self._held: set[_Work] = set()
        self._is_stopping = False
        self._is_cancelling = False
        self._slot_freed: Optional[asyncio.Future[None]] = None

    def executor(self, name: str) -> Callable[[F], F]:
        """Returns a decorator that registers a function as the executor with this name."""
        if not isinstance(name, str):
            raise TypeError('an executor needs a name: write @worker.executor("NAME")')

        def add(function: F) -> F:
            self._executors[name] = function
            return function

        return add

    def run(self) -> None:
        """Runs jobs until SIGTERM or Ctrl-C, then waits for the running ones.

        A second signal cancels them. A job whose function observes that goes back to its queue; otherwise its result
        stands. A third signal kills the process.
        """
        try:
            run_loop(self._run())
        except asyncio.CancelledError:
            log.warning("worker stopped after cancelling its jobs")

    async def _run(self) -> None:
        if threading.current_thread() is not threading.main_thread():
            return await self.serve()  # Only the main thread can handle signals.
        loop, this = asyncio.get_running_loop(), asyncio.current_task()
        assert this

        def on_signal() -> None:
            if self._is_stopping:
                this.cancel()
                for number in STOP_SIGNALS:
                    signal.signal(number, signal.SIG_DFL)
            else:
                log.info("worker stopping; a second signal cancels its jobs")
                self.stop()

        for number in STOP_SIGNALS:
            loop.add_signal_handler(number, on_signal)
        await self.serve()

    def stop(self) -> None:
        """Stops fetching jobs; `run` and `serve` return once the running ones have ended. Thread-safe."""
        self._is_stopping = True

    async def serve(self) -> None:
        """Runs jobs on the current event loop until `stop`. Cancelling it acts like the second signal in `run`.

        :raise RPCError: if nodes reject the worker, for example for its key. Running jobs finish first.
        """
        if not self._executor_names():
            raise ValueError('the worker has no executor; register one with @worker.executor("NAME")')
        self._is_cancelling = False
        with detached_forks(), contextlib.closing(Threads()) as self._threads:
            # Network calls run in tasks of their own: before Python 3.12, asyncio.wait_for may lose a cancellation.
            fetcher = asyncio.ensure_future(self._fetch_and_start())
            watcher = asyncio.ensure_future(self._watch_for_stops())
            try:
                await asyncio.wait([fetcher])
                if fetcher.exception():
                    log.error("cannot fetch jobs: %s", fetcher.exception())
                if self._jobs:
                    log.info("waiting for %d running jobs", len(self._jobs))
                while self._is_busy():
                    self._give_up_held(None)
                    await self._wait_for_jobs()
            finally:
                self._is_cancelling = True
                await cancel(fetcher)
                await cancel(watcher)
                for work in self._jobs.values():
                    work.give_up_after(_LAST_REPORT_SECONDS)
                    work.interrupt()
                    log.info("cancelling job %s", work.job.id)
                self._give_up_held(0)
                while self._is_busy():
                    await self._wait_for_jobs()
                    self._give_up_held(_LAST_REPORT_SECONDS)
                await self._client.close()
        fetcher.result()

    def _is_busy(self) -> bool:
        return bool(self._jobs)

    async def _wait_for_jobs(self) -> None:
        await (asyncio.wait(self._jobs, timeout=_PAUSE) if self._jobs else asyncio.sleep(0.01))

    def _give_up_held(self, seconds: Optional[float]) -> None:
        """:param seconds: `None` for the length of each lease."""
        for work in self._held:
            work.give_up_after(work.lease_seconds if seconds is None else seconds)

    async def _fetch_and_start(self) -> None:
        if len(self._runners) > 1:
            self._rotation = Rotation(self, self._runners, self._client._calls, _FETCH_SECONDS)
            return await self._rotation.run()
        while not self._is_stopping:
            free = self._free_slots()
            if free <= 0:
                self._slot_freed = asyncio.get_running_loop().create_future()
                # Time out regularly to check `_is_stopping`.
                await asyncio.wait([self._slot_freed], timeout=1)
                continue
            since = time.monotonic()
            for item in await self._fetch(free):
                self._start(item, since)

    def _start(self, item: Mapping[str, Any], since: float) -> None:
        execution = Execution(self._executors[item["job"]["executor"]], self._threads)
        self._start_work(_Work(self._client, item, since, execution, self._hold))

    def _start_work(self, work: _Work, has_begun: bool = False) -> None:
        if self._is_cancelling or self._is_stopping and not has_begun:
            work.interrupt()
        if self._is_cancelling:
            work.give_up_after(_LAST_REPORT_SECONDS)
        task = asyncio.ensure_future(work.run())
        self._jobs[task] = work
        task.add_done_callback(self._free_slot)

    def _free_slot(self, task: asyncio.Task[None]) -> None:
        self._held.discard(self._jobs.pop(task))
        self._wake()

    def _free_slots(self) -> int:
        """Beyond `_MAX_HELD`, held reports keep their slots, which bounds their number without dropping any."""
        occupied, held = self._occupied_slots()
        return self._slots() - occupied + min(held, _MAX_HELD)

    def _occupied_slots(self) -> tuple[int, int]:
        """Also returns how many of them only hold a report."""
        return len(self._jobs), len(self._held)

    def _slots(self) -> int:
        return self._concurrency

    def _hold(self, work: _Work) -> None:
        self._held.add(work)
        self._wake()

    def _wake(self) -> None:
        """Tells the fetcher that `_free_slots` may have grown."""
        if self._slot_freed and not self._slot_freed.done():
            self._slot_freed.set_result(None)
        if self._rotation:
            self._rotation.distribute()

    async def _watch_for_stops(self) -> None:
        """Only a renewal reveals a stop. These extra ones cost one call for all jobs, and no write at the node."""
        while True:
            await asyncio.sleep(_STOP_CHECK_SECONDS)
            if self._is_stopping:  # Another thread may have set it.
                self._wake()
            running = {lease: work for work in self._jobs.values() if (lease := work.stoppable_lease)}
            leases = list(running)
            with contextlib.suppress(HeroError, LookupError, TypeError):  # Each job's own renewal handles failures.
                for start in range(0, len(leases), _MAX_LEASES):
                    for found in await self._client.call("work.renew", {"leases": leases[start : start + _MAX_LEASES]}):
                        if found["state"] == "stop":
                            running[found["lease"]].stop()

    def _executor_names(self) -> list[str]:
        return list(self._executors)

    def _request(self, runner: str) -> dict[str, Any]:
        return {"runner": runner, "worker": self._name, "executors": self._executor_names(), "features": _FEATURES}

    async def _fetch_from(self, calls: AsyncCalls, runner: str, count: int, wait: int) -> list[Mapping[str, Any]]:
        params = {**self._request(runner), "max": min(count, _MAX_FETCH), "wait_seconds": wait}
        return list((await calls.answer("work.fetch", params)).value)

    async def _fetch(self, count: int) -> list[Mapping[str, Any]]:
        has_warned = False
        while not self._is_stopping:
            try:
                return await self._fetch_from(self._client._calls, self._runners[0], count, _FETCH_SECONDS)
            except HeroError as error:
                # After an outage, the node that knows the runner may be the last to return.
                if is_permanent(error) and not (has_warned and isinstance(error, NotFound)):
                    raise
                if not has_warned:
                    log.warning("cannot fetch jobs: %s; retrying", error)
                has_warned = True
            await asyncio.sleep(_PAUSE)
        return []


class _Lease:
    """A job's lease, timed by the worker's own clock."""

    def __init__(self, text: str, seconds: float, since: float) -> None:
        """
        :param since: when the request was sent, so that the lease expires here before it does at the node.
        """
        self.text = text
        self._seconds = seconds
        self._since = since

    def renew(self, since: float) -> None:
        self._since = since

    @property
    def remaining(self) -> float:
        """The seconds until the lease expires, less a safety margin of 10 %."""
        return self._since + self._seconds * 0.9 - time.monotonic()

    @property
    def cleanup_time(self) -> float:
        """The part of the safety margin that a job may use before another worker can start it."""
        return self._seconds * 0.07

    @property
    def time_to_renewal(self) -> float:
        return self._since + self._seconds / 3 - time.monotonic()


class _Work:
    """One job of a worker, from its lease to its report."""

    def __init__(
        self,
        client: AsyncClient,
        item: Mapping[str, Any],
        since: float,
        execution: _Execution,
        on_held: Callable[[_Work], None],
        output: Optional[Output] = None,
        refilling: Optional[_Refilling] = None,
    ) -> None:
        """
        :param on_held: called once the code has ended and the lease has run out, if the report is still due.
        :param output: that of a job that may have begun to write.
        """
        self._received = time.monotonic()
        self._refilling = refilling
        secrets = item.get("secrets", {})
        self._output = output or Output(item["max_output_bytes"], Mask(secrets.values()))
        self._inline_limit: int = item["max_inline_output_bytes"]
        #: The output that goes with the report, which saves a call and its commit.
        self._inline_output: Optional[dict[str, str]] = None
        job = {**item["job"], "attempt": item["attempt"], "_written": self._output}
        job["max_attempts"] = item["max_attempts"]
        if secrets:
            _task_secrets.admit(secrets.values())
            job["env_vars"] = SecretVariables(job["env_vars"])
            job["env_vars"].add_secrets(secrets)
        self.job = LeasedJob.read({"traceparent": job["env_vars"].get("TRACEPARENT"), **job})
        self._execution = execution
        self._has_refilled = False
        self._client = client
        self.lease_seconds: float = item["lease_seconds"]
        self._lease = _Lease(item["lease"], self.lease_seconds, since)
        #: Whether nothing more is sent, because a node has ended the lease or the worker has given up.
        self._is_lost = False
        #: Whether the lease has run out by the worker's clock. A node may still accept the report.
        self._has_expired = False
        #: Whether that is why the code was cancelled.
        self._is_fenced = False
        self._is_stopped = self._has_ended = self._is_held = False
        self._on_held = on_held
        self._gives_up_at = math.inf
        self._is_reporting = False
        self._renewer: Optional[asyncio.Task[None]] = None
        self._uploader: Optional[asyncio.Task[None]] = None

    async def run(self) -> None:
        if self._lease.remaining <= 0:
            await self._renew()  # The fetch took so long that the lease may have expired.
        job = self.job
        has_files = job.stdin or job.inputs or job.artifacts or job.input_from
        ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        # Most jobs end before their first upload or renewal, and a timer costs less than tasks.
        self._plan_upkeep(ended)
        try:
            running = self._run_in_workspace() if has_files else self._execute(job)
            outcome = await (self._in_task(running) if self._execution.needs_task else running)
            ended.set_result(None)
            self._note_end()
            if self._uploader:
                with contextlib.suppress(asyncio.CancelledError):  # The outcome must still be reported.
                    await self._uploader
            self._output.close()
            if outcome and "success" in outcome:
                self._inline_output = self._output.inline(self._inline_limit)
            if not self._inline_output:
                await self._send_remaining_output()
            await self._report(outcome and self._output.with_counts(self._output.with_times(outcome)))
        finally:
            self._timer.cancel()
            for task in self._renewer, self._uploader:
                if task:
                    await cancel(task)

    async def _execute(self, job: LeasedJob) -> Optional[_outcome.Outcome]:
        outcome = await self._execution.run(job)
        self._note_end()
        return outcome

    def _note_end(self) -> None:
        self._has_ended = True
        self._hold_if_due()

    def _hold_if_due(self, is_owner_down: bool = False) -> None:
        if self._has_ended and (self._has_expired or is_owner_down) and not (self._is_held or self._is_lost):
            self._is_held = True
            log.warning("keeping the outcome of job %s until a node can store it", self.job.id)
            self.give_up_after(_HOLD_SECONDS)
            self._on_held(self)

    def give_up_after(self, seconds: float) -> None:
        """After this time, the first call that fails ends the report. A transfer that makes progress continues."""
        self._gives_up_at = min(self._gives_up_at, time.monotonic() + seconds)

    def _plan_upkeep(self, ended: asyncio.Future[None]) -> None:
        delay = _UPLOAD_SECONDS if self._renewer else min(self._lease.time_to_renewal, _UPLOAD_SECONDS)
        self._timer = asyncio.get_running_loop().call_later(delay, self._start_upkeep, ended)

    def _start_upkeep(self, ended: asyncio.Future[None]) -> None:
        if not self._renewer and self._lease.time_to_renewal < _UPLOAD_SECONDS:
            self._renewer = asyncio.ensure_future(self._keep_renewing())
        if not self._uploader and not self._output.is_empty and not ended.done():
            self._uploader = asyncio.ensure_future(self._stream_output(ended))
        if not (self._renewer and self._uploader):
            self._plan_upkeep(ended)

    async def _in_task(self, running: Awaitable[Optional[_outcome.Outcome]]) -> Optional[_outcome.Outcome]:
        function = asyncio.ensure_future(running)
        try:
            await asyncio.wait([function])
            return function.result()
        except asyncio.CancelledError:
            # The program is cancelling every task of its loop, as `asyncio.run` does when it ends.
            self.interrupt()
            await asyncio.wait([function])
            outcome = None if function.cancelled() else function.result()
            return outcome if outcome and "success" in outcome else None

    async def _run_in_workspace(self) -> Optional[_outcome.Outcome]:
        workspace, outcome = None, None
        try:
            workspace = Workspace(self.job)
            outcome = await self._execute(await workspace.fill(self._transfer))
            has_run = outcome and "decline_seconds" not in outcome
            was_cancelled = self._execution.is_cancelled
            if has_run and self.job.artifacts and (limits := await self._retry("node.features", {})):
                await workspace.collect(self._transfer, limits, functools.partial(self._check_search, was_cancelled))
        except Exception as error:  # Without a report, the job would run again.
            if self._execution.is_cancelled and not self._execution.has_started:
                return await self._execution.run(self.job)  # Only returns the verdict.
            reason = _outcome.error_text(self.job, error.message if isinstance(error, RPCError) else str(error))
            if outcome and "error" in outcome:
                self.job.write(f"{reason}\n", stream="stderr")
            else:
                outcome = {**_outcome.usage(outcome or {}), "error": reason}
        finally:
            try:
                if workspace:
                    await workspace.remove()
            except OSError as error:
                log.warning("cannot remove the workspace of job %s: %s", self.job.id, error)
        return outcome

    def _check_search(self, was_cancelled: bool) -> None:
        """A stop ends the search for artifacts. Those of a job that was stopped while it ran are still collected."""
        if self._is_lost or self._is_stopped and not was_cancelled:
            raise HeroError("stopped")

    async def _transfer(self, method: str, params: Mapping[str, Any]) -> Any:
        result = await self._call(method, params)
        if self._is_lost or self._needs_no_inputs:
            raise HeroError("the transfer was cancelled")
        return result

    @property
    def _needs_no_inputs(self) -> bool:
        return self._execution.is_cancelled and not self._execution.has_started and not self._has_ended

    @property
    def stoppable_lease(self) -> Optional[str]:
        return None if self._is_reporting or self._is_held or self._execution.is_cancelled else self._lease.text

    def stop(self) -> None:
        self._is_stopped = True
        self._execution.cancel({"error": "stopped"})

    def interrupt(self) -> None:
        """Cancels the function because the worker is shutting down."""
        self._execution.cancel()

    async def _keep_renewing(self) -> None:
        """Renews the lease at a third of its time, until it is lost. A node that returns may revive an expired one."""
        while not self._is_lost:
            is_expired = self._has_expired and self._lease.remaining <= 0
            await asyncio.sleep(_PAUSE if is_expired else max(self._lease.time_to_renewal, 0))
            await self._renew()

    async def _stream_output(self, ended: asyncio.Future[None]) -> None:
        """Uploads output regularly until the function has ended."""
        while not ended.done():
            while await self._send_output() and self._output.has_backlog:
                pass
            await asyncio.wait([ended], timeout=_UPLOAD_SECONDS)

    async def _send_remaining_output(self) -> None:
        while await self._send_output():
            pass

    async def _send_output(self) -> bool:
        """Uploads the next chunk of output. Returns whether there was one to upload."""
        chunk = None if self._output.is_empty else self._output.next_chunk()
        if not chunk or self._is_lost:
            return False
        try:
            await self._call("work.output", chunk)
        except HeroError as error:
            log.warning("the node rejected output of job %s: %s", self.job.id, error)
            self._output.rejected()
        else:
            self._output.accepted()
        return True

    async def _renew(self) -> None:
        since = time.monotonic()
        try:
            leases = await self._client.call(
                "work.renew", {"leases": [self._lease.text]}, timeout=max(self._lease.remaining, 1)
            )
            state = leases[0]["state"]
        except (HeroError, LookupError, TypeError) as error:  # Any failure leaves the lease unrenewed.
            if self._lease.remaining > 0:
                log.warning("cannot renew the lease of job %s: %s; retrying", self.job.id, error)
                await asyncio.sleep(min(_PAUSE, self._lease.remaining))
            elif not self._has_expired:
                self._expire()
            return
        if state == "lost":
            self._is_lost = True
            self._execution.kill_after(self._lease.cleanup_time)
            if not self._is_reporting:  # Otherwise work.finish may have ended the lease.
                log.warning("lost the lease of job %s", self.job.id)
        else:
            self._lease.renew(since)
        if state != "active":
            self.stop()

    def _expire(self) -> None:
        """Ends code that still runs, before another attempt can start."""
        self._has_expired = True
        if not self._has_ended:
            log.warning("cancelling job %s, because its lease could not be renewed", self.job.id)
            self._is_fenced = True
            self._execution.kill_after(self._lease.cleanup_time)
            self._execution.cancel()
        self._hold_if_due()

    async def _report(self, outcome: Optional[_outcome.Outcome]) -> None:
        """Reports the job's outcome, or releases the job if there is none."""
        self._is_reporting = True
        try:
            await (self._finish(outcome) if outcome else self._release())
        except WrongState:
            # The lease expired, or an earlier report succeeded but its response was lost.
            log.warning("the lease of job %s had already ended when its outcome was reported", self.job.id)
        except HeroError as error:
            log.warning("the node rejected the outcome of job %s: %s", self.job.id, error)
            if outcome and (smaller := _outcome.fallback(outcome, error)):
                await self._report({**smaller, **(self._execution.never_retry if "success" in outcome else {})})

    async def _finish(self, outcome: _outcome.Outcome) -> None:
        wants_next = self._execution.wants_next and not (self._has_refilled or self._is_held or self._is_lost)
        worker = self._refilling if wants_next and _outcome.ADVICE.isdisjoint(outcome) else None
        if worker and "success" in outcome:
            report = {**outcome, "lease": self._lease.text, "output": self._inline_output}
            if _reports.may_share_call(report):
                self._has_refilled = True
                if await worker._reports.finish(report, time.monotonic() - self._received):
                    return
                worker = None
        request, since = worker and worker._request_for_slots(1), time.monotonic()
        if not (worker and request):
            await self._call_finish(outcome)
            return
        del request["window"]
        if items := await self._call_finish({**outcome, "next": request}):
            self._has_refilled = True
            worker._start_leased(request["runner"], items, since)

    async def _call_finish(self, params: Mapping[str, Any]) -> Any:
        if self._inline_output:
            try:
                return await self._call("work.finish", {**params, "output": self._inline_output})
            except WrongState:
                raise
            except HeroError:
                # The output may have made the request too large, and an error report cannot carry it.
                self._inline_output = None
                await self._send_remaining_output()
        try:
            return await self._call("work.finish", params)
        except HeroError as error:
            if isinstance(error, WrongState) or "output_times" not in params:
                raise
        # The times may have made the request too large.
        return await self._call(
            "work.finish", {name: value for name, value in params.items() if name != "output_times"}
        )

    async def _release(self) -> None:
        """Gives the job back. If it has partly run and must not start twice, the node fails it."""
        reason = "fenced" if self._is_fenced else "started"
        await self._call("work.release", {reason: True} if self._execution.has_started else {})

    async def _call(self, method: str, params: Mapping[str, Any]) -> Any:
        """Makes a call for this lease, retrying temporary failures. Returns `None` once the lease is lost."""
        return await self._retry(method, {"lease": self._lease.text, **params})

    async def _retry(self, method: str, params: Mapping[str, Any]) -> Any:
        while not self._is_lost and not self._needs_no_inputs:
            if self._is_held:  # It has no slot for another job.
                params = {name: value for name, value in params.items() if name != "next"}
            try:
                return await self._client.call(method, params)
            except HeroError as error:
                if is_permanent(error):
                    raise
                if self._has_ended and time.monotonic() >= self._gives_up_at:
                    log.error("discarding the outcome of job %s, which may run again: %s", self.job.id, error)
                    self._is_lost = True
                    break
                # The runner's next owner may have other jobs for this slot.
                self._hold_if_due(isinstance(error, OwnerUnreachable))
                if not self._has_expired:
                    log.warning("%s failed for job %s: %s; retrying", method, self.job.id, error)
            await asyncio.sleep(_PAUSE)
        return None
