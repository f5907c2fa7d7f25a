"""Work that spans the events: long jobs on the owner, its peers and a worker, streams, services, and the cases."""

import contextlib
import fcntl
import itertools
import math
import pickle
import time
from collections import Counter
from datetime import datetime

import ledger
from harness import is_locked
from live_nodes import job, wait_for

from . import ending, invariants, reports
from .application import Application
from .backlog import Backlog
from .cases import CASES
from .codebase import Codebase
from .feature import for_all
from .history import FIRST_VERSION, SERVICE, Span
from .observer import Observer
from .streams import Streams


class Gate:
    """A lock that jobs wait for without polling."""

    def __init__(self, sandbox, path):
        self.path, self.file = path, sandbox.enter_context(path.open("w"))
        fcntl.flock(self.file, fcntl.LOCK_EX)

    def open(self):
        fcntl.flock(self.file, fcntl.LOCK_UN)


class Work:
    # A small job takes two of a node's three GPUs, so each node runs one. The same holds for seats and docks.
    config = {
        "jobs": {"slots": 16, "resources": {"cpus": 16, "gpus": 3, "licenses": 2, "devices": 2, "seats": 1, "docks": 1}}
    }
    is_confined = True

    def __init__(self, scene):
        self.scene, self.app = scene, scene.sandbox.path / "app"
        self.app.mkdir()
        ledger.install(self.app)
        self.history, self.observer = scene.history, Observer(scene)
        self.streams = Streams(scene, self.app, self.script())
        self.numbers, self.gates = itertools.count(), []
        self.runners = ["own", "default", "remote", "spread", "once"]
        # It holds the long jobs of the cases, which are not replaced once they have ended.
        self.first_gate = self.gate("cases")
        self.application = Application(self)
        self.codebase = Codebase(self) if scene.has_code else None
        self.cases = [self.application, *filter(None, [self.codebase]), *(case(self) for case in CASES)]

    def arrange(self):
        scene, first = self.scene, self.scene.first
        scene.cluster.runner("own", first, concurrency=8)
        scene.cluster.runner("remote", first, concurrency=8, workers="remote")
        scene.cluster.runner("spread", first, concurrency=8, workers="cluster")
        scene.cluster.runner("default", first, max_resources={"gpus": 3})
        scene.cluster.runner("once", first, concurrency=8, workers="cluster", on_node_loss="fail")
        scene.cluster.start_worker("worker", "remote", "--concurrency", "8")
        self.observer.start()
        steps = {
            "work": {"payload": self.script(), "max_attempts": 9, "retry_on": []},
            "clean": {"payload": self.script(), "max_attempts": 9, "retry_on": [], "always": True, "after": ["work"]},
        }
        scene.call("template.set", name="pipeline", runner="own", steps=steps)
        schedule = {"catch_up": "all", "overlap": "allow", "template": "pipeline"}
        scene.call("schedule.create", name="pipeline", every_seconds=invariants.FIRING_SECONDS, **schedule)
        self.add_service("pinned", "own", node=first.name)
        self.add_service("movable", "own")
        for_all(self.cases, lambda case: case.arrange())
        for probe in self.observer.services:
            wait_for(
                f"{probe} to start", lambda probe=probe: self.starts(probe) or self.starts(f"{probe}:{FIRST_VERSION}")
            )
        self.streams.start()
        self.history.probed = Span()

    # Services

    def add_service(self, name, runner, is_probed=True, **fields):
        """The probe has a lock of its own, or it could be taken for another copy."""
        (self.app / f"{name}.up").touch()
        lines = [f"export HERO_JOB_ID={SERVICE}{name}", *self.prologue(), f"exec 8<{name}.up", "flock -s 8"]
        lines += ["trap 'sleep 0.3; exit' TERM", "./record start", "sleep 9999 & wait"]
        self.scene.call("service.create", name=name, runner=runner, payload="; ".join(lines), **fields)
        if is_probed:
            self.observer.services[SERVICE + name] = self.app / f"{name}.up"

    def has_copy(self, name):
        return is_locked(self.app / f"{name}.up")

    # Jobs

    def gate(self, name):
        return Gate(self.scene.sandbox, self.app / f"{name}.gate")

    def prologue(self):
        return [f"cd {self.app}", 'exec 9>>"$HERO_JOB_ID.lock"', "flock -n 9 || ./record overlap"]

    def script(self, gate=None, prints=False, ignores_signals=False, seconds=0):
        lines = [*self.prologue(), "n=0"]
        lines += ["trap 'touch $HERO_JOB_ID.signalled' TERM"] if ignores_signals else []
        lines += ["./record start", "if [ -e $HERO_RUNNER.fails ]; then ./record fail; exit 1; fi"]
        lines += [f"sleep {seconds:.1f}"] if seconds else []
        if gate:
            wait = f"flock -s {'-w 2' if prints else ''} {gate.path} true"
            lines += [f"until {wait}; do {'n=$((n + 1)); echo $n' if prints else ':'}; done"]
        # The end is in the ledger a moment before the job exits, and a signal may still interrupt it then.
        lines += [] if ignores_signals else ["trap './record signal; exit 1' TERM"]
        return "; ".join([*lines, "echo end $n", "./record end"])

    def submit(self, name, runner, gate=None, prints=False, ignores_signals=False, **options):
        self.submit_scripts(runner, {name: self.script(gate, prints, ignores_signals)}, **options)
        return name

    def submit_scripts(self, runner, scripts, **options):
        """A long job may meet every event of a plan. The invariants, and not its attempts, limit its starts."""
        retry = {"max_attempts": 9, "retry_on": []}
        jobs = [job(name, runner, script, timeout=3600, **retry, **options) for name, script in scripts.items()]
        for outcome in self.scene.call("jobs.submit", jobs=jobs):
            assert "error" not in outcome, outcome
            self.history.submissions[outcome["id"]] = time.time()

    def note_retry(self, name):
        self.history.retries[name] = time.time()

    def note_stop(self, *names):
        for name in names:
            self.history.stops.setdefault(name, time.time())

    def starts(self, name):
        return [entry for entry in ledger.entries(self.app) if (entry.word, entry.job) == ("start", name)]

    def is_running(self, name):
        return bool(self.starts(name)) and is_locked(self.app / f"{name}.lock")

    def signal_mark(self, name):
        return self.app / f"{name}.signalled"

    def failure_mark(self, runner):
        return self.app / f"{runner}.fails"

    # What events ask for

    def before_events(self):
        """Submits new long jobs if the last ones have ended, and waits until each kind of holder has one."""
        scene, is_new = self.scene, not self.gates or self.scene.loses_jobs
        if is_new:
            self.end_round()
            self.holders = len(scene.cluster.nodes)
            number = next(self.numbers)
            self.gates.append(gate := self.gate(number))
            for runner, prints in itertools.product(("own", "remote"), (False, True)):
                self.submit(f"{runner}-{number}-{int(prints)}", runner, gate, prints)
            for index in range(self.holders):
                self.submit(f"small-{number}-{index}", "default", gate, prints=index == 1, resources={"gpus": 2})
                self.submit(f"once-{number}-{index}", "once", gate, resources={"seats": 1})
            self.submit(f"large-{number}", "default", resources={"gpus": 3})
            self.submit(f"small-{number}-behind", "default", resources={"gpus": 2})
        name = f"brief-{next(self.numbers)}"
        self.gates.append(self.gate(name))
        self.brief = self.gates[-1]
        self.submit(name, "remote", self.brief)
        nodes = sum(not scene.is_drained(node) for node in scene.cluster.nodes)

        def running():
            jobs = scene.call("jobs.query", status="running", fields=["status"], limit=1000)["jobs"]
            return Counter(job["id"].partition("-")[0] for job in jobs)

        wanted = Counter(own=2, remote=2, brief=1, small=min(nodes, self.holders), once=nodes if is_new else 0)
        wait_for(lambda: f"running jobs: {running()}", lambda: running() >= wanted, scene.patience)

    def before_files_vanish(self):
        """A shell that runs already, but has yet to open its script, would fail like any program without its files."""

        def has_script(job):
            since = datetime.fromisoformat(job["started_at"]).timestamp()
            is_short = job["id"].startswith(("steady-", "stream-")) or job["id"] not in self.history.submissions
            return is_short or any(start.time >= since for start in self.starts(job["id"]))

        def have_scripts():
            return all(map(has_script, self.scene.call("jobs.query", status="running", limit=1000)["jobs"]))

        wait_for("the running jobs to open their scripts", have_scripts, self.scene.patience)

    def busy_peer(self, owner):
        """Returns a node that runs a job for the owner. It is not the last one, which clients call."""
        return next(node for node in self.scene.cluster.nodes if node is not owner)

    def queue_backlog(self, owner):
        return Backlog(self, owner, f"backlog{next(self.numbers)}")

    def finish_jobs(self):
        """Lets the long jobs of this round run to their ends, whether or not anyone can take their results."""
        rounds = ("own-", "remote-", "small-", "once-")
        names = [name for name in list(self.history.submissions) if name.startswith(rounds) and self.is_running(name)]
        self.end_round()
        wait_for("the long jobs to exit", lambda: not any(map(self.is_running, names)), self.scene.patience)

    def end_running_jobs(self):
        self.first_gate.open()
        self.end_round()

    def end_round(self):
        while self.gates:
            self.gates.pop().open()

    def outage_began(self):
        """One job on the worker ends now, and its result has to wait."""
        self.brief.open()

    def disks_were_lost(self, nodes):
        self.application.wipe(nodes)

    def disks_were_replaced(self, nodes):
        self.scene.settle()
        self.application.reinstall_if_needed(nodes)

    def killing(self):
        return contextlib.nullcontext()

    def during(self, event):
        """A fault lasts until it is reported and the work goes on without a repair."""
        if event.is_timed:
            return
        self.await_reports()
        if event.lasts or event.is_outage or self.scene.broken:
            self.await_progress()

    def await_reports(self):
        for problem in self.history.required_problems:

            def is_reported(problem=problem):
                return not reports.silent_channels(self.history, problem.start, time.time(), problem.matches)

            if problem.end == math.inf and self.scene.available:
                self.scene.linger(is_reported, problem.start + problem.delay)

    def await_progress(self):
        """Waits for each probe, unless its pause lasts until a repair."""
        since, pauses = time.time(), self.history.pauses

        def has_progressed():
            progress = self.history.progress | self.streams.successes()
            waiting = [probe for probe, times in progress.items() if max(times, default=0) < since]
            return all(any(pause.end == math.inf and pause.covers(probe) for pause in pauses) for probe in waiting)

        self.scene.linger(has_progressed, max([since, *(pause.end for pause in pauses if pause.end < math.inf)]))

    def check(self, events):
        """Returns the violations."""
        ending.finish(self.scene, self, events)
        (self.app / "history.pickle").write_bytes(pickle.dumps(self.history))
        return invariants.violations(self.history)
