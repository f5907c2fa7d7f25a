"""The retry policy of a call that waits for a job.

After the loss of a node, the client asks any node for the job by its ID. It submits the job again only if the whole
cluster reports it missing and it was never seen (docs/reference/protocol.md).
"""

from __future__ import annotations

import logging
from typing import Optional

from . import _rpc
from .errors import CannotConnect, HeroError, HTTPError, NotFinished, NotFound, OwnerUnreachable, Unavailable

log = logging.getLogger("hero_supervisor")

#: Seconds between two rounds over all endpoints.
_PAUSE = 1.0
#: How many rounds to retry while no node is reachable, for example during the restart of a single node.
_MAX_ROUNDS = 10


class JobWait:
    """Decides the next request after each failure. It performs no network I/O."""

    def __init__(self, method: str, job_id: str, endpoints: int, was_submitted: bool = False) -> None:
        #: What to ask next, `job.run` or `job.result`.
        self.method = method
        self._job = job_id
        self._endpoints = endpoints
        self._creates = method == "job.run"
        #: Whether a node may have accepted the job. From then on, unavailability is retried instead of raised.
        self._may_have_begun = was_submitted
        #: Whether a node has reported the job. If it disappears later, it was deleted and must not run again.
        self._was_seen = False
        #: Why `job.run` was refused; raised if the job turns out not to exist.
        self._refusal: Optional[HeroError] = None
        self._refusals = 0
        self._rounds = 0
        #: How often `job.run` failed without stating its outcome.
        self._unsure_runs = 0
        self._has_warned = False
        #: The first loss of a node, which is the error if no node can be reached any more.
        self._loss: Optional[HeroError] = None

    def after(self, error: HeroError, elapsed: float) -> float:
        """Handles a failure and sets `method` for the next request.

        :param elapsed: the duration of the failed call, in seconds.
        :return: the delay before the next request, in seconds.
        :raise HeroError: the failure, when it is final.
        """
        if isinstance(error, NotFinished):
            self._was_seen, self._may_have_begun, self._has_warned = True, True, False
            self._rounds, self._refusal, self._loss = 0, None, None
            return self._ask_by_id(0)
        if isinstance(error, CannotConnect):
            if not self._may_have_begun:
                raise error
            return self._no_response(error)
        if _rpc.is_loss(error):
            if elapsed >= _PAUSE * _MAX_ROUNDS:
                self._rounds = 0  # The call lasted long enough to show that a node was up.
            self._may_have_begun, self._refusal = True, None
            return self._no_response(error)
        if isinstance(error, OwnerUnreachable):
            return self._owner_unreachable(error)
        if isinstance(error, Unavailable) or isinstance(error, HTTPError) and error.status == 503:
            self._rounds = 0
            if self.method == "job.run":
                # The node may have accepted the job before it began to shut down.
                self._refusal, self._may_have_begun = error, True
                return self._ask_by_id(0)
            if self._may_have_begun:
                return self._ask_by_id(_PAUSE)
        if isinstance(error, NotFound) and self.method == "job.result" and self._creates and not self._was_seen:
            # The job exists nowhere, not even on an unreachable node.
            refusal = self._refusal
            self._may_have_begun, self._refusal, self.method = False, None, "job.run"
            if refusal:
                self._refusals += 1
                if self._refusals >= self._endpoints:
                    raise refusal
            return 0
        raise error

    def _owner_unreachable(self, error: OwnerUnreachable) -> float:
        """Waits for the return of the unreachable nodes that may have the job."""
        outcome = error.data.get("outcome")
        if outcome == "unknown":
            self._may_have_begun, self._refusal, self._rounds = True, None, 0
        elif self.method == "job.run" and outcome != "not_done":
            # Unless the outcome is `not_done`, the job may have started. Limit the retries in case this repeats.
            self._unsure_runs += 1
            self._may_have_begun, self._refusal, self.method = True, None, "job.result"
            if self._unsure_runs > _MAX_ROUNDS:
                raise error
        elif self.method == "job.result" and self._may_have_begun:
            self._rounds = 0
        else:
            raise error
        if "job" in error.data and outcome != "unknown":
            self._was_seen = True  # The job is waiting for its runner's new owner.
        if not self._has_warned:
            log.warning("%s; waiting for job %s until its node is back", error, self._job)
            self._has_warned = True
        return self._ask_by_id(_PAUSE)

    def _no_response(self, error: HeroError) -> float:
        """Handles a round in which no node responded."""
        self._rounds += 1
        if self._rounds > _MAX_ROUNDS:
            raise self._loss or error
        if self._loss:
            return self._ask_by_id(_PAUSE)
        self._loss = error
        log.warning("%s; still waiting for job %s", error, self._job)
        return self._ask_by_id(0)

    def _ask_by_id(self, pause: float) -> float:
        self.method = "job.result"
        return pause
