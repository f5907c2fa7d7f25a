"""Work that spans the events: long jobs on the owner, its peers and a worker, a pipeline, services, and the cases."""

import contextlib
import fcntl
import itertools
import threading
import time
from datetime import datetime

import ledger
from live_nodes import job, wait_for
from service_probes import Probe, wait_for_state

from . import invariants
from .cases import CASES
from .feature import for_all


class Gate:
    """A lock that jobs wait for without polling."""

    def __init__(self, sandbox, path):
        self.path, self.file = path, sandbox.enter_context(path.open("w"))
        fcntl.flock(self.file, fcntl.LOCK_EX)

    def open(self):
        fcntl.flock(self.file, fcntl.LOCK_UN)


class Work:
    # A small job takes two of a node's three GPUs, so each node runs one.
    config = {"jobs": {"slots": 16, "resources": {"cpus": 16, "gpus": 3, "licenses": 2, "devices": 2}}}
    is_confined, firing_seconds = True, 10

    def __init__(self, scene):
        self.scene, self.app = scene, scene.sandbox.path / "app"
        self.app.mkdir()
        ledger.install(self.app)
        # The acknowledged jobs, each with whether it prints, and those that an order may have ended.
        self.jobs, self.may_fail = {}, set()
        self.rounds, self.gates, self.seen_problems = itertools.count(), [], {}
        self.runners, self.services = ["own", "default", "remote"], {}
        # When an operator has retried a job.
        self.retries = {}
        # It holds the long jobs of the cases, which are not replaced once they have ended.
        self.first_gate = self.gate("cases")
        self.cases = [case(self) for case in CASES]

    def arrange(self):
        scene, first = self.scene, self.scene.first
        scene.cluster.runner("own", first, concurrency=8)
        scene.cluster.runner("remote", first, concurrency=8, workers="remote")
        scene.cluster.runner("default", first, max_resources={"gpus": 3})
        scene.cluster.start_worker("worker", "remote", "--concurrency", "8")
        steps = {
            "work": {"payload": self.script(), "max_attempts": 9},
            "clean": {"payload": self.script(), "max_attempts": 9, "always": True, "after": ["work"]},
        }
        scene.call("template.set", name="pipeline", runner="own", steps=steps)
        schedule = {"every_seconds": self.firing_seconds, "catch_up": "all", "overlap": "allow", "template": "pipeline"}
        scene.call("schedule.create", name="pipeline", **schedule)
        self.add_service("pinned", "own", node=first.name)
        self.add_service("movable", "own")
        for_all(self.cases, lambda case: case.arrange())
        for name in ("pinned", "movable"):
            wait_for_state(first, name)
        done = threading.Event()
        watcher = threading.Thread(target=self.watch_problems, args=[done], daemon=True)
        watcher.start()
        scene.sandbox.callback(done.set)

    def watch_problems(self, done):
        while not done.wait(3):
            for problem in (self.scene.peek("cluster.problems") or {}).get("problems", []):
                self.seen_problems[problem["kind"], problem["subject"]] = problem

    def add_service(self, name, runner, **fields):
        probe = self.services[name] = Probe(self.scene.sandbox, f"app/{name}")
        payload = probe.payload.replace("flock -n", "flock -w 2")
        self.scene.call("service.create", name=name, runner=runner, payload=payload, **fields)
        return probe

    # Jobs

    def gate(self, name):
        return Gate(self.scene.sandbox, self.app / f"{name}.gate")

    def script(self, gate=None, prints=False, ignores_signals=False):
        # The next attempt may be quicker than the guard of a killed node.
        lines = [f"cd {self.app}", 'exec 9>>"$HERO_JOB_ID.lock"', "flock -w 2 9 || ./record overlap", "n=0"]
        lines += ["trap 'touch $HERO_JOB_ID.signalled' TERM"] if ignores_signals else []
        lines += ["./record start"]
        if gate:
            wait = f"flock -s {'-w 2' if prints else ''} {gate.path} true"
            lines += [f"until {wait}; do {'n=$((n + 1)); echo $n' if prints else ':'}; done"]
        return "; ".join([*lines, "echo end $n", "./record end"])

    def submit(self, name, runner, gate=None, prints=False, ignores_signals=False, **options):
        payload = self.script(gate, prints, ignores_signals)
        [outcome] = self.scene.call(
            "jobs.submit", jobs=[job(name, runner, payload, timeout=3600, max_attempts=9, **options)]
        )
        assert "error" not in outcome, outcome
        self.jobs[name] = prints
        return name

    def note_retry(self, name):
        self.retries[name] = time.time()

    def starts(self, name):
        return [entry for entry in ledger.entries(self.app) if (entry.word, entry.job) == ("start", name)]

    def signal_mark(self, name):
        return self.app / f"{name}.signalled"

    # What events ask for

    def before_events(self):
        """Submits new long jobs if the last ones have ended, and waits until each kind of holder has one."""
        scene = self.scene
        if not self.gates or scene.loses_jobs:
            self.end_round()
            number = next(self.rounds)
            self.gates.append(gate := self.gate(number))
            for runner, prints in itertools.product(("own", "remote"), (False, True)):
                self.submit(f"{runner}-{number}-{int(prints)}", runner, gate, prints)
            for index in range(3):
                self.submit(f"small-{number}-{index}", "default", gate, prints=index == 1, resources={"gpus": 2})
            self.submit(f"large-{number}", "default", resources={"gpus": 3})
            self.submit(f"small-{number}-behind", "default", resources={"gpus": 2})
        name = f"brief-{len(self.jobs)}"
        self.gates.append(self.gate(name))
        self.brief = self.gates[-1]
        self.submit(name, "remote", self.brief)
        nodes = sum(not scene.is_drained(node) for node in scene.cluster.nodes)

        def running():
            return {each["name"]: each["running"] for each in scene.call("get_all_runner_status")}

        wanted = {"own": 2, "remote": 3, "default": nodes}
        wait_for(
            lambda: f"running jobs: {running()}",
            lambda: all(running().get(name, 0) >= count for name, count in wanted.items()),
            scene.patience,
        )

    def before_files_vanish(self):
        """A shell that runs already, but has yet to open its script, would fail like any program without its files."""

        def has_script(job):
            since = datetime.fromisoformat(job["started_at"]).timestamp()
            return job["id"] not in self.jobs or any(start.time >= since for start in self.starts(job["id"]))

        def have_scripts():
            return all(map(has_script, self.scene.call("jobs.query", status="running", limit=1000)["jobs"]))

        wait_for("the running jobs to open their scripts", have_scripts, self.scene.patience)

    def end_running_jobs(self):
        self.first_gate.open()
        self.end_round()

    def end_round(self):
        while self.gates:
            self.gates.pop().open()

    def outage_began(self):
        """One job on the worker ends now, and its result has to wait."""
        self.brief.open()

    def killing(self):
        return contextlib.nullcontext()

    def during(self, event):
        pass

    def check(self, events):
        invariants.check(self.scene, self, events)
