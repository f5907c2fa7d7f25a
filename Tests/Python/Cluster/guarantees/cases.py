"""Work that is left unfinished before the first event, and must be finished correctly after the last."""

import math

import ledger
from live_nodes import RPCError, wait_for
from service_probes import wait_for_state

from .history import SERVICE

NOT_FOUND = -32002
UNFINISHED = ("created", "queued", "running")


def ended(scene, name):
    """Waits for a job's end. Returns None if it was on a lost disk."""

    def get():
        try:
            return scene.call("job.get", job_id=name)
        except RPCError as error:
            assert error.code == NOT_FOUND and scene.loses_jobs, f"an acknowledged job is lost: {error}"

    def describe():
        return f"the end of {get()}: {scene.call('job.history', job_id=name)}"

    wait_for(describe, lambda: (get() or {}).get("status") not in UNFINISHED, scene.patience)
    return get()


class Case:
    """Its steps run on a healthy cluster of this release. The long jobs are told to end between the two checks."""

    title = runner = None
    settings = {}

    def __init__(self, work):
        self.work, self.scene, self.call = work, work.scene, work.scene.call

    def add_runner(self):
        self.scene.cluster.runner(self.runner, self.scene.first, **self.settings)
        self.work.runners.append(self.runner)

    def check(self):
        pass

    def check_after_jobs(self):
        pass


class RetriedRuns(Case):
    """One failed run is retried before the events, and runs through them. The other is retried afterwards."""

    title, runner = "A retry repeats the clean-up", "retried"

    def arrange(self):
        self.add_runner()
        work = self.work
        steps = {
            "work": {"payload": f"test -e {work.app}/$HERO_JOB_ID.fixed || exit 1; {work.script(work.first_gate)}"},
            "clean": {"payload": work.script(), "always": True},
        }
        steps = {name: step | {"max_attempts": 9, "retry_on": []} for name, step in steps.items()}
        self.call("template.set", name=self.runner, runner=self.runner, steps=steps)
        for run in ("early", "late"):
            self.call("template.run", name=self.runner, id=run)
        for run in ("early", "late"):
            assert ended(self.scene, run)["status"] == "failed"
        self.retry("early")

    def retry(self, run):
        (self.work.app / f"{run}.work.fixed").touch()
        self.work.note_retry(f"{run}.clean")
        result = self.call("jobs.retry", filter={"context_id": run})
        assert not result["refused"], result

    def check_after_jobs(self):
        if self.scene.loses_jobs:
            return
        self.retry("late")
        for run in ("early", "late"):
            assert ended(self.scene, run)["status"] == "completed", self.call("job.get", job_id=run)
            step, clean_up = self.last_start(f"{run}.work"), self.work.starts(f"{run}.clean")[-1]
            assert step.time < clean_up.time, f"{run} was not cleaned up after its retry"

    def last_start(self, name):
        """A step whose success was among the lost commits runs again, although the clean-up may have followed it."""
        history, starts = self.scene.history, self.work.starts(name)
        ends = [entry.time for entry in ledger.entries(self.work.app) if (entry.word, entry.job) == ("end", name)]
        lost = [end for end in ends if any(span.has(end) for span in history.rollbacks)]
        return [start for start in starts if start.time < min(lost, default=math.inf)][-1]


class WaitingRuns(Case):
    """Runs wait behind one whose runner is paused. Some are stopped before the events, and the others afterwards."""

    title, runner = "A stop ends the runs that await their turn", "turns"

    def arrange(self):
        self.add_runner()
        self.call("runner.pause", name=self.runner)
        self.call("template.set", name=self.runner, runner=self.runner, steps={"work": {"payload": self.work.script()}})
        self.call("schedule.create", name=self.runner, cron="0 0 29 2 *", overlap="queue", template=self.runner)
        self.runs = [self.trigger() for _ in range(3)]
        self.stop()
        self.runs += [self.trigger() for _ in range(3)]

    def trigger(self):
        return self.call("schedule.trigger", name=self.runner)

    def stop(self):
        self.call("jobs.stop", filter={"runner": self.runner})

    def check_after_jobs(self):
        self.stop()
        self.call("runner.resume", name=self.runner)
        # Any run that was left would have its turn before this one.
        assert ended(self.scene, self.trigger())["status"] == "completed"
        for run in self.runs:
            assert not self.work.starts(f"{run}.work"), f"{run} has run after its stop"
            stopped = ended(self.scene, run)
            assert not stopped or stopped["status"] == "failed", stopped


