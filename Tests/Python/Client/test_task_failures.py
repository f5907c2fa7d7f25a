"""Last attempts, `on_final_failure`, schedules from an application's data, and submissions during a restart."""

import dataclasses
import signal
import threading
import time
import unittest
from unittest import mock

from cluster import Cluster, eventually, free_port
from failing_app import app, attempt, report, yearly
from task_case import TaskCase

from hero_supervisor import App, CannotConnect, Client, Conflict, ConnectionLost, Job, JobFailed, NotFound, testing


def handled(call):
    dependent = app.get(f"on-failure.{call.id}")
    eventually(dependent.status, "the caller or the worker has submitted it")
    return dependent.result(60)


class Cases:
    def test_the_handler_runs_once_after_the_last_attempt(self):
        call = attempt.options(max_attempts=2).submit("retry", note=1)
        call_and_arguments = {"id": call.id, "name": "failing_app.attempt", "args": ["retry"], "kwargs": {"note": 1}}
        end = {"error": "hero_supervisor.task_context.Retry: again", "cause": "exit", "attempts": 2}
        self.assertEqual(handled(call), {**call_and_arguments, **end})

    def test_a_call_that_never_starts_is_handled_too(self):
        call = attempt.options(after=attempt.options(max_attempts=1).submit("retry")).submit("succeed")
        self.assertEqual((handled(call)["cause"], handled(call)["attempts"]), ("dependency", 0))

    def test_a_wrong_handler_is_refused(self):
        self.assertRaisesRegex(TypeError, "a task or its name", attempt.options, on_final_failure=print)
        self.assertRaisesRegex(ValueError, "no such task", attempt.options(on_final_failure="absent").submit, "x")


