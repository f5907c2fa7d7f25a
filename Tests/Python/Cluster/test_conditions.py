"""`if` and `skip_with`: only a clear "no" skips a step, and a skip neither hides a failure nor spreads by accident."""

import itertools
import json

import pytest
import test_mistakes
import test_run_endings
from branching import state_of
from live_nodes import BINARY, KEY, wait_for

shared, node = test_run_endings.shared, test_mistakes.node
NUMBERS = itertools.count()


class Run:
    """A pipeline file, whose steps have only their written dependencies and run `true` by default."""

    def __init__(self, node, steps, **top):
        self.node, self.id = node, f"run{next(NUMBERS)}"
        self.write(steps, **top)
        node.cli("job", "submit", "--pipeline", self.id, "--id", self.id)

    def write(self, steps, **top):
        steps = {name: {"command": "true", **keys} for name, keys in steps.items()}
        (self.node.sandbox.path / self.id).write_text(json.dumps({"sequential": False, **top, "steps": steps}))

    def resume(self, *flags):
        self.node.cli("job", "submit", "--pipeline", self.id, "--resume", self.id, "--yes", *flags)

    def states(self):
        jobs = self.node.jobs(context_id=self.id, unused=True, fields=["id", "status"])
        return {job["id"].partition(".")[2]: state_of(job) for job in jobs}

    def ended(self, count=1):
        """Waits for at least `count` jobs, all ended, and returns their states."""

        def states():
            found = self.states()
            return len(found) >= count and "pending" not in found.values() and found

        return wait_for(lambda: f"the end of {self.id}: {self.states()}", states)

    def get(self, step):
        return self.node.call("job.get", job_id=f"{self.id}.{step}")

    def output(self, step):
        return self.node.call("job.result", job_id=f"{self.id}.{step}")["success"]


# The states of a condition and its step.
TRUE, FALSE, ERROR = ("completed", "completed"), ("completed", "skipped"), ("failed", "failed")
CONDITIONS = {
    "true": TRUE,
    "echo false": TRUE,
    "false || true": TRUE,
    "echo a | grep -q a": TRUE,
    'test "$(echo 7)" = 7': TRUE,
    "false": FALSE,
    "exit 1": FALSE,
    "! true": FALSE,
    "echo true; false": FALSE,
    "cd /\ntest -e missing\n\n# a comment\n": FALSE,
    "true\r\nfalse\r\n": FALSE,
    "cd / && test -e missing": FALSE,
    "echo a | grep -q b": FALSE,
    'test "$(echo 6)" = 7': FALSE,
    'test "$(grep -c x /dev/null || true)" = 7': FALSE,
    "exit 2": ERROR,
    "exit 97": ERROR,
    "no-such-program": ERROR,
    "grep -q a /missing": ERROR,
    "false; false": ERROR,
    "false || exit 1; true": ERROR,
    "cd /missing; test -e file": ERROR,
    "cd /missing && test -e file": ERROR,
    "cat /missing | grep -q a": ERROR,
    'test -n "$(cat /missing)"': ERROR,
    'test "$(cat /missing | wc -l)" -gt 0': ERROR,
    'rows=$(cat /missing); test -n "$rows"': ERROR,
    "#!/bin/sh\nexit 0": TRUE,
    "#!/bin/sh\ncd /missing || exit 1\ntrue": FALSE,
    "#!/bin/sh\nexit 97": ERROR,
    "#!/bin/sh\nkill -KILL $$": ERROR,
}


def outcomes(run, conditions):
    states = run.ended()
    return {text: (states[f"s{number}.if"], states[f"s{number}"]) for number, text in enumerate(conditions)}


def test_only_the_last_statement_can_say_no(node):
    run = Run(node, {f"s{number}": {"if": text} for number, text in enumerate(CONDITIONS)})
    assert outcomes(run, CONDITIONS) == CONDITIONS


