"""The backend for Django's tasks API, with PostgreSQL. Python 3.12 and later use django.tasks, others the backport."""

import asyncio
import contextlib
import datetime
import decimal
import importlib
import json
import pickle
import random
import sys
from unittest import mock

import django
from cluster import eventually
from database import Database
from django.db import DatabaseError, connection, connections, transaction
from django_setup import configured_django
from task_app import add
from task_case import TaskCase

from hero_supervisor import App, Conflict, Job, JobFailed, PartialResult, testing

MANAGE = """
import os, sys
os.environ.update(DJANGO_SETTINGS_MODULE="configured", DJANGO_CONFIGURATION="Site")
from configurations.management import execute_from_command_line
execute_from_command_line(sys.argv)
"""
EXCLUSIVE = """
import socket, sys
from django.core.management import execute_from_command_line
server = socket.socket(socket.AF_UNIX)
server.bind({address})
execute_from_command_line(sys.argv)
"""
CONFIGURED = """
from configurations import Configuration
from django_site import settings
class Site(Configuration):
    INSTALLED_APPS, DATABASES = settings.INSTALLED_APPS, settings.DATABASES
    TASKS = {"default": {**settings.TASKS["default"], "OPTIONS": {"runner": "own"}}}
"""


def finished(result):
    eventually(lambda: result.refresh() or result.is_finished, "the task ends")
    return result


