"""Handles for tasks that were submitted."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import json
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, Optional, TypeVar, cast

from . import _other_names
from ._async.calls import AsyncCalls
from ._async.transport import AsyncTransport
from ._sync.client import Client
from ._task_hints import Hints
from ._task_sending import patiently
from .errors import HeroError, NotFinished, WrongState
from .task_context import waiting_for
from .types import JobDetails, LocalPath, Status

R = TypeVar("R")

#: How many results one request fetches.
_WINDOW = 100
#: How many calls are stopped at a time. Each stop waits until its task has ended.
_STOPS = 64


class TaskResult(Generic[R]):
    """One submitted call. `id` is the ID of its job. The methods that begin with `a` are for asyncio."""

    _hints: Optional[Hints] = None
    #: Why the submission after a commit failed.
    _refusal: Optional[Exception] = None

    def __init__(self, client: Client, job_id: str) -> None:
        self._client = client
        self.id = job_id

    def __repr__(self) -> str:
        return f"<TaskResult {self.id}>"

    if not TYPE_CHECKING:  # A type checker would accept every name.

        def __getattr__(self, name: str) -> Any:
            raise _other_names.missing(self, name, _other_names.CALL)

    def result(self, timeout: Optional[float] = None, *, allow_partial: bool = False) -> R:
        """Waits for the task and returns its value, or `None` if it was skipped or its failure was allowed.

        :raise JobFailed: if it raised an exception, timed out or was stopped.
        :raise NotFinished: after `timeout` seconds. The task continues.
        :raise PartialResult: if a secret in the value was masked. `allow_partial` returns the value with `***`.
        """
        if self._refusal:
            raise self._refusal
        with waiting_for(self.id):
            text = self._client._calls.wait_for_job(
                "job.result", {"job_id": self.id}, self.id, timeout, was_submitted=True, allow_partial=allow_partial
            )
        return self._decode(text)

    async def aresult(self, timeout: Optional[float] = None, *, allow_partial: bool = False) -> R:
        """Like `result`. Cancelling the wait does not stop the task."""
        if self._refusal:
            raise self._refusal
        # A wait can be long, so it gets a connection of its own instead of one of the loop's few threads.
        blocking = self._client._calls._transport
        transport = AsyncTransport(blocking.endpoints, blocking._key, blocking._tls, blocking.patience)
        transport._preferred = blocking._preferred
        calls = AsyncCalls(transport)
        try:
            with waiting_for(self.id):
                text = await calls.wait_for_job(
                    "job.result", {"job_id": self.id}, self.id, timeout, was_submitted=True, allow_partial=allow_partial
                )
        finally:
            await calls.close()
        return self._decode(text)

    def details(self) -> JobDetails:
        """Returns the job with its attempts."""
        return self._client.get(self.id)

    def status(self) -> Status:
        return self._client.status(self.id).status

    def done(self) -> bool:
        return self._client.status(self.id).has_ended

    def stop(self) -> None:
        """Stops the task unless it has ended."""
        with contextlib.suppress(WrongState):
            patiently(self._client, lambda: self._client.stop(self.id), is_slow=True)

    def logs(self, stream: str = "stdout", *, attempt: Optional[int] = None) -> str:
        """Returns the output so far. Logging and tracebacks are in `stderr`."""
        return b"".join(self._client.logs(self.id, stream=stream, attempt=attempt)).decode(errors="replace")

    def download_artifacts(self, directory: LocalPath = ".", *, force: bool = False) -> list[Path]:
        return self._client.download_artifacts(self.id, directory, force=force)

    async def astatus(self) -> Status:
        return await asyncio.to_thread(self.status)

    async def adone(self) -> bool:
        return await asyncio.to_thread(self.done)

    async def astop(self) -> None:
        await asyncio.to_thread(self.stop)

    async def alogs(self, stream: str = "stdout", *, attempt: Optional[int] = None) -> str:
        return await asyncio.to_thread(self.logs, stream, attempt=attempt)

    def _decode(self, text: str) -> R:
        if not text:  # The job has completed although the function has not returned.
            return cast(R, None)
        return cast(R, self._hints.load_result(text) if self._hints else json.loads(text))


class TaskGroup(Generic[R]):
    """The calls of one `map`. Iterating yields their values in order, and raises `JobFailed` at the first failure."""

    def __init__(self, client: Client, context_id: str, calls: list[TaskResult[R]]) -> None:
        self._client = client
        self.context_id = context_id
        self.calls = calls

    def __repr__(self) -> str:
        return f"<TaskGroup {self.context_id} of {len(self)} calls>"

    if not TYPE_CHECKING:  # A type checker would accept every name.

        def __getattr__(self, name: str) -> Any:
            raise _other_names.missing(self, name, _other_names.RESULT)

    def __len__(self) -> int:
        return len(self.calls)

    def __iter__(self) -> Iterator[R]:
        return self._values(None)

    def __aiter__(self) -> AsyncIterator[R]:
        return self._avalues(None)

    def result(self, timeout: Optional[float] = None, *, allow_partial: bool = False) -> list[R]:
        """Returns all values. `timeout` limits the whole wait, and `allow_partial` is as for one call."""
        return list(self._values(None if timeout is None else time.monotonic() + timeout, allow_partial))

    def stop(self) -> None:
        """Stops the calls that have not ended."""
        calls = self.calls[::-1]  # Queued calls first, so that none starts in a freed slot.
        context = contextvars.copy_context()

        def stop(call: TaskResult[R]) -> None:
            context.copy().run(call.stop)

        with ThreadPoolExecutor(_STOPS) as threads:
            try:
                stops = threads.map(stop, calls)
            except RuntimeError:  # No thread can start, as in an `atexit` handler.
                stops = map(stop, calls)
            list(stops)

    async def aresult(self, timeout: Optional[float] = None, *, allow_partial: bool = False) -> list[R]:
        deadline = None if timeout is None else time.monotonic() + timeout
        return [value async for value in self._avalues(deadline, allow_partial)]

    async def astop(self) -> None:
        await asyncio.to_thread(self.stop)

    def _values(self, deadline: Optional[float], allow_partial: bool = False) -> Iterator[R]:
        for start in range(0, len(self.calls), _WINDOW):
            window = self.calls[start : start + _WINDOW]
            ready = self._completed(window, 0 if _remaining(deadline) == 0 else 1)
            for call in window:
                if call.id in ready:
                    yield call._decode(ready[call.id])
                else:
                    yield call.result(_remaining(deadline), allow_partial=allow_partial)

    async def _avalues(self, deadline: Optional[float], allow_partial: bool = False) -> AsyncIterator[R]:
        for start in range(0, len(self.calls), _WINDOW):
            window = self.calls[start : start + _WINDOW]
            with contextlib.suppress(HeroError):  # Raised again below, in order.
                await window[-1].aresult(0 if _remaining(deadline) == 0 else 1)
            ready = await asyncio.to_thread(self._completed, window, 0)
            for call in window:
                if call.id in ready:
                    yield call._decode(ready[call.id])
                else:
                    yield await call.aresult(_remaining(deadline), allow_partial=allow_partial)

    def _completed(self, window: list[TaskResult[R]], seconds: int) -> dict[str, str]:
        """Fetches the results of short tasks together. `TaskResult.result` handles the rest, and every error."""
        try:
            with contextlib.suppress(NotFinished):  # The earlier calls may have ended.
                self._client.call("job.result", {"job_id": window[-1].id, "wait_seconds": seconds}, timeout=seconds + 5)
            params = [{"job_id": call.id, "wait_seconds": 0} for call in window]
            results = self._client._calls.batch("job.result", params)
        except HeroError:
            return {}
        return {window[index].id: found["success"] for index, found in results.items() if "success" in found}


def _remaining(deadline: Optional[float]) -> Optional[float]:
    return None if deadline is None else max(deadline - time.monotonic(), 0)