@pytest.mark.parametrize("workers", ["cluster", "remote"])
def test_a_condition_means_the_same_wherever_it_runs(shared, sandbox, workers):
    s, texts = shared, ["true", "false", "exit 97", "cd /missing && false", "#!/bin/sh\nexit 1", "#!/bin/sh\nexit 97"]
    s.cluster.runner(workers, s.node, workers=workers, concurrency=8)
    if workers == "remote":
        command = [BINARY, "worker", "--runner", workers, "--name", "outside", "--endpoint", s.other.address]
        sandbox.spawn("worker", command, HERO_SECRET=KEY, TMPDIR=str(sandbox.path))
    place = {"require": [f"node={s.other.name}"]} if workers == "cluster" else {}
    steps = {f"s{number}": {"if": text} for number, text in enumerate(texts)}
    steps |= {"list": {"command": "echo 'a b'"}, "each": {"array": {"from": "list"}, "command": 'echo "$HERO_ITEM"'}}
    run = Run(s.node, steps, runner=workers, **place)
    assert list(outcomes(run, texts).values()) == [TRUE, FALSE, ERROR, ERROR, FALSE, ERROR]
    assert (run.output("s0.if"), run.output("s1.if"), run.output("each.1")) == ("true", "false", "a b\n")
    [attempt] = run.get("s1.if")["attempts"]
    assert attempt["node"] == s.other.name if place else attempt["worker"].startswith("outside")


def test_a_skip_is_shown_and_the_run_succeeds(node):
    steps = {"load": {"if": "false", "command": "exit 3"}, "next": {"after": ["load"], "command": "exit 3"}}
    (node.sandbox.path / "skips").write_text(json.dumps({"steps": steps}))
    lines = node.cli("run", "--pipeline", "skips", "--id", "skips").stderr.splitlines()
    assert {"step load.if: false", "step load: skipped", "step next: skipped"} <= set(lines)
    job = node.call("job.get", job_id="skips.load")
    assert job.items() >= {"status": "completed", "skipped": True, "started_at": None, "attempt": 0}.items()
    assert "skipped" not in node.call("job.get", job_id="skips.load.if")
    for command in ["show", "skips.next"], ["list", "--context", "skips"]:
        assert "skipped" in node.cli("job", *command).stdout


def test_a_failed_condition_fails_its_step_whatever_the_step_allows(shared):
    keys = {policy: {"on_failure": policy} for policy in ("fail", "run", "wait")}
    keys |= {"allowed": {"allow_failure": True}, "always": {"always": True}}
    run = Run(shared.node, {name: {"if": "exit 3", **own} for name, own in keys.items()}, runner="there")
    assert run.ended() == {name + suffix: "failed" for name in keys for suffix in ("", ".if")}
    assert [run.get(name)["attempt"] for name in keys] == [0] * len(keys)


def test_a_condition_follows_a_failure_as_its_step_would(shared, sandbox):
    fixed = sandbox.path / "fixed"
    steps = {policy: {"if": "false", "after": ["broken"], "on_failure": policy} for policy in ("fail", "run", "wait")}
    run = Run(shared.node, {"broken": {"command": f"test -e {fixed}", "runner": "there"}, **steps}, runner="here")
    expected = {"broken": "failed", "fail.if": "failed", "fail": "failed", "run.if": "completed", "run": "skipped"}
    expected |= {"wait.if": "pending", "wait": "pending"}
    wait_for(lambda: f"{expected}: {run.states()}", lambda: run.states() == expected)
    fixed.touch()
    shared.call("job.retry", job_id=f"{run.id}.broken")
    assert run.ended() == expected | {"broken": "completed", "wait.if": "completed", "wait": "skipped"}


def test_a_clean_up_asks_how_the_run_has_ended_again_after_a_retry(shared, sandbox):
    fixed = sandbox.path / "fixed"
    steps = {name: {"always": True, "if": f'test "$HERO_RUN_STATUS" = {name}'} for name in ("failed", "completed")}
    run = Run(shared.node, {"work": {"command": f"test -e {fixed}", "runner": "there"}, **steps}, runner="here")
    assert run.ended().items() >= {"work": "failed", "failed": "completed", "completed": "skipped"}.items()
    fixed.touch()
    shared.node.cli("job", "retry", run.id, "--yes")
    assert run.ended().items() >= {"work": "completed", "failed": "skipped", "completed": "completed"}.items()


