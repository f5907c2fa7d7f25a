"""Conditions, computed arrays and backfills wait for the last old member. Dates do not, and older runs have none."""

import json

from live_nodes import BINARY, Sandbox, wait_for

from .calls import expect
from .cluster import NEW_RELEASE, PREVIOUS_RELEASE, Cluster, expect_oldest_release
from .defaults import WRONG_STATE

CONDITIONAL = {"first": {"payload": "true"}, "guarded": {"after": "first", "if": "false", "payload": "exit 3"}}
FAN_OUT = """
runner: r
steps:
  list: {payload: seq 2}
  each: {array: {from: list, max: 3}, payload: echo item $HERO_ITEM}
"""
BACKFILL = {"name": "leap", "from": "2020-01-01", "to": "2024-12-31"}
PRINT_DATE = 'echo "${HERO_DATE-none}"'
NEVER = "0 3 29 2 *"


class FailedRuns:
    """Three triggered runs that fail until they are repeated."""

    def __init__(self, entry, name):
        self.name, self.path = name, entry.sandbox.path / name
        self.path.mkdir()
        script = {"payload": f"[ -e {self.path}/fixed ] && {PRINT_DATE}"}
        steps = {"kept": {"payload": f"echo ran >>{self.path}/kept"}, "failing": script | {"after": "kept"}}
        entry.call("template.set", name=name, runner="r", steps=steps)
        definitions = {"script": {"job": script | {"runner": "r"}}}
        definitions |= dict.fromkeys(["retried", "resumed"], {"template": name})
        self.runs = []
        for kind, definition in definitions.items():
            entry.call("schedule.create", name=f"{name}-{kind}", cron=NEVER, **definition)
            self.runs.append(entry.call("schedule.trigger", name=f"{name}-{kind}"))
            assert "error" in entry.call("job.result", job_id=self.runs[-1])

    def repeat(self, entry, is_dated):
        (self.path / "fixed").touch()
        script, retried, resumed = self.runs
        for run in script, retried:
            notes = entry.cli("job", "retry", run).stderr
            assert "has changed" not in notes, notes
        entry.cli("job", "run", "--template", self.name, "--resume", resumed)
        for run, step in (script, ""), (retried, ".failing"), (resumed, ".failing"):
            assert "success" in entry.call("job.result", job_id=run)
            date = run.partition("@")[2][:10] if is_dated else "none"
            expect(entry.call("job.result", job_id=run + step), {"success": f"{date}\n"})
        expect((self.path / "kept").read_text(), "ran\n" * 2)


def expect_refusals(new, old):
    def stored():
        templates = [[each["name"] for each in node.call("template.list")["templates"]] for node in (new, old)]
        return templates, {each["id"] for each in new.jobs()}, new.call("schedule.get", name="leap")["backfill"]

    before, blame = stored(), f"{old.name} ({PREVIOUS_RELEASE})"
    calls = {"template.set": {"name": "if", "runner": "r", "steps": CONDITIONAL}, "schedule.backfill": BACKFILL}
    for method, params in calls.items():
        error = new.respond(method, params)["error"]
        assert error["code"] == WRONG_STATE and blame in error["message"], error
        assert "error" in old.respond(method, params)
    for node in new, old:
        for command in ["job", "submit", "--pipeline", "fan-out.yaml"], ["apply", "-f", "conditional.yaml"]:
            done = node.cli(*command, binary=BINARY, check=False)
            assert done.returncode and (node is old or blame in done.stderr), f"{command} at {node.name}: {done}"
    expect(stored(), before)


def use_when_upgraded(entry):
    entry.cli("apply", "-f", "conditional.yaml")
    run = entry.call("template.run", name="if")["id"]
    assert "success" in entry.call("job.result", job_id=run)
    expect(entry.call("job.get", job_id=f"{run}.guarded")["skipped"], True)
    entry.cli("job", "run", "--id", "fan-out", "--pipeline", "fan-out.yaml")
    expect(entry.call("job.result", job_id="fan-out.each.2"), {"success": "item 2\n"})
    entry.call("schedule.backfill", **BACKFILL)
    wait_for("the backfill", lambda: entry.call("schedule.get", name="leap")["backfill"]["state"] == "completed")
    for date in "2020-02-29", "2024-02-29":
        expect(entry.call("job.result", job_id=f"leap@{date}T03:00:00Z"), {"success": f"{date}\n"})


def check(store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=2)
        first, last = cluster.nodes
        (sandbox.path / "fan-out.yaml").write_text(FAN_OUT)
        applied = {"name": "conditional", "templates": [{"name": "if", "runner": "r", "steps": CONDITIONAL}]}
        (sandbox.path / "conditional.yaml").write_text(json.dumps(applied))
        first.call("register_runner", name="r", queue="r")
        first.call("schedule.create", name="leap", cron=NEVER, job={"runner": "r", "payload": PRINT_DATE})
        repeated_early, repeated_late = FailedRuns(first, "early"), FailedRuns(first, "late")

        cluster.replace(first, BINARY)
        wait_for("the move", lambda: "result" in first.respond("runner.move", {"name": "r", "node": first.name}))
        expect_refusals(first, last)
        repeated_early.repeat(first, is_dated=False)
        dated = FailedRuns(first, "dated")
        wait_for("the move", lambda: "result" in first.respond("runner.move", {"name": "r", "node": last.name}))
        dated.repeat(first, is_dated=True)
        expect_oldest_release(cluster.nodes, PREVIOUS_RELEASE)

        cluster.replace(last, BINARY)
        use_when_upgraded(last)
        expect_oldest_release(cluster.nodes, NEW_RELEASE)
        repeated_late.repeat(last, is_dated=False)
        print(f"ok: {store}: conditions, computed arrays and backfills wait for the last member", flush=True)
