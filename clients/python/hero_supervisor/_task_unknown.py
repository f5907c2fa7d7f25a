"""Decides how long calls of a task that this worker lacks are left to other workers."""

from __future__ import annotations

from ._outcome import log

#: The most that one absence counts. A longer one means that all workers were busy, or that another one had the job.
_MAX_GAP_SECONDS = 2


class UnknownTasks:
    """A call that keeps coming back for `seconds` shows that no worker takes its task.

    The calls that are queued behind it then fail without a wait of their own, which would block the queue once for
    each. That verdict lasts until the same time has passed again.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        #: When each job last arrived and how long it had waited by then, oldest first.
        self._seen: dict[str, tuple[float, float]] = {}
        self._failing_until: dict[str, float] = {}

    def should_release(self, name: str, job_id: str, now: float) -> bool:
        if name not in self._failing_until:
            log.warning("unknown task %r; leaving its calls to other workers for %g s", name, self._seconds)
            self._failing_until[name] = now
        last, waited = self._seen.pop(job_id, (now, 0))
        waited += min(now - last, _MAX_GAP_SECONDS)
        if waited >= self._seconds:
            self._failing_until[name] = now + self._seconds
            return False
        if now < self._failing_until[name]:
            return False
        self._seen[job_id] = now, waited
        # Forgets the jobs that other workers have taken.
        while now - next(iter(self._seen.values()))[0] > 10 * self._seconds:
            del self._seen[next(iter(self._seen))]
        return True
