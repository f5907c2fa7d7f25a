"""The guide's chords and debouncing, and calls that are submitted again."""

import runpy

from guide import example
from task_case import TaskCase

from hero_supervisor import Conflict, InvalidParams, Job, JobFailed

APP = """
from hero_supervisor import App
app = App("flows", patience=60)
@app.task
def reindex(page): ...
"""


class WorkflowTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        path = cls.directory / "flows.py"
        path.write_text(APP + example("python-workflows", "Chords") + example("python-workflows", "Debounce"))
        cls.flows = runpy.run_path(str(path), run_name="flows")
        cls.app, cls.reindex = cls.flows["app"], cls.flows["reindex"]
        cls.connect(cls.app)
        cls.start_worker("flows", "flows")

    def test_a_chord_beyond_the_limit_of_dependencies(self):
        self.client.register_runner("ones")
        self.client.update_runner("ones", concurrency=100)
        jobs = [Job("ones", "1", "echo") for _ in range(2001)]
        self.client.submit_many(jobs)
        calls = [self.app.get(job.id) for job in jobs]
        with self.assertRaisesRegex(InvalidParams, '"Chords" of the guide "Chain and debounce Python tasks"'):
            self.reindex.options(after=calls).submit(1)
        self.assertEqual(self.flows["sum_of"](calls).result(300), 2001)

    def test_a_context_as_a_dependency_gets_a_warning(self):
        for group in self.reindex.map([1]), self.reindex.options(id="named").map([1]):
            with self.assertLogs("hero_supervisor.submission") as logs:
                self.reindex.options(after=group)
                self.reindex.options(after=group.context_id)
            self.assertEqual(["pass the group" in line for line in logs.output], [True])

    def test_debouncing(self):
        for page in "home", "about", "home", "home":
            self.flows["reindex_soon"](page)
        payloads = "".join(job.payload for job in self.client.jobs(runner="flows", fields=["id", "payload"]))
        self.assertEqual((payloads.count("home"), payloads.count("about")), (1, 1))

    def test_a_repeated_call_with_relative_times_is_the_same_call(self):
        both = {"run_at": "1h", "start_before": "2h", "on_final_failure": "flows.total"}
        for number, options in enumerate([{"run_at": "1h"}, {"start_before": "1h"}, both]):
            task = self.reindex.options(id=f"again{number}", **options)
            first = task.submit(7).details()
            task.map([1, 2])
            self.assertEqual(task.submit(7).details().run_at, first.run_at)
            self.assertEqual(task.map([1, 2, 3]).calls[2].details().id, f"again{number}.3")
            self.assertRaises(Conflict, task.submit, 8)
            self.assertRaises(Conflict, task.options(**{next(iter(options)): "90m"}).submit, 7)

    def test_a_repeated_call_stays_expired(self):
        task = self.reindex.options(id="late", start_before="1s", after="absent")
        for _ in range(2):
            self.assertRaisesRegex(JobFailed, "not started in time", task.submit(7).result, 60)
