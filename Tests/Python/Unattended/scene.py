"""Plays seeded faults against a working cluster, and waits after each until the cluster has recovered by itself."""

import contextlib
import json
import os
import random
import re
import shutil
import sys
import threading
import time
from pathlib import Path

from episode import Episode
from harness import sql
from live_nodes import wait_for
from machines import DATABASE_URL, Site
from receiver import Receiver
from shop import LOG_BYTES
from workload import Workload

# The problem that stays listed for minutes after its fault has ended. On the other store, it would be a false alert.
AFTERMATH = {"postgres": "lease_too_short", "sqlite": "run_out_of_order"}


class Scene:
    def __init__(self, sandbox, store, seed):
        self.store, self.random, self.samples = store, random.Random(seed), []
        self.false_alarms = []
        self.log = sandbox.enter_context((sandbox.path / "scene.log").open("w"))
        self.site = Site(sandbox, store)
        self.episodes = [self.site.episode]
        self.receiver = Receiver(sandbox, self.note)
        self.workload = Workload(self.site, self.receiver)
        # One node is never restarted, so that its leaks add up.
        self.survivor, *self.mortals = self.random.sample(self.site.machines, 3)
        self.note(f"seed {seed}; {self.survivor.name} stays up")

    def note(self, text):
        for file in (sys.stdout, self.log):
            print(f"{time.strftime('%T', time.gmtime())} {self.store:8} {text}", file=file, flush=True)

    def play(self, faults, seconds):
        self.workload.expect_progress()
        if self.store == "postgres":
            self.site.move_to_postgres()
            self.workload.expect_progress()
        self.expect_recovery()
        end, deck, played = time.monotonic() + seconds, [], 0
        while played < len(faults) or time.monotonic() < end:
            deck = deck or self.random.sample(faults, len(faults))
            self.endure(deck.pop())
            self.expect_recovery()
            self.measure()
            played += 1
        self.workload.finish()
        self.note(f"{played} faults, {len(self.workload.results)} jobs, {len(self.workload.runs())} pipeline runs")

    def endure(self, fault):
        self.note(fault.__name__)
        episode = self.site.episode = Episode(fault.__name__, self.store)
        self.episodes.append(episode)
        with contextlib.contextmanager(fault)(self) as problems:
            self.expect_alerts(problems)
            earlier = len(self.receiver.events("problem.resolved"))
            time.sleep(self.random.uniform(0, 20) if problems else 0)
            self.workload.expect_progress(but=[subject for _, subject in problems])
            resolved = {(each["kind"], each["subject"]) for each in self.receiver.events("problem.resolved")[earlier:]}
            assert resolved.isdisjoint(problems), "a problem was resolved while its cause lasted"
            sides = 1 + len(episode.isolated)
            assert all(self.receiver.open_problems().count(each) <= sides for each in problems), "an alert was repeated"
            self.note("  the fault ends")

    def episode_at(self, moment):
        return next(episode for episode in reversed(self.episodes) if episode.start <= moment)

    def choose(self, to_stop=False):
        """Gives the next victim something to lose. Otherwise all runners would end up on the survivor."""
        machine = self.random.choice(self.mortals if to_stop else self.site.machines)
        runners = ["tools", *self.random.sample(["orders", "mail", "reports"], 2)]
        for runner in runners:
            machine.hero("runner", "move", runner, machine.name)
        time.sleep(self.random.uniform(1, 6))
        self.note(f"  on {machine.name}, which owns {', '.join(runners)}")
        return machine

    @contextlib.contextmanager
    def filling(self, machine):
        """Another program takes all space, also what the node frees."""
        self.site.episode.full.add(machine.name)
        done = threading.Event()

        def fill():
            while not done.wait(0.5):
                machine.disk.fill()

        thread = threading.Thread(target=fill)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
        machine.disk.free()

    def expect_alerts(self, problems):
        self.site.episode.true_problems.update(problems)
        wait_for(f"the alerts {problems}", lambda: set(problems) <= set(self.receiver.open_problems()))

    def expect_recovery(self):
        self.workload.expect_results()
        wait_for(lambda: f"the end of {self.trouble()}", lambda: not self.trouble() or time.sleep(1))
        assert self.workload.worker.poll() is None, "the worker has exited"

    def trouble(self):
        """Returns something that is not back to normal, or None."""
        if problems := [each for each in self.receiver.open_problems() if each[0] != AFTERMATH[self.store]]:
            return f"the alerts {problems}"
        for machine in self.site.machines:
            members = machine.ask("cluster.members") or []
            if [member["state"] for member in members] != ["alive"] * 3:
                return f"{machine.name}'s view {members}"
        report = self.survivor.ask("cluster.problems")
        if not report or any(each["kind"] != AFTERMATH[self.store] for each in report["problems"]):
            return f"the problems {report}"
        for name, copies in (("workers", 3), ("clock", 1)):
            service = self.survivor.ask("service.get", name=name)
            if not service or not service["ready"] == len(service["copies"]) == copies:
                return f"the service's state {service}"

    def measure(self):
        process, counts = Path(f"/proc/{self.survivor.process.pid}"), []
        # Running jobs and calls come and go, but a leak raises the minimum.
        for _ in range(20):
            counts.append((len(os.listdir(process / "fd")), len(list(Path("/proc").glob("[0-9]*")))))
            time.sleep(0.1)
        sample = {
            "written": len(self.workload.results) * LOG_BYTES,
            "memory": int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]) * 1024,
            "descriptors": min(count for count, _ in counts),
            "processes": min(count for _, count in counts),
            "disk": max(shutil.disk_usage(machine.disk.path).used for machine in self.site.machines),
        }
        if self.store == "postgres":
            sample["disk"] += int(sql(DATABASE_URL, "SELECT pg_database_size('hero')"))
        self.samples.append(sample)
        self.note(f"  recovered: {json.dumps(sample)}")
