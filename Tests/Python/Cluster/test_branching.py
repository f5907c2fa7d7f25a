"""Pipelines with conditions and computed arrays run, stop, retry and resume as the model in branching.py says.

HERO_SEED chooses other pipelines.
"""

import copy
import json
import os
import random
from dataclasses import replace

import branching as model
import pytest
import test_run_endings
from branching import Run, Script, Start, Step
from live_nodes import wait_for

shared = test_run_endings.shared
SEED = os.environ.get("HERO_SEED") or "1"
# Every job records what it finds, and then does what the round has chosen for it.
PROLOGUE = """
seen=
for directory in */; do
  [ -d "$directory" ] || continue
  seen="$seen ${directory%/}="
  [ -f "${directory}stdout" ] || continue
  while read -r line; do seen="$seen$line,"; done <"${directory}stdout"
done
echo "${HERO_JOB_ID#*.}|${HERO_ITEM-}|$seen|${HERO_RUN_STATUS-}" >>"SCRIPTS/$HERO_CONTEXT_ID.starts"
. "SCRIPTS/$HERO_JOB_ID.sh"
"""


class Trial:
    """One generated pipeline, on the nodes and in the model."""

    def __init__(self, scene, directory, kind, name):
        self.node, self.directory, self.kind, self.name = scene.node, directory, kind, name
        self.dice, self.story = random.Random(f"{SEED} {name}"), []
        self.run = model.generate(self.dice, name)
        self.log, self.path = directory / f"{name}.starts", directory / f"{name}.yaml"
        self.source = f"--{kind}", name if kind == "template" else str(self.path)

    def cli(self, *arguments, statuses=(0,)):
        self.story.append(" ".join(arguments))
        done = self.node.cli(*arguments, check=False)
        assert done.returncode in statuses, self.report(f"exit status {done.returncode}: {done.stderr}")

    def report(self, *lines):
        return "\n".join([f"HERO_SEED={SEED}", *self.story, *lines])

    def define(self):
        document = self.run.document(f". {self.directory}/prologue.sh")
        self.story.append(json.dumps(document))
        if self.kind == "template":
            document = {"name": self.name, "templates": {self.name: document}}
        self.path.write_text(json.dumps(document))
        if self.kind == "template":
            self.cli("apply", "-f", str(self.path))

    def records(self):
        """By the names of the model. A template's closing job has the empty name."""
        closing = [self.node.call("job.get", job_id=self.name)] if self.kind == "template" else []
        return {job["id"].partition(".")[2]: job for job in closing + self.node.jobs(context_id=self.name, unused=True)}

    def states(self):
        return {name: model.state_of(record) for name, record in self.records().items()}

    def starts(self):
        def parse(job, item, inputs, run_status):
            entries = (entry.split("=") for entry in inputs.split())
            return Start(job, item, {name: lines.split(",")[:-1] for name, lines in entries}, run_status)

        return [parse(*line.split("|")) for line in self.log.read_text().splitlines()]

    def prepare(self, jobs, may_hang=True):
        """Writes the scripts for a round of these jobs. Sometimes one of them hangs."""
        self.run.round, self.run.starts = self.run.round + 1, {}
        self.scripts, self.hanging = model.generate_scripts(self.dice, self.run), None
        rehearsal = copy.deepcopy(self.run)
        rehearsal.play(jobs, self.scripts)
        candidates = [job for job in rehearsal.starts if not self.run.step(job).always]
        if self.dice.random() < 0.25 and candidates and may_hang:
            self.hanging = self.dice.choice(candidates)
            self.scripts[self.hanging].ending = model.HANG
        for job, script in self.scripts.items():
            (self.directory / f"{self.name}.{job}.sh").write_text(script.text)
        self.log.write_text("")
        self.story.append(str({job: (script.ending, len(script.lines)) for job, script in self.scripts.items()}))

    def finish(self, jobs, is_retry=False, is_ordered=True):
        run = self.run
        if not is_retry:
            run.results = {job: run.results[job] for job in run.jobs if job not in jobs}
        run.play(jobs, self.scripts)
        if self.hanging:
            ending = [job for job, result in run.results.items() if result.state != model.PENDING]
            self.wait(f"{self.hanging} to start", lambda: self.hanging in [start.job for start in self.starts()])
            self.wait(f"{ending} to end", lambda: model.PENDING not in map(self.states().get, ending))
            self.cli("job", "stop", self.name)
            run.stop(self.scripts)
        self.wait("the run to end", lambda: model.PENDING not in self.states().values())
        states = self.states()
        outcome = states.pop("", None)
        faults = list(model.faults(run, states, self.starts(), is_ordered))
        if self.kind == "template" and outcome != (model.FAILED if run.has_failed else model.COMPLETED):
            faults.append(f"the run is {outcome}")
        assert not faults, self.report(*faults)

    def wait(self, description, condition):
        wait_for(lambda: self.report(description, str(self.states())), condition)

    def submit(self):
        self.define()
        self.prepare(jobs := set(self.run.jobs))
        self.cli("job", "submit", *self.source, "--id", self.name)
        self.finish(jobs)

    def retry(self):
        jobs = self.run.to_retry()
        # The written order is a chain of dependencies, which a kept step between two retried ones interrupts.
        is_ordered = not self.run.is_sequential or self.run.with_dependents(jobs) == jobs
        self.prepare(jobs, may_hang=is_ordered)
        self.cli("job", "retry", self.name, "--yes")
        self.finish(jobs, is_retry=True, is_ordered=is_ordered)

    def change(self):
        """Changes a `max` or a list's command, or chooses a step to repeat. Returns the affected jobs, and flags."""
        run, dice = self.run, self.dice
        arrays = [step for step in run.steps.values() if step.source]
        choice = dice.choice(["from"] + ["max", "max", "list"] * bool(arrays) + ["nothing"] * run.has_failed)
        if choice == "nothing":
            return [], []
        if choice == "from":
            conditions = [step.condition for step in run.steps.values() if step.has_condition]
            name = dice.choice([*run.steps, *run.lists, *conditions])
            return run.steps[name].jobs if name in run.steps else [name], ["--from", name]
        step = dice.choice(arrays)
        if choice == "max":
            step.size = dice.choice([size for size in range(1, model.LARGEST_MAX + 2) if size != step.size])
        else:
            step = run.steps[step.source]
            step.version += 1
        self.define()
        return step.members, []

    def resume(self):
        before, (changed, flags) = self.records(), self.change()
        needed, allowed = self.run.to_resume(changed)
        self.prepare(needed, may_hang=needed == allowed)
        self.cli("job", "submit", *self.source, "--resume", self.name, "--yes", *flags)
        created = {name: record["created_at"] for name, record in self.records().items() if name}
        repeated = {name for name in created if created[name] != before.get(name, {}).get("created_at")}
        is_right = needed <= repeated <= allowed and repeated == self.run.with_dependents(repeated)
        assert is_right, self.report(f"it repeats {sorted(repeated)}, not {sorted(needed)}")
        self.finish(repeated)

    def play(self, rounds):
        self.submit()
        for _ in range(rounds - 1):
            (self.retry if self.run.has_failed and self.dice.random() < 0.55 else self.resume)()
        self.cli("job", "wait", self.name, statuses=[int(self.run.has_failed)])


