"""`schedule backfill` runs each firing of a period once. Its calls enter at a node that does not own the runner."""

import itertools
import json
import signal
import time
from datetime import UTC, datetime, timedelta

import ledger
import pytest
import test_alerts
from harness import SAFE_LEASE, SHORTEST_DELAYS, Cluster, error_code, members, problems, settled, with_lease
from live_nodes import BINARY, KEY, PATIENCE, STORES, Sandbox, wait_for

inbox = test_alerts.inbox
REFUSED, NOT_FOUND, WRONG_STATE, CONFLICT, INVALID = -32001, -32002, -32003, -32004, -32602
NUMBERS = itertools.count()
ECHO = {"runner": "r", "executor": "echo", "payload": "done"}


def date(day):
    return f"2024-05-{day:02}"


def period(first, last):
    return {"from": date(first), "to": date(last)}


def every_second_for_a_minute():
    """A cron expression that fires from now on for at least a minute, and few enough times a day for a backfill."""
    times = [datetime.now(UTC) + timedelta(minutes=minutes) for minutes in (0, 1)]
    return f"* {times[0].minute},{times[1].minute} {times[0].hour},{times[1].hour} * * *"


class Nightly:
    """A paused schedule whose runs write a ledger. Its methods take days of May 2024."""

    def __init__(self, node, has_steps=False, cron="30 2 * * *", **settings):
        self.node, self.name, self.has_steps = node, f"nightly-{next(NUMBERS)}", has_steps
        self.path = node.sandbox.path / self.name
        self.path.mkdir()
        ledger.install(self.path)
        settled(node, "schedule.create", name=self.name, cron=cron, **self.definition("first"), **settings)
        self.call("pause")

    def definition(self, output):
        wait = "while [ -e hold-$HERO_DATE ]; do sleep 0.1; done"
        script = {"payload": f"cd {self.path}; ./record start; {wait}; ./record end; [ ! -e fail-$HERO_DATE ]"}
        script["payload"] += f" && echo {output}"
        if not self.has_steps:
            return {"job": script | {"runner": "r"}}
        steps = {"prepare": {"executor": "echo", "payload": output}, "load": script | {"after": "prepare"}}
        self.node.call("template.set", name=self.name, runner="r", steps=steps)
        return {"template": self.name}

    def call(self, verb, **params):
        return settled(self.node, f"schedule.{verb}", name=self.name, **params)

    def id(self, day):
        return f"{self.name}@{date(day)}T02:30:00Z"

    def mark(self, word, *days):
        for day in days:
            (self.path / f"{word}-{date(day)}").touch()

    def clear(self, word):
        for file in self.path.glob(f"{word}-*"):
            file.unlink()

    def arguments(self, first, last, *options):
        return ["schedule", "backfill", self.name, "--from", date(first), "--to", date(last), *options]

    def run(self, first, last, *options, check=True):
        return self.node.cli(*self.arguments(first, last, *options), check=check)

    def follow(self, first, last, *options):
        """Starts the command in the background."""
        command = [BINARY, *self.arguments(first, last, *options)]
        return self.node.sandbox.spawn(self.name, command, HERO_ENDPOINTS=self.node.address, HERO_SECRET=KEY)

    def printed(self):
        return (self.node.sandbox.path / f"{self.name}.log").read_text()

    def plan(self, first, last, *options):
        return [each["action"] for each in json.loads(self.run(first, last, "--dry-run", "--json", *options).stdout)]

    @property
    def backfill(self):
        return self.call("get")["backfill"]

    def ends_as(self, state):
        """Returns the numbers of completed, failed and kept runs."""
        wait_for(lambda: f"the end of {self.backfill}", lambda: self.backfill["state"] not in ("running", "cancelling"))
        backfill = self.backfill
        assert (backfill["state"], backfill["active_runs"], backfill["waiting"]) == (state, [], None)
        return backfill["completed"], backfill["failed"], backfill["kept"]

    def runs(self, word="start"):
        return [entry.job.removesuffix(".load") for entry in ledger.entries(self.path) if entry.word == word]

    def days(self, word="start"):
        return [datetime.fromisoformat(run.partition("@")[2]).day for run in self.runs(word)]

    def wait_for_starts(self, count):
        wait_for(lambda: f"{count} starts, not {self.runs()}", lambda: len(self.runs()) >= count)

    def most_at_once(self):
        return max(itertools.accumulate(1 if entry.word == "start" else -1 for entry in ledger.entries(self.path)))

    def output(self, day):
        return self.node.call("job.result", job_id=self.id(day) + (".load" if self.has_steps else "")).get("success")

    def problems(self):
        return [each for each in problems(self.node, "backfill_failing") if each["subject"] == self.name]


