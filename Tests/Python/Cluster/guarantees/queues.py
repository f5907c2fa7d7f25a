"""Features that decide when a job starts."""

import os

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
        # Conditions and lists end the way back to the previous release.
        self.has_branches = self.scene.work.event.title != "Upgrade" or "HERO_OLD_BINARY" not in os.environ
        if self.has_branches:
            self.arrange_branches()

    def arrange_branches(self):
        """Three jobs are decided only after the event, by results from before it."""
        self.complete("condition", payload="false", is_condition=True)
        self.complete("list", payload="echo item", is_list=True)
        self.submit("skipped", after=[self.id("pending")], if_job=self.id("condition"))
        for index in 1, 2:
            source = {"job": self.id("list"), "index": index, "max": 2}
            self.submit(f"member{index}", payload="echo $HERO_ITEM", after=[self.id("pending")], item_from=source)

    def check(self):
        self.call("job.start", job_id=self.id("pending"), now=True)
        self.wait("last")
        if self.has_branches:
            self.check_branches()
        assert self.starts() == ["done", "pending", "last"]

    def check_branches(self):
        for name in "skipped", "member1", "member2":
            self.wait(name)
        assert self.get("member1")["result"] == {"success": "item\n"}
        assert self.get("skipped")["skipped"] and self.get("member2")["unused"]
