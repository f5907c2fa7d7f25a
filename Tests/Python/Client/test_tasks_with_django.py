"""The backend for Django's tasks API, with PostgreSQL. Python 3.12 and later use django.tasks, others the backport."""

import asyncio
import contextlib
import datetime
import decimal
import importlib
import importlib.util
import os
import sys
import unittest
from unittest import mock

from cluster import eventually
from database import Database
from task_app import add
from task_case import TaskCase

from hero_supervisor import Job, JobFailed, testing

if HAS_DJANGO := importlib.util.find_spec("django"):
    import django
    from django.db import connection, transaction


def finished(result):
    eventually(lambda: result.refresh() or result.is_finished, "the task ends")
    return result


class DjangoCase(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database = Database()
        cls.environment.update(PGPORT=cls.database.port, DJANGO_SETTINGS_MODULE="django_site.settings")
        variables = mock.patch.dict(os.environ, cls.environment)
        variables.start()
        cls.addClassCleanup(variables.stop)
        django.setup()
        cls.addClassCleanup(connection.close)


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
        cls.start("-m", "django", "hero_worker", "-c", "1")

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

    def test_no_task_fails_after_a_restart_of_the_database(self):
        def sessions():
            return {finished(task.enqueue()).return_value for task in (self.tasks.session, self.tasks.async_session)}

        before = sessions()
        self.assertEqual(sessions(), before)
        connection.close()
        self.database.stop()
        self.database.start()
        self.assertFalse(sessions() & before)

    def test_schedules(self):
        self.assertIn("create schedule django_site.tasks.today", self.python("-m", "django", "hero_apply"))


# Python 3.9 has no current version of the tasks API.
@unittest.skipUnless(HAS_DJANGO, "needs scripts/pypi")
class DjangoTests(*([BackendCases] if sys.version_info >= (3, 10) else []), DjangoCase):
    def test_the_command_serves_an_app(self):
        self.add_runner("tasks")
        self.start("-m", "django", "hero_worker", "task_app:app", "-c", "1")
        add.app.client = self.client
        self.assertEqual(add.submit_on_commit(1, 2).result(60), 3)

    def test_a_rollback_discards_the_call(self):
        with testing.recording() as queue, transaction.atomic():
            add.submit_on_commit(1, 2)
            with self.assertRaises(TypeError), transaction.atomic():
                add.submit_on_commit(3, 4)
                add.submit_on_commit({5}, 6)
            self.assertEqual(queue.calls, [])
        self.assertEqual([call.args for call in queue.calls], [[1, 2]])
