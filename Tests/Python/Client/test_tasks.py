"""Tasks, against a real node and one worker with a single child process."""

import asyncio
import inspect
import os
import pathlib
import pickle
import signal
import subprocess
import sys
import typing
import unittest

import pytest
from cluster import PACKAGE, Cluster, eventually
from task_app import add, app, double, execute

from hero_supervisor import Client, Job, JobFailed, NotFinished, NotFound, PartialResult

HERE = pathlib.Path(__file__).resolve().parent
WORKER = [sys.executable, "-m", "hero_supervisor", "worker", "-c", "1"]
WORKER += ["--stop-grace", "0.5", "--unknown-task-wait", "0"]
PID = "import os; returned = os.getpid()"


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().split()[2] != "Z"
    except OSError:
        return False


class TaskTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, secrets={"keys": ["ab" * 32]}, api={"max_request_bytes": 20_000})
        cls.addClassCleanup(cls.cluster.stop)
        app.client = Client(cls.cluster.endpoints, cls.cluster.key, patience=60)
        cls.addClassCleanup(delattr, app, "client")
        cls.addClassCleanup(app.client.close)
        key = app.client.create_key("worker", ["worker"]).key
        cls.environment = {**os.environ, "HERO_SECRET": key, "HERO_ENDPOINTS": cls.cluster.endpoints[0]}
        cls.environment["PYTHONPATH"] = f"{HERE}:{PACKAGE}"
        cls.start_worker("tasks")

    @classmethod
    def start_worker(cls, runner, *options):
        app.client.register_runner(runner)
        app.client.update_runner(runner, workers="remote")
        worker = subprocess.Popen([*WORKER, "task_app", "--runner", runner, *options], env=cls.environment)
        cls.addClassCleanup(worker.wait, 60)
        cls.addClassCleanup(worker.kill)
        return worker

    def test_a_task_is_still_its_function(self):
        self.assertEqual((add(1, 2), add.__name__, add.__doc__, add.name), (3, "add", "Adds.", "task_app.add"))
        self.assertEqual(str(inspect.signature(add)), "(a: int, b: int) -> int")
        self.assertEqual(typing.get_type_hints(add), {"a": int, "b": int, "return": int})
        self.assertIs(pickle.loads(pickle.dumps(add)), add)

    def test_a_return_value_flows_on(self):
        source = execute.submit("print('log'); returned = [7]")
        reader = execute.options(input_from={"a": source.id}).submit("returned = open('a/result').read()")
        self.assertEqual(reader.result(60), "[7]")

    def test_submit(self):
        call = add.submit(1, b=2)
        self.assertEqual((call.result(60), app.get(call.id).result(), call.done()), (3, 3, True))
        value = [{"é\udcff": None}, 2**80, 0.1, "\0\n"]
        self.assertEqual(double.submit(value).result(60), value * 2)

    def test_map(self):
        self.assertEqual(list(double.map(range(120))), list(range(0, 240, 2)))
        self.assertEqual(add.map([(1, 2), (3, 4)]).result(60), [3, 7])
        self.assertEqual(add.map([1, 2], [3, 4]).result(60), [4, 6])
        self.assertEqual(list(add.map([])), [])
        group = double.map([1, None, 3])
        self.assertRaisesRegex(JobFailed, "TypeError", group.result, 60)
        self.assertEqual(group.calls[2].result(60), 6)

    def test_stop_a_group(self):
        group = double.options(run_at="2999-01-01T00:00:00Z").map([1, 2])
        self.assertRaises(NotFinished, group.result, 0)
        group.stop()
        self.assertEqual([call.status() for call in group.calls], ["failed", "failed"])

    def test_bad_calls_are_rejected(self):
        for value in {1}, b"x", float("nan"), [{1: 2}]:
            self.assertRaisesRegex(TypeError, "arguments of double must be JSON", double.submit, value)
        self.assertRaisesRegex(TypeError, "missing a required argument", add.submit, 1)
        self.assertRaisesRegex(TypeError, "retries", add.options, max_retries=1)
        self.assertRaises(ValueError, add.map, [1], [1, 2])
        self.assertRaises(NotFound, add.options(runner="none").submit, 1, 2)
        self.assertRaisesRegex(JobFailed, "result of .* must be JSON", execute.submit("returned = {1}").result, 60)
        for payload, error in ("[]", "payload must be"), ('{"task": "x"}', "unknown task 'x'; this worker has double"):
            self.assertRaisesRegex(JobFailed, error, app.client.run, Job("tasks", payload, "task"))

    def test_output_goes_to_the_log(self):
        call = execute.submit("import logging, os; print('a'); os.system('echo b'); logging.info('c'); 1 / 0")
        self.assertRaisesRegex(JobFailed, "ZeroDivisionError", call.result, 60)
        self.assertEqual(call.logs(), "a\nb\n")
        self.assertRegex(call.logs("stderr"), "INFO root: c\nTraceback")

    @pytest.mark.timing  # The task must start within its timeout.
    def test_a_process_is_reused_until_it_is_killed(self):
        pid = execute.submit(PID).result(60)
        self.assertEqual(execute.submit(PID).result(60), pid)
        call = execute.options(timeout=0.2).submit("sum(range(10**15))")
        self.assertRaisesRegex(JobFailed, "timed out", call.result, 60)
        self.assertFalse(is_running(pid))
        self.assertRaisesRegex(JobFailed, "status 7", execute.submit("import os; os._exit(7)").result, 60)
        pid = execute.submit(PID).result(60)
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: not os.path.exists(f"/proc/{pid}"), "the worker notices")
        self.assertEqual(add.submit(1, 2).result(60), 3)

    def test_peak_memory_is_that_of_one_task(self):
        group = execute.map(["len(b'x' * (64 << 20))", "pass"])
        group.result(60)
        large, small = (app.client.get(call.id).attempts[0].peak_memory_bytes for call in group.calls)
        self.assertGreater(large - small, 50 << 20)

    def test_a_masked_result_is_valid_json(self):
        app.client.set_secret("tasks", "pin", "4711")
        call = execute.options(secret_env={"P": "pin"}).submit("import os; returned = [int(os.environ['P']), 1]")
        self.assertRaises(PartialResult, call.result, 60)
        self.assertRaises(PartialResult, asyncio.run, call.aresult(60))
        self.assertEqual(call.result(allow_partial=True), ["***", 1])
        self.assertEqual(asyncio.run(call.aresult(allow_partial=True)), ["***", 1])
        self.assertEqual(call.details().masked, {"stdout": 1, "stderr": 0, "result": 1})
        group = execute.options(secret_env={"P": "pin"}).map(["returned = 4711", "returned = '***'"])
        self.assertRaises(PartialResult, group.result, 60)
        self.assertRaises(PartialResult, asyncio.run, group.aresult(60))
        self.assertEqual(group.result(60, allow_partial=True), ["***", "***"])
        self.assertEqual(asyncio.run(group.aresult(60, allow_partial=True)), ["***", "***"])
        self.assertEqual(group.calls[1].result(), "***")

    def test_a_value_is_whole_although_the_log_is_not(self):
        app.client.set_secret("tasks", "pin", "4711")
        call = execute.options(secret_env={"P": "pin"}).submit("print(4711, 'x' * (2 << 20)); returned = 1")
        self.assertEqual(call.result(60), 1)
        self.assertEqual((call.details().truncated, call.details().masked["stdout"]), (True, 1))

    def test_a_later_log_masks_what_an_earlier_task_has_left_running(self):
        app.client.set_secret("tasks", "left", "hunter2hunter2")
        gate, done = (self.cluster.directory / name for name in ("left-gate", "left-done"))
        script = f"until [ -e {gate} ]; do sleep 0.02; done; echo $P; touch {done}"
        execute.options(secret_env={"P": "left"}).submit(f"import os; os.system('({script}) &')").result(60)
        later = execute.submit(f"import os; os.system('touch {gate}; until [ -e {done} ]; do sleep 0.02; done')")
        self.assertEqual((later.result(60), later.logs()), (None, "***\n"))

    def test_a_group_that_lacks_a_call_has_no_result(self):
        group = execute.map(["returned = 1", "raise KeyError", "returned = 3"])
        eventually(lambda: all(call.done() for call in group.calls), "all have ended")
        app.client.delete(group.calls[1].id)
        self.assertRaises(NotFound, group.result, 60)

    def test_children_are_replaced_on_request_and_die_with_the_worker(self):
        worker, task = self.start_worker("other", "--max-tasks-per-child", "2"), execute.options(runner="other")
        first, second, third = task.map([PID] * 3).result(60)
        self.assertTrue(first == second != third)
        call = task.submit("import subprocess; p = subprocess.Popen(['sleep', '100']); print(p.pid); p.wait()")
        grandchild = int(eventually(call.logs, "the task starts"))
        worker.kill()
        eventually(lambda: not is_running(third) and not is_running(grandchild), "the processes end")

    def test_the_worker_explains_a_wrong_app(self):
        for target, error in ("missing:app", "no module named"), ("task_app:add", "has no App"):
            result = subprocess.run([*WORKER, target], env=self.environment, capture_output=True, text=True)
            self.assertEqual(result.returncode, 1)
            self.assertRegex(result.stderr, f"^error: .*{error}")
