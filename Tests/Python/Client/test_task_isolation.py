"""What one task leaves in its process does not harm the next."""

from task_case import TaskCase
from untidy_app import app, execute, fan_out, look, open_pool

from hero_supervisor import JobFailed, testing


class IsolationTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.worker = cls.start_worker("untidy_app", "untidy")

    def test_a_process_that_a_task_has_broken_is_replaced(self):
        loop = "asyncio.get_event_loop()"
        for code in f"{loop}.close()", f"{loop}.stop()", "sys.stdout.close()", "os.dup2(os.open('/dev/null', 1), 1)":
            with self.subTest(code):
                culprit, after = execute.submit(code), look.submit()
                self.assertEqual((culprit.result(60), after.result(60)["pools"]), (None, ["hook"]))
                self.assertEqual(after.logs(), "looking\n")
                self.assertIn(f"(job {culprit.id})", self.worker.log())

    def test_subprocesses_that_end_with_the_process_are_named(self):
        start = "import subprocess, multiprocessing.resource_tracker as tracker; tracker.ensure_running()"
        execute.submit(f"{start}; subprocess.Popen(['sleep', '999'])").result(60)
        execute.submit("sys.stdout.close()").result(60)
        look.submit().result(60)
        self.assertIn("killing 1 process that tasks left running (sleep)", self.worker.log())

    def test_the_rest_of_a_failed_gather_is_cancelled_and_pools_continue(self):
        open_pool.submit().result(60)
        before = look.submit().result(60)
        self.assertEqual(before["pools"], ["hook", "lazy"])
        for how in "gather", "caught":
            call, after = fan_out.submit(how), look.submit()
            self.assertEqual((after.result(60), after.logs()), (before, "looking\n"))
            self.assertEqual(call.logs(), f"ended in {call.id}\n")
        execute.submit("asyncio.get_event_loop().close()").result(60)

    def test_other_work_of_a_failed_task_ends_with_its_process(self):
        for how in "create_task", "thread":
            before, call, after = look.submit(), fan_out.submit(how), look.submit()
            self.assertRaisesRegex(JobFailed, "KeyError", call.result, 60)
            self.assertNotEqual(after.result(60)["pid"], before.result(60)["pid"])
            self.assertEqual((after.result(60)["pools"], after.logs()), (["hook"], "looking\n"))

    def test_the_eager_mode_cancels_it_too(self):
        with testing.eager():
            fan_out.submit("gather")
            self.assertEqual(look.submit().result()["resumed"], [])
