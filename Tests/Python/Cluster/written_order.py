"""Generated pipelines, a model of what they say, and a checker that compares it with the jobs that a node stored.

The model of the written order uses no dependencies: a step starts when all steps above it have ended, and is skipped
if one of them failed. `simulate` finds what a graph of jobs does instead.
"""

import itertools
import re
from collections import Counter
from dataclasses import dataclass, field

NAMES = ["build", "test", "pack", "deploy", "report", "tidy"]
# The ways in which an attempt can fail, each with the entries of `retry_on` that match it.
FAILURES = {"exit 1": {"failed", 1}, "exit 75": {"failed", 75}, "signal": {"signal"}, "timeout": {"timeout"}}
ANY_FAILURE = ["failed", "timeout", "signal"]
AFTER = ["after", "needs", "depends_on", "depends", "depends-on"]
LINKS = [*AFTER, "input_from"]
# With `on_failure: wait`, a job neither runs nor ends after a failure.
COMPLETED, FAILED, SKIPPED, WAITING = "completed", "failed", "skipped", "waiting"


@dataclass
class Job:
    """A job as far as order and retries go. Its name is `STEP`, or `STEP.INDEX` in an array."""

    after: set
    on_failure: str
    allow_failure: bool
    attempts: dict
    backoff: float


@dataclass
class Pipeline:
    name: str
    steps: dict
    is_list: bool = True
    top: dict = field(default_factory=dict)
    flags: dict = field(default_factory=dict)
    runners: dict = field(default_factory=dict)

    def document(self, command="true"):
        steps = {name: {"command": command, **keys} for name, keys in self.steps.items()}
        return self.top | {"steps": [{"name": name, **keys} for name, keys in steps.items()] if self.is_list else steps}

    def arguments(self):
        texts = {key: ",".join(map(str, listed(value))) for key, value in self.flags.items()}
        return [f"--{key.replace('_', '-')}={text}" for key, text in texts.items()]

    def setting(self, step, *keys):
        """Returns the first of these keys with its value. A step precedes the flags, and those the top level."""
        levels = self.steps[step], self.flags, self.top
        return next(((key, level[key]) for level in levels for key in keys if key in level), (None, None))

    def members(self, step):
        return [f"{step}.1", f"{step}.2"] if "array" in self.steps[step] else [step]

    def is_always(self, step):
        return self.steps[step].get("always", False)

    def on_failure(self, step):
        return "run" if self.is_always(step) else self.setting(step, "on_failure")[1] or "fail"

    def runner(self, step):
        return self.runners[self.setting(step, "runner")[1]]

    @property
    def sequence(self):
        return sorted(self.steps, key=self.is_always)


def listed(value):
    return list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else [value]


def step_of(job):
    return job.partition(".")[0]


def retry_keys(dice, chance):
    keys = {}
    if dice.random() < chance:
        keys |= dice.choice([{"retries": dice.randint(0, 2)}] * 2 + [{"max_attempts": dice.randint(1, 4)}])
    if dice.random() < chance * 0.7:
        keys["retry_on"] = dice.choice([[75], [1, "signal"], ["failed"], ["timeout"], ANY_FAILURE[::-1]])
    if dice.random() < chance * 0.5:
        keys["backoff"] = dice.randint(1, 9) / 1000
    return dict(dice.sample(list(keys.items()), len(keys)))


def generate_runners(dice):
    """Their backoff is short, so that retries can really run."""
    policies = [{}, {"retry_on": [75]}, {"retries": 1}, *(retry_keys(dice, 0.7) for _ in range(3))]
    return {f"r{number}": {"backoff": 0.01, **policy} for number, policy in enumerate(policies)}


