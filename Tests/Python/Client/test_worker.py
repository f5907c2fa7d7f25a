"""Workers, against a node that hands out jobs by lease as a test says."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import pathlib
import signal
import subprocess
import sys
import threading
import time
import unittest
from collections.abc import Iterator
from typing import Any, Callable
from unittest import mock

import pytest
from cluster import eventually
from fake import Clock, LeasingNode, Lost

from hero_supervisor import HeroError, JobFailed, LeasedJob, NotFound, RequestTooBig, Unauthorized, Unavailable, Worker


class WorkerTests(unittest.TestCase):
    def setUp(self) -> None:
        logging.disable(logging.CRITICAL)
        self.addCleanup(logging.disable, logging.NOTSET)
        pause = mock.patch("hero_supervisor.worker._PAUSE", 0.1)
        pause.start()
        self.addCleanup(pause.stop)

    @contextlib.contextmanager
    def working(self, node: LeasingNode, concurrency: int = 1, **executors: Callable[..., Any]) -> Iterator[Worker]:
        """A worker in a thread, which must end by itself once it is stopped."""
        worker = Worker("reports", endpoint=node.endpoint, key="key", name="w1", concurrency=concurrency, patience=60)
        for name, function in executors.items():
            worker.executor(name)(function)
        thread = threading.Thread(target=worker.run, daemon=True)
        thread.start()
        try:
            yield worker
        finally:
            worker.stop()
            thread.join(60)
            self.assertFalse(thread.is_alive())

    def test_reports_what_functions_return_and_raise(self) -> None:
        def greet(job: LeasedJob) -> str:
            return f"hello {job.payload}, attempt {job.attempt}"

        async def later(job: LeasedJob) -> None:
            await asyncio.sleep(0)

        def refuse(job: LeasedJob) -> None:
            raise JobFailed("no such report", exit_status=3)

        def break_(job: LeasedJob) -> None:
            raise KeyError("x")

        def leave(job: LeasedJob) -> None:
            sys.exit(1)

        def number(job: LeasedJob) -> Any:
            return 1

        executors = {
            "greet": greet,
            "later": later,
            "refuse": refuse,
            "break": break_,
            "leave": leave,
            "number": number,
        }
        with LeasingNode() as node, self.working(node, 2, **executors):
            node.add(*(f"{name}-1" for name in executors))
            eventually(lambda: len(node.ends) == len(executors), "all jobs have ended")
            self.assertEqual(
                node.ends,
                {
                    "greet-1": {"success": "hello greet-1, attempt 1"},
                    "later-1": {"success": ""},
                    "refuse-1": {"error": "no such report", "exit_status": 3},
                    "break-1": {"error": "KeyError: 'x'"},
                    "leave-1": {"error": "SystemExit: 1", "exit_status": 1},
                    "number-1": {"error": "TypeError: an executor returns a text or None, not int"},
                },
            )
            first = {"runner": "reports", "worker": "w1", "executors": list(executors), "max": 2, "wait_seconds": 5}
            self.assertEqual(node.calls[0], ("work.fetch", {**first, "features": ["args", "files", "secrets"]}))
            self.assertEqual(set(node.keys), {"Bearer key"})

    def test_tells_what_a_job_writes_while_it_runs(self) -> None:
        read = threading.Event()

        def chat(job: LeasedJob) -> str:
            job.write("half ")
            job.write("way\n")
            self.assertTrue(read.wait(60))
            job.write("there\n")
            return "done"

        with LeasingNode() as node, self.working(node, chat=chat):
            node.failures["output"] = [Unavailable(-32009, "no room")]
            node.add("chat-1")
            eventually(lambda: node.outputs, "it is told")
            self.assertEqual(node.outputs, {"chat-1": {0: "half way\n"}})
            read.set()
            eventually(lambda: node.ends, "it has ended")
            self.assertEqual(node.outputs, {"chat-1": {0: "half way\n", 1: "there\n"}})

    def test_keeps_all_output_of_a_job_that_ends_during_an_upload(self) -> None:
        uploading, written = threading.Event(), threading.Event()

        def chat(job: LeasedJob) -> None:
            job.write("half way")
            self.assertTrue(uploading.wait(60))
            job.write("there")
            written.set()

        def output(params: Any) -> bool:
            uploading.set()
            written.wait(60)
            return node.output(params)

        with LeasingNode() as node, self.working(node, chat=chat):
            node.methods["work.output"] = output
            node.failures["output"] = [Lost(), Lost()]
            node.add("chat-1")
            eventually(lambda: node.ends, "it has ended")
            self.assertEqual(node.outputs, {"chat-1": {0: "half way", 1: "there"}})

    def test_runs_as_many_jobs_at_a_time_as_it_may(self) -> None:
        together = threading.Barrier(3)
        running, most = [0], [0]

        def meet(job: LeasedJob) -> None:
            running[0] += 1
            most[0] = max(most[0], running[0])
            together.wait(60)
            running[0] -= 1

        with LeasingNode() as node, self.working(node, 3, meet=meet):
            node.add(*(f"meet-{number}" for number in range(6)))
            eventually(lambda: len(node.ends) == 6, "all jobs have ended")
            self.assertEqual(most, [3])

    @pytest.mark.timing
    def test_keeps_a_job_that_takes_longer_than_its_lease(self) -> None:
        with LeasingNode(lease_seconds=3) as node, self.working(node, slow=lambda job: time.sleep(4)):
            node.add("slow-1")
            eventually(lambda: node.ends, "it has ended")
            self.assertEqual(node.ends, {"slow-1": {"success": ""}})
            # A renewal and two checks for a stop every second; a machine that is busy is late.
            self.assertIn(node.count("work.renew"), range(1, 20))

    def test_ends_a_job_that_was_stopped_and_says_so(self) -> None:
        started, ended = [], []

        def obey(job: LeasedJob) -> None:
            started.append(job.id)
            self.assertTrue(job.cancelled.wait(60))
            raise RuntimeError("half done")

        async def forever(job: LeasedJob) -> None:
            started.append(job.id)
            try:
                await asyncio.sleep(600)
            finally:
                ended.append(job.id)

        with LeasingNode() as node, self.working(node, 2, obey=obey, forever=forever):
            node.add("obey-1", "forever-1")
            eventually(lambda: len(started) == 2, "both run")
            node.state = "stop"
            eventually(lambda: len(node.ends) == 2, "both have ended")
            self.assertEqual(node.ends, {"obey-1": {"error": "stopped"}, "forever-1": {"error": "stopped"}})
            self.assertEqual(ended, ["forever-1"])

    def test_reports_no_result_of_a_job_that_is_anothers(self) -> None:
        for way in ("the node says so", "its own clock says so"):
            started, cancelled = threading.Event(), threading.Event()

            def refuse(params: Any) -> Any:
                raise Unavailable(-32009, "the store is away")

            def obey(job: LeasedJob, started: threading.Event = started, cancelled: threading.Event = cancelled) -> str:
                started.set()
                if job.cancelled.wait(60):
                    cancelled.set()
                return "late"

            with (
                self.subTest(way),
                mock.patch("hero_supervisor.worker.time", Clock()) as clock,
                LeasingNode(lease_seconds=1) as node,
                self.working(node, obey=obey, next=lambda job: ""),
            ):
                node.add("obey-1")
                self.assertTrue(started.wait(60))
                if way == "the node says so":
                    node.state = "lost"
                else:
                    node.methods["work.renew"] = refuse
                    clock.now += 1
                self.assertTrue(cancelled.wait(60))
                node.state = "active"
                node.add("next-1")
                fenced = {} if way == "the node says so" else {"obey-1": {"fenced": True, "released": True}}
                eventually(lambda node=node, fenced=fenced: len(node.ends) > len(fenced), "the next job has ended")
                self.assertEqual(node.ends, {"next-1": {"success": ""}, **fenced})

    def test_tells_again_what_nobody_has_heard(self) -> None:
        with LeasingNode() as node, self.working(node, say=lambda job: "done"):
            node.failures["fetch"] = [Lost(), Unavailable(-32009, "later", {"retry_after_ms": 1}), Lost()]
            node.failures["finish"] = [Lost(), RequestTooBig(-32007, "too big")]
            node.add("say-1")
            eventually(lambda: node.ends, "it has ended")
            self.assertEqual(node.ends, {"say-1": {"error": "its result was refused: too big (-32007)"}})

    def test_gives_back_jobs_that_come_when_it_is_to_stop(self) -> None:
        with LeasingNode() as node, self.working(node, say=lambda job: "done") as worker:
            fetch = node.methods["work.fetch"]

            def stop_and_fetch(params: Any) -> Any:
                worker.stop()
                node.add("say-1")
                return fetch(params)

            node.methods["work.fetch"] = stop_and_fetch
            eventually(lambda: node.ends, "it was given back")
            self.assertEqual(node.ends, {"say-1": {"released": True}})

    def test_waits_for_its_runner_after_an_outage(self) -> None:
        with LeasingNode() as node:
            node.failures["fetch"] = [Lost(), Lost(), NotFound(-32002, "No runner")]
            with self.working(node, say=lambda job: "done"):
                node.add("say-1")
                eventually(lambda: node.ends, "it has ended")
            self.assertEqual(node.ends, {"say-1": {"success": "done"}})

    def test_ends_when_its_key_is_refused(self) -> None:
        with LeasingNode() as node:
            node.failures["fetch"] = [Unauthorized(-32001, "the key is unknown")]
            worker = Worker("reports", endpoint=node.endpoint, key="key")
            worker.executor("a")(lambda job: None)
            with self.assertRaises(Unauthorized):
                worker.run()


class SignalTests(unittest.TestCase):
    """The worker as a process of its own."""

    PROGRAM = """
