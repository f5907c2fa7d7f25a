"""What a worker does with its jobs while no node can store their outcomes."""

import contextlib
import logging
import pathlib
import subprocess
import sys
import threading
import unittest
from unittest import mock

from cluster import PACKAGE, eventually
from fake import Clock, LeasingNode

from hero_supervisor import Unavailable, Worker

REPORTS = ("work.output", "work.finish", "work.release")
LEASE = 1


class FailingNode(LeasingNode):
    """Hands out jobs, but refuses the methods in `down`."""

    def __init__(self, lease_seconds=LEASE):
        super().__init__(lease_seconds=lease_seconds)
        self.down = set()
        for name, method in self.methods.items():
            self.methods[name] = lambda params, name=name, method=method: self.answer(name, method, params)

    def answer(self, name, method, params):
        if name in self.down:
            raise Unavailable(-32009, "the store is unavailable", {"retry_after_ms": 50})
        return method(params)

    def fail(self):
        self.down = {"work.renew", *REPORTS}


class HeldResultTests(unittest.TestCase):
    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.clock = Clock()
        self.patch(_PAUSE=0.05, time=self.clock)
        # The client would repeat a refused call for all of its patience before the worker saw the error.
        self.stack.enter_context(mock.patch("hero_supervisor._rpc.pause_before_retry", return_value=None))
        self.messages, self.started, self.gate = [], [], threading.Event()
        handler = logging.Handler()
        handler.emit = lambda record: self.messages.append(record.getMessage())
        logger = logging.getLogger("hero_supervisor")
        logger.addHandler(handler)
        self.addCleanup(logger.removeHandler, handler)

    def patch(self, **values):
        self.stack.enter_context(mock.patch.multiple("hero_supervisor.worker", **values))

    def start(self):
        node = self.node = self.stack.enter_context(FailingNode())
        worker = self.worker = Worker("reports", endpoint=node.endpoint, key="key", patience=60)

        @worker.executor("quick")
        def quick(job):
            node.fail()
            self.started.append(job.id)
            job.write("log")
            return "done"

        @worker.executor("obey")
        def obey(job):
            node.fail()
            self.started.append(job.id)
            job.write("log")
            job.cancelled.wait(60)

        @worker.executor("deaf")
        def deaf(job):
            self.started.append(job.id)
            self.gate.wait(60)
            return "done"

        self.thread = threading.Thread(target=worker.run, daemon=True)
        self.thread.start()
        self.stack.callback(self.thread.join, 60)
        self.stack.callback(worker.stop)
        return node

    def wait_for_log(self, text):
        eventually(lambda: any(text in message for message in self.messages), f"the worker logs {text!r}")

    def hold(self, job):
        self.node.add(job)
        eventually(lambda: job in self.started, "the job starts")
        self.clock.now += LEASE
        self.wait_for_log(f"keeping the outcome of job {job}")

    def let_leases_pass_until(self, condition, what):
        def step():
            self.clock.now += LEASE
            return condition()

        eventually(step, what)

    def recover(self, count=1):
        self.node.down = set()
        eventually(lambda: len(self.node.ends) == count, "the reports arrive")

    def test_a_result_and_its_output_outlive_the_lease(self):
        node = self.start()
        self.hold("quick-1")
        self.recover()
        self.assertEqual((node.ends, node.outputs), ({"quick-1": {"success": "done"}}, {"quick-1": {0: "log"}}))

    def test_held_results_take_no_slot_up_to_a_limit(self):
        self.patch(_MAX_HELD=1)
        node = self.start()
        jobs = [f"quick-{number}" for number in range(3)]
        for job in jobs[:2]:
            self.hold(job)
        node.add(jobs[2])
        fetches, reports = node.count("work.fetch"), node.count("work.output")
        eventually(lambda: node.count("work.output") > reports + 30, "the reports are repeated")
        self.assertEqual((self.started, node.count("work.fetch")), (jobs[:2], fetches))
        node.fail = lambda: None
        self.recover(3)
        self.assertEqual(node.ends, dict.fromkeys(jobs, {"success": "done"}))

    def test_a_refused_result_is_dropped(self):
        node = self.start()
        self.hold("quick-1")
        node.state, node.down = "lost", set(REPORTS)
        self.wait_for_log("lost the lease")
        eventually(lambda: not self.worker._jobs, "the worker forgets the job")
        self.assertEqual(node.ends, {})

    def test_a_result_is_not_kept_for_ever(self):
        self.patch(_HOLD_SECONDS=0.5)
        self.start()
        self.hold("quick-1")
        self.let_leases_pass_until(lambda: not self.worker._jobs, "the worker forgets the job")
        self.wait_for_log("discarding the outcome of job quick-1")

    def test_a_stopping_worker_gives_up_after_another_lease(self):
        self.start()
        self.hold("quick-1")
        self.worker.stop()
        self.let_leases_pass_until(lambda: not self.thread.is_alive(), "the worker ends")
        self.wait_for_log("discarding the outcome of job quick-1")

    def test_a_cancelled_job_is_reported_as_fenced_after_its_output(self):
        node = self.start()
        self.hold("obey-1")
        self.recover()
        self.assertEqual(node.ends, {"obey-1": {"fenced": True, "released": True}})
        self.assertEqual(node.outputs, {"obey-1": {0: "log"}})

    def test_a_function_that_ignores_the_cancellation_keeps_its_slot_and_result(self):
        node = self.start()
        node.add("deaf-1")
        eventually(lambda: self.started, "the job starts")
        node.fail()
        self.clock.now += LEASE
        self.wait_for_log("cancelling job deaf-1")
        self.assertEqual(self.worker._free_slots(), 0)
        self.gate.set()
        self.recover()
        self.assertEqual(node.ends, {"deaf-1": {"success": "done"}})

    def test_a_job_continues_while_only_renewals_are_answered(self):
        node = self.start()
        node.down = set(REPORTS)
        node.add("deaf-1")
        eventually(lambda: self.started, "the job starts")
        (work,) = self.worker._jobs.values()
        for _ in range(3):
            self.clock.now += LEASE / 2
            eventually(lambda: work._lease.remaining > LEASE / 2, "the lease is renewed")
        self.gate.set()
        eventually(lambda: node.count("work.finish") > 1, "the report is repeated")
        self.recover()
        self.assertEqual(node.ends, {"deaf-1": {"success": "done"}})
        self.assertFalse([message for message in self.messages if "cancelling" in message])


class SignalTests(unittest.TestCase):
    def test_the_second_signal_does_not_wait_for_the_lease(self):
        program = pathlib.Path(__file__).with_name("worker_program.py")
        with FailingNode(lease_seconds=3600) as node:
            node.down = set(REPORTS)
            node._job = lambda name, make=node._job: {**make(name), "payload": "pass"}
            node.add("python-1")
            variables = {"PYTHONPATH": str(PACKAGE), "HERO_SECRET": "key"}
            command = [sys.executable, "-B", program, "reports", node.endpoint]
            with subprocess.Popen(command, env=variables, stderr=subprocess.PIPE, text=True) as worker:
                try:
                    eventually(lambda: node.count("work.finish"), "the job has ended")
                    worker.terminate()
                    next(line for line in worker.stderr if "worker stopping" in line)
                    worker.terminate()
                    self.assertIn("discarding the outcome of job python-1", worker.communicate(timeout=60)[1])
                    self.assertEqual(worker.returncode, 0)
                finally:
                    worker.kill()
