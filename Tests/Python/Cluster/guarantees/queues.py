"""Features that decide when a job starts."""

from .feature import CALLER_LIMIT, Feature


class Order(Feature):
    title = "Order and concurrency"
    is_busy = True

    def arrange(self):
        self.hold("first", priority=2)
        for name, priority in ("third", 0), ("second", 1), ("fourth", 0):
            self.submit(name, priority=priority)

    def check(self):
        self.wait("first", "running")
        assert set(self.starts()) == {"first"}
        self.gates.open(self.id("first"))
        self.wait("fourth")
        assert [name for name in self.starts() if name != "first"] == ["second", "third", "fourth"]


class KeyLimit(Feature):
    title = "Limits by key"
    settings, is_busy = {"concurrency": 4}, True
    limit, options = 1, {"limit": {"key": "k", "concurrency": 1}}

    def arrange(self):
        for number in range(self.limit):
            self.hold(number, **self.options)
        self.submit("limited", **self.options)

    def check(self):
        for number in range(self.limit):
            self.wait(number, "running")
        self.complete("later")
        assert self.get("limited")["status"] == "queued"
        self.gates.open(*map(self.id, range(self.limit)))
        self.wait("limited")


class CallerLimit(KeyLimit):
    title = "Limits by caller"
    limit, options = CALLER_LIMIT, {"caller_id": "tenant"}


class RunnerRate(Feature):
    title = "Rates by runner"
    settings, options = {"rate": {"starts": 1, "seconds": 3600}}, {}

    def arrange(self):
        self.complete("first", **self.options)
        self.submit("second", **self.options)

    def check(self):
        assert self.get("second")["status"] == "queued"
        assert self.starts() == ["first"]


class KeyRate(RunnerRate):
    title = "Rates by key"
    settings, options = {}, {"limit": {"key": "k", **RunnerRate.settings}}

    def check(self):
        self.complete("later")
        assert self.get("second")["status"] == "queued"


class Paused(Feature):
    title = "Jobs of a paused runner"

    def arrange(self):
        self.call("runner.pause", name=self.runner)
        self.submit("job")

    def check(self):
        assert self.starts() == []
        self.call("runner.resume", name=self.runner)
        self.wait("job")


class Delays(Feature):
    title = "Delays"

    def arrange(self):
        self.submit("job", run_at="2090-01-01T00:00:00Z")

    def check(self):
        assert self.get("job")["not_before"].startswith("2090-01-01") and self.starts() == []
        self.call("job.start", job_id=self.id("job"), now=True)
        self.wait("job")


class Dependencies(Feature):
    title = "Dependencies"

    def arrange(self):
        self.complete("done")
        self.submit("pending", run_at="2090-01-01T00:00:00Z")
        self.submit("last", after=[self.id("done"), self.id("pending")])

    def check(self):
        self.call("job.start", job_id=self.id("pending"), now=True)
        self.wait("last")
        assert self.starts() == ["done", "pending", "last"]
