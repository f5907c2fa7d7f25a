"""`--async-concurrency`: calls share a process, and keep their own logs, stops and retries."""

import random
import re
import uuid

import shared_app as tasks
from cluster import eventually
from task_case import TaskCase

from hero_supervisor import JobFailed

SECRETS = {"a": "first-secret-a", "b": "other-secret-b"}
ERRORS = {"raise": "KeyError", "exit": "SystemExit: 3", "stop": "stopped"}


def faults(job_id, steps, end, secret, *, stdout, stderr, result, attempts, has_overlapped):
    """Compares what a call of `play` has left with its plan."""
    lines = "".join(f"{job_id} {step} {'***' if secret else None} {secret or ''}\n" for step in steps)
    checks = {
        "stdout": stdout == lines,
        "stderr": set(re.findall(r"play-\d+", stderr)) == {job_id} and stderr.count("root: logged by") == 1,
        "secret": not any(value in f"{stdout}{stderr}{result}" for value in SECRETS.values()),
        "result": ERRORS[end] in result.get("error", "") if end in ERRORS else result == {"success": f'"{job_id}"'},
        "attempts": attempts == 1 + (end == "retry"),
        "overlap": not has_overlapped,
    }
    return [name for name, holds in checks.items() if not holds]


def test_the_checker_finds_each_fault():
    plan = "play-1", ["print"], "return", "a"
    good = {"stdout": "play-1 print *** a\n", "stderr": "root: logged by play-1", "result": {"success": '"play-1"'}}
    good.update(attempts=1, has_overlapped=False)
    assert faults(*plan, **good) == []
    for fault, change in [
        ("stdout", {"stdout": ""}),
        ("stdout", {"stdout": "play-1 print *** b\n"}),
        ("stderr", {"stderr": good["stderr"] + " play-2"}),
        ("secret", {"stderr": good["stderr"] + SECRETS["b"]}),
        ("result", {"result": {"success": '"play-2"'}}),
        ("attempts", {"attempts": 2}),
        ("overlap", {"has_overlapped": True}),
    ]:
        assert faults(*plan, **{**good, **change}) == [fault]


class SharingTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(tasks.app)

    def serve(self, *options, sharing=("--async-concurrency", "200")):
        self.runner, self.gate = f"r{uuid.uuid4().hex}", self.directory / uuid.uuid4().hex
        self.worker = self.start_worker("shared_app", self.runner, *sharing, *options)
        self.addCleanup(self.worker.kill)
        self.client.update_runner(self.runner, concurrency=1000, lease_seconds=300)
        for name, value in SECRETS.items():
            self.client.set_secret(self.runner, name, value)

    def on(self, task, **options):
        return task.options(runner=self.runner, **options)

    def started(self, call):
        eventually(lambda: "started" in call.logs(), "the call starts")
        return call

    def waiting(self, **options):
        return self.started(self.on(tasks.wait, **options).submit(self.gate.name))

    def test_interleaved_calls_keep_to_themselves(self):
        self.serve("-c", "3")
        chance, plans, jobs = random.Random(7), {}, []
        for number in range(300):
            job_id, secret = f"play-{number}", chance.choice(["a"] * 10 + ["b"] * 10 + [None])
            steps = chance.choices(["print", "block", "thread", "subtask"], k=chance.randint(1, 8))
            task, end = tasks.play, chance.choice(["return"] * 5 + ["retry", *ERRORS])
            if chance.random() < 0.03:
                task, steps, end = tasks.play_alone, ["print", "subtask"], "return"
            plans[job_id] = steps, end, secret
            jobs.append(self.on(task, id=job_id, secret_env=secret and {"TOKEN": secret}).job(steps, end))
        self.client.submit_many(jobs)
        to_stop = [tasks.app.get(job_id) for job_id, plan in plans.items() if plan[1] == "stop"]

        def stop_started():
            if ready := [call for call in to_stop if "logged by" in call.logs("stderr")]:
                self.client.stop_many([call.id for call in ready])
                to_stop[:] = [call for call in to_stop if call not in ready]
            return not to_stop

        eventually(stop_started, "the endless calls are stopped", 240)
        for job_id, plan in plans.items():
            call = tasks.app.get(job_id)
            eventually(call.done, f"{job_id} ends")
            job = call.details()
            seen = {"stdout": call.logs(), "stderr": call.logs("stderr"), "result": job.result, "attempts": job.attempt}
            seen["has_overlapped"] = (self.directory / f"{job_id}.overlap").exists()
            self.assertEqual(faults(job_id, *plan, **seen), [], (plan, seen))
        self.assertNotRegex(self.worker.log(), "|".join([*SECRETS.values(), "logged by", "Traceback", "killing"]))

    def test_calls_with_their_own_traces_and_retries_fill_one_process(self):
        self.serve()
        self.assertRegex(self.worker.log(), "concurrency is only 8; to use all slots: .* --concurrency 200")
        options = [{"traceparent": f"00-{n:032x}-{n:016x}-01", "retry_on": [OSError][: n % 2]} for n in range(1, 201)]
        jobs = [self.on(tasks.meet, **own).job("all", 200) for own in options]
        self.client.submit_many(jobs)
        for job in jobs:
            self.assertEqual(tasks.app.get(job.id).result(120)[:35], job.traceparent[:35])

    def test_a_call_with_a_file_gets_its_secrets(self):
        self.serve()
        call = self.on(tasks.echo, stdin=b"x", secret_env={"TOKEN": "a"}, max_attempts=1).submit("TOKEN")
        eventually(call.done, "the call ends")
        self.assertEqual(call.details().result["success"], '"***"')

    def test_the_limit_holds(self):
        self.serve("--async-concurrency", "2")
        calls = self.on(tasks.wait).map([self.gate.name] * 3)
        for call in calls.calls[:2]:
            self.started(call)
        self.assertEqual(calls.calls[2].status(), "queued")
        self.gate.touch()
        self.assertEqual(len(set(calls.result(60))), 1)

    def test_a_call_that_needs_its_own_process_waits_in_the_queue(self):
        self.serve()
        first = self.waiting()
        alone = [self.on(tasks.plain_echo, max_attempts=1), self.on(tasks.echo, args=["x"])]
        calls = [task.submit("HERO_JOB_ID") for task in [*alone, self.on(tasks.echo, stdin=b"x")]]
        eventually(lambda: "holding up its queue" in self.worker.log(), "the worker warns")
        eventually(lambda: calls[0].status() == "queued", "the call goes back")
        self.gate.touch()
        first.result(60)
        for call in calls:
            self.assertEqual((call.result(60), call.details().attempt), (call.id, 1))
        self.assertIsNone(self.on(tasks.echo).submit("HERO_JOB_ID").result(60))

    def test_fetching_resumes_once_such_a_call_is_gone(self):
        self.serve()
        self.waiting()
        plain = self.on(tasks.plain_echo).submit("X")
        eventually(lambda: "holding up its queue" in self.worker.log(), "the worker warns")
        plain.stop()
        self.assertIsNone(self.on(tasks.echo).submit("X").result(120))

    def test_a_timeout_ends_only_its_call(self):
        self.serve()
        pid, neighbour = self.on(tasks.wait).submit(".").result(60), self.waiting(max_attempts=1)
        self.timed_out(lambda timeout: self.on(tasks.wait, timeout=timeout).submit("never"))
        self.gate.touch()
        self.assertEqual(neighbour.result(60), pid)

    def test_a_call_that_outlasts_the_grace_interrupts_the_others(self):
        self.serve("--stop-grace", "0.2s")
        neighbour = self.waiting()
        for count, in_thread in enumerate([False, True], 1):
            blocker = self.started(self.on(tasks.block).submit(in_thread))
            warning = r"task shared_app.block \(job \S+\) has blocked the event loop .*shared_app.py:\d+"
            eventually(lambda warning=warning: re.search(warning, self.worker.log()), "the task is named")
            blocker.stop()
            eventually(lambda n=count: self.worker.log().count("killing its process") == n, "the process is killed")
        self.gate.touch()
        neighbour.result(60)
        self.assertNotIn("failed", [attempt.outcome for attempt in neighbour.details().attempts])

    def test_a_crash_uses_an_attempt_of_every_call(self):
        self.serve()
        final, retried = self.waiting(), self.waiting(retry_on="signal", backoff=0)
        culprit = self.on(tasks.crash).submit()
        for call in culprit, final:
            self.assertRaisesRegex(JobFailed, "killed by signal 9", call.result, 60)
        self.assertEqual(culprit.logs(), "last words\n")
        self.gate.touch()
        retried.result(60)
        self.assertEqual(retried.details().attempt, 2)

    def test_late_output_goes_to_the_workers_log_masked(self):
        self.serve()
        self.on(tasks.leave_writers, secret_env={"TOKEN": "a"}).submit("late").result(60)
        later = self.waiting(args=["alone"])
        (self.directory / "late").touch()
        eventually(lambda: self.worker.log().count("***") == 4, "all have written")
        self.gate.touch()
        later.result(60)
        self.assertEqual(later.logs(), "started\n")
        last = self.on(tasks.print_in_threads, args=["alone"], secret_env={"TOKEN": "b"}).submit()
        last.result(60)
        self.assertEqual(last.logs(), "with context\nexecutor\nnew thread\n")
        eventually(lambda: "own thread ***" in self.worker.log(), "the old thread's line is masked")

    def test_a_later_log_masks_what_a_thread_writes_to_the_descriptor(self):
        self.serve()
        gate = uuid.uuid4().hex
        self.on(tasks.leave_descriptor_writer, secret_env={"TOKEN": "a"}).submit(gate).result(60)
        later = self.waiting(args=["alone"])
        (self.directory / gate).touch()
        eventually(lambda: "descriptor" in later.logs(), "the thread has written")
        self.gate.touch()
        later.result(60)
        self.assertEqual(later.logs(), "started\ndescriptor ***\n")

    def test_limits_replace_a_process(self):
        self.serve("--max-tasks-per-child", "3")
        pids = self.on(tasks.wait).map("." * 6).result(120)
        self.assertEqual(list(map(pids.count, pids)), [3] * 6)
        self.serve("--max-memory-per-child", "1MiB")
        self.assertNotEqual(*(self.on(tasks.wait).submit(".").result(60) for _ in range(2)))

    def test_a_second_signal_requeues_the_calls(self):
        self.serve()
        calls = self.waiting(), self.waiting()
        self.worker.terminate()
        eventually(lambda: "worker stopping" in self.worker.log(), "the first signal arrives")
        self.worker.terminate()
        self.assertEqual(self.worker.wait(60), 0)
        self.assertEqual([call.status() for call in calls], ["queued"] * 2)

    def test_both_pools_free_frames_and_show_results_to_hooks(self):
        for sharing in (), ("--async-concurrency", "2"):
            self.serve(sharing=sharing)
            with self.subTest("frames", sharing=sharing):
                self.assertRaisesRegex(JobFailed, "ValueError", self.on(tasks.fail_holding).submit().result, 60)
                self.assertEqual(self.on(tasks.count_held).submit().result(60), 0)
            with self.subTest("hooks", sharing=sharing):
                call = self.on(tasks.echo, env_vars={"X": "1"}).submit("X")
                self.assertEqual((call.result(60), call.logs()), ("1", "returned 1\n"))
