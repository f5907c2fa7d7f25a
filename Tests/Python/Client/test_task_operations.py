"""Task workers during stops, restarts and deployments."""

import os
import signal

from cluster import eventually
from hooked_app import again, app, execute, switch
from task_case import TaskCase

from hero_supervisor import App, JobFailed

PID = "import os; returned = os.getpid()"
SLEEP = "import time\ntry:\n print('started'); time.sleep(300)\n"
INTRUSIVE = """
import logging.config, os, signal, socket, sys
from hooked_app import app
socket.setdefaulttimeout(0.01)
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
handler = {"class": "logging.FileHandler", "filename": "errors.log"}
logging.config.dictConfig({"version": 1, "handlers": {"file": handler}, "root": {"handlers": ["file"]}})
os.chdir("/")
"""
#: These force what the kernel does by chance: it gives the signals to another thread, or restarts the system call.
BLOCKING = """
import signal, socket, threading, time
def sleep():
    threading.Thread(target=time.sleep, args=[300], daemon=True).start()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGRTMAX])
    print('started'); time.sleep(300)
def receive():
    signal.siginterrupt(signal.SIGRTMAX, False)
    ends = socket.socketpair()
    print('started'); ends[0].recv(1)
"""


class OperationTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        (cls.directory / "intrusive.py").write_text(INTRUSIVE)
        cls.start_worker("intrusive", "hooked", "-c", "3")

    def test_the_apps_settings_do_not_affect_the_worker(self):
        self.assertEqual(len(execute.map([PID] * 8).result(60)), 8)
        self.assertRaisesRegex(JobFailed, "status 7", execute.submit("import os; os._exit(7)").result, 60)

    def test_a_failure_is_logged_once_and_stays_in_the_jobs_log(self):
        call = execute.submit("raise KeyError(4711)")
        self.assertRaises(JobFailed, call.result, 60)
        logged = (self.directory / "errors.log").read_text()
        self.assertIn("task hooked_app.execute failed\nTraceback", logged)
        self.assertEqual([text.count("KeyError: 4711") for text in (logged, call.logs("stderr"))], [1, 1])

    def test_a_timeout_lets_the_task_clean_up(self):
        endings = ["except Exception: pass\nfinally: print('cleaned up')", "except BaseException: print('cleaned up')"]
        for task, args in *((execute, [SLEEP + ending]) for ending in endings), (switch, ["a", 300]):
            call = self.timed_out(lambda timeout, task=task, args=args: task.options(timeout=timeout).submit(*args))
            self.assertEqual(call.status(), "timeout")
            self.assertIn("cleaned up", call.logs())
            self.assertRegex(call.logs("stderr"), r"(?s)in (execute|switch).*TaskInterrupted")

    def test_a_blocked_task_cleans_up(self):
        group = execute.map(f"{BLOCKING}try: {name}()\nfinally: print('cleaned up')" for name in ("sleep", "receive"))
        eventually(lambda: all(call.logs() for call in group.calls), "the tasks start")
        group.stop()
        self.assertEqual([call.logs() for call in group.calls], ["started\ncleaned up\n"] * 2)

    def test_a_group_stops_together_without_a_regular_renewal(self):
        self.client.update_runner("hooked", lease_seconds=3600)
        meeting = self.directory / "meeting"
        meeting.mkdir()
        code = f"{SLEEP}finally:\n import os; os.chdir({str(meeting)!r}); os.mkdir(current_task().id)\n"
        group = execute.map([code + " while len(os.listdir()) < 3: time.sleep(0.01)\n print('met')"] * 5)
        eventually(lambda: sum(bool(call.logs()) for call in group.calls) == 3, "three tasks run")
        group.stop()
        self.assertEqual(sorted(call.logs() for call in group.calls), [""] * 2 + ["started\nmet\n"] * 3)

    def test_a_stop_ends_the_search_for_artifacts(self):
        task = execute.options(artifacts=[f"**/*.{number}" for number in range(1000)])
        call = task.submit("import os\nfor number in range(3000): os.mkdir(str(number))\nprint('done')")
        eventually(call.logs, "the task has made its directories")
        self.client.call("job.stop", {"job_id": call.id}, timeout=60)
        self.assertRaisesRegex(JobFailed, "stopped", call.result)

    def test_sigterm_to_every_process_lets_the_task_finish(self):
        worker, gate = self.start_worker("intrusive", "unit"), self.directory / "gate"
        task = execute.options(runner="unit")
        child = task.submit(PID).result(60)
        call = task.submit(f"import os, time; print(1)\nwhile not os.path.exists({str(gate)!r}): time.sleep(0.01)")
        eventually(call.logs, "the task starts")
        for pid in child, worker.pid:
            os.kill(pid, signal.SIGTERM)
        eventually(lambda: "stopping" in worker.log(), "the worker stops")
        gate.touch()
        self.assertEqual((call.result(60), worker.wait(60)), (None, 0))

    def test_a_large_process_is_replaced_even_if_the_code_is_briefly_broken(self):
        source, task = self.directory / "deployed.py", execute.options(runner="deployed")
        source.write_text("from hooked_app import app")
        worker = self.start_worker("deployed", "deployed", "--max-memory-per-child", "90MiB")
        first = task.submit(f"len(b'x' * (90 << 20)); {PID}").result(60)
        source.write_text("from hooked_app imp")
        self.assertEqual(task.submit(f"events.append(b'x' * (90 << 20)); {PID}").result(60), first)
        call = task.submit(PID)
        eventually(lambda: "retrying" in worker.log(), "the import fails")
        self.assertEqual(call.status(), "queued")
        source.write_text("from hooked_app import app")
        self.assertNotEqual(call.result(60), first)

    def test_a_new_task_goes_to_the_worker_that_has_it(self):
        old = self.start_worker("task_app", "mixed", "--unknown-task-wait", "1h")
        group = switch.options(runner="mixed", max_attempts=1).map(range(40))
        eventually(lambda: "unknown task" in old.log(), "the old worker gets a call")
        self.start_worker("hooked_app", "mixed")
        self.assertEqual(group.result(60), ["none"] * 40)

    def test_waiting_calls_do_not_block_a_serial_runner(self):
        self.start_worker("hooked_app", "serial", "--unknown-task-wait", "1h")
        self.client.update_runner("serial", concurrency=1)
        other = App("serial")
        other.client = self.client
        unknown, delayed = other.task(abs).submit(1), again.options(runner="serial").submit("1h")
        self.assertEqual(switch.options(runner="serial").submit("a").result(60), "none")
        self.assertEqual((delayed.status(), delayed.details().attempt), ("queued", 1))
        eventually(lambda: "declined it: unknown task" in str(unknown.details()), "the job says why it waits")

    def test_a_task_that_no_worker_has_fails_in_the_end(self):
        self.start_worker("task_app", "old", "--unknown-task-wait", "500ms")
        other = App("old")
        other.client = self.client
        for call in other.task(abs).map(range(20)).calls:
            self.assertRaisesRegex(JobFailed, "unknown task 'builtins.abs'", call.result, 60)
