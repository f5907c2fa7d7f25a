"""Short jobs with default options, which clients submit throughout a plan."""

import itertools
import threading
import time

import ledger
from live_nodes import job

# Their jobs run on the owner, on any node, and on a worker.
RUNNERS = ("own", "spread", "remote")
INTERVAL = 2


class Streams:
    def __init__(self, scene, app, script):
        self.scene, self.app, self.numbers = scene, app, itertools.count()
        # By runner, the fields of its jobs.
        self.fields = {runner: {"payload": script} for runner in RUNNERS}
        self.clients = []

    def add(self, runner, **fields):
        self.fields[runner] = fields

    def start(self):
        self.stop_submitting = self.scene.repeat(INTERVAL, self.submit_to_all)

    def stop(self):
        self.stop_submitting()
        for client in self.clients:
            client.join()

    def submit_to_all(self):
        """The clients take turns among the nodes, and none waits for another or repeats its call."""
        number, nodes = next(self.numbers), self.scene.available
        for runner in self.fields if nodes else ():
            arguments = (nodes[number % len(nodes)], f"steady-{runner}-{number}", runner)
            self.clients.append(threading.Thread(target=self.submit, args=arguments, daemon=True))
            self.clients[-1].start()

    def submit(self, node, name, runner):
        outcomes = node.try_call("jobs.submit", jobs=[job(name, runner, **self.fields[runner])])
        if outcomes and "error" not in outcomes[0]:
            self.scene.history.submissions[name] = time.time()

    def successes(self):
        ends = [entry for entry in ledger.entries(self.app) if entry.word == "end"]
        return {name: [end.time for end in ends if end.job.startswith(f"steady-{name}-")] for name in self.fields}
