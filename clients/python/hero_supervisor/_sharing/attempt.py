"""One call on a shared event loop, from its request to its outcome."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable
from typing import Any, Optional

from .. import _django_db, _task_logging
from .._outcome import Outcome
from .._patience import RUNNING, RunningTask
from .._task_call import Call
from .._task_channel import Channel, Message
from .._task_finality import Finality
from ..task_context import TaskInterrupted, warn_worker
from ..tasks import App
from .scope import SCOPE, Scope


class Attempt:
    def __init__(self, app: App, request: Message, channel: Channel, finality: Finality) -> None:
        self._app, self._request, self._channel, self._finality = app, request, channel, finality
        self._running = RunningTask()
        #: The asyncio task that awaits the function. The steps before and after it are never cancelled.
        self._awaiting: Optional[asyncio.Task[Any]] = None
        self._cancel_cause: Optional[str] = None

    def cancel(self, cause: str) -> None:
        self._cancel_cause, self._running.has_ended = cause, True
        if self._awaiting:
            self._awaiting.cancel()

    async def run(self) -> Outcome:
        """Needs a context of its own."""
        call = Call(self._app, self._request, self._resolve_from_thread)
        scope = Scope(self._channel, self._request["call"], call)
        SCOPE.set(scope)
        RUNNING.set(self._running)
        if decimal := sys.modules.get("decimal"):
            decimal.setcontext(decimal.getcontext().copy())
        try:
            with _task_logging.error_scope():
                if _django_db.is_loaded():
                    outcome = await _django_db.in_own_thread(lambda: self._run_with_django(call))
                else:
                    outcome = await self._run_on_loop(call)
            if outcome.get("is_interrupted"):
                # A thread cannot be cancelled, and the next attempt must not start beside it.
                await asyncio.gather(*map(asyncio.wrap_future, scope.futures.copy()), return_exceptions=True)
            return outcome
        finally:
            self._running.has_ended, scope.call = True, None
            scope.flush()

    async def _run_on_loop(self, call: Call) -> Outcome:
        try:
            return self._unless_cancelled(await call.arun(self._resolve))
        except BaseException as error:
            outcome, fields = self._failure(call, error), {}
            if _task_logging.has_listeners():
                fields = await asyncio.to_thread(self._finality.fields, call.name, self._request, outcome)
            return call.logged(error, outcome, fields)

    def _run_with_django(self, call: Call) -> Outcome:
        """Hooks, signal receivers and logging handlers may use the ORM, which refuses to run on an event loop."""
        try:
            return self._unless_cancelled(call.run())
        except BaseException as error:
            outcome = self._failure(call, error)
            fields = self._finality.fields(call.name, self._request, outcome) if _task_logging.has_listeners() else {}
            return call.logged(error, outcome, fields)
        finally:
            if _django_db.close_all():
                job_id = self._request["identity"]["HERO_JOB_ID"]
                warn_worker(f"task {call.name} (job {job_id}) left a transaction open, which was rolled back")

    def _failure(self, call: Call, error: BaseException) -> Outcome:
        if self._cancel_cause:
            return {"error": "interrupted", "cause": self._cancel_cause, "is_interrupted": True}
        return call.failure(error)

    def _unless_cancelled(self, outcome: Outcome) -> Outcome:
        if self._cancel_cause:
            raise TaskInterrupted(_task_logging.INTERRUPTED)
        return outcome

    async def _resolve(self, awaitable: Awaitable[Any]) -> Any:
        if self._cancel_cause:
            if asyncio.iscoroutine(awaitable):
                awaitable.close()
            raise TaskInterrupted(_task_logging.INTERRUPTED)
        self._awaiting = asyncio.current_task()
        try:
            return await awaitable
        except asyncio.CancelledError as cancellation:
            if self._cancel_cause:
                raise TaskInterrupted(_task_logging.INTERRUPTED) from cancellation
            raise
        finally:
            self._awaiting = None

    def _resolve_from_thread(self, awaitable: Awaitable[Any]) -> Any:
        return sys.modules["asgiref.sync"].async_to_sync(self._resolve)(awaitable)
