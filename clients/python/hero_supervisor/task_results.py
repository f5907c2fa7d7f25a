"""Handles for tasks that were submitted."""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Generic, Optional, TypeVar, cast

from ._sync.client import Client
from .errors import HeroError, WrongState
from .types import LocalPath

R = TypeVar("R")

#: How many results one request fetches.
_WINDOW = 100


class TaskResult(Generic[R]):
    """One submitted call. `id` is the ID of its job."""

    def __init__(self, client: Client, job_id: str) -> None:
        self._client = client
        self.id = job_id

    def __repr__(self) -> str:
        return f"<TaskResult {self.id}>"

    def result(self, timeout: Optional[float] = None) -> R:
        """Waits for the task and returns its value.

        :raise JobFailed: if it raised an exception, timed out or was stopped.
        :raise NotFinished: after `timeout` seconds. The task continues.
        """
        text = self._client._calls.wait_for_job("job.result", {"job_id": self.id}, self.id, timeout, was_submitted=True)
        return cast(R, json.loads(text))

    def status(self) -> str:
        return self._client.status(self.id).status

    def done(self) -> bool:
        return self._client.status(self.id).has_ended

    def stop(self) -> None:
        """Stops the task unless it has ended."""
        with contextlib.suppress(WrongState):
            self._client.stop(self.id)

    def logs(self, stream: str = "stdout") -> str:
        """Returns the output so far. Logging and tracebacks are in `stderr`."""
        return b"".join(self._client.logs(self.id, stream=stream)).decode(errors="replace")

    def download_artifacts(self, directory: LocalPath = ".", *, force: bool = False) -> list[Path]:
        return self._client.download_artifacts(self.id, directory, force=force)


class TaskGroup(Generic[R]):
    """The calls of one `map`. Iterating yields their values in order, and raises `JobFailed` at the first failure."""

    def __init__(self, client: Client, context_id: str, calls: list[TaskResult[R]]) -> None:
        self._client = client
        self.context_id = context_id
        self.calls = calls

    def __repr__(self) -> str:
        return f"<TaskGroup {self.context_id} of {len(self)} calls>"

    def __len__(self) -> int:
        return len(self.calls)

    def __iter__(self) -> Iterator[R]:
        return self._values(None)

    def result(self, timeout: Optional[float] = None) -> list[R]:
        """Returns all values. `timeout` limits the whole wait."""
        return list(self._values(None if timeout is None else time.monotonic() + timeout))

    def stop(self) -> None:
        """Stops the calls that have not ended."""
        for call in reversed(self.calls):  # Queued calls first, so that none starts in a freed slot.
            call.stop()

    def _values(self, deadline: Optional[float]) -> Iterator[R]:
        def remaining() -> Optional[float]:
            return None if deadline is None else max(deadline - time.monotonic(), 0)

        for start in range(0, len(self.calls), _WINDOW):
            window = self.calls[start : start + _WINDOW]
            ready = self._completed(window, 0 if remaining() == 0 else 1)
            for call in window:
                yield json.loads(ready[call.id]) if call.id in ready else call.result(remaining())

    def _completed(self, window: list[TaskResult[R]], seconds: int) -> dict[str, str]:
        """Fetches the results of short tasks together. `TaskResult.result` handles the rest, and every error."""
        try:
            self._client.call("job.result", {"job_id": window[-1].id, "wait_seconds": seconds}, timeout=seconds + 5)
            params = [{"job_id": call.id, "wait_seconds": 0} for call in window]
            results = self._client._calls.batch("job.result", params)
        except HeroError:
            return {}
        return {window[index].id: found["success"] for index, found in results.items() if "success" in found}