def generate(dice, name, runners, has_flags):
    names = dice.sample(NAMES, dice.randint(2, len(NAMES)))
    pipeline = Pipeline(name, {step: {} for step in names}, is_list=dice.random() < 0.75, runners=runners)
    # Each pipeline has its own mix, so that some have few keys and others many.
    linked, special, retried = dice.choice([0, 0, 0.3, 0.9]), dice.choice([0, 0.2, 0.5]), dice.choice([0.1, 0.5])
    pipeline.top = {"runner": dice.choice(list(runners)), **retry_keys(dice, retried)}
    pipeline.top |= dice.choice([{}, {}, {}, {"sequential": True}, {"sequential": True}, {"sequential": False}])
    if has_flags:
        pipeline.flags = retry_keys(dice, retried)
        if dice.random() < 0.3:
            pipeline.flags["on_failure"] = dice.choice(["run", "run", "wait", "fail"])
        if dice.random() < 0.2:
            pipeline.flags["runner"] = dice.choice(list(runners))
    for step in dice.sample(names, len(names) - 1):
        if dice.random() < special * 0.6:
            pipeline.steps[step]["always"] = dice.random() < 0.9
    # Where the written order counts, a dependency on a later step would contradict it.
    order = pipeline.sequence
    if not is_ordered(pipeline):
        order = sorted(dice.sample(names, len(names)), key=pipeline.is_always)
    for position, step in enumerate(order):
        keys = pipeline.steps[step]
        keys |= retry_keys(dice, retried)
        if dice.random() < special:
            keys["on_failure"] = "run" if keys.get("always") else dice.choice(["run", "run", "run", "wait", "fail"])
        for key, value in ("allow_failure", True), ("array", "1-2"), ("runner", dice.choice(list(runners))):
            if dice.random() < 0.15:
                keys[key] = value
        for key in dice.choice(AFTER), "input_from":
            if dice.random() < linked * 0.7:
                earlier = order[:position]
                some = dice.choice([earlier[-1:], dice.sample(earlier, dice.randint(0, position))])
                forms = [some, some[0]] if len(some) == 1 else [some]
                keys[key] = dice.choice(forms + [{f"from-{name}": name for name in some}] * (key == "input_from"))
    # These two would be refused.
    if not is_ordered(pipeline) and not has_links(pipeline):
        pipeline.is_list = False
    for step, keys in pipeline.steps.items():
        if pipeline.setting(step, "max_attempts")[0] and not retry_policy(pipeline, step)[1]:
            keys["retry_on"] = []
    return pipeline


def is_ordered(pipeline):
    """Whether a reader expects the steps to run from top to bottom."""
    return pipeline.top.get("sequential", True)


def has_links(pipeline):
    return any(key in keys for keys in pipeline.steps.values() for key in LINKS)


def attempts(maximum, retry_on):
    return {failure: maximum if matches & set(retry_on) else 1 for failure, matches in FAILURES.items()}


def runner_policy(runner):
    """Returns `max_attempts` and `retry_on`."""
    if "retries" in runner:
        return runner["retries"] + 1, runner.get("retry_on", ANY_FAILURE)
    return runner.get("max_attempts", 3), runner.get("retry_on", [])


def retry_policy(pipeline, step):
    """Returns `max_attempts`, `retry_on`, and the runner's `retry_on` if `retries` overrides it."""
    maximum, inherited = runner_policy(pipeline.runner(step))
    key, count = pipeline.setting(step, "retries", "max_attempts")
    if key:
        maximum = count + (key == "retries")
    if (explicit := pipeline.setting(step, "retry_on")[1]) is not None:
        return maximum, explicit, None
    if pipeline.setting(step, "retries")[0]:
        return maximum, ANY_FAILURE, inherited if inherited and set(inherited) != set(ANY_FAILURE) else None
    return maximum, inherited, None


def graph_jobs(pipeline):
    """Returns the jobs that the file stands for with `sequential: false`."""
    links = {step: [keys[key] for key in LINKS if key in keys] for step, keys in pipeline.steps.items()}
    ordinary = [step for step in pipeline.steps if not pipeline.is_always(step)]
    jobs = {}
    for step, keys in pipeline.steps.items():
        after = [name for value in links[step] for name in listed(value)]
        if pipeline.is_always(step):
            after += ordinary
        for member in pipeline.members(step):
            jobs[member] = Job(
                after={job for name in after for job in pipeline.members(name)},
                on_failure=pipeline.on_failure(step),
                allow_failure=keys.get("allow_failure", False),
                attempts=attempts(*retry_policy(pipeline, step)[:2]),
                backoff=pipeline.setting(step, "backoff")[1] or pipeline.runner(step)["backoff"],
            )
    return jobs


def stored_job(record, runners):
    """Reads a result of `job.get`."""
    runner = runners[record["runner"]]
    maximum, retry_on = runner_policy(runner)
    return Job(
        after={job_id.partition(".")[2] for job_id in record.get("after", [])},
        on_failure=record.get("on_failure", "fail"),
        allow_failure=record.get("allow_failure", False),
        attempts=attempts(record.get("max_attempts", maximum), record.get("retry_on", retry_on)),
        backoff=record["backoff"]["seconds"] if "backoff" in record else runner["backoff"],
    )


def as_written(pipeline, failing):
    """Returns each job that runs, with those that have run before it starts."""
    runs, has_failed, is_stuck = {}, False, False
    for step in pipeline.sequence:
        policy = pipeline.on_failure(step)
        is_stuck |= has_failed and policy == "wait"
        if not is_stuck and (policy == "run" or not has_failed):
            runs |= dict.fromkeys(pipeline.members(step), set(runs))
            has_failed |= not failing.isdisjoint(pipeline.members(step))
    return runs