import sys
from hero_supervisor import Worker

worker = Worker("reports", endpoint=sys.argv[1], key="key")

@worker.executor("wait")
def wait(job):
    print("running", flush=True)
    job.cancelled.wait(float(sys.argv[2]))
    if job.cancelled.is_set():
        raise RuntimeError("cancelled")
    return "done"

worker.run()
"""

    def start(self, node: LeasingNode, seconds: float) -> subprocess.Popen[bytes]:
        package = pathlib.Path(__file__).resolve().parents[3] / "clients/python"
        process = subprocess.Popen(
            [sys.executable, "-c", self.PROGRAM, node.endpoint, str(seconds)],
            cwd=package,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        assert process.stdout
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait, 60)
        self.addCleanup(process.kill)
        node.add("wait-1")
        self.assertEqual(process.stdout.readline(), b"running\n")
        return process

    def test_sigterm_lets_jobs_end(self) -> None:
        with LeasingNode() as node:
            process = self.start(node, 1)
            process.send_signal(signal.SIGTERM)
            self.assertEqual(process.wait(60), 0)
            self.assertEqual(node.ends, {"wait-1": {"success": "done"}})

    def test_the_second_signal_cancels_them_and_gives_them_back(self) -> None:
        with LeasingNode() as node:
            process = self.start(node, 600)
            process.send_signal(signal.SIGTERM)
            with self.assertRaises(subprocess.TimeoutExpired):
                process.wait(0.5)
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(60), 0)
            self.assertEqual(node.ends, {"wait-1": {"released": True, "started": True}})


class MisuseTests(unittest.TestCase):
    def test_says_what_is_missing(self) -> None:
        with self.assertRaisesRegex(ValueError, "no executor"):
            Worker("reports", endpoint="127.0.0.1:1", key="").run()
        with self.assertRaisesRegex(ValueError, "concurrency"):
            Worker("reports", concurrency=0)
        self.assertTrue(issubclass(JobFailed, HeroError))