def test_a_retry_keeps_the_decision(shared, sandbox):
    later = sandbox.path / "later"
    steps = {"yes": {"if": f"test ! -e {later}", "command": f"test -e {later}"}, "no": {"if": f"test -e {later}"}}
    run = Run(shared.node, steps, runner="there")
    assert run.ended().items() >= {"yes": "failed", "no": "skipped"}.items()
    later.touch()
    refused = shared.node.cli("job", "retry", f"{run.id}.no.if", check=False)
    assert refused.returncode != 0 and "--resume --from no.if" in refused.stderr
    shared.node.cli("job", "retry", run.id)
    shared.call("job.retry", job_id=f"{run.id}.no")
    assert run.ended().items() >= {"yes": "completed", "no": "skipped"}.items()
    assert [run.get(name)["attempt"] for name in ("yes.if", "no.if", "no")] == [1, 1, 0]
    run.resume("--from", "no")
    assert run.ended()["no"] == "completed"


def test_a_hint_about_stale_steps_names_no_retry_that_is_refused(node):
    run = Run(node, {"work": {"command": "exit 3"}, "report": {"if": "true", "after": ["work"], "on_failure": "run"}})
    run.ended()
    hints = node.cli("job", "retry", run.id, "--dry-run").stderr
    assert "stale" in hints and "--resume" in hints and f"job retry {run.id}.report.if" not in hints


SPREADING = {
    "off": {"if": "false"},
    "below": {},
    "after": {"after": ["off"]},
    "reader": {"input_from": ["after"]},
    "either": {"after": ["off", "below"]},
    "opted-out": {"after": ["off"], "skip_with": []},
    "chosen": {"after": ["below"], "skip_with": ["off", "after"]},
    "list": {"command": "true"},
    "each": {"array": {"from": "list", "max": 2}},
    "last": {"after": ["off"], "always": True},
}
SKIPPED = {"off", "after", "reader", "chosen", "each.1"}


def skipped(node, run):
    node.cli("job", "wait", run)
    return {job["id"].partition(".")[2] for job in node.jobs(context_id=run) if job.get("skipped")}


def test_the_written_order_passes_on_no_skip(node):
    assert skipped(node, Run(node, SPREADING, sequential=True).id) == SKIPPED


def test_an_export_changes_nothing(node):
    template = {"sequential": True, "steps": {name: {"command": "true", **keys} for name, keys in SPREADING.items()}}
    file = test_mistakes.write(node, json.dumps({"name": "spreading", "templates": {"spreading": template}}))
    node.cli("apply", "-f", file)
    assert node.cli("apply", "-f", file).stdout == "no changes\n"
    for flags in ["--json"], []:
        test_mistakes.write(node, node.cli("export", "--name", "spreading", *flags).stdout)
        done = node.cli("apply", "-f", file)
        assert (done.stdout, done.stderr) == ("no changes\n", "")
    node.call("template.delete", name="spreading")
    node.cli("apply", "-f", file)
    assert skipped(node, node.call("template.run", name="spreading")["id"]) == SKIPPED


def test_a_condition_has_the_surroundings_of_its_step(node):
    node.call("secret.set", runner="default", name="token", value="swordfish")
    condition = 'test "$(cat source/stdout) $PLAIN $TOKEN" = "ready 1 swordfish"'
    step = {"if": condition, "input_from": ["source"], "env": {"PLAIN": "1"}, "secret_env": {"TOKEN": "token"}}
    run = Run(node, {"source": {"command": "echo ready"}, "step": step | {"artifacts": ["out"], "command": ": >out"}})
    assert run.ended() == dict.fromkeys(["source", "step.if", "step"], "completed")
