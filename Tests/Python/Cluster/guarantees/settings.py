"""Features that describe the cluster rather than a job."""

import itertools
from datetime import datetime

from harness import sql
from live_nodes import wait_for
from logins import Login
from service_probes import wait_for_state

from .feature import ON_OWNER, Feature


class Keys(Feature):
    title = "API keys and revocations"

    def arrange(self):
        owner = self.scene.first
        self.valid, self.revoked = (owner.call("key.create", name=name, scopes=["read"])["key"] for name in "ab")
        owner.call("key.revoke", name="b")

    def check(self):
        assert {key["name"]: key["state"] for key in self.call("key.list")} == {"a": "valid", "b": "revoked"}
        assert self.scene.node.respond("key.current", {}, self.valid)["result"]["name"] == "a"
        assert "error" in self.scene.node.respond("key.current", {}, self.revoked)


class Secrets(Feature):
    title = "Secrets"

    def arrange(self):
        for name in ("kept", "deleted"):
            self.scene.first.call("secret.set", runner=self.runner, name=name, value="x" * 5000)
        self.scene.first.call("secret.delete", runner=self.runner, name="deleted")

    def check(self):
        assert [secret["name"] for secret in self.call("secret.list", runner=self.runner)] == ["kept"]
        self.submit("use", payload="echo $S ${#S}", secret_env={"S": "kept"})
        assert self.call("job.result", job_id=self.id("use"), allow_partial=True) == {"success": "*** 5000\n"}


class StoredWebhooks(Feature):
    title = "Stored webhooks"

    def arrange(self):
        url = f"http://127.0.0.1:{self.scene.work.receiver.server_port}/stored"
        fields = {"url": url, "allow_private": True, "runner": self.runner, "events": ["job.completed"]}
        for name in ("kept", "deleted"):
            self.scene.first.call("webhook.create", name=name, **fields)
        self.scene.first.call("webhook.delete", name="deleted")

    def check(self):
        assert {hook["name"] for hook in self.call("webhook.list") if hook["source"] == "stored"} == {"kept"}
        self.complete("job")
        wait_for("the delivery", lambda: (self.id("job"), 204) in self.scene.work.receiver.requests)


class Logins(Feature):
    title = "Dashboard logins and logouts"

    def arrange(self):
        self.valid, self.ended = Login(self.scene.first), Login(self.scene.first)
        self.ended.end(self.scene.first)

    def check(self):
        assert self.valid.resume(self.scene.node) == self.valid.token
        assert not self.ended.holder(self.scene.node)

    def check_reset(self):
        assert not self.valid.holder(self.scene.node) and not self.ended.holder(self.scene.node)


class Settings(Feature):
    title = "Runners, settings and pauses"
    settings = {"concurrency": 7, "workers": "remote", "max_attempts": 9, "resources": {"cpus": 0.5, "gpus": 1}}

    def arrange(self):
        self.call("runner.pause", name=self.runner)

    def check(self):
        assert self.call("runner.get", name=self.runner).items() >= (self.settings | {"paused": True}).items()


class Defaults(Feature):
    title = "Defaults for new runners"

    def arrange(self):
        # These values do not change the runners that events and other features create.
        self.scene.first.call("runner.set_defaults", workers="local", concurrency=1)

    def check(self):
        assert self.call("runner.defaults") == {"workers": "local", "concurrency": 1}


class Schedules(Feature):
    title = "Schedules and their warning times"
    payload = "echo large #".ljust(15_000, "x")

    def arrange(self):
        job = {"runner": self.runner, "payload": self.payload, "caller_id": self.runner}
        self.scene.first.call("schedule.create", name=self.runner, every_seconds=86400, warn_after_seconds=720, job=job)

    def check(self):
        assert self.call("schedule.get", name=self.runner)["warn_after_seconds"] == 720
        assert self.call("schedule.get", name=self.runner)["job"]["payload"] == self.payload
        job_id = self.call("schedule.trigger", name=self.runner)
        assert self.call("job.result", job_id=job_id) == {"success": "large\n"}


class Templates(Feature):
    title = "Templates and their schedules"

    def arrange(self):
        owner, steps = self.scene.first, {"only": {"payload": "echo $WORD #".ljust(40_000, "x")}}
        for name in ("kept", "deleted"):
            owner.call("template.set", name=name, runner=self.runner, params={"WORD": {}}, steps=steps)
        owner.call("template.delete", name="deleted")
        owner.call("schedule.create", name=self.runner, every_seconds=86400, template="kept", params={"WORD": "large"})

    def check(self):
        assert "deleted" not in [template["name"] for template in self.call("template.list")["templates"]]
        run = self.call("schedule.trigger", name=self.runner)
        assert self.call("job.result", job_id=run) == {"success": ""}
        assert self.call("job.result", job_id=f"{run}.only") == {"success": "large\n"}


class Outcomes(Feature):
    title = "Schedule outcomes"

    def runs(self):
        return self.call("schedule.get", name=self.runner, runs=20)["runs"]

    def arrange(self):
        # The first job waits, so the next firing is skipped: an outcome that only the record holds.
        self.call("runner.pause", name=self.runner)
        job = {"runner": self.runner, "executor": "echo", "payload": "", "caller_id": self.runner}
        self.call("schedule.create", name=self.runner, every_seconds=1, overlap="skip", job=job)
        self.skipped = wait_for("a skip", lambda: [run for run in self.runs() if run["outcome"] == "skipped"])[0]
        self.call("schedule.pause", name=self.runner)

    def check(self):
        assert self.skipped in self.runs()


