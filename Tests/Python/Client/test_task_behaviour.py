"""Hooks, retries, options and asyncio. The same cases run on a worker and in the eager mode."""

import asyncio
import datetime
import importlib
import os
import pathlib
import sys
import tempfile
import unittest
from unittest import mock

from cluster import eventually
from hooked_app import again, app, execute, switch, tenant, today
from task_case import TaskCase

from hero_supervisor import App, JobFailed, NotFinished, Unsupported, current_task, testing

TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class Cases:
    def assert_fails(self, call, error, attempts):
        self.assertRaisesRegex(JobFailed, error, call.result, 60)
        self.assertEqual(call.details().attempt, attempts)

    def test_hooks(self):
        failed = execute.submit("1 / 0")
        self.assert_fails(failed, "ZeroDivisionError", 1)
        call = execute.submit("returned = events")
        events = call.result(60)
        self.assertEqual(events[0], "start")
        self.assertEqual(events[-3:], [f"before {failed.id}", "ZeroDivisionError", f"before {call.id}"])

    def test_context_variables_do_not_reach_the_next_task(self):
        execute.submit("tenant.set('a')").result(60)
        self.assertEqual(switch.map(["b", "c"]).result(60), ["none", "none"])

    def test_retries_by_class(self):
        task = execute.options(retry_on=[OSError], max_attempts=2, backoff=0)
        self.assert_fails(task.submit("raise ConnectionError"), "ConnectionError$", 2)
        self.assert_fails(task.submit("raise KeyError"), "KeyError$", 1)
        self.assert_fails(task.submit("raise Retry('busy')"), "Retry: busy$", 2)

    def test_current_task(self):
        call = again.submit(None)
        self.assertEqual(call.result(60), [call.id, 2])
        self.assertIsNone(current_task())

    def test_a_failure_names_the_missing_option(self):
        self.assert_fails(execute.options(max_attempts=5).submit("1 / 0"), "needs retry_on", 1)

    def test_retry_needs_no_option_and_its_delay_replaces_the_backoff(self):
        self.assert_fails(execute.options(backoff="1h").submit("raise Retry('busy', after=0)"), "Retry: busy$", 3)
        self.assert_fails(execute.submit("raise Retry(after='400d')"), "at most 365 days", 1)

    def test_values_are_json(self):
        self.assert_fails(today.submit(), "must be JSON", 1)
        self.assertEqual(execute.submit("returned = (1, 2)").result(60), [1, 2])
        self.assertRaises(TypeError, switch.submit, {1})

    def test_convenient_options(self):
        first, group, delay = switch.submit("a"), switch.map("bc"), datetime.timedelta(milliseconds=10)
        call = switch.options(after=[first, group], run_at=delay, timeout="1h 30m", backoff=30).submit("d")
        self.assertEqual((call.result(60), call.details().timeout), ("none", 5400))
        self.assert_fails(switch.options(after=today.submit()).submit("e"), "did not complete", 0)

    def test_subtasks_inherit_the_trace(self):
        code = "returned = execute.submit('returned = current_task().traceparent').id"
        self.assertEqual(app.get(execute.options(traceparent=TRACE).submit(code).result(60)).result(60), TRACE)

    def test_asyncio(self):
        async def main():
            call, group = await switch.asubmit("a"), await execute.amap(["returned = 1", "returned = 2"])
            return await call.aresult(60), await call.astatus(), [value async for value in group]

        self.assertEqual(asyncio.run(main()), ("none", "completed", [1, 2]))


