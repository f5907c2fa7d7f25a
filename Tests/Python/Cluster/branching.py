"""Generated pipelines with `if`, `skip_with` and `array: {from}`, a model of their runs, and a checker.

A run has rounds: its submission, and then retries and resumes. Each round has a new script for every job, so a job
that runs again although it should be kept, or the reverse, leaves a trace. `Run.play` predicts a round.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

NAMES = ["plan", "fetch", "clean", "load", "merge", "report", "tidy"]
# The first three count as `completed`, and the next two as `failed`.
COMPLETED, SKIPPED, UNUSED, FAILED, NOT_RUN, PENDING = "completed", "skipped", "unused", "failed", "not run", "pending"
SKIPS, FAILURES = (SKIPPED, UNUSED), (FAILED, NOT_RUN)
# How a script ends. Only a condition can be false, and a job that hangs is stopped.
SUCCEED, FALSE, FAIL, HANG = "true", "false", "exit 3", "sleep 999"
LARGEST_MAX = 4


@dataclass
class Step:
    name: str
    runner: str = "here"
    after: list[str] = field(default_factory=list)
    input_from: list[str] = field(default_factory=list)
    skip_with: list[str] | None = None
    has_condition: bool = False
    #: The step that prints this one's items.
    source: str | None = None
    #: The `max` of a computed array, or the size of a written one.
    size: int = 0
    follows_failures: bool = False
    allow_failure: bool = False
    always: bool = False
    #: A comment in its command, which a resume takes for a change.
    version: int = 0

    @property
    def members(self) -> list[str]:
        return [f"{self.name}.{index}" for index in range(1, self.size + 1)] or [self.name]

    @property
    def condition(self) -> str:
        return f"{self.name}.if"

    @property
    def jobs(self) -> list[str]:
        return [self.condition] * self.has_condition + self.members

    @property
    def links(self) -> list[str]:
        """The steps that it names as its dependencies."""
        return self.after + self.input_from + ([self.source] if self.source else [])

    def document(self, command: str) -> dict[str, Any]:
        array = {"from": self.source, "max": self.size} if self.source else self.size and f"1-{self.size}"
        keys = {
            "runner": self.runner,
            "command": f"{command} # {self.version}",
            "if": self.has_condition and command,
            "after": self.after,
            "input_from": self.input_from,
            "array": array,
            "on_failure": self.follows_failures and "run",
            "allow_failure": self.allow_failure,
            "always": self.always,
        }
        written = {key: value for key, value in keys.items() if value}
        return written | ({} if self.skip_with is None else {"skip_with": self.skip_with})


@dataclass
class Script:
    ending: str = SUCCEED
    lines: list[str] = field(default_factory=list)

    @property
    def text(self) -> str:
        return "".join(f"echo {line}\n" for line in self.lines) + self.ending


@dataclass
class Result:
    state: str
    round: int = 0
    #: What it has printed, if it has completed.
    lines: list[str] = field(default_factory=list)
    is_false: bool = False
    was_retried: bool = False


@dataclass
class Start:
    """What a job finds when it starts."""

    job: str
    item: str = ""
    #: The lines in the `stdout` of each input directory.
    inputs: dict[str, list[str]] = field(default_factory=dict)
    run_status: str = ""


@dataclass
class Run:
    name: str
    steps: dict[str, Step]
    is_sequential: bool = False
    results: dict[str, Result] = field(default_factory=dict)
    round: int = 0
    #: The jobs that start in this round.
    starts: dict[str, Start] = field(default_factory=dict)

    def document(self, command: str) -> dict[str, Any]:
        steps = {name: step.document(command) for name, step in self.steps.items()}
        return {"runner": "here", "sequential": self.is_sequential, "steps": steps}

    @property
    def jobs(self) -> list[str]:
        """No job precedes one that it depends on."""
        return [job for step in self.steps.values() for job in step.jobs]

    @property
    def lists(self) -> list[str]:
        return [name for name in self.steps if any(step.source == name for step in self.steps.values())]

    @property
    def has_failed(self) -> bool:
        return any(result.state in FAILURES for result in self.results.values())

    def step(self, job: str) -> Step:
        return self.steps[job.partition(".")[0]]

    def members(self, names: Iterable[str]) -> list[str]:
        return [job for name in names for job in self.steps[name].members]

    def dependencies(self, job: str, with_order: bool = True) -> list[str]:
        step = self.step(job)
        above = list(self.steps.values())[: list(self.steps).index(step.name)]
        implied = [it.name for it in above if (self.is_sequential and with_order) or (step.always and not it.always)]
        own = [step.condition] * (step.has_condition and job != step.condition)
        return self.members(step.links + (step.skip_with or []) + implied) + own

    def with_dependents(self, jobs: Iterable[str], only_always: bool = False) -> set[str]:
        found = set(jobs)
        for job in self.jobs:
            if (self.step(job).always or not only_always) and not found.isdisjoint(self.dependencies(job)):
                found.add(job)
        return found

    def verdict(self, job: str) -> tuple[str | None, str]:
        """Returns the state in which a job is left without a start, or else None and its item."""
        step, results = self.step(job), self.results
        states = {results[other].state for other in self.dependencies(job)}
        if not states.isdisjoint(FAILURES) and not (step.follows_failures or step.always):
            return NOT_RUN, ""
        if PENDING in states:
            return PENDING, ""
        is_member = job != step.condition
        condition = results[step.condition] if step.has_condition and is_member else None
        source = results[step.source] if step.source and is_member else None
        deciding = [result for result in (condition, source) if result]
        if any(result.state in FAILURES for result in deciding):
            return NOT_RUN, ""
        index = step.members.index(job) if is_member else 0
        skip = UNUSED if source and index else SKIPPED
        followed = step.skip_with if step.skip_with is not None else [] if step.always else step.links
        if followed and all(results[self.steps[name].members[0]].state in SKIPS for name in followed):
            return skip, ""
        if any(result.state in SKIPS or result.is_false for result in deciding):
            return skip, ""
        if not source:
            return None, str(index + 1) if step.size and is_member else ""
        if len(source.lines) > step.size:
            return NOT_RUN, ""
        return (None, source.lines[index]) if index < len(source.lines) else (skip, "")

    def play(self, jobs: set[str], scripts: dict[str, Script]) -> None:
        """Runs these jobs, as far as they get while one hangs."""
        for job in filter(jobs.__contains__, self.jobs):
            step, script = self.step(job), scripts[job]
            state, item = self.verdict(job)
            result = Result(state or COMPLETED, self.round, was_retried=job in self.results)
            if state is None:
                sources = {name: self.results[name] for name in self.members(step.input_from)}
                inputs = {name: source.lines for name, source in sources.items() if source.state == COMPLETED}
                self.starts[job] = Start(job, item, inputs)
                result.lines, result.is_false = script.lines, script.ending == FALSE
                if script.ending == HANG:
                    result.state = PENDING
                elif script.ending == FAIL and not (step.allow_failure and job != step.condition):
                    result.state = FAILED
            self.results[job] = result

    def stop(self, scripts: dict[str, Script]) -> None:
        pending = {job for job, result in self.results.items() if result.state == PENDING}
        for job in pending:
            self.results[job].state = FAILED if job in self.starts else NOT_RUN
        self.play({job for job in pending if self.step(job).always}, scripts)

    def to_retry(self) -> set[str]:
        failed = [job for job, result in self.results.items() if result.state in FAILURES]
        return self.with_dependents(failed, only_always=True)

    def to_resume(self, changed: Iterable[str]) -> tuple[set[str], set[str]]:
        """Returns the jobs that a resume must repeat, and those that it may.

        It may repeat a job that follows failures after a retry, since two nodes' clocks cannot order their times.
        """
        needed, doubtful = set(changed), set()
        for job in self.jobs:
            step, result = self.step(job), self.results.get(job)
            earlier = [self.results[other] for other in self.dependencies(job) if other in self.results]
            if not result or result.state in FAILURES or any(other.round > result.round for other in earlier):
                needed.add(job)
            if (step.follows_failures or step.always) and any(other.was_retried for other in earlier):
                doubtful.add(job)
        return self.with_dependents(needed), self.with_dependents(needed | doubtful)


def generate(dice: random.Random, name: str) -> Run:
    run = Run(name, {}, is_sequential=dice.random() < 0.4)
    names = NAMES[: dice.randint(3, len(NAMES))]
    ordinary = len(names) - dice.choice([0, 0, 1, 1, min(3, len(names) - 2)])
    for position, step_name in enumerate(names):
        earlier = names[:position]
        step = Step(step_name, dice.choice(["here", "there"]), always=position >= ordinary)
        step.has_condition, step.follows_failures = dice.random() < 0.35, not step.always and dice.random() < 0.25
        lists = [other.name for other in run.steps.values() if not other.size and not other.allow_failure]
        if lists and dice.random() < (0.7 if position == 1 else 0.25):
            step.source, step.size = dice.choice(lists), dice.randint(2, LARGEST_MAX)
        elif position and dice.random() < 0.1:
            step.size = 2
        step.allow_failure = position > 0 and dice.random() < 0.12
        if earlier:
            some = [[], earlier[-1:], dice.sample(earlier, min(position, 2))]
            is_merge = run.steps[earlier[-1]].size and dice.random() < 0.8
            step.after, step.input_from = dice.choice([[], *some]), some[1] if is_merge else dice.choice([[], *some])
            step.skip_with = dice.choice(some) if dice.random() < 0.25 else None
        run.steps[step_name] = step
    return run


def generate_scripts(dice: random.Random, run: Run) -> dict[str, Script]:
    """Each line names its round, so that a line of another round is noticed."""
    scripts, chance = {}, dice.choice([0, 0.1, 0.25])
    for job in run.jobs:
        count = dice.choice([0, 1, 2, 2, 2, 3, 3, LARGEST_MAX + 1]) if job in run.lists else 1
        ending = FAIL if dice.random() < chance else FALSE if job.endswith(".if") and dice.random() < 0.45 else SUCCEED
        scripts[job] = Script(ending, [f"{job}-{run.round}-{number}" for number in range(count)])
    return scripts


def state_of(record: dict[str, Any]) -> str:
    """Reads a result of `jobs.query`. It does not tell whether a failed job has started in this round."""
    if record["status"] == "completed":
        return UNUSED if record.get("unused") else SKIPPED if record.get("skipped") else COMPLETED
    return FAILED if record["status"] == "failed" else PENDING


def faults(run: Run, states: dict[str, str], starts: list[Start], is_ordered: bool = True) -> Iterator[str]:
    """Compares the end of a round with the model. `is_ordered` says whether the written order counts."""
    for job in sorted(states.keys() | run.results.keys()):
        expected = run.results[job].state.replace(NOT_RUN, FAILED) if job in run.results else None
        if states.get(job) != expected:
            yield f"{job} is {states.get(job)}, not {expected}"
    order = [start.job for start in starts]
    if sorted(order) != sorted(run.starts):
        yield f"{order} have started, not {list(run.starts)}"
    for position, start in enumerate(starts):
        if start.job in run.starts:
            yield from (f"{start.job} {fault}" for fault in start_faults(run, start))
            if later := set(run.dependencies(start.job, with_order=is_ordered)) & set(order[position:]):
                yield f"{start.job} has started before {sorted(later)}"


def start_faults(run: Run, start: Start) -> Iterator[str]:
    expected, step = run.starts[start.job], run.step(start.job)
    if start.item != expected.item:
        yield f"has the item {start.item!r}, not {expected.item!r}"
    failed = {job for job in run.dependencies(start.job) if run.results[job].state in FAILURES}
    # A failed source provides whatever it has left.
    if (inputs := {name: lines for name, lines in start.inputs.items() if name not in failed}) != expected.inputs:
        yield f"has the inputs {inputs}, not {expected.inputs}"
    if step.always and not failed and start.run_status != "completed":
        yield f"sees the run as {start.run_status}"
    if step.always and any(not run.step(job).always for job in failed):
        if start.run_status not in ("failed", "stopped"):
            yield f"sees a failed run as {start.run_status}"
