"""One worker for several runners."""

import collections
import subprocess
import sys
import threading

from cluster import eventually
from hooked_app import app, execute
from task_case import TaskCase

from hero_supervisor import Job, Worker


class RotationTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)

    def serve(self, runners, *options):
        flags = [f"--runner={runner}" for runner in runners]
        return self.start("-m", "hero_supervisor", "worker", "hooked_app", *flags, *options)

    def add_runners(self, prefix, count):
        runners = [f"{prefix}{number}" for number in range(count)]
        for runner in runners:
            self.add_runner(runner)
        return runners

    def test_runners_with_a_backlog_take_turns(self):
        for concurrency in "1", "2":
            runners = self.add_runners(f"busy{concurrency}-", 4)
            groups = [execute.options(runner=runner).map(["pass"] * 40) for runner in runners[1:]]
            self.serve(runners, "-c", concurrency)
            for group in groups:
                group.result(60)
            starts = self.client.list_events(kinds="job.started", limit=120).events
            shares = collections.Counter(event.runner for event in starts[:60])
            self.assertGreaterEqual(min(shares[runner] for runner in runners[1:]), 12, shares)

    def test_a_busy_worker_leaves_other_jobs_queued_and_returns_to_them(self):
        runners, gate = self.add_runners("shared", 3), self.directory / "gate"
        self.serve(runners, "-c", "1")
        for runner in runners:
            execute.options(runner=runner).submit("pass").result(60)
        code = f"import os, time; print(1)\nwhile not os.path.exists({str(gate)!r}): time.sleep(0.01)"
        eventually(execute.options(runner=runners[0]).submit(code).logs, "the long task starts")
        calls = [execute.options(runner=runner, max_attempts=1).submit("returned = 7") for runner in runners[1:]]
        for call in calls:
            eventually(lambda call=call: call.status() == "queued", "the job is free for other workers")
        gate.touch()
        self.assertEqual([(call.result(60), call.details().attempt) for call in calls], [(7, 1)] * 2)

    def test_a_worker_of_plain_executors_takes_a_list_too(self):
        runners = self.add_runners("plain", 3)
        worker = Worker(runners, endpoint=self.cluster.endpoints, key=self.cluster.key, patience=60)
        worker.executor("where")(lambda job: job.runner)
        thread = threading.Thread(target=worker.run)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(worker.stop)
        self.assertEqual([self.client.run(Job(runner, "", "where"), wait_seconds=60) for runner in runners], runners)

    def test_a_stop_ends_the_polls_and_loses_no_job(self):
        runners = self.add_runners("idle", 8)
        worker = self.serve(runners, "-c", "2")
        eventually(lambda: all(map(self.client.workers, runners)), "each runner is polled")
        worker.terminate()
        calls = [execute.options(runner=runner).submit("pass") for runner in runners * 3]
        self.assertEqual(worker.wait(60), 0)
        self.assertLessEqual({call.status() for call in calls}, {"queued", "completed"})
        self.assertNotIn("WARNING", worker.log())

    def test_a_missing_runner_is_an_error_but_a_removed_one_stops_no_other(self):
        runners = self.add_runners("kept", 2)
        command = [sys.executable, "-m", "hero_supervisor", "worker", "hooked_app", "-c1", "--runner=kept0"]
        options = {"env": self.environment, "capture_output": True, "text": True, "timeout": 60}
        failed = subprocess.run([*command, "--runner=absent"], **options)
        self.assertEqual((failed.returncode, "error: runner absent: " in failed.stderr), (1, True), failed.stderr)
        worker = self.serve(runners, "-c", "1")
        execute.options(runner="kept1").submit("pass").result(60)
        self.client.remove_runner("kept1")
        eventually(lambda: "cannot fetch jobs of runner kept1" in worker.log(), "the worker warns")
        self.assertEqual(execute.options(runner="kept0").submit("returned = 1").result(60), 1)
