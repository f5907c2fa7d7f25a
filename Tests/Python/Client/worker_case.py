"""A test case with a real node, a runner of its own, and worker processes."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import unittest
import uuid

from cluster import PACKAGE, Cluster, eventually

from hero_supervisor import Client, Job

HERE = pathlib.Path(__file__).resolve().parent


class WorkerCase(unittest.TestCase):
    #: Sections of the node's configuration.
    settings = {}
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.nodes, **cls.settings)
        cls.addClassCleanup(cls.cluster.stop)
        cls.node = cls.cluster.nodes[0]
        cls.client = Client(cls.node.endpoint, cls.cluster.key, patience=60)
        cls.addClassCleanup(cls.client.close)

    def setUp(self):
        self.runner = uuid.uuid4().hex
        self.directory = self.cluster.directory / self.runner
        self.directory.mkdir()
        self.client.register_runner(self.runner)

    def worker_command(self, endpoint):
        return [sys.executable, HERE / "worker_program.py", self.runner, endpoint]

    def start_worker(self, endpoint=None):
        self.client.update_runner(self.runner, workers="remote")
        variables = {"HERO_SECRET": self.cluster.key, "PYTHONPATH": str(PACKAGE), "TMPDIR": str(self.directory)}
        with open(self.directory / "log", "wb") as log:
            self.worker = subprocess.Popen(
                self.worker_command(endpoint or self.node.endpoint),
                cwd=HERE,
                env={**os.environ, **variables},
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self.addCleanup(self.kill, self.worker)

    @staticmethod
    def kill(worker):
        if worker.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(worker.pid, signal.SIGKILL)
        worker.wait(60)

    def wait_for_log(self, text):
        eventually(lambda: text in (self.directory / "log").read_text(), f"the worker logs {text!r}")

    def ask_worker_to_stop(self):
        self.worker.terminate()
        self.wait_for_log("worker stopping")

    def wait_for_file(self, name):
        eventually((self.directory / name).exists, f"the job creates {name}")

    def enqueue(self, payload, executor, **options):
        return self.client.submit(Job(self.runner, payload, executor, **options))

    def ended(self, job_id):
        eventually(lambda: self.client.status(job_id).has_ended, "the job ends")
        return self.client.get(job_id)

    def output(self, job_id, stream="stdout"):
        return b"".join(self.client.logs(job_id, stream=stream))

    def assert_outcome(self, job_id, status, attempts=1, **result):
        job = self.ended(job_id)
        self.assertEqual((job.status, job.attempt), (status, attempts), str(job.result)[:1000])
        if result:
            self.assertEqual(job.result, result)
        return job
