"""No key of a pipeline silently cancels another: it runs as written, and a note names a step that may surprise.

HERO_SEED chooses other pipelines.
"""

import itertools
import json
import os
import random
import re
from dataclasses import replace

import pytest
import written_order as model
from live_nodes import BINARY, Node, Sandbox, wait_for

SEED = os.environ.get("HERO_SEED") or "1"
TEMPLATES, FILES, EXECUTED = 300, 80, 24
# How a script fails. A timeout would depend on the machine's speed.
ENDINGS = {"exit 1": "exit 1", "exit 75": "exit 75", "signal": "kill -KILL $$"}


class Generated:
    """Generated pipelines, on a node whose runners are paused, so that their jobs can be read before they run."""

    def __init__(self, sandbox, purpose):
        self.dice, self.faults = random.Random(f"{SEED} {purpose}"), []
        self.node = Node(sandbox, BINARY, "n1", {}).start()
        self.runners = model.generate_runners(self.dice)
        self.definitions = {"name": "generated", "runners": {}}
        for name, policy in self.runners.items():
            self.definitions["runners"][name] = {"concurrency": 8, **policy}
        self.node.cli("apply", "-f", write(self.node, "runners", self.definitions))
        for name in self.runners:
            self.node.cli("runner", "pause", name)

    def pipelines(self, prefix, count, has_flags=False):
        return [model.generate(self.dice, f"{prefix}{number}", self.runners, has_flags) for number in range(count)]

    def write_templates(self, pipelines, command="true"):
        templates = {pipeline.name: pipeline.document(command) for pipeline in pipelines}
        return write(self.node, "templates", self.definitions | {"templates": templates})

    def submit_file(self, pipeline, command="true"):
        path = write(self.node, pipeline.name, pipeline.document(command))
        return self.node.cli("job", "submit", "--pipeline", path, "--id", pipeline.name, *pipeline.arguments())

    def jobs(self, pipeline):
        calls = [("job.get", {"job_id": job["id"]}) for job in self.node.jobs(context_id=pipeline.name)]
        records = [response["result"] for response in self.node.batch(calls)]
        return {record["id"].partition(".")[2]: model.stored_job(record, self.runners) for record in records}

    def note(self, pipeline, source, faults):
        self.faults += [(pipeline, f"{source}: {fault}") for fault in faults]

    def check_warnings(self, pipeline, source, done, knows_runners=True):
        lines = [line for line in done.stderr.splitlines() if re.match(rf"(warning|note): .*\b{pipeline.name}\b", line)]
        self.note(pipeline, source, model.order_warning_faults(pipeline, lines))
        if knows_runners:
            self.note(pipeline, source, model.retry_warning_faults(pipeline, lines))

    def report(self):
        """Fails with the smallest pipeline that has a fault."""
        if self.faults:
            pipeline = min((pipeline for pipeline, _ in self.faults), key=lambda pipeline: len(repr(pipeline)))
            lines = [f"HERO_SEED={SEED}: {len(self.faults)} faults, such as in", json.dumps(pipeline.document())]
            lines += [f"flags: {pipeline.arguments()}", f"runners: {self.runners}"]
            pytest.fail("\n".join(lines + [fault for other, fault in self.faults if other is pipeline]), pytrace=False)


def write(node, name, content):
    (node.sandbox.path / f"{name}.yaml").write_text(content if isinstance(content, str) else json.dumps(content))
    return f"{name}.yaml"


def test_generated_templates(sandbox):
    generated = Generated(sandbox, "templates")
    pipelines = generated.pipelines("t", TEMPLATES)
    path = generated.write_templates(pipelines)
    for flags in ["--check"], ["--dry-run"], []:
        done = generated.node.cli("apply", "-f", path, *flags)
        for pipeline in pipelines:
            generated.check_warnings(pipeline, " ".join(["apply", *flags]), done)
    for pipeline in pipelines:
        generated.node.call("template.run", name=pipeline.name, id=pipeline.name)
        generated.note(pipeline, "template.run", model.job_faults(pipeline, generated.jobs(pipeline)))
    generated.report()


