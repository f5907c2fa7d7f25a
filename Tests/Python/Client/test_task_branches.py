"""Tasks as lists, as members of computed arrays, and behind conditions."""

import dataclasses
import json

import dated_app as tasks
from task_case import TaskCase

from hero_supervisor import Job, JobFailed


def step(task, *args, **fields):
    return {"executor": "task", "payload": task.job(*args).payload, **fields}


class BranchTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(tasks.app)
        cls.start_worker("dated_app", "dated")
        cls.start_worker("dated_app", "sharing", "-c", "2", "--async-concurrency", "10")

    def fan_out(self, name, values, runner="dated"):
        steps = {
            "list": step(tasks.items, values),
            "each": step(tasks.member, array={"from": "list", "max": 6}),
            "merge": step(tasks.merge, input_from=["each"]),
        }
        self.client.set_template(name, steps=steps, runner=runner)
        return self.client.run_template(name, id=name)

    def test_each_member_gets_its_own_item(self):
        expected = [["1", "two\nlines"], ["2", "7"], ["3", '{"ü":[null]}'], ["4", ""]]
        for runner in "dated", "sharing":
            with self.subTest(runner):
                run = self.fan_out(f"on-{runner}", ["two\nlines", 7, {"ü": [None]}, ""], runner)
                self.client.result(run, wait_seconds=60)
                self.assertEqual(tasks.app.get(f"{run}.merge").result(60), expected)
                second = self.client.get(f"{run}.each.2")
                self.assertEqual((second.attempt, second.item, second.skipped), (2, "7", None))
                self.assertEqual(second.item_from, {"job": f"{run}.list", "index": 2, "max": 6})
                self.assertTrue(self.client.get(f"{run}.list").is_list)

    def test_an_empty_list_skips_the_rest_and_unused_members_are_hidden(self):
        run = self.fan_out("empty", [])
        self.client.result(run, wait_seconds=60)
        for name in "each.1", "each.6", "merge":
            call = tasks.app.get(f"{run}.{name}")
            self.assertEqual((call.result(60), call.details().skipped), (None, True))
        shown = {job.id: job.skipped for job in self.client.jobs(context_id=run) if job.id != run}
        self.assertEqual(shown, {"empty.list": None, "empty.each.1": True, "empty.merge": True})
        every = self.client.jobs(context_id=run, unused=True, fields=["id", "unused"])
        self.assertEqual({job.id for job in every if job.unused}, {f"empty.each.{n}" for n in range(2, 7)})
        pages = [self.client.query(context_id=run, unused=unused) for unused in (False, True)]
        self.assertEqual([page.omits_unused for page in pages], [True, False])

    def test_a_value_that_is_no_list_fails_the_run(self):
        run = self.fan_out("wrong", {"a": 1})
        self.assertRaises(JobFailed, self.client.result, run, wait_seconds=60)
        self.assertRaisesRegex(JobFailed, "is no list", tasks.app.get(f"{run}.each.1").result, 60)

    def test_jobs_take_the_options(self):
        def call(task, *args, **options):
            return dataclasses.replace(task.job(*args), **options)

        self.client.register_runner("local")
        source = {"job": "taken", "index": 1, "max": 1}
        jobs = [
            Job("local", "true", id="yes", is_condition=True),
            Job("local", "false", id="no", is_condition=True),
            call(tasks.items, ["a"], id="taken", if_job="yes", is_list=True),
            call(tasks.items, ["b"], id="left", if_job="no"),
            call(tasks.items, ["c"], id="behind", skip_with=("left",)),
            call(tasks.member, id="one", item_from=source, env_vars={"HERO_INDEX": "1"}),
        ]
        self.client.submit_many(jobs)
        results = [tasks.app.get(job.id).result(60) for job in jobs]
        self.assertEqual(results, [True, False, ["a"], None, None, ["1", "a"]])
        for job in jobs:
            stored = self.client.get(job.id)
            for name in "is_condition", "is_list", "if_job", "skip_with", "item_from":
                self.assertEqual(getattr(stored, name), json.loads(json.dumps(getattr(job, name))))
        self.assertRaisesRegex(TypeError, "have if_job", self.client.create_schedule, "s", jobs[3], cron="@daily")
