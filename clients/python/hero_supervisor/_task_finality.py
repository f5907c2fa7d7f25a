"""Predicts whether a failed attempt is a call's last. The node decides that only after the failure has been logged."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping
from typing import Any, Optional

from ._outcome import Outcome, is_retryable
from .task_options import RETRY_STATUS, without_retries
from .tasks import App

#: For how long no node is queried after a query has failed, so that an outage does not delay every failure.
_PAUSE_SECONDS = 10


class Finality:
    def __init__(self, app: App) -> None:
        self._app = app
        self._may_read: Optional[bool] = None
        self._paused_until = 0.0

    def fields(self, name: str, request: Mapping[str, Any], outcome: Outcome) -> dict[str, Any]:
        """Returns `cause` and `is_final`. It may block on calls to a node."""
        cause = outcome.get("cause") or ("exit" if "exit_status" in outcome else "error")
        options = without_retries(self._app.tasks[name]._options) if name in self._app.tasks else {}
        limit = request["max_attempts"]
        if cause == "interrupted":
            is_final = limit == 1
        elif cause == "stopped" or int(request["identity"]["HERO_ATTEMPT"]) >= limit:
            is_final = True
        elif is_retryable(outcome, ()):
            is_final = False
        else:
            if (conditions := self._stored_conditions(request["identity"])) is None:
                conditions = [RETRY_STATUS if isinstance(one, type) else one for one in options.get("retry_on") or ()]
            is_final = not is_retryable(outcome, conditions)
        return {"cause": cause, "is_final": is_final}

    def _stored_conditions(self, identity: Mapping[str, str]) -> Optional[Collection[Any]]:
        """Returns the job's or the runner's `retry_on`, which a lease does not include, if it can be read."""
        if self._may_read is None and (key := self._query("key.current", None)):
            self._may_read = set(key["scopes"]) != {"worker"}
        found = self._query("job.get", {"job_id": identity["HERO_JOB_ID"]}) if self._may_read else None
        if found and found.get("retry_on") is None:
            found = self._query("runner.get", {"name": identity["HERO_RUNNER"]})
        return found.get("retry_on") if found else None

    def _query(self, method: str, params: Any) -> Any:
        if time.monotonic() < self._paused_until:
            return None
        try:
            result = self._app.client._calls.try_once(method, params)
        except (OSError, ValueError):  # The client cannot be created, for example without its key file.
            result = None
        if result is None:
            self._paused_until = time.monotonic() + _PAUSE_SECONDS
        return result