def simulate(jobs, failing):
    """Returns the same as `as_written`, whatever the jobs' speeds, and the state in which each job is left."""
    runs, states, ended_before = {}, {}, {}

    def settle(name):
        if name in states:
            return
        job = jobs[name]
        for other in job.after:
            settle(other)
        failed = [other for other in job.after if states[other] in (FAILED, SKIPPED)]
        if failed and job.on_failure == "fail":
            # The first failure ends the job, although its other dependencies may still be running.
            states[name], ended_before[name] = SKIPPED, set.intersection(*(ended_before[other] for other in failed))
        elif (failed and job.on_failure == "wait") or any(states[other] == WAITING for other in job.after):
            states[name] = WAITING
        else:
            runs[name] = set().union(*(ended_before[other] for other in job.after))
            states[name], ended_before[name] = FAILED if name in failing else COMPLETED, runs[name] | {name}

    for name in jobs:
        settle(name)
    return runs, states


def misordered(pipeline, jobs, only_causes=False):
    """Returns the steps that depart from the written order, each with the fewest failures that show it.

    One member fails for an array. A step with `allow_failure` can fail too, by a stop.
    """
    found, candidates = {}, [pipeline.members(step)[0] for step in pipeline.steps]
    for count in range(len(candidates) + 1):
        for failing in map(set, itertools.combinations(candidates, count)):
            written, actual = as_written(pipeline, failing), simulate(jobs, failing)[0]
            for job in jobs:
                if written.get(job) != actual.get(job) and not (only_causes and follows(job, jobs, written, actual)):
                    example = f"if {sorted(failing)} fail, it runs after {actual.get(job)}, not {written.get(job)}"
                    found.setdefault(step_of(job), example)
    return found


def follows(job, jobs, written, actual):
    """Whether a job differs only because it follows an earlier one that should not run."""
    if job not in actual:
        return False
    return written[job] <= actual[job] if job in written else jobs[job].on_failure == "run"


def named(lines):
    return set(re.findall(rf'(?:"|steps\.)({"|".join(NAMES)})\b', "\n".join(lines)))


def job_faults(pipeline, jobs):
    """Compares the stored jobs with the file."""
    graph = graph_jobs(pipeline)
    if jobs.keys() != graph.keys():
        yield f"the jobs are {sorted(jobs)}"
        return
    is_sequential = is_ordered(pipeline)
    for name, job in jobs.items():
        for key, expected in vars(graph[name]).items():
            actual = getattr(job, key)
            if not (actual >= expected if key == "after" and is_sequential else actual == expected):
                yield f"{name}: {key} is {actual}, not {expected}"
    if is_sequential:
        yield from (f"{step}: {example}" for step, example in misordered(pipeline, jobs).items())


def order_warning_faults(pipeline, warnings):
    lines, affected = [line for line in warnings if "sequential" in line], {}
    if "sequential" not in pipeline.top:
        if has_links(pipeline):
            affected = misordered(pipeline, graph_jobs(pipeline), only_causes=True)
        for step, below in itertools.combinations(pipeline.steps, 2):
            if pipeline.is_always(step) and not pipeline.is_always(below):
                affected.setdefault(step, f"it runs after {below}")
    if len(lines) > bool(affected):
        yield f"a needless warning: {lines[-1]}"
    if any("none depends on another" in line for line in warnings):
        yield "a warning calls the steps unordered"
    yield from (f"no warning names {step}: {affected[step]}" for step in affected.keys() - named(lines))


def retry_warning_faults(pipeline, warnings):
    warned = named(line for line in warnings if "retry_on" in line)
    for step in pipeline.steps:
        maximum, retry_on, overridden = retry_policy(pipeline, step)
        if overridden and maximum > 1 and step not in warned:
            yield f"no warning names {step}: retries overrides the runner's retry_on {overridden}"
        # Other warnings are about settings that retry nothing.
        if step in warned and not overridden and maximum > 1 and retry_on:
            yield f"a needless warning about the retry_on of {step}"


def event_faults(events, runs, counts):
    """Compares the lines `start JOB` and `end JOB` of a real run with the predicted order and numbers of attempts."""
    started = Counter(event.removeprefix("start ") for event in events if event.startswith("start "))
    if started != counts:
        yield f"the attempts are {dict(started)}, not {counts}"
        return
    for job, earlier in runs.items():
        later = events[events.index(f"start {job}") :]
        yield from (f"{job} started before {other} had ended" for other in earlier if f"end {other}" in later)
