"""What programs written for earlier releases rely on."""

import dataclasses
import json

from cluster import eventually
from hooked_app import app, execute, switch
from task_case import TaskCase

from hero_supervisor import App, InvalidParams, Job

SET_UP_ONCE = """
import decimal, os
if "once" not in events:
    events.append("once")
    os.environ["LAZY"] = "set"; os.umask(0o027); decimal.getcontext().prec = 5; tenant.set("kept")
returned = [os.environ.get("LAZY"), os.umask(0o027) == 0o027, decimal.getcontext().prec, tenant.get()]
returned.append(os.environ.get("OF_JOB"))
"""
AT_EXIT = """
import atexit
from hooked_app import switch
atexit.register(switch.options(id="exit", run_at="1h").map("abc").stop)
"""
VALUES = {
    "run_at": ["2031-05-01T10:00:00+0100", "2031-05-01T09:00Z", "2031-5-1 9:00 UTC", "2031-05-01t10:00:00.5+01"],
    "env_vars": [[("A", "b")], ()],
    "retry_on": [["75", 3.0, "failed"], {"signal"}],
    "backoff": [{"seconds": text} for text in ("1H 30min", ".5s", "5.", "1e2", "+3", "1wk", "2 Min")],
    "unique": [{"key": "k", "while": ("completed",), "for": None}],
    "args": [""],
    "secret_env": [[]],
    "input_from": [()],
    "created_at": [0],
}


class CompatibilityTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.add_runner("hooked")

    def test_a_group_can_be_stopped_at_exit(self):
        self.assertEqual(self.python("-c", AT_EXIT), "")
        self.assertEqual([self.client.status(f"exit.{n}").status for n in (1, 2, 3)], ["failed"] * 3)

    def test_options_mean_what_they_mean_to_a_node(self):
        def stored(job):
            return self.client.call("job.get", [self.client.create(job)])

        for name, values in VALUES.items():
            for value in values:
                with self.subTest(name=name, value=value):
                    job = switch.options(**{name: value}).job("a")
                    direct = Job("hooked", job.payload, "task", **{name: value})
                    if name != "created_at":
                        self.assertEqual(stored(job).get(name), stored(direct).get(name))
        for text in "1M", "1h30", "1m 1h", "0x10":
            self.assertRaises(ValueError, switch.options, backoff={"seconds": text})
            job = dataclasses.replace(switch.job("a"), backoff={"seconds": text})
            self.assertRaises(InvalidParams, self.client.create, job)

    def test_a_relative_socket_is_found_after_the_app_changed_its_directory(self):
        data = self.cluster.nodes[0].directory
        (self.directory / "here").symlink_to(data)
        for name, path in ("moved", f"{data.name}/api.sock"), ("stayed", "here/api.sock"):
            source = f"import os\nfrom hooked_app import app\nos.chdir({str(data.parent)!r})\n"
            (self.directory / f"{name}.py").write_text(f"{source}app.client_options['endpoint'] = 'unix:{path}'")
            self.start_worker(name, name)
            self.assertEqual(switch.options(runner=name).submit("a").result(60), "none")

    def test_undone_changes_are_logged_once(self):
        worker = self.start_worker("hooked_app", "undo")
        results = execute.options(runner="undo", env_vars={"OF_JOB": "1"}).map([SET_UP_ONCE] * 3).result(60)
        self.assertEqual(results[1], [None, False, 28, "none", "1"])
        (line,) = eventually(lambda: [line for line in worker.log().splitlines() if "undone" in line], "it is logged")
        self.assertRegex(line, "changed the variable LAZY, the umask, the decimal.*on_process_start.*--keep-process")

    def test_changes_can_be_kept(self):
        worker, task = self.start_worker("hooked_app", "keep", "--keep-process-state"), execute.options(runner="keep")
        task.options(env_vars={"OF_JOB": "1"}).submit(SET_UP_ONCE).result(60)
        self.assertEqual(task.submit(SET_UP_ONCE).result(60), ["set", True, 5, "kept", None])
        self.assertNotIn("undone", worker.log())

    def test_a_function_can_be_defined_again(self):
        own = App("a")

        def define(factor):
            @own.task(name="scale")
            def scale(value):
                return factor * value

            return scale

        first, same = define([2]), define([2])
        self.assertEqual(first.job(1).payload, same.job(1).payload)
        self.assertEqual(json.loads(define([3]).job(1).payload)["task"], "scale")
        self.assertRaisesRegex(ValueError, "since been registered", same.job, 1)