def start(sandbox, store, size, **config):
    """The last node owns the runner, and runs its jobs."""
    cluster = Cluster(sandbox, store, size, config, SHORTEST_DELAYS)
    cluster.runner("r", cluster.nodes[-1], concurrency=16, workers="local")
    return cluster


@pytest.fixture(scope="module", params=STORES)
def node(request, new_store):
    with Sandbox() as sandbox:
        yield start(sandbox, new_store(request.param), 2).nodes[0]


@pytest.fixture(params=["script", "steps"])
def nightly(request, node):
    return Nightly(node, has_steps=request.param == "steps")


def test_each_firing_runs_once_and_as_many_at_a_time_as_stated(nightly):
    nightly.mark("hold", 1, 2, 3)
    command = nightly.follow(1, 8, "--parallel", "3")
    nightly.wait_for_starts(3)
    active = [nightly.id(day) for day in (1, 2, 3)]
    wait_for("the active runs", lambda: nightly.backfill["active_runs"] == active)
    # The other days pass the two that are still held.
    (nightly.path / f"hold-{date(2)}").unlink()
    nightly.wait_for_starts(8)
    nightly.clear("hold")
    assert command.wait(PATIENCE) == 0
    assert nightly.printed() == "backfill 2024-05-01 to 2024-05-08 completed: 8 completed of 8\n"
    assert sorted(nightly.days()) == sorted(nightly.days("end")) == list(range(1, 9))
    assert nightly.most_at_once() == 3
    assert nightly.node.call("job.get", job_id=nightly.id(8))["caller_id"] == f"schedule:{nightly.name}"


def test_one_at_a_time_is_the_default_and_keeps_the_order(node):
    nightly = Nightly(node, overlap="allow", jitter_seconds=86400)
    nightly.run(1, 5)
    assert (nightly.days(), nightly.most_at_once()) == ([1, 2, 3, 4, 5], 1)


def test_completed_runs_are_kept_and_failed_ones_get_the_current_definition(nightly):
    assert nightly.plan(1, 3) == ["run"] * 3 and nightly.backfill is None
    nightly.mark("fail", 2)
    failed = nightly.run(1, 3, check=False)
    assert failed.returncode == 1 and "1 of 3 runs failed" in failed.stderr and nightly.id(2) in failed.stderr
    assert (nightly.ends_as("failed"), nightly.backfill["failed_runs"]) == ((2, 1, 0), [nightly.id(2)])

    nightly.clear("fail")
    nightly.call("update", **nightly.definition("second"))
    assert nightly.plan(1, 4) == ["keep", "replace", "keep", "run"]
    assert nightly.plan(1, 4, "--rerun") == ["replace"] * 3 + ["run"]
    assert nightly.run(1, 4).stdout.endswith("completed: 2 completed, 2 kept of 4\n")
    assert [nightly.output(day) for day in (1, 2, 3, 4)] == ["first\n", "second\n"] * 2

    nightly.run(1, 2, "--rerun")
    assert (nightly.output(1), nightly.days()) == ("second\n", [1, 2, 3, 2, 4, 1, 2])


