"""Features of a job's identity, attempts and outcome."""

import base64
import hashlib
import os

from live_nodes import wait_for

from .feature import ON_OWNER, ON_PEERS, Feature


class Exclusive(Feature):
    def refusal(self, name, **options):
        """Returns the code with which a submission is refused, or None."""
        [outcome] = self.call("jobs.submit", jobs=[self.job(name, **options)])
        return outcome.get("error", {}).get("code")

    def check_unavailable(self, name, **options):
        """A name that the missing node may hold is refused, and a new one is not."""
        response = self.scene.node.respond("jobs.submit", {"jobs": [self.job(name, **options)]})
        [outcome] = response.get("result", [response])
        assert outcome.get("error", {}).get("code") == -32005, response
        assert self.refusal("new") is None


class Ids(Exclusive):
    title = "An id names one job"

    def arrange(self):
        self.complete("job")

    def check(self):
        assert self.call("job.run", job=self.job("job")) == {"success": f"{self.id('job')}\n"}
        assert self.refusal("job", payload="true") == -32004

    def check_waiting(self):
        super().check_waiting()
        self.check_unavailable("job")


class Unique(Exclusive):
    title = "Unique keys"
    is_busy = True

    def arrange(self):
        self.hold("first", unique={"key": "k"})

    def check(self):
        self.wait("first", "running")
        assert self.refusal("second", unique={"key": "k"}) == -32004
        self.gates.open(self.id("first"))
        self.wait("first")
        self.complete("later", unique={"key": "k"})

    def check_waiting(self):
        super().check_waiting()
        self.check_unavailable("second", unique={"key": "k"})


class Needs(Feature):
    title = "A job's resources, labels and directory"
    settings = {"workers": "cluster", "max_resources": {"memory": 1 << 30}}
    needs = {"resources": {"memory": 1 << 28}, "require": ["!spot"], "directory": "/usr"}

    def arrange(self):
        self.call("runner.pause", name=self.runner)
        self.submit("nowhere", require=["spot"])
        self.submit("job", payload="echo $HERO_MEMORY $PWD", **self.needs)

    def check(self):
        assert self.call("runner.get", name=self.runner).items() >= self.settings.items()
        self.call("runner.resume", name=self.runner)
        self.wait("job")
        assert self.get("job").items() >= (self.needs | {"result": {"success": f"{1 << 28} /usr\n"}}).items()
        assert self.get("nowhere")["status"] == "queued"
        self.call("job.stop", job_id=self.id("nowhere"))


class Atomic(Feature):
    title = "Atomic submissions"

    def arrange(self):
        jobs = [self.job(number) for number in range(3)]
        self.stored = [outcome["id"] for outcome in self.call("jobs.submit", jobs=jobs, atomic=True, start=False)]

    def check(self):
        clashing = [self.job("new"), self.job(0, payload="true")]
        outcomes = self.call("jobs.submit", jobs=clashing, atomic=True)
        assert outcomes[1]["error"]["code"] == -32004
        assert sorted(job["id"] for job in self.call("jobs.query", runner=self.runner)["jobs"]) == self.stored


class Retries(Feature):
    title = "Retries"

    def arrange(self):
        backoff = {"kind": "constant", "seconds": 3600}
        self.submit("job", payload="echo tried; exit 3", max_attempts=2, retry_on=["failed"], backoff=backoff)
        self.due = wait_for("the backoff", lambda: self.get("job").get("not_before"))
        self.submit("longer", payload="false", timeout=600)
        self.wait("longer", "failed")
        self.call("job.retry", job_id=self.id("longer"), timeout=900)
        self.wait("longer", "failed")

    def check(self):
        assert self.get("longer")["timeout"] == 900
        assert "error" not in self.call("jobs.submit", jobs=[self.job("longer", payload="false", timeout=600)])[0]
        assert self.get("job")["not_before"] == self.due
        self.call("job.start", job_id=self.id("job"), now=True)
        self.wait("job", "failed")
        assert [attempt["outcome"] for attempt in self.get("job")["attempts"]] == ["failed", "failed"]
        assert self.call("job.logs", job_id=self.id("job"), attempt=1)["data"] == "tried\n"


class LargeLogs(Feature):
    title = "Large logs and resource usage"

    def arrange(self):
        self.complete("job", payload="seq -f %0999.0f 1100 >&2")
        [self.attempt] = self.get("job")["attempts"]

    def check(self):
        end = self.call("job.logs", job_id=self.id("job"), stream="stderr", tail=1)
        assert (int(end["data"]), end["offset"], end["dropped"]) == (1100, 1_100_000, 0)
        assert self.get("job")["attempts"] == [self.attempt] and self.attempt["peak_memory_bytes"] > 0