@pytest.mark.parametrize("number", range(20))
@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_a_generated_run(shared, sandbox, kind, number):
    (sandbox.path / "prologue.sh").write_text(PROLOGUE.replace("SCRIPTS", str(sandbox.path)))
    Trial(shared, sandbox.path, kind, f"{kind}{number}").play(rounds=4)


def example(**scripts):
    """Two of three members have an item, and the step after their merge has a false condition."""
    steps = [
        Step("plan"),
        Step("load", source="plan", size=3),
        Step("merge", input_from=["load"]),
        Step("report", after=["merge"], has_condition=True),
        Step("tidy", always=True),
    ]
    run = Run("example", {step.name: step for step in steps})
    usual = {job: Script(lines=[job]) for job in run.jobs}
    usual |= {"plan": Script(lines=["a", "b"]), "report.if": Script(model.FALSE)}
    run.play(set(run.jobs), usual | scripts)
    return run


def test_the_checker_finds_bad_runs():
    run = example()
    states = dict.fromkeys(run.jobs, "completed") | {"load.3": "unused", "report": "skipped"}
    plan, first, second = Start("plan"), Start("load.1", "a"), Start("load.2", "b")
    merge = Start("merge", inputs={"load.1": ["load.1"], "load.2": ["load.2"]})
    rest = [Start("report.if"), Start("tidy", run_status="completed")]
    assert not list(model.faults(run, states, [plan, second, first, merge, *rest]))
    for expected, starts in [
        ("merge has the inputs", [plan, first, second, replace(merge, inputs={"load.1": ["load.1"]})]),
        ("merge has the inputs", [plan, first, second, replace(merge, inputs=merge.inputs | {"load.3": []})]),
        ("merge has started before ['load.2']", [plan, first, merge, second]),
        ("load.2 has the item 'a'", [plan, first, replace(second, item="a"), merge]),
        ("have started, not", [plan, plan, first, second, merge]),
    ]:
        assert [expected in fault for fault in model.faults(run, states, starts + rest)] == [True], expected

    # Skips hide a failed list.
    run = example(plan=Script(model.FAIL))
    states = dict.fromkeys(run.jobs, "failed") | {"tidy": "completed"}
    assert not list(model.faults(run, states, [plan, Start("tidy", run_status="failed")]))
    faults = model.faults(run, states | {"merge": "skipped"}, [plan, rest[-1]])
    assert list(faults) == ["merge is skipped, not failed", "tidy sees a failed run as completed"]


def test_the_model_repeats_what_depends_on_a_change():
    run = example(**{"load.2": Script(model.FAIL)})
    assert run.to_retry() == {"load.2", "merge", "report.if", "report", "tidy"}
    assert example().to_resume([]) == (set(), set())
    assert example().to_resume(["plan"])[0] == set(run.jobs)
