"""A task knows the time of its run, and the client starts backfills and dated runs."""

import json
import os
from dataclasses import fields
from datetime import date, datetime, timedelta, timezone

import dated_app as tasks
import pytest
from both import CLIENTS
from cluster import ROOT, eventually
from task_case import TaskCase

from hero_supervisor import Backfill, Conflict, InvalidParams, testing

BERLIN = {"cron": "30 2 * * *", "time_zone": "Europe/Berlin"}
#: 02:30 is missing on the second day of one, and occurs twice on that of the other.
SPRING = ["2025-03-29T02:30:00+01:00", "2025-03-30T03:00:00+02:00", "2025-03-31T02:30:00+02:00"]
AUTUMN = ["2025-10-25T02:30:00+02:00", "2025-10-26T02:30:00+02:00", "2025-10-27T02:30:00+01:00"]


def test_the_type_has_the_fields_of_the_contract():
    schema = json.loads((ROOT / "openrpc.json").read_text(encoding="utf-8"))["components"]["schemas"]["Backfill"]
    assert {column.name.rstrip("_") for column in fields(Backfill)} == set(schema["properties"])


@pytest.mark.parametrize("task", [tasks.plain, tasks.awaited, tasks.retried])
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (AUTUMN[2], AUTUMN[2]),
        ("2025-01-01T00:00:00Z", "2025-01-01T00:00:00+00:00"),
        *((text, None) for text in ("", "yesterday", "2025-01-01", "2025-01-01T00:00:00")),
    ],
)
def test_a_test_mode_reads_the_variable(task, text, expected):
    with testing.eager(tasks.app):
        assert task.options(env_vars={"HERO_SCHEDULED_AT": text}).submit().result()[0] == expected
        assert task.submit().result()[0] is None
    assert "HERO_SCHEDULED_AT" not in os.environ


class DateTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(tasks.app)
        cls.start_worker("dated_app", "dated")
        cls.start_worker("dated_app", "sharing", "--async-concurrency", "10")

    def fill(self, name, times, **options):
        """Returns the calls of a completed backfill."""
        period = name, times[0][:10], times[-1][:10]
        plan = self.client.plan_backfill(*period)
        self.assertEqual([(one["scheduled_at"], one["action"]) for one in plan], [(at, "run") for at in times])
        self.client.start_backfill(*period, **options)
        eventually(lambda: self.client.backfill(name).has_ended, "the backfill ends")
        ended = self.client.backfill(name)
        self.assertEqual((ended.state, ended.total, ended.completed), ("completed", len(times), len(times)))
        return [tasks.app.get(one["job_id"]) for one in plan]

    def test_both_changes_of_the_clock_in_every_attempt(self):
        tasks.app.set_schedule("retried", tasks.retried, **BERLIN)
        for times in SPRING, AUTUMN:
            for at, call in zip(times, self.fill("retried", times, parallel=3)):
                attempts = [json.loads(call.logs(attempt=number)) for number in (1, 2)]
                self.assertEqual([*attempts, call.result(60)], [[at, at[:10]]] * 3)
        self.client.retry(call.id)
        self.assertEqual((call.result(60), call.details().attempt), ([at, at[:10]], 3))
        self.assertEqual(tasks.plain.submit().result(60), [None, None])

    def test_an_async_task_that_runs_alone(self):
        tasks.app.set_schedule("awaited", tasks.awaited, **BERLIN)
        self.assertEqual([call.result(60) for call in self.fill("awaited", AUTUMN)], [[at, at[:10]] for at in AUTUMN])

    def test_firings_share_a_process_with_each_other_and_an_undated_call(self):
        meet, plain = tasks.meet.options(runner="sharing"), tasks.plain.options(runner="sharing")
        undated = meet.submit("spring", 4)
        tasks.app.set_schedule("shared", meet, ["spring", 4], **BERLIN)
        calls = [*self.fill("shared", SPRING, parallel=3), undated]
        self.assertEqual([call.result(60) for call in calls], [[at, None] for at in [*SPRING, None]])
        tasks.app.set_schedule("alone", plain, **BERLIN)
        self.assertEqual(self.fill("alone", SPRING[:1])[0].result(60), [SPRING[0], "2025-03-29"])
        self.assertEqual([task.result(60) for task in (meet.submit("later", 1), plain.submit())], [[None, None]] * 2)

    def test_a_backfill_is_repeated_cancelled_and_rerun(self):
        for name, kind in CLIENTS.items():
            with self.subTest(name), kind(self.cluster.endpoints, self.cluster.key) as client:
                client.register_runner(name)
                client.pause_runner(name)
                client.create_schedule(name, {"runner": name, "executor": "echo", "payload": "done"}, **BERLIN)
                self.assertIsNone(client.backfill(name))
                period = name, date(2025, 1, 1), date(2025, 1, 3)
                started = client.start_backfill(*period)
                self.assertEqual((started.from_, started.to, started.total, started.parallel), (*period[1:], 3, 1))
                self.assertEqual((started.has_ended, started.requested_at.tzinfo), (False, timezone.utc))
                self.assertEqual(client.start_backfill(*period, confirm=True).id, started.id)
                self.assertRaises(Conflict, client.start_backfill, *period, parallel=2)
                (first,) = eventually(lambda name=name: self.client.backfill(name).active_runs, "a run is active")
                eventually(lambda first=first: self.client.status(first), "the run exists")
                self.assertEqual(client.cancel_backfill(name).state, "cancelling")
                client.resume_runner(name)
                eventually(lambda name=name: self.client.backfill(name).state == "cancelled", "its last run ends")
                self.assertEqual(client.schedule(name)["backfill"]["completed"], 1)
                for rerun, action in (False, "keep"), (True, "replace"):
                    plan = client.plan_backfill(*period, rerun=rerun)
                    self.assertEqual([one["action"] for one in plan], [action, "run", "run"])
                self.assertRaises(InvalidParams, client.start_backfill, name, "yesterday", "today")

    def test_a_run_of_a_template_keeps_its_offset_and_is_found(self):
        job = {"runner": "dated", "executor": "task", "payload": tasks.plain.job().payload}
        self.client.set_template("report", job=job, params={"TENANT": {}})
        at = datetime(2025, 6, 1, 0, 30, tzinfo=timezone(timedelta(hours=9)))  # In UTC it is still May.
        naive = datetime(2025, 6, 2, 0, 30)
        cases = [(at, at.isoformat()), (naive, naive.astimezone().isoformat()), (AUTUMN[1], AUTUMN[1]), (None, None)]
        for number, (given, text) in enumerate(cases):
            run = self.client.run_template("report", {"TENANT": f"t{number}"}, scheduled_at=given)
            self.assertEqual(tasks.app.get(run).result(60), [text, text and text[:10]])
            found = self.client.template_runs("report", params={"TENANT": f"t{number}"})
            self.assertEqual([(one["id"], one.get("scheduled_at")) for one in found], [(run, text)])
        self.assertEqual(len(self.client.template_runs("report")), len(cases))
