"""Applies random operations to a node and to the model. The test is the runner's only worker, so it decides when
each attempt starts and how it ends."""

import random
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone

import live_nodes
from live_nodes import wait_for

from .model import ENDED, Job, Queue

WRONG_STATE, CONFLICT = -32003, -32004
LIMITS = [{"key": "one", "concurrency": 1}, {"key": "two", "concurrency": 2}]
UNIQUE_KEYS = [
    {"key": "unfinished", "while": ["created", "queued", "running"]},
    {"key": "active", "while": ["queued", "running"]},
    {"key": "until-failed", "while": ["created", "queued", "running", "completed"]},
]
CALLERS = ["a", "b"]


def code(response):
    return response.get("error", {}).get("code")


class History:
    def __init__(self, node, seed):
        self.node, self.random, self.runner = node, random.Random(seed), f"seed-{seed}"
        self.queue = Queue(concurrency=self.random.randint(2, 4))
        self.leases, self.trace, self.count, self.unsent = {}, [], 0, []

    def run(self, steps):
        self.node.call("register_runner", name=self.runner, queue=self.runner)
        settings = dict(workers="remote", lease_seconds=3600, default_timeout_seconds=0)
        self.node.call("runner.update", name=self.runner, concurrency=self.queue.concurrency, **settings)
        weights = {self.submit: 5, self.submit_duplicates: 1, self.submit_expiring: 0.5, self.start: 2}
        weights |= {self.end_delay: 1, self.fetch: 12, self.finish: 9, self.release: 1}
        weights |= {self.stop: 2, self.retry: 2, self.delete: 2}
        weights |= {self.stop_matching: 0.7, self.retry_matching: 1.5, self.delete_matching: 0.7}
        for operation in self.random.choices(list(weights), list(weights.values()), k=steps):
            operation()
            self.settle()
        while self.leases or self.queue.startable():
            self.finish() if self.leases else self.fetch()
            self.settle()
        self.fetch()

    # Comparison

    def send(self, method, **params):
        response = self.node.respond(method, params)
        self.trace.append(f"{method} {params} -> {response.get('error') or response['result']}")
        return response

    def call(self, method, expect=None, **params):
        response = self.send(method, **params)
        assert code(response) == expect, f"{method}: expected error {expect}, got {response}"
        return response.get("result")

    def differences(self):
        listed = self.node.jobs(runner=self.runner, fields=["status", "attempt"])
        actual = {(job["id"], job["status"], job["attempt"]) for job in listed}
        expected = {(job.id, job.status, job.attempt) for job in self.queue.jobs.values()}
        if actual != expected:
            return f"the node has {sorted(actual - expected)}, the model {sorted(expected - actual)}"
        # The next operation may retry or delete a dependency, so the node must have noticed its end by then.
        dependents = [job for job in self.queue.having("queued") if set(job.options.get("after", ())) != job.unmet]
        for job, response in zip(dependents, self.node.batch(("job.get", [j.id]) for j in dependents), strict=True):
            reason = response["result"].get("waiting") or ""
            if any(name in reason for name in set(job.options["after"]) - job.unmet):
                return f"{job.id} still waits: {reason}"
        return None

    def settle(self):
        self.queue.propagate()
        wait_for(lambda: f"agreement: {self.differences()}", lambda: not self.differences())

    def admit(self, jobs, codes, enqueue=True, ordered=False):
        """Applies a call that creates or enqueues jobs. The node may pick any winner of a contested unique key."""
        accepted = [job for job, error in zip(jobs, codes, strict=True) if error is None]
        self.queue.jobs.update((job.id, job) for job in accepted)
        if enqueue:
            self.queue.enqueue(accepted, ordered)
        for job, error in zip(jobs, codes, strict=True):
            if job.expired:
                assert error == WRONG_STATE, f"{job.id} is past its deadline, but got error {error}"
            elif error is not None:
                assert error == CONFLICT and self.queue.holders(job), f"{job.id} was rejected with {error}"
        # A job whose dependency has failed frees its key during the call.
        self.queue.propagate()
        for job in accepted:
            holders = [j.id for j in self.queue.holders(job) if job.status != "failed" or j not in accepted]
            assert not holders, f"{job.id} was accepted, but {holders} hold its unique key"

    # Random input

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, jobs):
        """Returns a list of one of the jobs, or an empty list."""
        jobs = sorted(jobs, key=lambda job: job.id)
        return self.random.sample(jobs, min(len(jobs), 1))

    def new_job(self):
        choice, options = self.random.choice, {"caller_id": self.random.choice(CALLERS)}
        # Only jobs made earlier are named, so there is no cycle.
        earlier = list(self.queue.jobs)[-6:] + [job.id for job in self.unsent]
        if earlier and self.chance(0.5):
            options["after"] = sorted({choice(earlier) for _ in range(choice([1, 1, 2, 3]))})
            options["on_failure"] = choice(["fail", "fail", "run", "wait"])
        if self.chance(0.4):
            options["retry_on"] = choice([["failed"], [75], ["timeout", "signal"], ["failed", "timeout"]])
            options["max_attempts"] = choice([1, 2, 4])
            options["backoff"] = {"kind": "constant", "seconds": choice([0, 0, 86400]), "jitter": 0}
        for name, probability, values in [
            ("priority", 0.4, [-100, -1, 5, 100]),
            ("limit", 0.5, LIMITS),
            ("unique", 0.25, UNIQUE_KEYS),
            ("run_at", 0.1, ["2020-01-01T00:00:00Z", "2090-01-01T00:00:00Z"]),
            ("start_before", 0.1, ["2091-01-01T00:00:00Z"]),
        ]:
            if self.chance(probability):
                options[name] = choice(values)
        self.count += 1
        return Job(f"{self.runner}.{self.count:06}", options, delayed=options.get("run_at", "").startswith("2090"))

    def matching(self, *statuses):
        """Returns a filter, and the jobs that it selects for a method that defaults to these statuses."""
        chosen, jobs = {"runner": self.runner}, self.queue.having(*statuses)
        if self.chance(0.4):
            chosen["caller_id"] = self.random.choice(CALLERS)
            jobs = [job for job in jobs if job.options["caller_id"] == chosen["caller_id"]]
        if self.chance(0.3):
            chosen["status"] = self.random.choice(statuses)
            jobs = [job for job in jobs if job.status == chosen["status"]]
        return chosen, jobs

    # Operations

    def send_jobs(self, jobs, **flags):
        bodies = [live_nodes.job(job.id, self.runner, **job.options) for job in jobs]
        return [code(outcome) for outcome in self.call("jobs.submit", jobs=bodies, **flags)]

    def submit(self):
        for _ in range(self.random.randint(1, 4)):
            self.unsent.append(self.new_job())
        self.random.shuffle(self.unsent)
        # A job that is held back arrives after its dependents.
        held = int(len(self.unsent) > 1 and self.chance(0.3))
        jobs, self.unsent = self.unsent[held:], self.unsent[:held]
        self.submit_together(jobs)

    def submit_duplicates(self):
        jobs, unique = [self.new_job() for _ in range(3)], self.random.choice(UNIQUE_KEYS)
        for job in jobs:
            job.options["unique"] = unique
        self.submit_together(jobs)

    def submit_together(self, jobs):
        start, atomic = self.chance(0.75), self.chance(0.4)
        codes = self.send_jobs(jobs, start=start, atomic=atomic)
        if atomic and any(codes):
            assert all(codes), "an atomic call was accepted in part"
            keys = [job.options["unique"]["key"] for job in jobs if "unique" in job.options]
            assert len(set(keys)) < len(keys) or any(map(self.queue.holders, jobs)), "rejected without a duplicate"
        else:
            self.admit(jobs, codes, enqueue=start, ordered=True)

    def submit_expiring(self):
        job = self.new_job()
        job.options.pop("run_at", None)
        deadline = datetime.now(timezone.utc) + timedelta(milliseconds=100)
        job.options["start_before"] = deadline.isoformat(timespec="milliseconds")
        self.admit([job], self.send_jobs([job]))
        wait_for("the deadline", lambda: datetime.now(timezone.utc) > deadline)
        job.expired = True

    def start(self):
        if jobs := [job for job in self.queue.having("created") if self.chance(0.8)]:
            self.admit(jobs, [code(outcome) for outcome in self.call("jobs.start", ids=[job.id for job in jobs])])

    def end_delay(self):
        for job in self.pick(job for job in self.queue.having("queued") if job.delayed):
            self.call("job.start", job_id=job.id, now=True)
            job.delayed = False

    def fetch(self):
        expected, startable = self.queue.next(), [job.id for job in self.queue.startable()]

        def is_fetched():
            for leased in self.call("work.fetch", runner=self.runner, worker="model", max=1, wait_seconds=0):
                job = self.queue.jobs[leased["job"]["id"]]
                assert job.id in startable, f"{job} started, but only {startable} may"
                assert leased["attempt"] == job.attempt + 1, f"{job} started as attempt {leased['attempt']}"
                # The node makes a job startable in the background, so another one may briefly be first.
                if job.id in expected:
                    self.queue.start(job)
                    self.leases[job.id] = leased["lease"]
                    return True
                self.call("work.release", lease=leased["lease"])
            return not expected

        wait_for(f"one of {expected} to start", is_fetched)

    def finish(self):
        for job in self.pick(self.queue.having("running")):
            outcome = self.random.choice([0, 0, 0, 0, 1, 75, "timeout", "signal"])
            failure = {"error": "failure", "cause" if isinstance(outcome, str) else "exit_status": outcome}
            self.call("work.finish", lease=self.leases.pop(job.id), **(failure if outcome else {"success": "done"}))
            self.queue.finish(job, outcome)

    def release(self):
        for job in self.pick(self.queue.having("running")):
            self.call("work.release", lease=self.leases.pop(job.id))
            self.queue.release(job)

    def stopping(self, jobs, call):
        """Runs a call that stops jobs. It returns only after the worker has confirmed the end of the running ones."""
        leases = [self.leases.pop(job.id) for job in jobs if job.status == "running"]

        def confirm():
            for lease in self.node.call("work.renew", leases=leases):
                if lease["state"] == "stop":
                    self.call("work.finish", lease=lease["lease"], error="killed", cause="signal")
                    leases.remove(lease["lease"])
            return not leases

        with ThreadPoolExecutor(1) as pool:
            response = pool.submit(call)
            wait_for("the worker to be told to stop", lambda: not leases or confirm())
        for job in jobs:
            job.status = "failed"
        return response.result()

    def stop(self):
        for job in self.pick(self.queue.jobs.values()):
            if job.status in ENDED:
                self.call("job.stop", WRONG_STATE, job_id=job.id)
            else:
                self.stopping([job], lambda job=job: self.call("job.stop", job_id=job.id))

    def retry(self):
        for job in self.pick(self.queue.having("running", *ENDED)):
            if job.status == "running":
                self.call("job.retry", WRONG_STATE, job_id=job.id)
            else:
                self.admit([job], [code(self.send("job.retry", job_id=job.id))])

    def delete(self):
        for job in self.pick(self.queue.jobs.values()):
            if job.status == "running":
                self.call("job.delete", WRONG_STATE, job_id=job.id)
            else:
                self.call("job.delete", job_id=job.id)
                del self.queue.jobs[job.id]

    def bulk(self, method, chosen, jobs):
        """Calls a method with a filter, and returns each job's error code."""
        result = self.call(method, filter=chosen)
        assert sorted(result["ids"]) == sorted(job.id for job in jobs), f"expected {[job.id for job in jobs]}"
        codes = {outcome["id"]: code(outcome) for outcome in result["refused"]}
        return [codes.get(job.id) for job in jobs]

    def stop_matching(self):
        chosen, jobs = self.matching("queued", "running")
        codes = self.stopping(jobs, lambda: self.bulk("jobs.stop", chosen, jobs))
        for job, error in zip(jobs, codes, strict=True):
            # Stopping its dependency may have failed it first.
            assert error is None or error == WRONG_STATE and job.unmet, f"{job.id} was not stopped: {error}"

    def retry_matching(self):
        chosen, jobs = self.matching("failed", "timeout")
        self.admit(jobs, self.bulk("jobs.retry", chosen, jobs))

    def delete_matching(self):
        chosen, jobs = self.matching(*ENDED)
        assert not any(self.bulk("jobs.delete", chosen, jobs)), "a finished job was not deleted"
        for job in jobs:
            del self.queue.jobs[job.id]