class Alerts(Feature):
    title = "Pending alerts"

    def arrange(self):
        job = {"runner": self.runner, "executor": "unknown", "payload": "", "caller_id": self.runner}
        self.call("schedule.create", name=self.runner, every_seconds=1, job=job)
        self.alert, _ = wait_for("a failed delivery", lambda: self.scene.work.receiver.alerts)[0]
        # Without the schedule, no node can raise the alert again.
        self.call("schedule.delete", name=self.runner)
        if self.scene.is_shared:
            wait_for("the upload", lambda: sql(self.scene.url, "SELECT 1 FROM hero_records WHERE kind = 34"))

    def check(self):
        self.scene.work.receiver.takes_alerts = True
        wait_for("the delivery", lambda: (self.alert, 204) in self.scene.work.receiver.alerts)


class Applied(Feature):
    title = "Owners of applied files"

    def arrange(self):
        schedule = {"name": self.runner, "every_seconds": 86400, "job": {"runner": self.runner, "payload": "true"}}
        self.file = {"name": "file", "runners": [{"name": self.runner, "concurrency": 3}], "schedules": [schedule]}
        assert len(self.scene.first.call("config.apply", **self.file)["changes"]) == 2

    def check(self):
        # Without their owner, both would be adopted.
        assert self.call("config.apply", **self.file, dry_run=True)["changes"] == []


class Firings(Feature):
    title = "One job for each firing"

    def arrange(self):
        job = {"runner": self.runner, "executor": "echo", "payload": "", "caller_id": self.runner}
        self.call("schedule.create", name=self.runner, every_seconds=1, catch_up="all", job=job)
        self.stored = wait_for("a firing", lambda: self.ids(status="completed"))

    def ids(self, **filters):
        page = self.call("jobs.query", runner=self.runner, fields=["status"], limit=1000, **filters)
        return sorted(job["id"] for job in page["jobs"])

    def wait_for_more(self):
        before = set(self.ids())
        wait_for("two more firings", lambda: len(set(self.ids(status="completed")) - before) >= 2)

    def check(self):
        def steps():
            times = [datetime.fromisoformat(job_id.partition("@")[2]) for job_id in self.ids()]
            return {(later - earlier).total_seconds() for earlier, later in itertools.pairwise(times)}

        wait_for(self.ids, lambda: steps() == {1})
        assert self.ids()[0] == self.stored[0]
        for job_id in self.ids(status="completed"):
            events = [event["event"] for event in self.call("job.history", job_id=job_id)]
            assert events.count("job.completed") == 1, (job_id, events)


class Overlap(Feature):
    title = "Schedule overlap"
    settings, is_busy, may_overlap = {"concurrency": 4}, True, False

    def arrange(self):
        run, clash = (self.job(name, held=name == "run")["payload"] for name in ("run", "clash"))
        payload = f"exec 9>{self.scene.work.overlap_lock}; flock -n 9 || {{ {clash}; }}; {run}"
        job = {"runner": self.runner, "payload": payload, "caller_id": self.runner}
        self.call("schedule.create", name=self.runner, every_seconds=1, overlap="skip", job=job)
        self.gates.wait_for_start(self.id("run"))

    def check(self):
        before = len(self.starts())
        assert before == 1 or ON_OWNER in self.scene.work.reruns or self.may_overlap
        self.gates.open(self.id("run"))
        self.gates.wait_for_start(self.id("run"), before + 1)
        self.call("schedule.delete", name=self.runner)

    def check_overlapping(self):
        self.may_overlap = True
        self.check()

    def check_starts(self):
        assert "clash" not in self.starts() or self.may_overlap


class Services(Feature):
    title = "Services"

    def arrange(self):
        for name, nodes in (("one", "one"), ("all", "all"), ("stopped", "all")):
            self.call("service.create", name=name, runner=self.runner, nodes=nodes, payload="sleep 9999")
        self.call("service.stop", name="stopped")
        self.call("register_runner", name="further", queue="further")
        self.call("service.update", name="stopped", worker=True, worker_runners=["further"])
        for name in ("one", "all"):
            wait_for_state(self.scene.node, name)

    def check(self):
        assert len(wait_for_state(self.scene.node, "one")["copies"]) == 1
        places = {copy["node"] for copy in wait_for_state(self.scene.node, "all")["copies"]}
        assert places | {"n1"} == {node.name for node in self.scene.cluster.running} | {"n1"}
        assert wait_for_state(self.scene.node, "stopped", "stopped", nodes=[])["worker_runners"] == ["further"]


class Pins(Feature):
    title = "Pinned services"
    fields = {"node": "n1", "stop_target": "main", "healthy_after": 2}

    def arrange(self):
        self.log = self.gates.path / "pinned.starts"
        payload = f"echo $HERO_NODE >>{self.log}; exec sleep 9999"
        self.call("service.create", name="pinned", runner=self.runner, payload=payload, **self.fields)
        wait_for_state(self.scene.node, "pinned")
        wait_for("its start", self.log.exists)

    def check(self):
        is_up = any(node.name == "n1" for node in self.scene.cluster.running)
        runs = is_up and not self.call("node.status", node="n1")["draining"]
        service = wait_for_state(self.scene.node, "pinned", *(("running", ["n1"]) if runs else ("waiting",)))
        assert self.fields.items() <= service.items()
        assert set(self.log.read_text().split()) == {"n1"}