def test_it_outlives_its_command_and_a_repeat_attaches(node):
    nightly = Nightly(node)
    nightly.mark("hold", 1, 3)
    killed = nightly.follow(1, 4)
    nightly.wait_for_starts(1)
    killed.kill()
    killed.wait()
    (nightly.path / f"hold-{date(1)}").unlink()
    nightly.wait_for_starts(3)
    assert nightly.plan(1, 4) == ["keep", "keep", "wait", "run"]

    first = nightly.backfill["id"]
    repeat = nightly.call("backfill", **period(1, 4))
    assert (repeat["attached"], repeat["backfill"]["id"]) == (True, first)
    for other in period(1, 5), period(1, 4) | {"parallel": 2}, period(1, 4) | {"rerun": True}:
        for member in node.others:
            assert error_code(member, "schedule.backfill", name=nightly.name, **other) == CONFLICT
    assert "unfinished backfill (2024-05-01 to 2024-05-04, 1 at a time)" in nightly.run(2, 4, check=False).stderr

    command = nightly.follow(1, 4)
    wait_for("the command", lambda: "following the backfill" in nightly.printed())
    nightly.clear("hold")
    assert command.wait(PATIENCE) == 0
    assert (nightly.days(), nightly.backfill["id"]) == ([1, 2, 3, 4], first)


def test_ctrl_c_only_stops_following(node):
    nightly = Nightly(node)
    nightly.mark("fail", 1)
    nightly.mark("hold", 2)
    command = nightly.follow(1, 3)
    wait_for("the command's report", lambda: f"run {nightly.id(1)} failed" in nightly.printed())
    command.send_signal(signal.SIGINT)
    assert command.wait(PATIENCE) == 130 and "the backfill continues" in nightly.printed()
    nightly.clear("hold")
    assert nightly.ends_as("failed") == (2, 1, 0)


def test_a_cancelled_backfill_lets_its_runs_end_and_starts_no_more(node):
    nightly = Nightly(node)
    assert error_code(node, "schedule.backfill", name=nightly.name, cancel=True) == WRONG_STATE
    nightly.mark("hold", 1, 2)
    command = nightly.follow(1, 4, "--parallel", "2")
    nightly.wait_for_starts(2)
    assert "cancelling" in node.cli("schedule", "backfill", nightly.name, "--cancel").stdout
    assert error_code(node, "schedule.backfill", name=nightly.name, parallel=2, **period(1, 4)) == CONFLICT
    nightly.clear("hold")
    assert command.wait(PATIENCE) == 1 and "the backfill was cancelled" in nightly.printed()
    assert (nightly.ends_as("cancelled"), sorted(nightly.days())) == ((2, 0, 0), [1, 2])
    nightly.run(1, 4)
    assert (nightly.ends_as("completed"), nightly.days()[2:]) == ((2, 0, 2), [3, 4])


def test_a_stopped_run_counts_as_failed_and_a_retry_in_flight_is_awaited(nightly):
    nightly.mark("hold", 1)
    nightly.call("backfill", **period(1, 2))
    nightly.wait_for_starts(1)
    nightly.node.call("job.stop", job_id=nightly.id(1))
    assert nightly.ends_as("failed") == (1, 1, 0)
    nightly.node.call("job.retry", job_id=nightly.id(1))
    nightly.wait_for_starts(3)
    nightly.call("backfill", **period(1, 3))
    wait_for("the awaited run", lambda: nightly.backfill["active_runs"] == [nightly.id(1)])
    nightly.clear("hold")
    assert (nightly.ends_as("completed"), nightly.days()) == ((2, 0, 1), [1, 2, 1, 3])


@pytest.mark.parametrize("overlap, parallel", [("skip", 1), ("skip", 2), ("queue", 1)])
def test_a_regular_run_is_not_skipped_and_precedes_further_runs(node, overlap, parallel):
    nightly = Nightly(node, cron=every_second_for_a_minute(), overlap=overlap)
    nightly.mark("hold", 1)
    nightly.call("backfill", parallel=parallel, **period(1, 1))

    def backfilled():
        return [run for run in nightly.runs() if f"@{date(1)}" in run]

    def regular():
        jobs = node.jobs(caller_id=f"schedule:{nightly.name}")
        return {job["id"] for job in jobs if f"@{date(1)}" not in job["id"]}

    wait_for("the first runs", lambda: len(backfilled()) == parallel)
    earlier = regular()
    nightly.call("resume")
    fired = wait_for("a regular run beside the held ones", lambda: regular() - earlier)
    nightly.call("pause")
    if parallel > 1:
        wait_for("its end", lambda: fired <= set(nightly.runs("end")))
    nightly.clear("hold")
    wait_for("a further run", lambda: len(backfilled()) > parallel)
    nightly.call("backfill", cancel=True)
    nightly.ends_as("cancelled")
    order = nightly.runs()
    assert fired <= set(order[: order.index(backfilled()[parallel])])
    assert parallel > 1 or nightly.most_at_once() == 1


