"""Tasks with pydantic, Sentry and pytest."""

import json
from datetime import datetime, timezone
from decimal import Decimal
from uuid import uuid4

from rich_app import Line, Order, app, fail, log_in, order
from task_case import TaskCase

from hero_supervisor import JobFailed

FIXTURES = """
from task_app import add
def test_eager(eager_tasks):
    assert add.submit(1, 2).result() == 3
def test_recorded(recorded_tasks):
    assert not add.submit(3, 4).done()
    assert [call.args for call in recorded_tasks.calls] == [[3, 4]]
"""


class LibraryTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.start_worker("rich_app", "rich")

    def test_hints_convert_arguments_and_results(self):
        key, line, now = uuid4(), Line(Decimal("0.10")), datetime.now(timezone.utc)
        call = order.options(priority=1).submit(key, line, at=now)
        self.assertEqual(call.result(60), Order(orderKey=key, lines=[line], at=now))
        self.assertEqual(order.get(call.id).result(), call.result())
        self.assertEqual(json.loads(call.details().payload)["args"], [str(key), {"price": "0.10"}])

    def test_what_would_not_arrive_is_refused(self):
        self.assertRaisesRegex(TypeError, "argument 'key'", order.submit, "no UUID")
        self.assertRaisesRegex(TypeError, "must be JSON", order.submit, uuid4(), note=uuid4())
        self.assertRaisesRegex(TypeError, "secret_env", log_in.submit, "hunter2")

    def test_sentry_gets_one_event_with_the_tags_of_its_task(self):
        for tag in "ab":
            call = fail.submit(tag)
            self.assertRaises(JobFailed, call.result, 60)
            self.assertEqual(json.loads(call.logs()), ["rich_app.fail", {tag: "set"}])

    def test_fixtures(self):
        (self.directory / "test_it.py").write_text(FIXTURES)
        self.assertIn("2 passed", self.python("-m", "pytest", "-p", "hero_supervisor.pytest_plugin"))
