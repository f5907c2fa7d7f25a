"""Decides how long calls of a task that this worker lacks are left to other workers."""

from __future__ import annotations

from ._outcome import log


class UnknownTasks:
    """A call that keeps coming back for `seconds` shows that no worker takes its task.

    The calls that are queued behind it then fail without a wait of their own, which would block the queue once for
    each. That verdict lasts until the same time has passed again.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        #: When each job first arrived, oldest first.
        self._arrivals: dict[str, float] = {}
        self._failing_until: dict[str, float] = {}

    def should_release(self, name: str, job_id: str, now: float) -> bool:
        if name not in self._failing_until:
            log.warning("unknown task %r; leaving its calls to other workers for %g s", name, self._seconds)
            self._failing_until[name] = now
        if now - self._arrivals.setdefault(job_id, now) >= self._seconds:
            self._failing_until[name] = now + self._seconds
        elif now >= self._failing_until[name]:
            # Forgets the jobs that other workers have taken.
            while now - self._arrivals[oldest := next(iter(self._arrivals))] > 10 * self._seconds:
                del self._arrivals[oldest]
            return True
        del self._arrivals[job_id]
        return False