class MissingSecret(Case):
    title, name = "An update without its secret halts", "misspelt"
    change = {"secret_env": {"PASSWORD": "missing"}}

    def arrange(self):
        self.work.add_service(self.name, "own")
        before = wait_for_state(self.scene.first, self.name)
        self.halt = self.scene.allow_until_closed("service_halted", self.name)
        self.call("service.update", name=self.name, **self.change)
        after = wait_for_state(self.scene.first, self.name, "halted")
        assert [copy["pid"] for copy in after["copies"]] == [before["copies"][0]["pid"]], "the old copy was stopped"

    def check(self):
        def get():
            return self.call("service.get", name=self.name)

        def is_kept():
            return get()["state"] == "halted" and self.work.has_copy(self.name)

        wait_for(lambda: f"the old program of {get()}", is_kept, self.scene.patience)
        restored = self.call("service.rollback", name=self.name)
        assert not any(restored.get(field) for field in self.change), restored
        wait_for_state(self.scene.node, self.name)
        self.halt.close()


class TooLarge(MissingSecret):
    title, name = "An update that no node has room for halts", "oversized"
    change = {"resources": {"licenses": 3}}


class CrowdedService(Case):
    """Two long jobs take all licenses of the owner, so a service that needs one must run on a peer."""

    title, runner = "A service avoids a full node", "licensed"
    settings = {"workers": "cluster", "concurrency": 2, "resources": {"licenses": 1}}

    def arrange(self):
        self.add_runner()
        work = self.work
        jobs = [work.submit(f"licensed-{index}", self.runner, work.first_gate) for index in range(2)]
        wait_for("the licenses to be taken", lambda: all(map(work.starts, jobs)))
        work.add_service(self.runner, self.runner, resources={"licenses": 1})
        self.scene.roaming[self.runner] = SERVICE + self.runner
        self.scene.lacks_licenses = lambda node: all(self.runs_on(node, name) for name in jobs)

    def runs_on(self, node, name):
        last = [entry for entry in ledger.entries(self.work.app) if entry.job == name][-1]
        return (last.word, last.node) == ("start", node.name)

    def check(self):
        """Some node has room, since the orders that take a node away also end the long jobs."""
        wait_for_state(self.scene.node, self.runner, patience=self.scene.patience)


class LargeJob(Case):
    """It needs all devices of a node. Small jobs keep them busy for 100 s, and their runner at its limit."""

    title, runner = "A large job passes a stream of small ones", "stream"
    settings = {"workers": "cluster", "resources": {"devices": 1}, "max_resources": {"devices": 2}}

    def arrange(self):
        self.add_runner()
        devices, work = 2 * len(self.scene.cluster.nodes), self.work
        self.call("runner.update", name=self.runner, concurrency=devices)
        # Their lengths differ, so that no node is empty by chance.
        scripts = {f"stream-{n}": work.script(seconds=(2 + n * 7 % 20 / 10) * devices / 6) for n in range(200)}
        scripts["stream-last"] = work.script()
        self.small = list(scripts)
        work.submit_scripts(self.runner, scripts)

        def are_busy():
            return len(self.call("jobs.query", runner=self.runner, status="running")["jobs"]) >= devices

        wait_for("busy devices", are_busy)
        self.work.submit("stream-large", self.runner, priority=100, resources={"devices": 2})

    def check_after_jobs(self):
        if ended(self.scene, "stream-large"):
            large, last = (self.work.starts(f"stream-{name}") for name in ("large", "last"))
            assert large and (not last or large[0].time < last[0].time), "the large job waited for all small ones"
        self.work.note_stop(*self.small)
        self.call("jobs.stop", filter={"runner": self.runner})


CASES = (RetriedRuns, WaitingRuns, MissingSecret, TooLarge, CrowdedService, LargeJob)