class LineTimes(Feature):
    title = "Times of log lines"
    settings = {"workers": "remote", "lease_seconds": 600}

    def times(self):
        return self.call("job.logs", job_id=self.id("job"), times=True)["times"]

    def arrange(self):
        self.submit("job")
        [work] = wait_for("the job", lambda: self.call("work.fetch", runner=self.runner, worker="w"))
        self.call("work.finish", lease=work["lease"], success="a\nb\n", output_times=[[5000, 2, 0]])
        self.before = self.times()

    def check(self):
        assert self.times() == self.before and [each["index"] for each in self.before] == [0, 2]


class Leases(Feature):
    title = "Worker leases"
    settings, is_busy = {"workers": "remote", "lease_seconds": 600}, True

    def fetch(self):
        return self.call("work.fetch", runner=self.runner, worker="w", executors=["shell"], wait_seconds=1)

    def arrange(self):
        self.submit("job")
        self.lease = wait_for("a lease", self.fetch)[0]["lease"]

    def check(self):
        assert len(self.get("job")["attempts"]) == 1
        self.finish()

    def finish(self):
        assert self.call("work.renew", leases=[self.lease])[0]["state"] == "active"
        self.call("work.finish", lease=self.lease, success="done")
        assert self.call("job.result", job_id=self.id("job")) == {"success": "done"}

    def check_reset(self):
        assert self.call("work.renew", leases=[self.lease])[0]["state"] == "lost"
        self.lease = wait_for("a new lease", self.fetch)[0]["lease"]
        self.finish()


class ShortJobs(Feature):
    """A worker holds a window during the event, in the runner's only slot."""

    title = "A backlog of short jobs"
    settings, is_busy = Leases.settings, True

    def exchange(self, completed, released=()):
        reports = [{"lease": work["lease"], "success": "done", "seconds": 0.0001} for work in completed]
        reports += [{"lease": work["lease"], "released": True} for work in released]
        request = {"runner": self.runner, "worker": "w", "executors": ["shell"], "window": 4}
        result = self.call("work.exchange", reports=reports, next=request)
        assert result["refused"] == []
        self.completed += [work["job"]["id"] for work in completed]
        return result["jobs"]

    def submit_up_to(self, count):
        jobs = [self.job(number) for number in range(len(self.stored), count)]
        self.stored += [outcome["id"] for outcome in self.call("jobs.submit", jobs=jobs)] if jobs else []

    def arrange(self):
        self.completed, self.window = [], []

        def holds_a_window():
            if len(self.stored) < len(self.completed) + 12:
                self.submit_up_to(len(self.completed) + 30)
            self.window = self.exchange(self.window)
            return len(self.window) == 4

        wait_for("a window", lambda: any(holds_a_window() for _ in range(10)))

    def states(self):
        return {each["state"] for each in self.call("work.renew", leases=[work["lease"] for work in self.window])}

    def check(self):
        assert self.states() == {"active"} and self.exchange([]) == []
        self.drain(self.exchange(self.window[:2], self.window[2:]))
        assert [self.get(number)["attempt"] for number in range(len(self.stored))] == [1] * len(self.stored)

    def check_reset(self):
        assert self.states() == {"lost"}
        self.drain([])

    def drain(self, window):
        while len(self.completed) < len(self.stored):
            window = self.exchange(window or wait_for("a lease", lambda: self.exchange([])))
        assert self.completed == self.stored


class Running(Feature):
    title = ON_OWNER
    is_busy = True

    def arrange(self):
        self.hold(0)

    def check(self):
        self.gates.open(*self.stored)
        for number in range(len(self.stored)):
            self.wait(number)
            assert [attempt["outcome"] for attempt in self.get(number)["attempts"]].count("completed") == 1


class Peers(Running):
    title = ON_PEERS
    settings = {"workers": "cluster"}

    def arrange(self):
        self.scene.first.call("runner.update", name=self.runner, lease_seconds=self.scene.job_lease)
        # The owner may fill its own slots first.
        for number in range(os.cpu_count() + 1):
            self.hold(number)
            if ON_PEERS in self.held.values():
                return
        raise AssertionError("no job ran on a peer")


class Finished(Feature):
    """A job on a worker exits during an outage, or else before the event."""

    title = "A finished job does not run again"
    settings = {"workers": "remote"}

    def arrange(self):
        scene, self.exited = self.scene, self.gates.path / self.id("exited")
        scene.first.call("runner.update", name=self.runner, lease_seconds=scene.job_lease)
        scene.cluster.start_worker("worker", self.runner)
        payload = self.job("job", held=True)["payload"] + f"; printf data >a; touch {self.exited}"
        self.submit("job", payload=payload, artifacts=["a"])
        self.gates.wait_for_start(self.id("job"))

    def end(self):
        self.gates.open(self.id("job"))
        wait_for("the job to exit", self.exited.exists)

    def check(self):
        self.wait("job")
        assert [attempt["outcome"] for attempt in self.get("job")["attempts"]] == ["completed"]
        assert self.call("job.logs", job_id=self.id("job"))["data"] == f"{self.id('job')}\n"
        [file] = self.call("job.artifacts", job_id=self.id("job"))["files"]
        assert file["chunks"] == [hashlib.sha256(b"data").hexdigest()]


