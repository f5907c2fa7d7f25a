"""The application: it submits jobs at a steady rate, and reads the result of each that was acknowledged."""

import itertools
import shutil
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ledger
import shop
from hero_supervisor import (
    CannotConnect, Client, ConnectionLost, Job, NotFound, OwnerUnreachable, Unavailable,
)
from live_nodes import wait_for

RUNNERS = ("orders", "mail", "tools")
TRANSIENT = (CannotConnect, ConnectionLost, OwnerUnreachable, Unavailable)


def make_job(runner, number, app):
    job_id = f"{runner}-{number}"
    if runner != "tools":
        return shop.square.options(runner=runner, id=job_id).job(number)
    script = f"base64 /dev/urandom | head -c {shop.LOG_BYTES} >&2; sleep {number % 4}; printf $(({number} * {number}))"
    return Job(runner, f"{app}/record start; {script}; {app}/record end", executor="tool", id=job_id)


class Workload:
    def __init__(self, site, receiver):
        self.site, self.receiver = site, receiver
        # The expected and the actual results by job id, and why the others have none yet.
        self.acknowledged, self.results, self.obstacles = {}, {}, {}
        shutil.copy(shop.__file__, site.app)
        ledger.install(site.app)
        (site.app / "ticks").touch()
        shutil.chown(site.app / "ticks", "nobody")
        text = Path(__file__).with_name("hero.yaml").read_text()
        text = text.replace("@APP@", str(site.app)).replace("@RECEIVER@", receiver.url)
        site.machines[0].hero("apply", "-f", "-", input=text)
        self.worker_key = site.machines[0].hero("key", "create", "mail", "--scope=worker", "--runner=mail").strip()
        self.start_worker()

        self.closing, self.closed = threading.Event(), threading.Event()
        pool = site.sandbox.enter_context(ThreadPoolExecutor(len(RUNNERS) + 1))
        site.sandbox.callback(self.closed.set)
        site.sandbox.callback(self.closing.set)
        self.submitters = [pool.submit(self.submit, runner) for runner in RUNNERS]
        self.reader = pool.submit(self.read)

    def start_worker(self):
        command = [sys.executable, "-m", "hero_supervisor", "worker", "shop:app", "--runner=mail", "--concurrency=3"]
        self.worker = self.site.sandbox.spawn(
            "worker", command, PYTHONPATH=str(self.site.app), HERO_ENDPOINTS=",".join(self.site.endpoints),
            HERO_SECRET=self.worker_key, HERO_CA_FILE=self.site.access["ca_file"],
        )

    def kill_worker(self):
        self.site.episode.kills["worker"] = time.time()
        self.worker.kill()

    def submit(self, runner):
        first = RUNNERS.index(runner)
        endpoints = self.site.endpoints[first:] + self.site.endpoints[:first]
        with Client(endpoints, patience=5, **self.site.access) as client:
            for number in itertools.count():
                if self.closing.wait(2):
                    return
                job = make_job(runner, number, self.site.app)
                try:
                    client.submit(job)
                    self.acknowledged[job.id] = {"success": str(number * number)}
                except TRANSIENT:
                    pass

    def read(self):
        """Reads each result once the webhook has announced it, before retention deletes the job."""
        with Client(self.site.endpoints, **self.site.access) as client:
            while not self.closed.wait(1):
                for job_id in sorted(self.unread() & self.receiver.completed()):
                    if self.closed.is_set():
                        return
                    try:
                        self.results[job_id] = client.call("job.result", {"job_id": job_id}, timeout=10)
                    except (*TRANSIENT, NotFound) as error:
                        self.obstacles[job_id] = repr(error)

    def unread(self):
        return set(self.acknowledged) - set(self.results)

    def raise_errors(self):
        for task in [*self.submitters, self.reader]:
            if task.done():
                task.result()

    def progress(self):
        self.raise_errors()
        counts = {runner: len(self.receiver.completed(f"{runner}-")) for runner in RUNNERS}
        return counts | {"pipeline": len(self.runs()), "service": (self.site.app / "ticks").stat().st_size}

    def runs(self, also=()):
        """Returns the firing times of the pipeline's runs that have completed, or have one of these events."""
        names = {event["job"] for event in self.receiver.events("job.completed", *also)}
        return sorted(name.split("@")[1] for name in names if name.startswith("report@") and name.endswith("Z"))

    def expect_progress(self, but=()):
        before = self.progress()

        def stalled():
            return [name for name, count in self.progress().items() if count == before[name] and name not in but]

        wait_for(lambda: f"progress of {stalled()}", lambda: not stalled())

    def expect_results(self):
        """Waits for all jobs that have been acknowledged so far."""
        due = self.unread()

        def missing():
            self.raise_errors()
            return sorted(due & self.unread())

        def describe():
            ask = self.site.machines[0].ask
            states = [self.obstacles.get(name) or ask("job.get", job_id=name) for name in missing()[:3]]
            return f"the acknowledged jobs {missing()}: {states}"

        wait_for(describe, lambda: not missing())

    def finish(self):
        self.closing.set()
        for task in self.submitters:
            task.result()
        self.expect_results()