def until_today(first):
    return {"from": str(first.date()), "to": str(datetime.now(UTC).date())}


def wait_for_completion(node, name):
    wait_for("the backfill", lambda: node.call("schedule.get", name=name)["backfill"]["state"] == "completed")
    return node.call("schedule.get", name=name)["backfill"]


def test_a_catch_up_counts_a_backfilled_run_as_fired(node):
    begun, name = datetime.now(UTC), "caught-up"
    node.call("schedule.create", name=name, cron=every_second_for_a_minute(), catch_up="all", job=ECHO)
    node.call("schedule.pause", name=name)
    paused = time.time()
    wait_for("two missed firings", lambda: time.time() > paused + 2)
    node.call("schedule.backfill", name=name, parallel=32, **until_today(begun))
    wait_for_completion(node, name)
    backfilled = {job["id"]: job for job in node.jobs(caller_id=f"schedule:{name}", view="full")}
    # With the same definition, its submissions would be mere repeats.
    node.call("schedule.update", name=name, job=ECHO | {"payload": "changed"})
    node.call("schedule.resume", name=name)

    def has_caught_up():
        schedule = node.call("schedule.get", name=name, runs=20)
        assert schedule["state"] == "active", schedule["problem"]
        assert {run["outcome"] for run in schedule["runs"]}.isdisjoint({"refused", "missed", "skipped"})
        return schedule["last"] and schedule["last"]["job_id"] >= max(backfilled)

    wait_for("the catch-up", has_caught_up)
    node.call("schedule.pause", name=name)
    stored = {job["id"]: job for job in node.jobs(caller_id=f"schedule:{name}", view="full")}
    assert {run: stored[run] for run in backfilled} == backfilled


def test_firings_without_a_record_need_consent(node):
    begun, name = datetime.now(UTC), "forgotten"
    node.call("schedule.create", name=name, cron=every_second_for_a_minute(), overlap="allow", job=ECHO)

    def fired(**selection):
        return sorted(job["id"] for job in node.jobs(caller_id=f"schedule:{name}", **selection))

    def outcomes():
        return {run["job_id"]: run["outcome"] for run in node.call("schedule.get", name=name, runs=20)["runs"]}

    wait_for("more firings than the history keeps", lambda: len(fired(status="completed")) >= 24)
    node.call("schedule.pause", name=name)
    oldest, *_, recent = deleted = fired(status="completed")[:20]
    assert outcomes()[recent] == "completed"
    node.cli("job", "delete", *deleted)
    dates = until_today(begun)
    plan = {
        each["job_id"]: each["action"]
        for each in node.call("schedule.backfill", name=name, dry_run=True, **dates)["plan"]
    }
    assert (plan[oldest], plan[recent]) == ("unknown", "keep")

    error = node.respond("schedule.backfill", {"name": name} | dates)["error"]
    assert error["code"] == WRONG_STATE and 2 <= error["data"]["unknown"] < 20
    command = ["schedule", "backfill", name, "--from", dates["from"], "--to", dates["to"], "--parallel", "32"]
    refused = node.cli(*command, check=False)
    assert refused.returncode == 2 and "may have completed before" in refused.stderr and "--yes" in refused.stderr
    assert node.call("schedule.get", name=name)["backfill"] is None
    node.cli(*command, "--yes")
    assert oldest in fired(status="completed") and recent not in fired()
    assert {run for run, action in plan.items() if action == "unknown"} <= set(deleted)


def test_changed_times_halt_it_until_it_is_cancelled(node):
    nightly = Nightly(node)
    nightly.mark("hold", 1)
    nightly.call("backfill", **period(1, 3))
    nightly.wait_for_starts(1)
    nightly.call("update", cron="0 4 * * *")
    nightly.clear("hold")
    [problem] = wait_for("the problem", nightly.problems)
    assert "times have changed" in json.dumps(problem) and "times have changed" in nightly.backfill["waiting"]
    nightly.call("backfill", cancel=True)
    assert (nightly.ends_as("cancelled"), nightly.days()) == ((1, 0, 0), [1])
    wait_for("the problem's end", lambda: not nightly.problems())


