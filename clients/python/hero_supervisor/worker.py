"""A remote worker that executes a runner's jobs with Python functions."""

from __future__ import annotations

import asyncio
import inspect
import logging
import os
import signal
import socket
import threading
import time
import traceback
from collections.abc import Awaitable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Optional, TypeVar, Union, cast

from ._async.client import AsyncClient
from .errors import HeroError, JobFailed, OwnerUnreachable, RPCError, Unavailable, WrongState
from .types import LeasedJob

log = logging.getLogger("hero_supervisor.worker")

Executor = Callable[[LeasedJob], Union[Optional[str], Awaitable[Optional[str]]]]
F = TypeVar("F", bound=Executor)

#: The duration of one long poll for jobs, in seconds. A stopping worker lets the poll finish and releases any jobs that
#: it returns.
_FETCH_SECONDS = 5
#: The most jobs that one call may fetch.
_MAX_FETCH = 100
#: The delay between retries, in seconds.
_PAUSE = 1.0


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

    If a job is stopped or its lease expires, `job.cancelled` is set and an `async` function is cancelled. A result
    returned after the loss of the lease is discarded. A function that ignores cancellation keeps occupying its slot.

    :param runner: the name of the runner.
    :param concurrency: how many jobs run at a time.
    :param name: the worker's name in listings. Defaults to `HOST:PID`.
    :param options: those of `AsyncClient`, such as `ca_file`.
    """

    def __init__(
        self,
        runner: str,
        *,
        endpoint: Union[str, Sequence[str], None] = None,
        key: Optional[str] = None,
        concurrency: int = 1,
        name: Optional[str] = None,
        **options: Any,
    ) -> None:
        if concurrency < 1:
            raise ValueError("concurrency is at least 1")
        self._runner = runner
        self._name = name or f"{socket.gethostname()}:{os.getpid()}"
        self._concurrency = concurrency
        self._client = AsyncClient(endpoint, key, **options)
        self._executors: dict[str, Executor] = {}
        self._jobs: set[asyncio.Task[None]] = set()
        self._is_stopping = False

    def executor(self, name: str) -> Callable[[F], F]:
        """Returns a decorator that registers a function as the executor with this name."""

        def add(function: F) -> F:
            self._executors[name] = function
            return function

        return add

    def run(self) -> None:
        """Runs jobs until SIGTERM or Ctrl-C, then waits for the running ones. A second signal cancels and releases
        them."""
        try:
            asyncio.run(self._run())
        except asyncio.CancelledError:
            log.warning("ended before its jobs")

    async def _run(self) -> None:
        if threading.current_thread() is not threading.main_thread():
            return await self.serve()  # Only the main thread can handle signals.
        loop, this = asyncio.get_running_loop(), asyncio.current_task()
        assert this
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, lambda: this.cancel() if self._is_stopping else self.stop())
        await self.serve()

    def stop(self) -> None:
        """Stops fetching jobs; `run` and `serve` return once the running ones have ended. Thread-safe."""
        self._is_stopping = True

    async def serve(self) -> None:
        """Runs jobs on the current event loop until `stop`. Cancelling it cancels and releases the running jobs.

        :raise RPCError: if nodes reject the worker, for example for its key. Running jobs finish first.
        """
        if not self._executors:
            raise ValueError("the worker has no executor")
        refusal = None
        # Use a dedicated pool, which other code cannot exhaust.
        with ThreadPoolExecutor(self._concurrency, thread_name_prefix="hero-job") as threads:
            try:
                try:
                    await self._fetch_and_start(threads)
                except RPCError as error:
                    log.error("nodes refuse this worker: %s", error)
                    refusal = error
                if self._jobs:
                    log.info("waiting for %d jobs to end", len(self._jobs))
                    await asyncio.wait(self._jobs)
            finally:
                for job in self._jobs:
                    job.cancel()
                await asyncio.gather(*self._jobs, return_exceptions=True)
                await self._client.close()
        if refusal:
            raise refusal

    async def _fetch_and_start(self, threads: ThreadPoolExecutor) -> None:
        while not self._is_stopping:
            free = self._concurrency - len(self._jobs)
            if free == 0:
                # Time out regularly to check `_is_stopping`.
                await asyncio.wait(self._jobs, timeout=1, return_when=asyncio.FIRST_COMPLETED)
                continue
            since = time.monotonic()
            for item in await self._fetch(min(free, _MAX_FETCH)):
                work = _Work(self._client, item, since)
                executor = self._executors[work.job.executor]
                task = asyncio.ensure_future(work.release() if self._is_stopping else work.run(executor, threads))
                self._jobs.add(task)
                task.add_done_callback(self._jobs.discard)

    async def _fetch(self, count: int) -> list[Mapping[str, Any]]:
        params = {
            "runner": self._runner,
            "worker": self._name,
            "executors": list(self._executors),
            "max": count,
            "wait_seconds": _FETCH_SECONDS,
        }
        has_warned = False
        while not self._is_stopping:
            try:
                return list(await self._client.call("work.fetch", params))
            except HeroError as error:
                if isinstance(error, RPCError) and not isinstance(error, (OwnerUnreachable, Unavailable)):
                    raise
                if not has_warned:
                    log.warning("cannot fetch jobs: %s; trying again", error)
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
    def time_to_renewal(self) -> float:
        return self._since + self._seconds / 3 - time.monotonic()


class _Work:
    """One job of a worker, from its lease to its report."""

    def __init__(self, client: AsyncClient, item: Mapping[str, Any], since: float) -> None:
        self.job = LeasedJob.read({**item["job"], "attempt": item["attempt"]})
        self._client = client
        self._lease = _Lease(item["lease"], item["lease_seconds"], since)
        self._is_lost = False
        self._function: Optional[asyncio.Future[dict[str, Any]]] = None
        self._output = ""
        self._pieces = 0

    async def run(self, executor: Executor, threads: ThreadPoolExecutor) -> None:
        if self._lease.remaining <= 0:
            await self._renew()  # The fetch took so long that the lease may have expired.
        if self._is_lost:
            return
        if inspect.iscoroutinefunction(executor):
            self._function = asyncio.ensure_future(_outcome_of_async(executor, self.job))
        else:
            self._function = asyncio.get_running_loop().run_in_executor(threads, _outcome, executor, self.job)
        renewer = asyncio.ensure_future(self._keep_renewing())
        streamer = asyncio.ensure_future(self._stream_output())
        try:
            try:
                await asyncio.wait([self._function])
            except asyncio.CancelledError:
                # The worker is shutting down. Release the job only after the function has returned.
                self._end()
                await asyncio.wait([self._function])
                if "success" not in self._function.result():
                    await self.release()
                    raise
            streamer.cancel()
            await asyncio.wait([streamer])
            await self._send_output()
            await self._report("work.finish", self._function.result())
        finally:
            renewer.cancel()
            streamer.cancel()

    async def release(self) -> None:
        await self._report("work.release", {})

    def _end(self) -> None:
        """Tells the function to end, once."""
        if self.job.cancelled.is_set():
            return
        self.job.cancelled.set()
        if isinstance(self._function, asyncio.Task):
            self._function.cancel()

    async def _keep_renewing(self) -> None:
        """Renews the lease at a third of its time, until it is lost."""
        while not self._is_lost:
            await asyncio.sleep(max(self._lease.time_to_renewal, 0))
            await self._renew()

    async def _stream_output(self) -> None:
        # Do not rely on cancellation alone: before Python 3.12, asyncio.wait_for may lose it.
        while not self._is_lost and not (self._function and self._function.done()):
            await asyncio.sleep(1)
            await self._send_output()

    async def _send_output(self) -> None:
        """Sends the output that the job has written since the last call."""
        while not self.job._written.empty():
            self._output += self.job._written.get()
        if not self._output or self._is_lost:
            return
        piece = {"lease": self._lease.text, "number": self._pieces, "stdout": _utf8(self._output)}
        # Output that arrives meanwhile, or that fails to send, goes into the next piece.
        unsent, self._output = self._output, ""
        try:
            await self._client.call("work.output", piece)
            self._pieces += 1
        except asyncio.CancelledError:
            self._output = unsent + self._output
            raise
        except HeroError as error:
            self._output = unsent + self._output
            log.warning("cannot tell what job %s writes: %s", self.job.id, error)

    async def _renew(self) -> None:
        since = time.monotonic()
        try:
            leases = await self._client.call(
                "work.renew", {"leases": [self._lease.text]}, timeout=max(self._lease.remaining, 1)
            )
            state = leases[0]["state"]
        except (HeroError, LookupError, TypeError) as error:  # Any failure leaves the lease unrenewed.
            if self._lease.remaining > 0:
                log.warning("cannot renew the lease of job %s: %s; trying again", self.job.id, error)
                await asyncio.sleep(min(_PAUSE, self._lease.remaining))
                return
            state = "lost"
        if state == "lost":
            self._is_lost = True
            if not self._function or not self._function.done():  # Otherwise work.finish may have ended the lease.
                log.warning("job %s is not this worker's any more", self.job.id)
        else:
            self._lease.renew(since)
        if state != "active":
            self._end()

    async def _report(self, method: str, outcome: Mapping[str, Any]) -> None:
        """Reports the job's outcome, retrying for as long as the lease is held."""
        while not self._is_lost:
            try:
                await self._client.call(method, {"lease": self._lease.text, **outcome})
                return
            except WrongState:
                # The lease expired, or an earlier report succeeded but its response was lost.
                log.warning("job %s was not this worker's any more when it ended", self.job.id)
                return
            except HeroError as error:
                log.warning("cannot tell what became of job %s: %s", self.job.id, error)
                if isinstance(error, RPCError) and not isinstance(error, (OwnerUnreachable, Unavailable)):
                    if "success" not in outcome:
                        return
                    # The result may be too large. Report a failure instead, or the job would run again.
                    outcome = {"error": f"its result was refused: {error}"}
            await asyncio.sleep(_PAUSE)


