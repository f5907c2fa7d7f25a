"""Whatever a function does, its worker survives and the job gets its true outcome."""

import os
import signal
import textwrap

from worker_case import WorkerCase

PRELUDE = """
import asyncio, functools, multiprocessing, os, pathlib, sys, time
from hero_supervisor import JobFailed, NotFound
def hold(*_):
    (directory / "started").touch()
    while not (directory / "go").exists(): time.sleep(0.02)
    return "done"
async def greet(job, word="hello"): return word
async def leave(job): sys.exit(2)
"""


class FunctionCase(WorkerCase):
    def setUp(self):
        super().setUp()
        self.start_worker()

    def call(self, code, **options):
        """Submits a job for the `function` that the code defines."""
        source = f"{PRELUDE}directory = pathlib.Path({str(self.directory)!r})\n{textwrap.dedent(code)}"
        self.client.result(self.enqueue(source, "define"), wait_seconds=60)
        return self.enqueue("", "call", **options)

    def assert_worker_is_serving(self):
        self.assert_outcome(self.call("function = greet"), "completed", success="hello")


class FunctionTests(FunctionCase):
    def test_a_thread_keeps_its_slot_after_its_timeout(self):
        job = self.call("function = hold", timeout=0.1)
        following = self.enqueue("", "python")
        self.wait_for_log("timed out")
        self.assertEqual([self.client.status(each).status for each in (job, following)], ["running", "queued"])
        (self.directory / "go").touch()
        self.assert_outcome(job, "timeout", error="timed out after 0.1 s")
        self.assert_outcome(following, "completed")

    def test_a_timeout_applies_to_async_functions(self):
        for code in [
            "async def function(job): await asyncio.sleep(600)",
            "async def function(job): time.sleep(0.3)",
            "function = lambda job: asyncio.sleep(600)",
            "function = lambda job: job.cancelled.wait() and asyncio.sleep(600)",
        ]:
            with self.subTest(code):
                self.assert_outcome(self.call(code, timeout=0.1), "timeout")

    def test_child_processes(self):
        job = self.call("""
            def function(job):
                for _ in range(10):
                    with multiprocessing.Pool(2) as pool:
                        assert pool.map(abs, [-1, -2]) == [1, 2]
                children = [multiprocessing.Process(target=time.sleep, args=[seconds]) for seconds in (0, 600)]
                for child in children: child.start()
                children[1].terminate()
                for child in children: child.join()
                pid = os.fork() or sys.exit(7)
                return str([child.exitcode for child in children] + [os.waitpid(pid, 0)[1] >> 8])
            """)
        self.assert_outcome(job, "completed", success="[0, -15, 7]")
        self.assert_worker_is_serving()

    def test_an_error_crosses_a_pool(self):
        job = self.call("""
            def find(_): raise NotFound(-32002, "no such job")
            def function(job):
                with multiprocessing.Pool(1) as pool: pool.map(find, [1])
            """)
        self.assert_outcome(job, "failed", error="hero_supervisor.errors.NotFound: no such job (-32002)")

    def test_ctrl_c_lets_a_pool_finish(self):
        job = self.call("def function(job):\n with multiprocessing.Pool(1) as pool: return pool.apply(hold)")
        self.wait_for_file("started")
        os.killpg(self.worker.pid, signal.SIGINT)
        self.wait_for_log("worker stopping")
        (self.directory / "go").touch()
        self.assert_outcome(job, "completed", success="done")

    def test_every_kind_of_callable(self):
        for code in [
            "function = lambda job: greet(job)",
            "function = functools.partial(greet, word='hello')",
            "class C:\n async def __call__(self, job): return 'hello'\nfunction = C()",
            "class C:\n def __await__(self): return greet(0).__await__()\nfunction = lambda job: C()",
            "function = lambda job: asyncio.run(greet(job))",
            "function = lambda job: asyncio.to_thread(str, 'hello')",
        ]:
            with self.subTest(code):
                self.assert_outcome(self.call(code), "completed", success="hello")

    def test_every_kind_of_failure(self):
        for code, error in [
            ("function = leave", "SystemExit: 2"),
            ("async def function(job): await asyncio.gather(leave(job))", "SystemExit: 2"),
            ("async def function(job): raise KeyboardInterrupt", "KeyboardInterrupt"),
            ("async def function(job): raise asyncio.CancelledError", "asyncio.exceptions.CancelledError"),
            ("def function(job): raise StopIteration", "StopIteration"),
            ("def function(job): raise JobFailed('x', -9)", "x"),
            ("def function(job): raise JobFailed('x', 404)", "x"),
            ("def function(job): raise JobFailed('x', object())", "x"),
            ("def function(job): raise JobFailed(ValueError('x'))", "x"),
            ("def function(job): raise JobFailed('\\0\\udcff')", "\0?"),
            ("def function(job): job.write(1)", "TypeError: job.write takes str or bytes, got int"),
        ]:
            with self.subTest(code):
                job = self.call(code)
                self.assert_outcome(job, "failed", error=error)
                self.assertIn(b"Traceback", self.output(job, "stderr"))
        self.assert_worker_is_serving()

    def test_huge_reason_and_output(self):
        job = self.call("def function(job): job.write('o' * 11_000_000); raise JobFailed('r' * 11_000_000)")
        self.assert_outcome(job, "failed", error="r" * 65536 + " [truncated; see the job's stderr]")
        self.assertEqual(self.client.read_logs(job).dropped, 11_000_000 - (1 << 20))

    def force_shutdown(self, code):
        job = self.call(code)
        self.wait_for_file("started")
        self.ask_worker_to_stop()
        self.worker.terminate()
        self.wait_for_log("cancelling")
        return job

    def test_a_forced_shutdown_releases_only_jobs_that_observed_it(self):
        for code, status in [
            ("def function(job): hold(); return str(job.cancelled.is_set())", "queued"),
            ("async def function(job):\n try: await asyncio.to_thread(hold)\n except: return 'half'", "queued"),
            ("def function(job): job.cancelled.is_set(); return hold()", "completed"),
            ("def function(job): raise JobFailed(hold())", "failed"),
        ]:
            with self.subTest(code):
                self.setUp()
                job = self.force_shutdown(code)
                (self.directory / "go").touch()
                self.assertEqual(self.worker.wait(60), 0)
                self.assertEqual(self.client.status(job).status, status)

    def test_a_third_signal_kills_a_stuck_worker(self):
        self.force_shutdown("function = hold")
        self.worker.terminate()
        self.assertEqual(self.worker.wait(60), -signal.SIGTERM)


class SecretTests(FunctionCase):
    settings = {"secrets": {"keys": ["ab" * 32]}}

    def test_the_log_of_the_worker_shows_no_secret(self):
        self.client.set_secret(self.runner, "db", "hunter2-password")
        code = """
            import logging
            def function(job):
                logging.getLogger("app").warning("connecting with %s", job.env_vars["P"])
                raise ValueError(f"refused {job.env_vars['P']}")
        """
        self.assert_outcome(self.call(code, secret_env={"P": "db"}), "failed")
        self.wait_for_log("connecting with ***")
        self.assertNotIn("hunter2", (self.directory / "log").read_text())


class SmallRequestTests(FunctionCase):
    settings = {"api": {"max_request_bytes": 4096}}

    def test_rejected_reports_are_replaced_by_smaller_ones(self):
        job = self.call("def function(job): job.write('o' * 9000); raise JobFailed('r' * 9000)")
        self.assert_outcome(job, "failed", error="r" * 100 + " [truncated; see the job's stderr]")
        self.assertEqual(self.client.read_logs(job).dropped, 9000)
