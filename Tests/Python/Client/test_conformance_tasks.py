"""The conformance suite on `python -m hero_supervisor worker`."""

import json
import sys

from conformance import AS_PROCESS, CAP, RemoteCases
from task_app import execute
from worker_case import WorkerCase


class TaskWorkerTests(RemoteCases, WorkerCase):
    verbs = AS_PROCESS + "def result(text): global returned; returned = text; out(text.encode())\n"
    exit_error = "SystemExit: 3"
    exception_error = "^KeyError: 'x'$"

    def worker_command(self, endpoint):
        options = ["--runner", self.runner, "--endpoint", endpoint, "--concurrency", "1"]
        return [sys.executable, "-m", "hero_supervisor", "worker", "task_app:app", *options]

    def enqueue(self, payload, executor, **options):
        return self.client.submit(execute.options(runner=self.runner, **options).job(payload))

    def ended(self, job_id):
        job = super().ended(job_id)
        if "success" in job.result:
            job.result["success"] = json.loads(job.result["success"]) or ""
        return job

    def test_result_over_the_cap(self):
        self.assert_outcome(self.submit(f"result('x' * {CAP + 5})"), "completed", success="x" * (CAP + 5))
        job = self.submit("returned = 'x' * 11_000_000")
        self.assertIn("its result was refused", self.assert_outcome(job, "failed").result["error"])