def _outcome(executor: Executor, job: LeasedJob) -> dict[str, Any]:
    """Runs a plain function and returns its outcome as parameters for work.finish."""
    try:
        return _success(executor(job))
    except BaseException as error:  # Not even sys.exit() in a job may end the worker.
        return _failure(job, error)


async def _outcome_of_async(executor: Executor, job: LeasedJob) -> dict[str, Any]:
    try:
        return _success(await cast(Awaitable[Optional[str]], executor(job)))
    except (Exception, asyncio.CancelledError) as error:
        return _failure(job, error)


def _success(result: object) -> dict[str, Any]:
    if result is not None and not isinstance(result, str):
        raise TypeError(f"an executor returns a text or None, not {type(result).__name__}")
    return {"success": _utf8(result or "")}


def _failure(job: LeasedJob, error: BaseException) -> dict[str, Any]:
    if isinstance(error, JobFailed):
        outcome: dict[str, Any] = {"error": _utf8(error.reason)}
        return outcome if error.exit_status is None else {**outcome, "exit_status": error.exit_status}
    if job.cancelled.is_set():
        return {"error": "stopped"}
    log.error("job %s failed", job.id, exc_info=error)
    return {"error": _utf8("".join(traceback.format_exception_only(type(error), error)).strip())}


def _utf8(text: str) -> str:
    """Replaces lone surrogates, such as those from an undecodable file name."""
    return text.encode("utf-8", "replace").decode()
