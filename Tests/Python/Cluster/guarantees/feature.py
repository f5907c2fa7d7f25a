"""What all features of docs/guarantees.md have in common."""

import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from live_nodes import job, wait_for

CALLER_LIMIT = 2
ON_OWNER, ON_PEERS = "Jobs that run on the owner", "Jobs that run on peers"


def for_all(features, step):
    """Runs a step of all features or cases concurrently, and reports all failures."""

    def attempt(feature):
        try:
            step(feature)
        except Exception:
            return f"{feature.title}: {traceback.format_exc(-3)}"

    with ThreadPoolExecutor(len(features) or 1) as pool:
        failures = list(filter(None, pool.map(attempt, features)))
    assert not failures, "\n".join(failures)


class Feature:
    """`arrange` runs before the event and `check` after it. Each feature has its own runner, named like its class."""

    title = None
    settings = {}
    # Whether jobs run until `check` ends them, which a drain waits for.
    is_busy = False

    def __init__(self, scene):
        self.scene, self.gates, self.call = scene, scene.work.gates, scene.call
        self.runner, self.stored = type(self).__name__.lower(), []
        # Where each job runs during the event.
        self.held = {}
        scene.cluster.runner(self.runner, scene.first, **self.settings)
        scene.work.runners.append(self.runner)

    def id(self, name):
        return f"{self.runner}-{name}"

    def job(self, name, held=False, payload=None, **options):
        options = {"caller_id": self.id(name)} | options
        if payload:
            return job(self.id(name), self.runner, payload, **options)
        return self.gates.job(self.id(name), self.runner, held, **options)

    def submit(self, name, **options):
        [outcome] = self.call("jobs.submit", jobs=[self.job(name, **options)])
        assert "error" not in outcome, outcome
        self.stored.append(self.id(name))

    def hold(self, name, **options):
        self.submit(name, held=True, **options)
        self.gates.wait_for_start(self.id(name))
        self.held[str(name)] = ON_OWNER if self.get(name)["attempts"][0]["node"] == self.scene.first.name else ON_PEERS

    def get(self, name):
        return self.call("job.get", job_id=self.id(name))

    def wait(self, name, status="completed"):
        wait_for(lambda: f"{status}: {self.get(name)}", lambda: self.get(name)["status"] == status)

    def complete(self, name, **options):
        self.submit(name, **options)
        self.wait(name)

    def starts(self):
        return [start.removeprefix(self.id("")) for start in self.gates.starts(self.id(""))]

    def check_starts(self):
        """A job starts once, unless the event stops the node that executes it."""
        repeated = {name for name, count in Counter(self.starts()).items() if count > 1}
        assert repeated == {name for name, place in self.held.items() if place in self.scene.work.reruns}

    def check_jobs_fail_with(self, code):
        def responses():
            return [self.scene.node.respond("job.get", {"job_id": job_id}) for job_id in self.stored]

        wait_for(responses, lambda: {response.get("error", {}).get("code") for response in responses()} == {code})

    def check_waiting(self):
        self.check_jobs_fail_with(-32005)

    def check_lost(self):
        self.check_jobs_fail_with(-32002)
