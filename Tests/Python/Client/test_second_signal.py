"""After a second stop signal, a worker interrupts and releases its jobs, and exits before a node would kill it."""

import time

import pytest
from cluster import eventually
from task_case import TaskCase
from test_functions import FunctionCase

pytestmark = pytest.mark.timing

APP = """
import asyncio, pathlib, time
from hero_supervisor import App
app = App("shop")

@app.task
def handle(failure):
    pass

@app.task(on_final_failure=handle)
def plain(path, cleanup):
    try:
        pathlib.Path(path).write_text("started")
        time.sleep(600)
    finally:
        pathlib.Path(path).write_text("interrupted")
        time.sleep(cleanup)

@app.task(on_final_failure=handle)
async def waiting(path, cleanup):
    try:
        pathlib.Path(path).write_text("started")
        await asyncio.sleep(600)
    finally:
        pathlib.Path(path).write_text("interrupted")
        await asyncio.sleep(cleanup)
"""


def assert_exits_in_time(worker):
    since = time.monotonic()
    worker.terminate()
    assert worker.wait(10) == 0
    assert time.monotonic() - since < 2


class TaskTests(TaskCase):
    def check(self, runner, *options):
        (self.directory / "shop.py").write_text(APP)
        tasks = {"__name__": "shop"}
        exec(APP.replace('App("shop")', f"App({runner!r})"), tasks)
        self.connect(tasks["app"])
        worker = self.start_worker("shop", runner, "-c", "4", *options)
        calls = {}
        for name in "plain", "waiting":
            for cleanup in 0, 600:
                path = self.directory / f"{runner}-{name}-{cleanup}"
                calls[path] = tasks[name].submit(str(path), cleanup)
                eventually(path.exists, "the task starts")
        worker.terminate()
        eventually(lambda: "worker stopping" in worker.log(), "the first signal arrives")
        assert_exits_in_time(worker)
        for path, call in calls.items():
            job = call.details()
            self.assertEqual(
                (path.read_text(), job.status, job.attempt, job.result), ("interrupted", "queued", 0, None)
            )
        self.assertFalse([job for job in self.client.jobs(runner=runner) if job.attempt or job.result])
        self.assertNotIn("did not end in time", worker.log())

    def test_a_process_for_each_call(self):
        self.check("alone")

    def test_shared_processes(self):
        self.check("shared", "--async-concurrency", "4")


class FunctionTests(FunctionCase):
    def interrupt(self, code):
        job = self.call(code)
        self.wait_for_file("started")
        self.ask_worker_to_stop()
        assert_exits_in_time(self.worker)
        return self.client.get(job)

    def assert_released(self, code):
        job = self.interrupt(code)
        self.assertEqual((job.status, job.attempt, job.result), ("queued", 0, None))

    def test_a_thread_that_never_looks_at_the_cancellation_cleans_up(self):
        self.assert_released("def function(job):\n try: hold()\n finally: (directory / 'clean').touch()")
        self.assertTrue((self.directory / "clean").exists())

    def test_a_cleanup_is_not_interrupted(self):
        start = "def function(job): (directory / 'started').touch(); job.cancelled.wait()"
        self.assert_released(f"{start}; time.sleep(0.8); (directory / 'clean').touch()")
        self.assertTrue((self.directory / "clean").exists())

    def test_a_blocked_thread(self):
        self.assert_released("def function(job): (directory / 'started').touch(); time.sleep(600)")

    def test_a_coroutine_that_ignores_the_cancellation(self):
        self.assert_released("""
            async def function(job):
                try: (directory / 'started').touch(); await asyncio.sleep(600)
                finally: await asyncio.sleep(600)
        """)

    def test_a_cleanup_that_blocks_the_event_loop(self):
        self.interrupt("""
            async def function(job):
                try: (directory / 'started').touch(); await asyncio.sleep(600)
                finally: time.sleep(600)
        """)