class WorkerTests(Cases, TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.worker = cls.start_worker("hooked_app", "hooked")

    def test_waiting_blocks_neither_the_loop_nor_its_threads(self):
        async def main():
            call = await switch.options(after="gate").asubmit("a")
            waits = asyncio.gather(*(call.aresult(60) for _ in range(40)))
            await asyncio.sleep(0)
            await switch.options(id="gate").asubmit("b")
            return await waits

        self.assertEqual(asyncio.run(main()), ["none"] * 40)

    def test_a_retry_waits_without_its_process(self):
        waiting, short = again.submit("4m"), again.submit(0.5)
        self.assertEqual(short.result(60)[1], 2)
        first, second = short.details().attempts
        self.assertGreaterEqual((second.started_at - first.started_at).total_seconds(), 0.5)
        waiting.stop()
        self.assert_fails(waiting, "stopped", 1)

    def test_a_result_that_is_too_large_is_not_retried(self):
        self.assert_fails(execute.options(retry_on="failed").submit("returned = 'x' * 11_000_000"), "refused", 1)

    def test_process_settings_do_not_reach_the_next_task(self):
        prelude = "import decimal, os, signal, socket, sys\n"
        read = prelude + "print('seen'); asyncio.get_event_loop(); returned = [os.getcwd(), os.environ.get('T'), "
        read += "os.umask(0o22), signal.alarm(0), socket.getdefaulttimeout(), decimal.getcontext().prec]"
        change = prelude + "os.chdir('/'); os.environ['T'] = 'a'; os.umask(0); signal.alarm(99); sys.stdout = None\n"
        change += "socket.setdefaulttimeout(1); decimal.getcontext().prec = 2; asyncio.run(asyncio.sleep(0))"
        group = execute.map([read, change, read])
        before, _, after = group.result(60)
        self.assertEqual((after, group.calls[2].logs()), (before, "seen\n"))

    def test_a_wait_for_a_subtask_is_reported(self):
        call = execute.submit("switch.submit('a').result()")
        eventually(lambda: f"(job {call.id}) is waiting" in self.worker.log(), "the worker warns")
        call.stop()
        self.assertIn("deadlock", call.logs("stderr"))

    def test_schedules(self):
        source, apply = self.directory / "periodic.py", ["-B", "-m", "hero_supervisor", "apply", "periodic"]
        head = "from hero_supervisor import App\napp = App('periodic')\n"
        kept = "@app.task(cron='0 3 1 1 *', time_zone='Asia/Tokyo', retry_on=OSError)\ndef kept(): return 7\n"
        source.write_text(head + kept + "@app.task(every='1h', jitter=5)\ndef gone(): pass\n")
        self.start_worker("periodic", "periodic")
        self.assertIn("would apply 2 changes", self.python(*apply, "--dry-run"))
        self.assertEqual(self.client.schedules(), [])
        self.assertIn("create schedule periodic.kept", self.python(*apply))
        self.assertEqual(app.get(self.client.trigger_schedule("periodic.kept")).result(60), 7)
        source.write_text(head + kept)
        self.assertRegex(self.python(*apply, status=1), "no longer has schedule periodic.gone.*--prune.*--disown")
        self.assertIn("applied 0 changes", self.python(*apply, "--no-prune"))
        self.assertIn("disown schedule periodic.gone", self.python(*apply, "--disown", "--dry-run"))
        self.assertEqual(self.python(*apply, "--prune"), "delete schedule periodic.gone\napplied 1 change\n")
        (change,) = self.client.apply_config("tasks-periodic", prune=True)["changes"]
        self.assertEqual((change["name"], change["before"]["time_zone"]), ("periodic.kept", "Asia/Tokyo"))


class EagerTests(Cases, unittest.TestCase):
    def run(self, result=None):
        with testing.eager(secrets={"db": "hunter2"}) as self.queue:
            return super().run(result)

    def test_a_task_sees_its_variables_but_not_the_callers_context(self):
        self.addCleanup(tenant.reset, tenant.set("caller"))
        call = execute.options(secret_env={"P": "db"}).submit("import os; returned = [os.environ['P'], tenant.get()]")
        self.assertEqual(call.result(), ["hunter2", "none"])
        self.assertFalse({"P", "HERO_JOB_ID"} & set(os.environ))

    def test_propagation(self):
        self.queue.propagate = True
        self.assertRaises(ZeroDivisionError, execute.submit, "1 / 0")
        self.assertRaises(Unsupported, execute.options(artifacts=["a"]).submit, "pass")

    def test_a_blocking_submission_inside_a_loop(self):
        async def main():
            return switch.submit("a").result()

        self.assertEqual(asyncio.run(main()), "none")

    def test_recording(self):
        with testing.recording(app) as queue:
            for _ in range(2):
                call = execute.options(id="once", priority=5).submit("switch.submit(name=(1, 2))")
            today.submit().stop()
            self.assertEqual([found.job.priority for found in queue.calls_of(execute)], [5])
            self.assertRaises(NotFinished, call.result)
            queue.run()
        self.assertEqual([found.status for found in queue.calls], ["completed", "failed", "completed"])
        self.assertEqual((queue.calls[2].kwargs, self.queue.calls), ({"name": [1, 2]}, []))


class DefinitionTests(unittest.TestCase):
    def test_a_wrong_option_fails_where_it_is_written(self):
        wrong = {"timeout": ["soon", "1h30", -1, True, float("nan")], "priority": [101, "high"], "run_at": ["noon", 5]}
        wrong.update(retry_on=[["fail"], [KeyError()]], after=[[switch]], backoff=[{"second": 1}], limit=[{}, 3])
        wrong.update(env_vars=[{"A": 1}], max_attempts=[0], args=["ab"], timout=[1], cron=["daily"])
        for name, values in wrong.items():
            for value in values:
                for define in switch.options, app.task:
                    self.assertRaisesRegex((TypeError, ValueError), name, define, **{name: value})
        self.assertRaisesRegex(TypeError, "missing a required", App("a").task(cron="@daily"), lambda x: x)
        self.assertRaisesRegex(TypeError, "yields once", app.around_task, print)

    def test_a_delay_counts_from_the_submission(self):
        task, now = switch.options(run_at="10m"), datetime.datetime.now(datetime.timezone.utc)
        self.assertGreaterEqual(task.job("a").run_at, now + datetime.timedelta(minutes=10))

    def test_functions_cannot_share_a_name(self):
        def hide(function):
            return lambda *args: function(*args)

        for first, second in (hide(min), hide(max)), (lambda: 1, lambda: 2):
            own = App("a")
            own.task(first)
            own.task(first)
            self.assertRaisesRegex(ValueError, "functools.wraps", own.task, second)

    def test_a_module_can_be_reloaded(self):
        text = "from hooked_app import app\ndef hide(f): return lambda: f()\n@app.task\n@hide\ndef f(): return "
        with tempfile.TemporaryDirectory() as directory, mock.patch.object(sys, "path", [directory, *sys.path]):
            source = pathlib.Path(directory, "reloaded.py")
            source.write_text(text + "1")
            module = importlib.import_module("reloaded")
            source.write_text(f"\n{text}22")
            importlib.reload(module)
        self.assertEqual(app.tasks.pop(module.f.name)(), 22)