def test_generated_files_with_flags(sandbox):
    generated = Generated(sandbox, "files")
    pipelines = generated.pipelines("p", FILES, has_flags=True)
    for pipeline in pipelines:
        generated.check_warnings(pipeline, "job submit", generated.submit_file(pipeline))
        generated.note(pipeline, "job submit", model.job_faults(pipeline, generated.jobs(pipeline)))
    done = generated.node.cli("apply", "--check", *(f"--file={pipeline.name}.yaml" for pipeline in pipelines))
    for pipeline in pipelines:
        generated.check_warnings(replace(pipeline, flags={}), "apply --check", done, knows_runners=False)
    generated.report()


def test_the_stored_jobs_predict_what_runs(sandbox):
    generated = Generated(sandbox, "executed")
    node, dice = generated.node, generated.dice
    log = f"{sandbox.path}/$HERO_CONTEXT_ID.events"
    command = f'echo "start $HERO_JOB_ID" >>{log}; sleep 0.05; echo "end $HERO_JOB_ID" >>{log}; '
    command += f". {sandbox.path}/$HERO_JOB_ID.sh"
    templates, files = generated.pipelines("t", EXECUTED // 2), generated.pipelines("p", EXECUTED // 2, has_flags=True)
    node.cli("apply", "-f", generated.write_templates(templates, command))
    for pipeline in templates:
        node.cli("job", "submit", "--template", pipeline.name, "--id", pipeline.name)
    for pipeline in files:
        generated.submit_file(pipeline, command)

    predictions, statuses = [], {}
    for pipeline in templates + files:
        jobs = generated.jobs(pipeline)
        failures = {name: dice.choice(list(ENDINGS)) for name in sorted(jobs) if dice.random() < 0.3}
        runs, states = model.simulate(jobs, {name for name in failures if not jobs[name].allow_failure})
        counts = {name: jobs[name].attempts.get(failures.get(name), 1) for name in runs}
        predictions.append((pipeline, failures, runs, counts))
        for name, state in states.items():
            (sandbox.path / f"{pipeline.name}.{name}.sh").write_text(ENDINGS.get(failures.get(name), "true"))
            statuses[f"{pipeline.name}.{name}"] = {model.SKIPPED: "failed", model.WAITING: "queued"}.get(state, state)
    for name in generated.runners:
        node.cli("runner", "resume", name)

    def unexpected():
        return {job["id"]: job["status"] for job in node.jobs() if statuses.get(job["id"]) not in (None, job["status"])}

    wait_for(lambda: f"the predicted statuses with HERO_SEED={SEED}: {unexpected()}", lambda: not unexpected())
    for pipeline, failures, runs, counts in predictions:
        events = (sandbox.path / f"{pipeline.name}.events").read_text().replace(f"{pipeline.name}.", "").splitlines()
        generated.note(pipeline, f"with {failures}", model.event_faults(events, runs, counts))
    generated.report()


def plain(steps, **top):
    return model.Pipeline("p", steps, top={"runner": "r", **top}, runners={"r": {"backoff": 1, "retry_on": [75]}})


def test_the_checker_finds_bad_jobs():
    steps = {"build": {}, "test": {"input_from": "build"}, "deploy": {}}
    graph = model.graph_jobs(plain(steps))
    chained = graph | {"deploy": replace(graph["deploy"], after={"test"})}
    retried = chained | {"test": replace(graph["test"], attempts=model.attempts(3, ["failed"]))}
    for top, jobs, faulty in [
        ({}, chained, []),
        ({}, graph, ["deploy"]),
        ({}, retried, ["test"]),
        ({"sequential": False}, graph, []),
        ({"sequential": False}, chained, ["deploy"]),
        ({"sequential": True}, chained, []),
        ({"sequential": True}, graph, ["deploy"]),
    ]:
        assert [fault.partition(":")[0] for fault in model.job_faults(plain(steps, **top), jobs)] == faulty

    # `test` is skipped as soon as one member fails, so `report` can overtake the other.
    steps = {"build": {"array": "1-2"}, "test": {"after": "build"}, "report": {"on_failure": "run", "after": "test"}}
    assert list(model.misordered(plain(steps), model.graph_jobs(plain(steps)))) == ["report"]


def test_the_checker_finds_bad_warnings():
    unordered = plain({"build": {}, "test": {"input_from": "build"}, "deploy": {}})
    retried = plain({"build": {"retries": 1}, "test": {}})
    for check, pipeline, warnings, count in [
        (model.order_warning_faults, unordered, ['"deploy": sequential'], 0),
        (model.order_warning_faults, unordered, [], 1),
        (model.order_warning_faults, unordered, ['"test": sequential'], 1),
        (model.order_warning_faults, unordered, ['"deploy": sequential'] * 2, 1),
        (model.order_warning_faults, retried, ['"test": sequential'], 1),
        (model.retry_warning_faults, retried, ["steps.build: retry_on"], 0),
        (model.retry_warning_faults, retried, [], 1),
        (model.retry_warning_faults, retried, ["steps.build: retry_on", "steps.test: retry_on"], 1),
    ]:
        assert len(list(check(pipeline, warnings))) == count, warnings


def test_the_checker_finds_bad_executions():
    runs, counts = {"build": set(), "test": {"build"}}, {"build": 2, "test": 1}
    build, test = ["start build", "end build"], ["start test", "end test"]
    assert not list(model.event_faults(build + build + test, runs, counts))
    for events in build + test, build + test + build, build + build + test + ["start deploy"]:
        assert len(list(model.event_faults(events, runs, counts))) == 1, events


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        runners = [{"name": "default", "concurrency": 4}, {"name": "picky", "retry_on": [75]}]
        yield Node(sandbox, BINARY, "n1", {"runners": runners}).start()


RUNS = itertools.count()


def run(node, text, *flags):
    """Runs a pipeline, in which `mark` logs a step. Returns the log and the warnings."""
    name = f"run{next(RUNS)}"
    log = node.sandbox.path / f"{name}.marks"
    log.touch()
    path = write(node, name, text.replace("mark", f"echo $HERO_STEP >>{log}"))
    done = node.cli("run", "--pipeline", path, *flags, check=False)
    assert done.returncode in (0, 1), done.stderr
    return log.read_text().split(), warnings_of(done)


def warnings_of(done):
    return [line for line in done.stderr.splitlines() if line.startswith(("warning: ", "note: run"))]


# The step that a note names, and the steps that run.
PIPELINES = {
    "a mapping": (
        """
        test: {run: mark; false}
        build: {run: mark}
        deploy: {run: mark}
        """,
        None,
        "test",
    ),
    "input_from only adds": (
        """
        - {name: build, run: mark}
        - {name: test, run: mark; false, input_from: [build]}
        - {name: deploy, run: mark}
        """,
        "deploy",
        "build test",
    ),
    "clean-ups take turns": (
        """
        - {name: work, run: mark}
        - {name: savelogs, run: sleep 0.2; mark, always: true}
        - {name: teardown, run: mark, always: true}
        """,
        None,
        "work savelogs teardown",
    ),
    "a clean-up in the middle runs last": (
        """
        - {name: work, run: mark}
        - {name: teardown, run: mark, always: true}
        - {name: publish, run: mark}
        """,
        "teardown",
        "work publish teardown",
    ),
    "a report hides no failure": (
        """
        - {name: test, run: mark; false}
        - {name: report, run: mark, on_failure: run}
        - {name: deploy, run: mark}
        """,
        None,
        "test report",
    ),
    "a report does not overtake another": (
        """
        - {name: test, run: mark; false}
        - {name: report, run: sleep 0.2; mark, on_failure: run}
        - {name: deploy, run: "false"}
        - {name: notify, run: mark, on_failure: run}
        """,
        None,
        "test report notify",
    ),
}


@pytest.mark.parametrize("case", PIPELINES)
def test_steps_run_in_their_written_order(node, case):
    steps, affected, written = PIPELINES[case]
    marks, notes = run(node, f"steps:{steps}")
    assert marks == written.split()
    assert ["sequential" in note and f'"{affected}"' in note for note in notes] == [True] * bool(affected)
    assert run(node, f"sequential: true\nsteps:{steps}") == (written.split(), [])


def test_without_the_order_only_dependencies_count(node):
    for case in "a mapping", "input_from only adds":
        marks, notes = run(node, f"sequential: false\nsteps:{PIPELINES[case][0]}")
        assert (sorted(marks), notes) == (["build", "deploy", "test"], [])


def refusal(node, text):
    done = node.cli("run", "--pipeline", write(node, "refused", text), check=False)
    assert done.returncode == 2, done.stderr
    return done.stderr


def test_a_list_without_any_order_is_refused(node):
    text = "sequential: false\nsteps: [{name: a, run: mark}, {name: b, run: mark}]"
    assert "would start all steps of this list together" in refusal(node, text)
    assert sorted(run(node, text.replace("name: b", "name: b, after: []"))[0]) == ["a", "b"]


def test_a_dependency_on_a_later_step(node):
    steps = "steps: [{name: deploy, run: mark, after: build}, {name: build, run: mark}]"
    assert "sequential: false" in refusal(node, steps)
    assert run(node, f"sequential: false\n{steps}") == (["build", "deploy"], [])


def test_arrays_that_are_too_large_to_follow_each_other(node):
    assert "sequential: false" in refusal(node, "steps: {a: {run: x, array: 1-200}, b: {run: x, array: 1-200}}")


def test_resuming_asks_before_the_order_repeats_a_step(node):
    log = node.sandbox.path / "reordered.marks"
    steps = f"steps: {{test: {{run: test -e {log}.fixed}}, build: {{run: echo built >>{log}}}}}"
    command = ["run", "--pipeline", "reordered.yaml", "--id", "reordered"]
    write(node, "reordered", f"sequential: false\n{steps}")
    assert node.cli(*command, check=False).returncode == 1
    write(node, "reordered", steps)
    done = node.cli(*command, "--resume", check=False)
    assert done.returncode == 2 and "only what they wait for has changed: build" in done.stderr
    assert "sequential: false" in done.stderr and log.read_text() == "built\n"
    log.with_suffix(".marks.fixed").touch()
    node.cli(*command, "--resume", "--yes")
    assert log.read_text() == "built\n" * 2


def test_an_export_keeps_a_graph(node):
    steps = {"last": {"payload": "true", "after": ["first"]}, "first": {"payload": "true"}, "free": {"payload": "true"}}
    node.call("config.apply", name="graph", templates=[{"name": "graph", "steps": steps}])
    exported = node.cli("export", "--name", "graph").stdout
    done = node.cli("apply", "-f", write(node, "graph", exported))
    assert "sequential: false" in exported and (done.stdout, done.stderr) == ("no changes\n", "")


@pytest.mark.parametrize(
    "top, step, flags, attempts, is_warned",
    [
        ("retry_on: [75]", "retries: 2", [], 1, False),
        ("retry_on: [75]", "max_attempts: 3", [], 1, False),
        ("retry_on: [75]", "", ["--retries=2"], 1, False),
        ("", "retries: 2", ["--retry-on=75"], 1, False),
        ("", "retries: 2", [], 3, False),
        ("runner: picky", "retries: 2", [], 3, True),
    ],
)
def test_retries_beside_retry_on(node, top, step, flags, attempts, is_warned):
    marks, warnings = run(node, f"{top}\nsteps: [{{name: test, run: mark; exit 1, backoff: 1ms, {step}}}]", *flags)
    assert len(marks) == attempts
    assert ["retry_on" in warning for warning in warnings] == [True] * is_warned


@pytest.mark.parametrize("stored, is_warned", [("75", True), ("signal,failed,timeout", False)])
def test_retries_replaces_the_retry_on_of_a_schedule(node, stored, is_warned):
    name = f"schedule{next(RUNS)}"
    node.cli("schedule", "create", name, "--every=7d", "--timeout=1m", f"--retry-on={stored}", "true")
    warnings = warnings_of(node.cli("schedule", "update", name, "--retries=2"))
    assert [bool(re.search("retry[_-]on", warning)) for warning in warnings] == [True] * is_warned
    assert set(node.call("schedule.get", name=name)["job"]["retry_on"]) == set(model.ANY_FAILURE)
