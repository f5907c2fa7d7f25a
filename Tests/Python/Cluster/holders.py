"""The same jobs on everything that can hold an attempt: the owner, a peer, a worker and a Python worker."""

import sys
from pathlib import Path

from harness import SAFE_LEASE, Cluster, is_locked, settled, submit
from hero_supervisor import Client
from live_nodes import BINARY, KEY, ROOT, job, wait_for
from service_probes import Probe, wait_for_state
from shell_app import shell

#: The lease of the runners.
JOB_LEASE = SAFE_LEASE
REMOTE = ("peer", "worker", "python")
ALL = ("owner", *REMOTE)


class Job:
    """Runs until `release`, and then writes more output and an artifact. It notes overlapping attempts."""

    def __init__(self, holders, holder, name, runner, **options):
        self.holders, self.id = holders, f"{runner}-{name}"
        self.path = holders.sandbox.path / "jobs" / self.id
        self.path.mkdir(parents=True)
        for file in "lock", "marks":
            (self.path / file).touch()
        script = (
            f"exec 9<{self.path}/lock; flock -n 9 || echo overlap >>{self.path}/marks; "
            f"echo before; echo start >>{self.path}/marks; until [ -e {self.path}/open ]; do sleep 0.3; done; "
            f"echo after; echo data >artifact; echo exit >>{self.path}/marks"
        )
        options = {"id": self.id, "artifacts": ["artifact"], "timeout": 3600, **options}
        if holder == "python":
            holders.client.submit(shell.options(runner=runner, **options).job(script))
        else:
            submit(holders.node, job(self.id, runner, script, **options))

    def marks(self):
        return (self.path / "marks").read_text().split()

    def is_running(self):
        return is_locked(self.path / "lock")

    def release(self):
        (self.path / "open").touch()

    def get(self):
        return self.holders.call("job.get", job_id=self.id)

    def history(self):
        return self.holders.call("job.history", job_id=self.id)

    def outcome(self):
        """Waits for the job's end. Returns its status, its marks, and the log and artifact of a completed job."""
        wait_for(lambda: f"the end of {self.get()}", lambda: self.get()["status"] not in ("queued", "running"))
        status = self.get()["status"]
        if status != "completed":
            return status, self.marks()
        files = self.holders.client.download_artifacts(self.id, self.path / "artifacts")
        log = self.holders.call("job.logs", job_id=self.id)["data"]
        return status, self.marks(), log, [file.read_text() for file in files]


def completed(starts=1):
    return "completed", ["start"] * starts + ["exit"], "before\nafter\n", ["data\n"]


def expect(*groups):
    """Takes pairs of jobs and the outcome that each should have, and reports all that differ."""
    outcomes = [(job, job.outcome(), expected) for jobs, expected in groups for job in jobs]
    wrong = [f"{job.id}: {found}\n{job.history()}" for job, found, expected in outcomes if found != expected]
    assert not wrong, "\n".join(wrong)


def wait_for_starts(jobs, times=1):
    for each in jobs:
        wait_for(
            lambda each=each: f"start {times} of {each.id}: {each.marks()} {each.history()}",
            lambda each=each: each.marks().count("start") >= times,
        )


def wait_for_ends(jobs):
    for each in jobs:
        wait_for(f"the process of {each.id} to end", lambda each=each: not each.is_running())


def release(jobs):
    for each in jobs:
        each.release()


def finish(jobs):
    release(jobs)
    wait_for_ends(jobs)
    assert [job.marks()[-1] for job in jobs] == ["exit"] * len(jobs), "a job was killed before it could exit"


class Holders:
    """Three nodes. n1 has no slots, and owns the runners whose jobs run elsewhere. Workers call the other two."""

    def __init__(self, sandbox, store, binary=BINARY):
        self.sandbox, self.cluster = sandbox, Cluster(sandbox, store, size=0)
        self.cluster.start(*[self.cluster.add(config={"jobs": {"slots": n}}, binary=binary) for n in (0, 16, 16)])
        self.owner, self.node = self.cluster.nodes[0], self.cluster.nodes[2]
        self.client = sandbox.enter_context(Client(self.node.address, KEY))

    def call(self, method, /, **params):
        return settled(self.node, method, **params)

    def add_runners(self, holders, slots, suffix="", **settings):
        """Creates a runner for each holder, named like it, and starts the workers."""
        settings = {"lease_seconds": JOB_LEASE} | settings
        endpoints = ",".join(node.address for node in self.cluster.nodes[1:])
        variables = {"HERO_ENDPOINTS": endpoints, "HERO_SECRET": KEY}
        variables["PYTHONPATH"] = f"{Path(__file__).parent}:{ROOT / 'clients/python'}"
        programs = {
            "worker": [self.node.binary, "worker"],
            "python": [sys.executable, "-B", "-m", "hero_supervisor", "worker", "shell_app:app"],
        }
        for holder in holders:
            name, workers = holder + suffix, {"owner": "local", "peer": "cluster"}.get(holder, "remote")
            owner = self.cluster.nodes[1] if holder == "owner" else self.owner
            self.cluster.runner(name, owner, workers=workers, concurrency=slots, **settings)
            if holder in programs:
                command = [*programs[holder], "--runner", name, "--concurrency", str(slots)]
                self.sandbox.spawn(name, command, **variables)

    def start_service(self):
        probe = Probe(self.sandbox, "service")
        self.call("service.create", name="service", runner="owner", nodes="one", payload=probe.payload)
        wait_for_state(self.node, "service")
        wait_for("the service to start", probe.starts)
        return probe

    def submit(self, holders, name, suffix="", **options):
        return [Job(self, holder, name, holder + suffix, **options) for holder in holders]