class FailureTests(Cases, TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.add_runner("periodic")
        cls.start_worker("failing_app", "failing", "--runner", "periodic", "--stop-grace", "1s")

    def test_a_task_knows_its_last_attempt(self):
        self.client.update_runner("failing", max_attempts=2)
        for task, limit in (attempt, 2), (attempt.options(max_attempts=3), 3):
            handled(call := task.submit("retry"))
            logs = [call.logs(attempt=number) for number in (1, limit)]
            self.assertEqual(logs, [f"1 {limit} False\n", f"{limit} {limit} True\n"])

    def test_a_timeout_a_killed_process_and_a_stop_are_handled(self):
        stopped = attempt.options(run_at="1h").submit("succeed")
        stopped.stop()
        calls = attempt.options(timeout=0.3).submit("sleep"), attempt.submit("kill"), stopped
        self.assertEqual([handled(call)["cause"] for call in calls], ["timeout", "signal", "stopped"])

    def test_only_the_failures_of_a_map_are_handled_also_if_it_is_repeated(self):
        for _ in range(2):
            group = attempt.options(id="map", max_attempts=1).map(["succeed", "retry"])
        self.assertEqual([bool(handled(call)) for call in group.calls], [False, True])

    def test_a_refused_call_leaves_no_dependent(self):
        task = attempt.options(unique={"key": "one"}, run_at="1h")
        task.submit("succeed")
        self.assertRaisesRegex(Conflict, "job second", task.options(id="second").submit, "succeed")
        self.assertRaises(NotFound, self.client.get, "on-failure.second")

    def test_a_call_from_another_client_is_handled(self):
        self.assertEqual(handled(app.get(self.client.submit(attempt.job("kill"))))["cause"], "signal")
        call = attempt.options(on_final_failure=None).submit("kill")
        self.assertRaises(JobFailed, call.result, 60)
        self.assertRaises(NotFound, self.client.get, f"on-failure.{call.id}")

    def test_a_worker_says_that_its_key_cannot_handle_failures(self):
        with mock.patch.dict(self.environment, HERO_SECRET=self.client.create_key("plain", "worker").key):
            worker = self.start_worker("failing_app", "plain")
        self.assertIn("needs a worker whose key has the user scope", worker.log())
        call = attempt.options(runner="plain", on_final_failure=report.options(runner="plain")).submit("kill")
        self.assertRaisesRegex(JobFailed, "cannot read the outcome.*user scope", handled, call)

    def test_a_reused_id_is_handled_again(self):
        def from_another_client(task, how):
            return app.get(self.client.submit(task.job(how)))

        for name, submit in ("own", lambda task, how: task.submit(how)), ("other", from_another_client):
            self.assertIsNone(handled(submit(attempt.options(id=name), "succeed")))
            self.client.delete(name)
            call = submit(attempt.options(id=name, caller_id="new"), "kill")
            self.assertRaises(JobFailed, call.result, 60)
            self.assertEqual(handled(call)["cause"], "signal")

    def test_a_repeated_or_retried_call_is_handled_once(self):
        task, other = attempt.options(id="once"), attempt.job("kill")
        for submit in lambda: task.submit("kill"), lambda: app.get(self.client.submit(other)):
            handled(call := submit())
            before = self.client.status(f"on-failure.{call.id}")
            submit()
            self.client.retry(call.id)
            self.assertRaises(JobFailed, call.result, 60)
            self.assertEqual(self.client.status(f"on-failure.{call.id}"), before)

    def test_deleting_a_waiting_call_deletes_only_its_own_second_job(self):
        self.client.delete((call := attempt.options(run_at="1h").submit("succeed")).id)
        self.assertRaises(NotFound, self.client.get, f"on-failure.{call.id}")
        self.client.submit_many([Job("failing", "true", id=name) for name in ("x", "on-failure.x")], start=False)
        self.client.delete("x")
        attempt.options(id="y", run_at="1h").submit("succeed")
        self.assertEqual(self.client.status("on-failure.x").status, "created")
        self.client.call("job.delete", {"job_id": "y"})
        self.assertIsNone(handled(attempt.options(id="y", priority=1).submit("succeed")))

    def test_a_deleted_call_is_not_blamed_on_the_key(self):
        self.add_runner("later")
        call = attempt.options(on_final_failure=report.options(runner="later")).submit("kill")
        self.assertRaises(JobFailed, call.result, 60)
        self.client.call("job.delete", {"job_id": call.id})
        self.start_worker("failing_app", "later")
        self.assertRaisesRegex(JobFailed, "cannot read the outcome(?!.*key)", handled, call)

    def test_the_handler_takes_the_priority_of_its_call_unless_it_has_one(self):
        urgent = attempt.options(priority=50)
        own = urgent.options(on_final_failure=report.options(priority=-1))
        calls = urgent.submit("kill"), app.get(self.client.submit(urgent.job("kill"))), own.submit("kill")
        priorities = [handled(call) and self.client.get(f"on-failure.{call.id}").priority for call in calls]
        self.assertEqual(priorities, [50, 50, -1])

    def test_calls_whose_second_jobs_have_no_priority_can_be_repeated(self):
        task, submit_many = attempt.options(id="old", priority=50), self.client.submit_many

        def as_in_0_4_0(jobs, **options):
            return submit_many([dataclasses.replace(j, priority=None) if j.after else j for j in jobs], **options)

        with mock.patch.object(self.client, "submit_many", as_in_0_4_0):
            task.map(["succeed"] * 2)
        calls = task.map(["succeed"] * 3).calls
        self.assertEqual([self.client.get(f"on-failure.{call.id}").priority or 0 for call in calls], [0, 0, 50])
        self.assertRaises(Conflict, task.map, ["kill"])

    def test_changes_with_a_final_result_outlast_a_lost_response(self):
        lost, call = set(), self.client.call

        def lose_first_response(method, *arguments, **options):
            result = call(method, *arguments, **options)
            if method not in lost:
                lost.add(method)
                raise ConnectionLost("lost")
            return result

        waiting = attempt.options(run_at="1h").submit("succeed")
        with mock.patch.object(self.client, "call", lose_first_response):
            app.set_schedule("lossy", attempt, ["succeed"], every="7d")
            self.assertEqual([app.delete_schedule("lossy") for _ in range(2)], [True, False])
            waiting.stop()
        self.assertLessEqual({"schedule.create", "schedule.update", "schedule.delete", "job.stop"}, lost)

    def test_a_periodic_call_expires(self):
        app.apply_schedules()
        self.client.pause_runner("periodic")
        late = app.get(self.client.trigger_schedule(yearly.name))
        time.sleep(0.25)  # The call must be older than its start_before.
        self.client.resume_runner("periodic")
        self.assertRegex(handled(late)["error"], "^expired: .* start_before is 0.2 s")
        app.set_schedule("patient", yearly.options(start_before="1h"), every="7d")
        self.assertEqual(app.get(self.client.trigger_schedule("patient")).result(60), "ran")
        absolute = yearly.options(start_before="2999-01-01T00:00Z")
        self.assertRaisesRegex(TypeError, "must be a duration", app.set_schedule, "x", absolute, every="7d")

    def test_schedules_from_data(self):
        def run():
            # A firing's ID has the time in seconds, so a changed job may be refused once.
            return app.get(eventually(lambda: self.client.trigger_schedule("customer-7"), "it fires")).result(60)

        app.set_schedule("customer-7", attempt, ["succeed", 1], cron="0 0 1 1 *", time_zone="Asia/Tokyo", jitter=0)
        app.set_schedule("warned", attempt, ["succeed", 1], every="24h", warn_after="10m")
        self.assertEqual(self.client.schedule("warned")["warn_after_seconds"], 600)
        app.set_schedule("warned", attempt, ["succeed", 1], every="24h")
        self.assertNotIn("warn_after_seconds", self.client.schedule("warned"))
        app.delete_schedule("warned")
        self.assertEqual(run(), 1)
        self.client.update_schedule("customer-7", overlap="skip")
        app.set_schedule("customer-7", attempt.options(priority=5), ["succeed"], {"note": 2}, cron="0 0 2 1 *")
        app.apply_schedules(prune=True)
        found = self.client.schedule("customer-7")
        self.assertEqual((found["time_zone"], found["overlap"], found["job"]["priority"]), ("UTC", "queue", 5))
        self.assertEqual(run(), 2)
        self.client.update_schedule("customer-7", job=attempt.job("succeed", 3))
        self.assertEqual(run(), 3)
        self.assertEqual([app.delete_schedule("customer-7") for _ in range(2)], [True, False])
        self.client.create_schedule("customer-7", attempt.job("succeed", 4), every_seconds=86400)
        self.assertEqual(run(), 4)

    def test_other_schedules_are_left_alone(self):
        app.apply_schedules()
        self.client.create_schedule("backup", {"runner": "failing", "payload": "true"}, cron="0 0 1 1 *")
        for name in yearly.name, "backup":
            self.assertRaisesRegex(Conflict, "another name", app.set_schedule, name, yearly, every="1h")
            self.assertRaises(Conflict, app.delete_schedule, name)
        self.assertRaisesRegex(Conflict, "from that file and run `apply --disown`", app.delete_schedule, yearly.name)
        self.assertRaisesRegex(TypeError, "missing a required", app.set_schedule, "x", attempt, every="1h")
        self.assertRaisesRegex(TypeError, "cron or every", app.set_schedule, "x", yearly)
        delayed = attempt.options(run_at="1h").job("x")
        self.assertRaisesRegex(TypeError, "run_at", self.client.create_schedule, "x", delayed, every_seconds=60)


class EagerTests(Cases, unittest.TestCase):
    def run(self, result=None):
        with testing.eager() as self.queue:
            return super().run(result)

    def test_only_a_failure_records_the_handler(self):
        self.queue.propagate = True
        attempt.submit("succeed")
        self.assertRaisesRegex(Exception, "again", attempt.submit, "retry")
        (call,) = self.queue.calls_of(report)
        self.assertEqual((call.args[0].attempts, call.status), (3, "completed"))

    def test_schedules_are_recorded(self):
        app.set_schedule("a", attempt, ["succeed"], every="1h")
        self.assertEqual(self.queue.schedules["a"]["every_seconds"], 3600)
        self.assertEqual((app.delete_schedule("a"), self.queue.schedules), (True, {}))


class RestartTests(unittest.TestCase):
    def test_a_submission_outlasts_a_restart(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        own = App("r", endpoint=cluster.endpoints, key=cluster.key, patience=60)
        self.addCleanup(own.client.close)
        own.client.register_runner("r")
        own.client.update_runner("r", workers="remote")
        cluster.nodes[0].stop(signal.SIGTERM)
        refused, transport = threading.Event(), own.client._calls._transport
        send = transport.send

        def observed(call):
            try:
                return send(call)
            except CannotConnect:
                if not refused.is_set():
                    refused.set()
                    cluster.nodes[0].start()
                raise

        transport.send = observed
        call = own.task(abs).submit(1)
        self.assertEqual((refused.is_set(), eventually(call.status, "it exists")), (True, "queued"))

    def test_only_the_first_submission_waits_for_a_long_outage(self):
        own = App("r")
        own.client = Client(f"127.0.0.1:{free_port(self)}", "key" * 20, patience=30)
        sending = mock.patch("hero_supervisor._task_sending.time")
        with sending as clock, mock.patch("hero_supervisor._patience.time", clock):
            clock.monotonic.side_effect = lambda: sum(call.args[0] for call in clock.sleep.call_args_list)
            for _ in range(3):
                self.assertRaises(CannotConnect, own.task(abs).submit, 1)
            self.assertAlmostEqual(clock.monotonic(), 30, delta=1)