class History(Feature):
    title = "Results, logs and history"

    def read(self):
        job_id = self.id("job")
        logs = [self.call("job.logs", job_id=job_id, stream=stream)["data"] for stream in ("stdout", "stderr")]
        events = [event for event in self.call("job.history", job_id=job_id) if event["event"] != "job.moved"]
        return logs, self.call("job.result", job_id=job_id), events, self.get("job")["attempts"]

    def arrange(self):
        self.complete("job", payload="echo out; echo err >&2")
        self.before = self.read()
        assert self.before[0] == ["out\n", "err\n"]

    def check(self):
        assert self.read() == self.before


class Cursors(Feature):
    title = "Event cursors"

    def arrange(self):
        self.filter = {"runner": self.runner, "kinds": ["job.completed"]}
        self.complete("seen")
        self.cursor = self.call("events.list", **self.filter)["cursor"]
        self.complete("unseen")

    def check(self):
        self.complete("later")
        page = self.call("events.list", after=self.cursor, **self.filter)
        assert sorted(event["job"] for event in page["events"]) == [self.id("later"), self.id("unseen")]
        assert page["gaps"] == []

    def check_waiting(self):
        assert self.call("events.list", after=self.cursor, **self.filter)["gaps"] == ["n1"]

    def check_reset(self):
        response = self.scene.node.respond("events.list", {"after": self.cursor, **self.filter})
        if "error" in response:
            assert response["error"]["code"] == -32003
        else:
            assert "n1" in response["result"]["gaps"], response


class Webhooks(Feature):
    title = "Pending webhooks"

    def arrange(self):
        self.complete("job")
        wait_for("a failed delivery", lambda: (self.id("job"), 500) in self.scene.work.receiver.requests)

    def check(self):
        self.scene.work.receiver.is_up = True
        wait_for("the delivery", lambda: (self.id("job"), 204) in self.scene.work.receiver.requests)


class Files(Feature):
    title = "Arguments, inputs and artifacts"

    def arrange(self):
        self.complete("first", payload="printf output; printf artifact >a", artifacts=["a"])
        self.call("files.put", runner=self.runner, chunks=[base64.b64encode(b"input").decode()])
        entry = {"path": "i", "size": 5, "chunks": [hashlib.sha256(b"input").hexdigest()]}
        files = self.call("files.commit", runner=self.runner, files=[entry])["id"]
        self.call("runner.pause", name=self.runner)
        fields = {"inputs": files, "stdin": files, "input_from": {"f": self.id("first")}}
        self.submit("second", payload='paste "$@"', args=["-", "i", "f/stdout", "f/artifacts/a"], **fields)

    def check(self):
        self.call("runner.resume", name=self.runner)
        self.wait("second")
        assert self.get("second")["result"] == {"success": "input\tinput\toutput\tartifact\n"}


class Rules(Feature):
    title = "Steps with strict, always and allow_failure"

    def arrange(self):
        later = {"run_at": "2100-01-01T00:00:00Z"}
        self.submit("check", payload="false | true", strict=True, allow_failure=True, **later)
        self.submit("work", **later)
        self.submit("last", payload="echo $HERO_RUN_STATUS", always=True, after=[self.id("check"), self.id("work")])

    def check(self):
        self.call("job.start", job_id=self.id("check"), now=True)
        self.wait("check")
        cause = "line 1: `false | true` failed with status 1 | 0; if that is expected, add `|| true`"
        assert self.get("check")["allowed_failure"] == f"exit status 1: {cause}"
        self.call("job.stop", job_id=self.id("work"))
        self.wait("last")
        assert self.get("last")["result"] == {"success": "stopped\n"}


class Runs(Feature):
    title = "Runs of templates"

    def start(self):
        return self.call("template.run", name=self.runner, id=self.id("run"), caller_id=self.runner)

    def arrange(self):
        retry = {"max_attempts": 2, "retry_on": ["failed"], "backoff": {"seconds": 9999, "max_seconds": 9999}}
        steps = {
            "bad": {"payload": self.job("bad")["payload"] + "; false"},
            "slow": {"payload": f"test -e {self.gates.path}/{self.id('slow')}.open", **retry},
        }
        self.call("template.set", name=self.runner, runner=self.runner, steps=steps)
        self.stored = [self.start()["id"]]
        self.wait("run.bad", "failed")
        wait_for("the backoff", lambda: "not_before" in self.get("run.slow"))

    def check(self):
        self.start()
        assert self.get("run")["status"] == "queued"
        self.gates.open(self.id("slow"))
        self.call("job.start", job_id=self.id("run.slow"), now=True)
        self.wait("run", "failed")
        assert self.get("run")["result"] == {"error": f"step {self.id('run.bad')} did not complete"}
        assert self.get("run.slow")["run"] == {"template": self.runner, "id": self.id("run"), "role": "step"}
