"""Work that never pauses while machines are replaced: jobs through the balancer, a schedule and a movable service."""

import itertools
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import ledger
from cloud import BALANCER
from hero_supervisor import CannotConnect, Client, ConnectionLost, Job, OwnerUnreachable, Unavailable
from live_nodes import wait_for

TRANSIENT = (CannotConnect, ConnectionLost, OwnerUnreachable, Unavailable)
RUNNERS = ("default", "orders", "mail")
# All machines share a kernel, so a lock shows two attempts or copies that run at the same time.
WORK = """#!/bin/sh
exec 9>>"/srv/app/locks/$HERO_JOB_ID"
flock -n 9 || echo "$HERO_JOB_ID $HERO_NODE" >>/srv/app/overlaps
/srv/app/record start
sleep "$1"
if [ "$2" = flaky ] && mkdir "/srv/app/locks/$HERO_JOB_ID.failed" 2>/dev/null; then
  /srv/app/record fail
  exit 75
fi
/srv/app/record end
"""
DEFINITIONS = """
name: load
runners:
  - {name: orders, workers: cluster}
  - {name: mail, concurrency: 4}
schedules:
  - {name: tick, every_seconds: 2, catch_up: all, job: {runner: orders, payload: /srv/app/work 0}}
services:
  - name: clock
    runner: mail
    payload: |
      exec 9>>/srv/app/locks/clock
      flock -n 9 || echo "clock $HERO_NODE" >>/srv/app/overlaps
      while echo "$HERO_NODE" | tee -a /srv/app/ticks; do sleep 1; done
"""


class Load:
    def __init__(self, cloud, seed):
        self.cloud, self.app, self.acknowledged = cloud, cloud.shared / "app", []
        (self.app / "locks").mkdir(parents=True)
        ledger.install(self.app)
        for name, text in (("work", WORK), ("overlaps", ""), ("ticks", "")):
            (self.app / name).write_text(text)
        for name in ("locks", "work", "overlaps", "ticks"):
            (self.app / name).chmod(0o777)
        cloud.first.run("hero-supervisor apply -f -", DEFINITIONS)
        self._ended = threading.Event()
        pool = cloud.sandbox.enter_context(ThreadPoolExecutor(len(RUNNERS)))
        cloud.sandbox.callback(self._ended.set)
        self._submitters = [pool.submit(self._submit, runner, random.Random(f"{seed} {runner}")) for runner in RUNNERS]

    def client(self):
        """The balancer also listens on loopback, and every node's certificate has the name localhost."""
        endpoint = f"https://{BALANCER.replace('lb.test', 'localhost')}"
        return Client(endpoint, key=self.cloud.key, ca_file=str(self.cloud.ca), patience=5)

    def _submit(self, runner, choices):
        with self.client() as client:
            for number in itertools.count():
                if self._ended.wait(0.7):
                    return
                seconds, kind = choices.choice([0] * 7 + [1, 1, 8]), choices.choice(["sound"] * 4 + ["flaky"])
                script = f"/srv/app/work {seconds} {kind}"
                job = Job(runner, script, id=f"{runner}-{number}", retry_on=[75], max_attempts=9)
                try:
                    client.submit(job)
                    self.acknowledged.append(job.id)
                except TRANSIENT:
                    pass

    def _ends(self):
        return [entry.job for entry in ledger.entries(self.app) if entry.word == "end"]

    def _progress(self):
        for submitter in self._submitters:
            if submitter.done():
                submitter.result()
        ends = self._ends()
        counts = {name: sum(job.startswith(name) for job in ends) for name in (*RUNNERS, "tick")}
        return counts | {"clock": (self.app / "ticks").stat().st_size}

    def expect_progress(self):
        before = self._progress()

        def stalled():
            return [name for name, count in self._progress().items() if count == before[name]]

        wait_for(lambda: f"progress of {stalled()}", lambda: not stalled())

    def finish(self):
        """Waits until each acknowledged job has completed, both by its own record and by the cluster's."""
        self._ended.set()
        for submitter in self._submitters:
            submitter.result()
        with self.client() as client:

            def missing():
                completed = {job.id for job in client.jobs(status="completed", allow_partial=True)}
                return set(self.acknowledged) - (completed & set(self._ends()))

            wait_for(lambda: f"the acknowledged jobs {missing()}", lambda: not missing())

    def overlaps(self):
        return (self.app / "overlaps").read_text().splitlines()

    def repeated_attempts(self):
        """Returns the last entry of each attempt that was followed by another, although it had not failed."""
        latest, repeated = {}, []
        for entry in ledger.entries(self.app):
            if entry.word == "start" and entry.job in latest and latest[entry.job].word != "fail":
                repeated.append(latest[entry.job])
            latest[entry.job] = entry
        return repeated
