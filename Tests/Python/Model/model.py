"""The documented behaviour of one runner's queue, without I/O or clocks."""

from dataclasses import dataclass, field

ENDED = ("completed", "failed", "timeout")


@dataclass
class Job:
    id: str
    options: dict
    expired: bool = False
    delayed: bool = False
    status: str = "created"
    attempt: int = 0
    position: int = 0
    unmet: set = field(default_factory=set)


class Queue:
    def __init__(self, concurrency):
        self.concurrency = concurrency
        self.jobs = {}
        self.last_position = 0

    def having(self, *statuses):
        return [job for job in self.jobs.values() if job.status in statuses]

    def enqueue(self, jobs, ordered):
        """Appends jobs to the queue. Unless `ordered`, they share a position and may start in any order."""
        self.last_position += 1
        for job in jobs:
            self.last_position += ordered
            job.status, job.position, job.unmet = "queued", self.last_position, set(job.options.get("after", ()))

    def holders(self, job):
        """Returns the other jobs that hold this job's unique key."""
        unique = job.options.get("unique")
        others = self.having(*unique["while"]) if unique else []
        return [other for other in others if other.id != job.id and other.options.get("unique") == unique]

    def propagate(self):
        """Applies deadlines and the outcomes of dependencies. A dependency that is met stays met."""
        waiting = self.having("queued")
        for job in waiting:
            if job.expired:
                job.status = "failed"
            on_failure = job.options.get("on_failure", "fail")
            for dependency in [self.jobs[name] for name in job.unmet if name in self.jobs]:
                if dependency.status == "completed" or dependency.status in ENDED and on_failure == "run":
                    job.unmet.remove(dependency.id)
                elif dependency.status in ENDED and on_failure == "fail":
                    job.status = "failed"
        if any(job.status == "failed" for job in waiting):
            self.propagate()

    def startable(self):
        running = self.having("running")

        def within_limit(limit):
            return not limit or sum(job.options.get("limit") == limit for job in running) < limit["concurrency"]

        queued = self.having("queued") if len(running) < self.concurrency else []
        return [job for job in queued if not job.unmet and not job.delayed and within_limit(job.options.get("limit"))]

    def next(self):
        """Returns the ids of the jobs that may start next."""
        ranks = {job.id: (-job.options.get("priority", 0), job.position) for job in self.startable()}
        return [name for name, rank in ranks.items() if rank == min(ranks.values())]

    def start(self, job):
        job.status = "running"
        job.attempt += 1

    def release(self, job):
        job.status = "queued"
        job.attempt -= 1

    def finish(self, job, outcome):
        """Ends an attempt with an exit status, "timeout" or "signal"."""
        retry_on = job.options.get("retry_on", ())
        retried = outcome in retry_on or isinstance(outcome, int) and "failed" in retry_on
        if outcome == 0:
            job.status = "completed"
        elif retried and job.attempt < job.options["max_attempts"]:
            job.status, job.delayed = "queued", job.options["backoff"]["seconds"] > 0
        else:
            job.status = "timeout" if outcome == "timeout" else "failed"
