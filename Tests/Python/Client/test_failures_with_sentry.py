"""Which failures reach Sentry, and which of them pass the guide's filter."""

import json
import uuid
from unittest import mock

from cluster import eventually
from guide import example
from task_case import TaskCase

from hero_supervisor import Job, JobFailed

APP = """
import asyncio, json, os, signal, time
import sentry_sdk
from hero_supervisor import App, current_task

app = App("unused", patience=60)

class Discard(sentry_sdk.Transport):
    def capture_envelope(self, envelope): ...

def record(event, hint):
    extra = event["extra"]
    with open(extra["job_id"], "a") as file:
        print(json.dumps([extra["cause"], extra["is_final"], bool(only_final(event, hint))]), file=file)

{filter}
sentry_sdk.init(transport=Discard(), before_send=record, auto_enabling_integrations=False, release="test")

@app.task(retry_on=[KeyError])
async def act(what):
    print("started")
    if what == "die":
        os.kill(os.getpid(), signal.SIGKILL)
    if what == "wait":
        await asyncio.Event().wait()
    while what == "resist":
        try:
            time.sleep(600)
        except BaseException: ...
    if current_task().attempt < 3:
        raise KeyError
"""

LEAKY_APP = """
import json, logging, os, traceback
import sentry_sdk
from hero_supervisor import App

app = App("unused", patience=60)

def note(kind, text):
    with open(f"{kind}.{os.getppid()}", "a") as file:
        print(text, file=file)

class Sent(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            note("sentry", json.dumps(event))

class Handler(logging.Handler):
    def emit(self, record):
        note("log", [record.getMessage(), record.exc_info and traceback.format_exception(*record.exc_info)])

logging.basicConfig(handlers=[Handler()])
sentry_sdk.init(transport=Sent(), auto_enabling_integrations=False, release="test")

@app.task
async def connect():
    url = f"db://app:{os.environ['P']}@host"
    logging.warning("connecting to %s", url)
    try:
        raise OSError(111, url)
    except OSError as error:
        raise KeyError("no connection") from error
"""


class SentryTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        function = example("python-failures", "Report to Sentry").partition("sentry_sdk.init")[0]
        (cls.directory / "reported.py").write_text(APP.format(filter=function))

    def submit(self, what, **options):
        payload = json.dumps({"task": "reported.act", "args": [what]})
        return self.client.submit(Job(self.runner, payload, "task", backoff={"seconds": 0}, **options))

    def expect(self, job_id, *events):
        """Each event is its cause, whether it is final, and whether it passes the filter."""
        path = self.directory / job_id
        eventually(lambda: self.client.status(job_id).has_ended, "the call ends", 120)
        eventually(lambda: path.exists() and path.read_text().count("\n") >= len(events), "the events arrive", 120)
        self.assertEqual([tuple(json.loads(line)) for line in path.read_text().splitlines()], list(events))

    def serve(self, *options):
        self.runner = f"r{uuid.uuid4().hex}"
        self.addCleanup(self.start_worker("reported", self.runner, *options).kill)

    def stopped(self, what):
        job_id = self.submit(what)
        eventually(lambda: b"".join(self.client.logs(job_id)), "the call starts")
        self.client.stop(job_id)
        return job_id

    def check_pool(self, *options):
        self.serve(*options)
        self.expect(self.submit("raise"), ("error", True, True))
        self.expect(self.submit("raise", retry_on=["failed"]), *[("error", False, False)] * 2)
        self.expect(self.stopped("wait"), ("stopped", True, False))
        self.client.update_runner(self.runner, retry_on=["signal"], max_attempts=2)
        self.expect(self.submit("die"), ("signal", False, False), ("signal", True, True))

    def test_a_process_for_each_call(self):
        self.check_pool()

    def test_shared_processes(self):
        self.check_pool("--async-concurrency", "4")

    def test_handlers_and_sentry_get_no_secret(self):
        (self.directory / "leaky.py").write_text(LEAKY_APP)
        for runner, options in ("alone", []), ("shared", ["--async-concurrency", "4"]):
            worker = self.start_worker("leaky", runner, *options)
            self.client.set_secret(runner, "db", "hunter2hunter2")
            job = Job(runner, json.dumps({"task": "leaky.connect"}), "task", secret_env={"P": "db"})
            self.assertRaisesRegex(JobFailed, "KeyError", self.client.run, job)
            log, events = ((self.directory / f"{kind}.{worker.pid}").read_text() for kind in ("log", "sentry"))
            self.assertNotIn("hunter2", log + events)
            self.assertRegex(log, r"(?s)connecting to db://app:\*\*\*@host.*ConnectionRefusedError.*\*\*\*.*KeyError")
            (event,) = map(json.loads, events.splitlines())
            cause, error = event["exception"]["values"]
            self.assertEqual((cause["type"], error["type"]), ("ConnectionRefusedError", "KeyError"))
            self.assertEqual(error["stacktrace"]["frames"][-1]["vars"]["url"], "'db://app:***@host'")

    def test_a_worker_key_and_a_task_that_must_be_killed(self):
        key = self.client.create_key("worker", scopes=["worker"])
        with mock.patch.dict(self.environment, HERO_SECRET=key.key):
            self.serve("--stop-grace", "0.1s")
        retried = self.submit("raise", retry_on=[75], env_vars={"HERO_RETRY_ON": "builtins.KeyError"}, max_attempts=2)
        self.expect(retried, ("exit", False, False), ("exit", True, True))
        self.expect(self.stopped("resist"), ("stopped", True, False))