class DjangoCase(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database = Database(cls.addClassCleanup)
        cls.environment.update(PGPORT=cls.database.port, DJANGO_SETTINGS_MODULE="django_site.settings")
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        stack.enter_context(configured_django(cls.environment))


class BackendCases:
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.tasks = importlib.import_module("django_site.tasks")
        cls.double = importlib.import_module("django_site.elsewhere").double
        cls.missing = importlib.import_module(f"{cls.tasks.api.__name__}.exceptions").TaskResultDoesNotExist
        cls.addClassCleanup(cls.double.get_backend().app.client.close)
        for runner in "site", "site-mail":
            cls.add_runner(runner)
        cls.worker = cls.start("-m", "django", "hero_worker", "-c", "1")
        with connection.cursor() as cursor:
            cursor.execute("create table rows (value text)")

    def test_results_on_a_worker_and_in_the_eager_mode(self):
        for mode in contextlib.nullcontext(), testing.eager():
            with mode:
                result = finished(self.tasks.flaky.enqueue(name="x"))
                self.assertEqual((result.return_value, result.attempts), ([result.id, "x"], 2))
                self.assertEqual([error.exception_class for error in result.errors], [ConnectionError])
                self.assertTrue(result.enqueued_at <= result.started_at <= result.last_attempted_at)
                (error,) = finished(self.tasks.fail.enqueue()).errors
                self.assertEqual((error.exception_class, error.traceback.count("Traceback")), (decimal.Overflow, 1))
                result = finished(self.tasks.today.enqueue())
                self.assertEqual((result.status, result.attempts), ("FAILED", 1))
                self.assertEqual(finished(asyncio.run(self.double.aenqueue((1,)))).return_value, [1, 1])

    def test_a_task_that_cannot_be_imported_is_left_to_other_workers(self):
        job = Job("site", '{"task": "django_site.newer.added_later"}', executor="task")
        self.client.submit(job)
        eventually(lambda: "cannot import it: ImportError" in str(self.client.get(job.id)), "the worker declines")
        self.assertFalse(self.client.status(job.id).has_ended)
        self.client.stop(job.id)

    def test_queue_priority_and_delay(self):
        later = datetime.datetime(2999, 1, 1, tzinfo=datetime.timezone.utc)
        task = self.double.using(queue_name="mail", priority=0, run_after=later)
        result = self.double.get_result(task.enqueue(1).id)
        self.assertEqual((result.task, result.status, result.args), (task, "READY", [1]))
        job = self.client.get(result.id)
        self.assertEqual((job.runner, job.timeout), ("site-mail", 120))
        self.client.stop(result.id)
        self.assertIs(finished(result).errors[0].exception_class, JobFailed)

    def test_bad_input(self):
        self.assertRaisesRegex(TypeError, "missing a required", self.tasks.flaky.enqueue)
        for job_id in "missing", "", self.client.create(Job("site", "ls")):
            self.assertRaises(self.missing, self.double.get_result, job_id)
        self.assertIn("one of default, mail", self.python("-m", "django", "hero_worker", "--queue", "x", status=1))

    def test_enqueue_waits_for_the_commit(self):
        with transaction.atomic():
            result = self.double.enqueue(4)
            self.assertRaises(self.missing, result.refresh)
        self.assertEqual(finished(result).return_value, 8)

    def test_the_calls_of_a_transaction_are_submitted_as_lists_and_share_its_rollbacks(self):
        client, seen = self.double.get_backend().app.client, []
        for seed in range(20):
            choice, dropped = random.Random(seed), []

            def block(depth, choice=choice, dropped=dropped):
                results = []
                for _ in range(choice.randrange(5)):
                    if depth < 3 and choice.random() < 0.5:
                        with transaction.atomic():
                            inner, rolls_back = block(depth + 1), choice.random() < 0.3
                            transaction.set_rollback(rolls_back)
                        (dropped if rolls_back else results).extend(inner)
                    else:
                        results.append(self.double.enqueue(1).id)
                return results

            with mock.patch.object(client, "submit_many", wraps=client.submit_many) as calls, transaction.atomic():
                kept = block(0)
            self.assertEqual([job.id for call in calls.call_args_list for job in call.args[0]], kept, seed)
            seen += dropped
        self.assertGreater(len(seen), 10)

    def test_many_enqueues_take_one_call_up_to_the_next_callback(self):
        client, seen = self.double.get_backend().app.client, []
        with mock.patch.object(client, "submit_many", wraps=client.submit_many) as calls, transaction.atomic():
            for number in range(30):
                with transaction.atomic():
                    self.double.enqueue(number)
            before = self.double.enqueue(30)
            transaction.on_commit(lambda: seen.append((bool(before.enqueued_at), bool(after.enqueued_at))))
            after = self.double.enqueue(31)
        self.assertEqual([len(call.args[0]) for call in calls.call_args_list], [31, 1])
        self.assertEqual((seen, finished(after).return_value), ([(True, False)], 62))

    def test_a_refusal_does_not_affect_the_rest_of_its_list(self):
        missing = self.double.get_backend().app.adopt(self.double).options(runner="no-such-runner")
        with self.assertLogs("hero_supervisor", "ERROR") as logs, transaction.atomic():
            first, refused, last = self.double.enqueue(1), missing.submit_on_commit(2), self.double.enqueue(3)
        self.assertEqual([record.job_id for record in logs.records], [refused.id])
        self.assertEqual([finished(result).return_value for result in (first, last)], [2, 6])

    def test_no_task_fails_after_a_restart_of_the_database(self):
        def sessions():
            return {finished(task.enqueue()).return_value for task in (self.tasks.session, self.tasks.async_session)}

        before = sessions()
        self.assertEqual(sessions(), before)
        connection.close()
        self.database.stop()
        self.database.start()
        self.assertFalse(sessions() & before)

    def test_a_skipped_call_has_no_value(self):
        self.client.register_runner("conditions")
        self.add_runner("idle")
        condition = self.client.submit(Job("conditions", "false", is_condition=True))
        call = Job("idle", f'{{"task": "{self.double.module_path}", "args": [1]}}', "task", if_job=condition)
        self.client.run(call, wait_seconds=60)
        self.assertIsNone(self.double.get_result(call.id).return_value)

    def test_schedules(self):
        output, name = self.python("-m", "django", "hero_apply"), "django_site.tasks.today"
        self.assertIn(f"create schedule {name}", output)
        self.assertNotIn("warning", output)
        self.assertEqual(self.client.schedule(name)["time_zone"], "Asia/Tokyo")
        with mock.patch.dict(self.environment, CRON_ZONE="UTC"):
            self.python("-m", "django", "hero_apply")
        self.assertEqual(self.client.schedule(name)["time_zone"], "UTC")
        self.double.get_backend().app.set_schedule("customer-7", self.double, [7], every="7d")
        self.assertEqual(finished(self.double.get_result(self.client.trigger_schedule("customer-7"))).return_value, 14)

    def test_every_app_of_the_project_uses_its_time_zone(self):
        plain = App("plain")
        for app, task in (self.double.get_backend().app, self.double), (plain, plain.task(abs)):
            with testing.recording() as queue:
                app.set_schedule("local", task, [1], cron="0 3 * * *")
                app.set_schedule("own", task, [1], cron="0 3 * * *", time_zone="UTC")
                app.set_schedule("interval", task, [1], every="1h")
            zones = [schedule.get("time_zone") for schedule in queue.schedules.values()]
            self.assertEqual(zones, ["Asia/Tokyo", "UTC", None])

    def test_a_masked_value_raises_when_it_is_read(self):
        self.client.set_secret("site", "pin", "4712")
        call = self.double.get_backend().app.adopt(self.double).options(secret_env={"P": "pin"}).submit(2356)
        result = finished(self.double.get_result(call.id))
        self.assertEqual(result.status, "SUCCESSFUL")
        with self.assertRaises(PartialResult) as partial:
            print(result.return_value)
        self.assertEqual(json.loads(partial.exception.output), "***")

    def test_a_refusal_after_the_commit_drops_nothing_else(self):
        self.tasks.only_once.enqueue()
        later = []
        with self.assertLogs("hero_supervisor", "ERROR") as logs, transaction.atomic():
            refused = self.tasks.only_once.enqueue()
            call = self.double.get_backend().app.adopt(self.tasks.only_once).submit_on_commit()
            invoice = self.double.enqueue(1)
            transaction.on_commit(lambda: later.append("called"))
        self.assertEqual((finished(invoice).return_value, later), (2, ["called"]))
        self.assertEqual([record.job_id for record in logs.records], [refused.id, call.id])
        self.assertEqual((refused.status, refused.errors[0].exception_class), ("FAILED", Conflict))
        self.assertRaises(Conflict, call.result)
        self.assertRaises(Conflict, self.tasks.only_once.enqueue)

    def test_a_transaction_that_is_left_open_is_rolled_back(self):
        careless = self.tasks.insert.enqueue("lost", leaves_it_open=True)
        finished(careless)
        self.assertEqual(finished(self.tasks.insert.enqueue("kept")).status, "SUCCESSFUL")
        with connection.cursor() as cursor:
            cursor.execute("select value from rows")
            self.assertEqual(cursor.fetchall(), [("kept",)])
        self.assertIn(f"(job {careless.id}) left a transaction open", self.worker.log())

    def test_a_result_equals_the_one_that_is_read_back(self):
        later = datetime.datetime(2999, 1, 1, microsecond=123456, tzinfo=datetime.timezone.utc)
        result = self.double.using(run_after=later).enqueue((1, 2))
        self.assertEqual(self.double.get_result(result.id), result)
        self.assertLess(abs(result.enqueued_at - self.client.get(result.id).created_at).total_seconds(), 60)

    def test_the_signal_and_the_result_agree_about_an_exit(self):
        for code, status in (0, "SUCCESSFUL"), (3, "FAILED"):
            result = finished(self.tasks.leave.enqueue(code))
            output = b"".join(self.client.logs(result.id)).decode()
            self.assertEqual((result.status, output), (status, f"signal: {status}\n"))

    def test_options_in_the_decorator(self):
        if django.VERSION[:2] == (6, 0):
            return self.assertFalse(hasattr(self.tasks, "limited"))
        task = self.tasks.limited.using(priority=1)
        result = (pickle.loads(pickle.dumps(task)) if django.VERSION >= (6, 1) else task).enqueue()
        self.assertEqual(self.client.get(result.id).timeout, 500)
        handled = finished(self.tasks.report.get_result(f"on-failure.{result.id}"))
        self.assertEqual(handled.return_value, ["django_site.tasks.limited", "error"])

    def test_a_manual_transaction_with_writes_causes_one_warning(self):
        manual = connections["manual"]
        self.addCleanup(manual.close)
        with manual.cursor() as cursor:
            cursor.execute("select 1")
            self.assertEqual(finished(self.double.enqueue(1)).return_value, 2)
            cursor.execute("insert into rows values ('uncommitted')")
            self.assertRaises(DatabaseError, cursor.execute, "select 1 / 0")
            self.assertEqual(finished(self.double.enqueue(1)).return_value, 2)
            manual.rollback()
            cursor.execute("insert into rows values ('uncommitted')")
        with self.assertLogs("hero_supervisor.submission") as logs:
            results = [self.double.enqueue(1) for _ in range(2)]
        self.assertEqual([finished(result).return_value for result in results], [2, 2])
        self.assertEqual(["autocommit is off" in line for line in logs.output], [True])
        manual.rollback()
        with transaction.atomic("manual"):
            self.assertRaises(transaction.TransactionManagementError, self.double.enqueue, 1)

    def test_calls_that_share_a_process_have_their_own_connections(self):
        def submit(*args):
            payload = json.dumps({"task": "django_site.concurrent.meet", "args": args})
            return self.double.get_backend().app.get(self.client.submit(Job("shared", payload, "task")))

        def count(sql, *parameters):
            with connection.cursor() as cursor:
                cursor.execute(f"select count(*) from {sql}", parameters)
                return cursor.fetchone()[0]

        self.add_runner("shared")
        options = "--runner", "shared", "-c", "1", "--async-concurrency", "8", "--stop-grace", "1m"
        worker = self.start("-m", "django", "hero_worker", *options)
        submit(1).result(60)
        calls, stopped = [submit(5), submit(5, True)], submit(99)
        eventually(stopped.logs, "the call starts")
        stopped.stop()
        eventually(lambda: stopped.logs() == "started\nsignal: FAILED\n", "the call is cancelled")
        calls.append(submit(5))
        sessions = [call.result(60) for call in calls]
        self.assertEqual(len(set(sessions)), 3)
        self.assertEqual([call.logs() for call in calls], ["started\nsignal: SUCCESSFUL\nhook: True\n"] * 3)
        eventually(lambda: not count("pg_stat_activity where pid = any(%s)", sessions), "the connections close")
        self.assertEqual(count("rows where value = 'shared'"), 0)
        self.assertIn("left a transaction open", worker.log())

    def test_a_worker_for_all_queues_starts_as_the_projects_commands_do(self):
        (self.directory / "manage.py").write_text(MANAGE)
        (self.directory / "configured.py").write_text(CONFIGURED)
        for runner in "own", "own-mail":
            self.add_runner(runner)
        self.start("manage.py", "hero_worker", "--all-queues", "-c", "1")
        payload = '{"task": "django_site.elsewhere.double", "args": [2]}'
        self.assertEqual([self.client.run(Job(runner, payload, "task")) for runner in ("own", "own-mail")], ["4"] * 2)


# Python 3.9 has no current version of the tasks API.
class DjangoTests(*([BackendCases] if sys.version_info >= (3, 10) else []), DjangoCase):
    def test_the_command_serves_an_app(self):
        self.add_runner("tasks")
        self.start("-m", "django", "hero_worker", "task_app:app", "-c", "1")
        self.connect(add.app)
        self.assertEqual(add.submit_on_commit(1, 2).result(60), 3)

    def test_a_script_that_cannot_run_twice_still_starts_a_worker(self):
        self.connect(add.app)
        # A socket's file stays, so no child can bind it. An abstract address is free again for one of them.
        for name, address in ("none", "taken.sock"), ("one", f"\0{self.directory}"):
            (self.directory / f"{name}.py").write_text(EXCLUSIVE.format(address=repr(address)))
            self.add_runner(name)
            worker = self.start(f"{name}.py", "hero_worker", "task_app:app", "--runner", name, "-c", "2")
            self.assertEqual(add.options(runner=name).submit(1, 2).result(60), 3)
            self.assertEqual(worker.log().count(f"could not start through {name}.py"), 1)

    def test_a_rollback_discards_the_call(self):
        with testing.recording() as queue, transaction.atomic():
            add.submit_on_commit(1, 2)
            with self.assertRaises(TypeError), transaction.atomic():
                add.submit_on_commit(3, 4)
                add.submit_on_commit({5}, 6)
            self.assertEqual(queue.calls, [])
        self.assertEqual([call.args for call in queue.calls], [[1, 2]])