def test_it_ends_with_its_schedule(node):
    nightly = Nightly(node)
    nightly.mark("fail", 1)
    nightly.mark("hold", 2)
    command = nightly.follow(1, 4)
    wait_for("the problem", nightly.problems)
    nightly.wait_for_starts(2)
    nightly.call("delete")
    assert command.wait(PATIENCE) != 0
    wait_for("the problem's end", lambda: not nightly.problems())

    nightly.call("create", cron="30 2 * * *", **nightly.definition("second"))
    nightly.call("pause")
    assert nightly.backfill is None
    nightly.clear("hold")
    assert nightly.output(2) == "first\n"
    nightly.run(9, 9)
    assert nightly.days() == [1, 2, 9]


def test_bad_requests_store_nothing(node):
    schedules = {
        "daily": {"cron": "0 0 * 5 *"},
        "interval": {"every_seconds": 31_536_000},
        "replacing": {"cron": "0 0 * 5 *", "overlap": "replace"},
        "frequent": {"cron": "* * * 5 *"},
    }
    for name, settings in schedules.items():
        node.call("schedule.create", name=name, job=ECHO, **settings)
        node.call("schedule.pause", name=name)
    for name, changes, code, text in [
        ("absent", {}, NOT_FOUND, "absent"),
        ("interval", {}, WRONG_STATE, "give it a cron expression"),
        ("replacing", {}, WRONG_STATE, "choose another overlap"),
        ("frequent", period(1, 7), INVALID, "over 10000 firings"),
        ("daily", period(2, 1), INVALID, "is before the first date"),
        ("daily", {"from": "2024-02-30"}, INVALID, "a date from 1970 on"),
        ("daily", {"from": "1969-12-31"}, INVALID, "a date from 1970 on"),
        ("daily", {"to": "2024-05-02T00:00:00Z"}, INVALID, "a date from 1970 on"),
        ("daily", {"to": None}, INVALID, "to"),
        ("daily", {"from": "2024-06-01", "to": "2024-06-30"}, INVALID, "no past firing"),
        ("daily", {"from": "2999-05-01", "to": "2999-05-02"}, INVALID, "no past firing"),
        ("daily", {"parallel": 0}, INVALID, "parallel"),
        ("daily", {"parallel": 33}, INVALID, "parallel"),
        ("daily", {"cancel": True}, INVALID, "cannot be combined with cancel"),
    ]:
        error = node.respond("schedule.backfill", {"name": name} | period(1, 2) | changes)["error"]
        assert error["code"] == code and text in error["message"], (changes, error)
    for options, text in [
        (["--from", date(1)], "pass --from DATE and --to DATE"),
        (["--from", "yesterday", "--to", date(1)], "--from"),
        (["--from", date(2), "--to", date(1)], "--to is before the first date"),
        (["--cancel", "--rerun"], "--cancel takes no other option"),
    ]:
        refused = node.cli("schedule", "backfill", "daily", *options, check=False)
        assert refused.returncode and text in refused.stderr, refused.stderr
    for name in schedules:
        assert node.call("schedule.get", name=name)["backfill"] is None
        assert node.jobs(search=f"{name}@2024") == []


