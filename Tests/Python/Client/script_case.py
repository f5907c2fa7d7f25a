"""Workers for an application that is given as text."""

import json
import uuid

from task_case import TaskCase

from hero_supervisor import Job

SECRETS = {"a": "first-secret-a", "b": "other-secret-b"}
SHARING = "--async-concurrency", "4"


class ScriptCase(TaskCase):
    #: The module `script`, after the line that creates `app`.
    source = ""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        header = "from hero_supervisor import App\napp = App('unused', patience=60)\n"
        (cls.directory / "script.py").write_text(header + cls.source)

    def serve(self, *options, command=("-m", "hero_supervisor", "worker", "script")):
        self.runner = f"r{uuid.uuid4().hex}"
        self.add_runner(self.runner)
        for name, value in SECRETS.items():
            self.client.set_secret(self.runner, name, value)
        self.worker = self.start(*command, "--runner", self.runner, "-c", "1", "--stop-grace", "1m", *options)
        self.addCleanup(self.worker.kill)

    def job(self, name, *args, **options):
        return Job(self.runner, json.dumps({"task": f"script.{name}", "args": args}), "task", **options)

    def result(self, job):
        return json.loads(self.client.run(job, wait_seconds=120))

    def logs(self, job, stream="stdout"):
        return b"".join(self.client.logs(job.id, stream=stream)).decode()
