"""Work that continues throughout an upgrade. Every execution appends its job's id to a ledger file."""

import collections
import http.client
import itertools
import re
import sys
import threading
from datetime import datetime

from Compatibility.receiver import Receiver
from live_nodes import KEY, RPCError, job, wait_for

# Errors that a client must expect while a node restarts.
TRANSIENT = (-32005, -32009)
LOCAL = ["load-n1", "load-n2", "load-n3"]
REMOTE = ["cli-worker", "python-worker", "service-worker"]
RUNNERS = dict.fromkeys(LOCAL, "local") | dict.fromkeys(REMOTE, "remote") | {"everywhere": "cluster"}
PYTHON_WORKER = """
import subprocess
from hero_supervisor import Worker

worker = Worker("python-worker", concurrency=4)

@worker.executor("shell")
def run(job):
    return subprocess.check_output(job.payload, shell=True, text=True, env={"HERO_JOB_ID": job.id})

worker.run()
"""


class Workload:
    def __init__(self, sandbox, nodes):
        self.sandbox, self.nodes = sandbox, nodes
        self.ledger = sandbox.path / "ledger"
        self.ledger.touch()
        self.script = f'sleep 0.3; echo "$HERO_JOB_ID" >>{self.ledger}; echo "$HERO_JOB_ID"'
        self.acknowledged, self.workers, self.ended = [], [], threading.Event()
        self.receiver, self.trigger_key = Receiver(sandbox), None

    def start(self):
        first = self.nodes[0]
        for name, node in zip(RUNNERS, itertools.cycle(self.nodes)):
            node.call("register_runner", name=name, queue=name)
            workers = RUNNERS[name]
            node.call("runner.update", name=name, concurrency=4, workers=workers, lease_seconds=20, max_attempts=10)
            node.call("secret.set", runner=name, name="s", value="correct-horse")
            # These wait through all restarts and moves.
            self.submit(node, f"delayed@{name}", name, run_at="2090-01-01T00:00:00Z")
            self.submit(node, f"blocked@{name}", name, after=[f"delayed@{LOCAL[0]}"])
            if name != "python-worker":
                self.submit_with_files(node, f"blocked@files-{name}", name)
        first.call("runner.update", name="everywhere", resources={"cpus": 0.5})
        steps = {"a": {"runner": "everywhere"}, "b": {"runner": "service-worker", "after": ["a"]}}
        steps = {name: step | {"payload": self.script} for name, step in steps.items()}
        first.call("template.set", name="chain", runner=LOCAL[1], steps=steps)
        self.trigger_key = first.call("key.create", name="chain", templates=["chain"])["key"]
        webhook = {"url": self.receiver.url, "events": ["job.completed"], "runner": LOCAL[2], "allow_private": True}
        first.call("webhook.create", name="load", **webhook)
        wait_for("the webhook at every node", lambda: len(first.call("webhook.list")) == 3)
        payload = f'HERO_DATA_DIR=$PWD/data exec "{first.binary}" worker --runner service-worker --concurrency 2'
        first.call("service.create", name="workers", runner="service-worker", nodes="all", worker=True, payload=payload)
        scheduled = {"runner": LOCAL[0], "payload": self.script}
        first.call("schedule.create", name="tick", every_seconds=1, catch_up="all", job=scheduled)
        variables = {"HERO_ENDPOINTS": ",".join(node.address for node in self.nodes), "HERO_SECRET": KEY}
        variables["HERO_DATA_DIR"] = str(self.sandbox.path / "worker")
        cli_worker = [first.binary, "worker", "--runner", "cli-worker", "--concurrency", "4"]
        for name, command in zip(REMOTE[:2], [cli_worker, [sys.executable, "-c", PYTHON_WORKER]], strict=True):
            self.workers.append(self.sandbox.spawn(name, command, **variables))

    def submit(self, node, name, runner, **options):
        [outcome] = node.call("jobs.submit", jobs=[job(name, runner, self.script, **options)])
        if "error" in outcome:
            raise RPCError("jobs.submit", outcome["error"])
        self.acknowledged.append(name)

    def submit_with_files(self, node, name, runner):
        (self.sandbox.path / "input").write_text(name)
        options = ["--runner", runner, "--id", name, "--input", "input", "--arg", name, "--secret-env", "S=s"]
        options += ["--input-from", f"earlier=delayed@{LOCAL[0]}"]
        checks = 'set -e; test "$(cat input) $S" = "$1 correct-horse"; test -s earlier/stdout'
        node.cli("job", "submit", *options, f"{checks}; {self.script}")
        self.acknowledged.append(name)

    def start_run(self, node, name):
        response = node.respond("template.run", {"name": "chain", "id": name}, self.trigger_key)
        if "error" in response:
            raise RPCError("template.run", response["error"])
        self.acknowledged += [f"{name}.a", f"{name}.b"]

    def keep_submitting(self):
        runs = 0
        for number, (node, runner) in enumerate(itertools.cycle(itertools.product(self.nodes, [*RUNNERS, None]))):
            if self.ended.wait(0.1):
                return
            try:
                if runner:
                    self.submit(node, f"{runner}@{number}", runner)
                else:
                    # After an error, the same id completes the run.
                    self.start_run(node, f"chain:{runs}")
                    runs += 1
            except (ConnectionError, http.client.HTTPException):
                continue
            except RPCError as error:
                if error.code not in TRANSIENT:
                    raise

    def executions(self):
        return self.ledger.read_text().splitlines()

    def wait_for_progress(self):
        before = len(self.executions())

        def idle():
            return {"tick", "chain", *RUNNERS} - {re.split("[@:]", name)[0] for name in self.executions()[before:]}

        wait_for(lambda: f"jobs of {idle()}", lambda: not idle())

    def verify(self):
        """Lets all jobs end, checks them against the ledger, and returns a summary."""
        node = self.nodes[0]
        node.call("schedule.pause", name="tick")
        early = [name for name in self.executions() if name.startswith(("delayed@", "blocked@"))]
        assert not early, f"ran too early: {early}"
        for runner in RUNNERS:
            node.call("job.start", job_id=f"delayed@{runner}", now=True)

        def unfinished():
            return [found for found in node.jobs(fields=["status"]) if found["status"] in ("queued", "running")]

        wait_for(lambda: f"the end of {unfinished()}", lambda: not unfinished())
        runs = collections.Counter(self.executions())
        stored = collections.Counter(found["id"] for found in node.jobs(fields=["status"]))
        for name in {*self.acknowledged, *runs}:
            assert stored[name] == 1, f"{name} is stored {stored[name]} times"
            history = node.call("job.history", job_id=name)
            assert node.call("job.result", job_id=name) == {"success": f"{name}\n"}, history
            assert runs[name] == 1, f"{name} ran {runs[name]} times: {history}"
        for name in (name.removesuffix(".b") for name in self.acknowledged if name.endswith(".b")):
            assert "success" in node.call("job.result", job_id=name), node.call("job.history", job_id=name)

        def unreported():
            reported = {message["data"]["job"] for message in self.receiver.messages()}
            return {name for name in runs if name.startswith(LOCAL[2])} - reported

        wait_for(lambda: f"the webhook messages of {unreported()}", lambda: not unreported())
        ticks = sorted(datetime.fromisoformat(name.removeprefix("tick@")) for name in runs if name.startswith("tick@"))
        gaps = [str(a) for a, b in itertools.pairwise(ticks) if (b - a).total_seconds() != 1]
        assert not gaps, f"the schedule missed the firings after {gaps}"
        assert all(worker.poll() is None for worker in self.workers), "a worker has exited"
        return f"{len(self.acknowledged)} acknowledged jobs and {len(ticks)} firings ran exactly once"