def test_keys_need_the_access_of_a_trigger_and_calls_are_audited(sandbox, store):
    audit = sandbox.path / "audit"
    [node] = start(sandbox, store, 1, log={"audit_file": str(audit)}, jobs={"confine": False}).nodes
    node.call("template.set", name="t", job=ECHO)
    node.call("schedule.create", name="s", cron="@daily", template="t")
    rights = {
        "reader": {"scopes": ["read"]},
        "elsewhere": {"scopes": ["user"], "runners": ["other"]},
        "other-caller": {"scopes": ["user"], "caller_id": "team"},
        "trigger-only": {"templates": ["t"]},
        "allowed": {"scopes": ["user"], "runners": ["r"]},
    }
    keys = {name: node.call("key.create", name=name, **fields)["key"] for name, fields in rights.items()}
    allowed = keys.pop("allowed")
    for name, key in keys.items():
        code = node.respond("schedule.trigger", {"name": "s"}, key)["error"]["code"]
        assert code in (REFUSED, NOT_FOUND)
        for params in period(1, 2), period(1, 2) | {"dry_run": True}, {"cancel": True}:
            assert node.respond("schedule.backfill", {"name": "s"} | params, key)["error"]["code"] == code, name
    assert node.call("schedule.get", name="s")["backfill"] is None
    assert "result" in node.respond("schedule.backfill", {"name": "s"} | period(1, 2), allowed)
    assert wait_for_completion(node, "s")["completed"] == 2

    def entries():
        return [json.loads(line) for line in audit.read_text().split("\n")[:-1] if "schedule.backfill" in line]

    [entry] = wait_for("the entry", lambda: [each for each in entries() if each["outcome"] == "ok"])
    assert 'key "reader"' in {each["key"] for each in entries()}
    assert (entry["key"], entry["schedule"]) == ('key "allowed"', "s")
    assert {date(1), date(2)} <= set(entry.values()) and entry["from"].startswith("127.0.0.1:")


def test_a_failed_day_is_reported_until_its_retry_succeeds(sandbox, store, inbox):
    [node] = start(sandbox, store, 1, secrets={"keys": ["ab" * 32]}).nodes
    node.cli("webhook", "create", "default", "--url", inbox.hook("default")["url"], "--allow-private")
    nightly = Nightly(node, has_steps=True)

    def alerts():
        return [each["type"] for each in inbox.accepted["default"] if each["data"].get("kind") == "backfill_failing"]

    nightly.mark("fail", 2)
    nightly.run(1, 3, check=False)
    wait_for("the alert", alerts)
    status = node.cli("status", check=False)
    assert status.returncode == 1 and f"1 of its 3 runs failed, first {nightly.id(2)}" in status.stdout
    nightly.clear("fail")
    node.cli("job", "retry", nightly.id(2))
    wait_for("the resolution", lambda: len(alerts()) > 1)
    assert alerts() == ["problem.opened", "problem.resolved"]
    assert (nightly.ends_as("completed"), nightly.problems()) == ((3, 0, 0), [])


def test_it_continues_after_a_restart(sandbox, store):
    cluster = start(sandbox, store, 1)
    [node] = cluster.nodes
    nightly = Nightly(node, has_steps=True)
    nightly.mark("hold", 2, 3)
    nightly.call("backfill", parallel=2, **period(1, 5))
    nightly.wait_for_starts(3)
    # The runs of the next days then wait in the store.
    node.call("runner.pause", name="r")
    nightly.clear("hold")
    wait_for("the next runs", lambda: nightly.backfill["active_runs"] == [nightly.id(4), nightly.id(5)])
    node.stop()
    cluster.start(node)
    settled(node, "runner.resume", name="r")
    assert (nightly.ends_as("completed"), sorted(nightly.days())) == ((5, 0, 0), [1, 2, 3, 4, 5])


def test_it_survives_the_death_of_its_owner(sandbox, store):
    cluster = start(sandbox, with_lease(store, SAFE_LEASE), 3)
    node, _, owner = cluster.nodes
    nightly = Nightly(node, has_steps=True)
    nightly.mark("hold", 2)
    command = nightly.follow(1, 4)
    nightly.wait_for_starts(2)
    wait_for("the progress", lambda: all(progress(each, nightly) == [nightly.id(2)] for each in cluster.nodes))
    cluster.kill(owner)
    wait_for("the failure", lambda: members(node)[owner.name] == "failed")
    if "sqlite" in store:
        assert owner.name in wait_for("the obstacle", lambda: nightly.backfill["waiting"])
        assert (nightly.backfill["state"], nightly.days()) == ("running", [1, 2])
        cluster.start(owner)
    nightly.wait_for_starts(3)
    nightly.clear("hold")
    assert command.wait(PATIENCE) == 0, nightly.printed()
    assert nightly.ends_as("completed") == (4, 0, 0)
    assert (nightly.days(), nightly.days("end")) == ([1, 2, 2, 3, 4], [1, 2, 3, 4])


def progress(node, nightly):
    return (node.call("schedule.get", name=nightly.name)["backfill"] or {}).get("active_runs")
