"""A node, and workers for applications that a test writes."""

import os
import pathlib
import secrets
import subprocess
import sys
import tempfile
import unittest
import uuid
from unittest import mock

from cluster import PACKAGE, Cluster, eventually

from hero_supervisor import Client, JobFailed

HERE = pathlib.Path(__file__).resolve().parent


class TaskCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.cluster = Cluster(1, secrets={"keys": [secrets.token_hex(32)]})
        cls.addClassCleanup(cluster.stop)
        cls.client = Client(cluster.endpoints, cluster.key, patience=60)
        cls.addClassCleanup(cls.client.close)
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.directory = pathlib.Path(directory.name)
        cls.connection = {"HERO_SECRET": cluster.key, "HERO_ENDPOINTS": cluster.endpoints[0]}
        cls.environment = {**os.environ, **cls.connection, "PYTHONPATH": f"{HERE}:{PACKAGE}"}
        # Many short processes import the package, so it is compiled once.
        cls.environment.pop("PYTHONDONTWRITEBYTECODE", None)

    @classmethod
    def connect(cls, app):
        """Lets an app, which other modules may also import, use this node until the end of the class."""
        client = mock.patch.dict(vars(app), client=cls.client)
        client.start()
        cls.addClassCleanup(client.stop)

    @classmethod
    def add_runner(cls, name):
        cls.client.register_runner(name)
        cls.client.update_runner(name, workers="remote", concurrency=8)

    @classmethod
    def start(cls, *arguments, cwd=None):
        """Runs Python until the end of the class, and waits for its worker. `log()` returns the output."""
        path = cls.directory / f"{uuid.uuid4()}.log"
        with path.open("wb") as log:
            options = {"cwd": cwd or cls.directory, "env": cls.environment, "stdout": log, "stderr": log}
            worker = subprocess.Popen([sys.executable, *arguments], **options)
        cls.addClassCleanup(worker.wait, 60)
        cls.addClassCleanup(worker.kill)
        worker.log = path.read_text
        eventually(lambda: "worker ready" in worker.log() or worker.poll() is not None, "the worker starts")
        assert worker.poll() is None, worker.log()
        return worker

    @classmethod
    def start_worker(cls, module, runner, *options):
        cls.add_runner(runner)
        defaults = "-c", "1", "--stop-grace", "1m"
        return cls.start("-m", "hero_supervisor", "worker", module, "--runner", runner, *defaults, *options)

    def timed_out(self, submit):
        """Returns the call of `submit(timeout)`, whose task prints "started". If it never did, it gets more time."""
        for timeout in 1, 30:
            call = submit(timeout)
            self.assertRaisesRegex(JobFailed, "timed out", call.result, 120)
            if call.logs().startswith("started\n"):
                return call
        self.fail(f"the task did not start: {call.logs('stderr')}")

    def python(self, *arguments, cwd=None, status=0):
        options = {"cwd": cwd or self.directory, "env": self.environment, "capture_output": True, "text": True}
        result = subprocess.run([sys.executable, *arguments], timeout=120, **options)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout + result.stderr
