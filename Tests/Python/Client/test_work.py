"""A worker executes jobs of a real node."""

from __future__ import annotations

import threading
import unittest

from cluster import Cluster, eventually

from hero_supervisor import Client, Job, JobFailed, Worker
from hero_supervisor.types import LeasedJob


class WorkTests(unittest.TestCase):
    def test_executes_the_jobs_of_a_runner(self) -> None:
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        with Client(cluster.endpoints[0], cluster.key, patience=60) as client:
            client.register_runner("greetings")
            client.call("runner.update", {"name": "greetings", "workers": "remote", "concurrency": 4})
            connection = {"endpoint": cluster.endpoints, "key": cluster.key, "patience": 60}
            worker = Worker("greetings", concurrency=2, name="python", **connection)
            started, stopped = threading.Event(), threading.Event()

            @worker.executor("greet")
            def greet(job: LeasedJob) -> str:
                return f"hello {job.payload}, {job.attempt}"

            @worker.executor("refuse")
            def refuse(job: LeasedJob) -> None:
                raise JobFailed("no", exit_status=7)

            @worker.executor("wait")
            def wait(job: LeasedJob) -> None:
                started.set()
                job.cancelled.wait(60)
                stopped.set()

            thread = threading.Thread(target=worker.run)
            thread.start()
            self.addCleanup(thread.join, 60)
            self.addCleanup(worker.stop)

            jobs = [Job("greetings", f"{number}", executor="greet") for number in range(20)]
            for job in jobs:
                client.submit(job)
            for number, job in enumerate(jobs):
                self.assertEqual(client.result(job.id), f"hello {number}, 1")
            with self.assertRaisesRegex(JobFailed, "no"):
                client.run(Job("greetings", "", executor="refuse"))

            waiting = Job("greetings", "", executor="wait")
            client.submit(waiting)
            eventually(started.is_set, "it runs")
            client.stop(waiting.id)
            self.assertTrue(stopped.is_set())
