"""Walks every row of the node's table of job options through every entrance. A new option needs a row in `SAMPLES`."""

import itertools
import json
import os
import shlex
from typing import Any, NamedTuple

import pytest
from harness import error_code, submit
from hero_supervisor import Client, Job
from hero_supervisor.types import FileSet
from live_nodes import BINARY, KEY, Node, Sandbox

INVALID_PARAMS = -32602
TRACE = f"00-{'a' * 32}-{'b' * 16}-01"
BASE = {"runner": "default", "payload": 'touch "${HERO_WORKSPACE:-.}/out"'}
NEVER = "0 0 29 2 *"


class Sample(NamedTuple):
    #: As `job.get` returns it. The jobs and steps that it names have completed. An upload stands as its file's name.
    value: Any
    flags: str = ""
    #: Its line in `job show`, and its label and value on the dashboard.
    line: str = ""
    page: str = ""


BACKOFF = {"kind": "exponential", "seconds": 30, "factor": 2, "max_seconds": 300, "jitter": 0.1}
UNIQUE = {"key": "sync", "while": ["created", "queued", "running"], "for": 0}
SAMPLES = {
    "priority": Sample(7, "--priority 7", "priority 7", "Priority: 7"),
    "run_at": Sample("2020-06-15T12:00:00.000Z", "--run-at 2020-06-15T12:00:00Z", "run at 2020-06", "Not before: 6/"),
    "start_before": Sample(
        "2999-07-15T12:00:00.000Z", "--start-before 2999-07-15T12:00:00Z", "start before 2999-07", "Start deadline: 7/"
    ),
    "after": Sample(["first"], "--after first", "after first", "Depends on: first"),
    "on_failure": Sample("wait", "--on-failure wait", "on failure wait", "If a dependency fails: wait"),
    "strict": Sample(True, "--strict", "strict", "Strict: yes"),
    "always": Sample(True, "", "always", "Always runs: yes"),
    "allow_failure": Sample(True, "", "allow_failure", "May fail: yes"),
    "is_condition": Sample(True, "", "is_condition", "Is a condition: yes"),
    "is_list": Sample(True, "", "is_list", "Lists an array's items: yes"),
    "if_job": Sample("asked", "", "if job asked", "Condition: asked"),
    "skip_with": Sample(["maybe"], "", "skip with maybe", "Skipped with: maybe"),
    "item_from": Sample(
        {"job": "listed", "index": 1, "max": 2}, "", "item from", "Item from: listed (item 1 of at most 2)"
    ),
    "wait_for": Sample("all", "--wait-for all", "wait for all", "Wait for: all"),
    "array_size": Sample(3),
    "limit": Sample(
        {"key": "db", "concurrency": 2}, "--limit db:2", "limit key=db concurrency=2", "Limit: db: 2 at a time"
    ),
    "unique": Sample(UNIQUE, "--unique sync", "unique key=sync while=created,queued,running for=0", "Unique key: sync"),
    "traceparent": Sample(TRACE),
    "max_attempts": Sample(4, "--max-attempts 4", "max attempts 4", "Max attempts: 4"),
    "retry_on": Sample(["timeout", 75], "--retry-on timeout,75", "retry on timeout, 75", "Retry on: timeout, 75"),
    "backoff": Sample(
        BACKOFF, "--backoff 30s", "backoff kind=exponential seconds=30 ", "Backoff: exponential from 30 s to 300 s"
    ),
    "resources": Sample({"cpus": 0.5}, "--resource cpus=0.5", "resources cpus=0.5", "Resources: cpus=0.5"),
    "require": Sample(["node=n1"], "--require node=n1", "require node=n1", "Required labels: node=n1"),
    "directory": Sample("/usr", "--directory /usr", "directory /usr", "Directory: /usr"),
    "stdin": Sample("in.txt", "--stdin in.txt", "stdin", "Standard input: upload"),
    "inputs": Sample("data.csv", "--input data.csv", "inputs", "Input files: upload"),
    "args": Sample(["a b"], "--arg 'a b'", 'args ["a b"]', 'Arguments: "a b"'),
    "artifacts": Sample(["out"], "--artifact out", 'artifacts ["out"]', "Artifacts: out"),
    "input_from": Sample(
        {"in": "first"}, "--input-from in=first", 'input from {"in":"first"}', "Input from: in: first"
    ),
    "secret_env": Sample({"T": "token"}, "--secret-env T=token", 'secret env {"T":"token"}', "Secrets: token as T"),
}
#: The options that set another one too. They get a job of their own, so that they cannot hide its loss.
IMPLIED = {
    "always": {"on_failure": "run"},
    "input_from": {"after": ["first"]},
    "if_job": {"after": ["asked"]},
    "skip_with": {"after": ["maybe"]},
    "item_from": {"after": ["listed"], "array_size": 1},
}
#: The options that cannot share a job with the rest. A condition or a list cannot have `allow_failure`.
APART = [["always", "input_from"], ["is_condition", "is_list", "if_job"], ["skip_with"], ["item_from"]]
#: A job stores `skip_with` only for a step that can be skipped.
MAYBE = {"maybe": BASE | {"if": "true"}}
#: The options that an entrance lacks although their `contexts` allow them, each with the reason.
GAPS = {
    "flags": {
        "always allow_failure": "they describe a step's part in its run",
        "is_condition is_list if_job skip_with item_from": "they come from a step's `if`, `skip_with` and `array`",
        "traceparent": "the command takes it from the variable TRACEPARENT",
        "array_size": "--array sets it",
    },
    "python": {"array_size": "only the submitter of an array sets it"},
    "top level": {
        "after on_failure input_from always allow_failure skip_with": "they relate one step to the others",
        "unique": "the steps would refuse each other",
    },
    "template": {
        "run_at start_before": "a fixed time suits only one run",
        "stdin inputs": "unused uploads are deleted",
    },
}
NUMBERS = itertools.count()


class Walk:
    """The shared node, its table, and the samples as each entrance takes them."""

    def __init__(self, node, client):
        self.node, self.client = node, client
        self.rows = {row["name"]: row for row in node.call("node.features")["job_options"]}
        for name in "in.txt", "data.csv":
            (node.sandbox.path / name).write_text(name)
        node.call("secret.set", runner="default", name="token", value="swordfish")
        client.run(Job(id="first", **BASE))
        submit(
            node,
            {"id": "maybe", **BASE},
            {"id": "asked", **BASE, "is_condition": True},
            {"id": "listed", **BASE, "payload": "echo item"},
        )
        files = {"stdin": node.sandbox.path / "in.txt", "inputs": [node.sandbox.path / "data.csv"]}
        client.run(Job(id="uploads", **BASE, **files))
        self.uploads = {name: node.call("job.get", job_id="uploads")[name] for name in files}

    def names(self, context=None, *entrances):
        """The options that are allowed in a context, without the gaps of these entrances."""
        gaps = " ".join(names for entrance in entrances for names in GAPS[entrance]).split()
        return [name for name, row in self.rows.items() if context in (None, *row["contexts"]) and name not in gaps]

    def having(self, trait):
        return {name for name, row in self.rows.items() if row[trait]}

    def sent(self, names):
        """The samples for the API."""
        return {name: self.uploads.get(name, SAMPLES[name].value) for name in names}

    def stored(self, names):
        return self.sent(names) | {key: value for name in names for key, value in IMPLIED.get(name, {}).items()}

    def options(self, job):
        return {name: value for name, value in job.items() if name in self.rows}

    def completed(self, job_id, run=""):
        """Waits for a job, which frees its unique key, and returns its options. Steps stand by their names."""
        result, job = self.node.call("job.result", job_id=job_id), self.node.call("job.get", job_id=job_id)
        assert result == {"success": "true" if job.get("is_condition") else ""} and "skipped" not in job
        text = json.dumps(self.options(job))
        return json.loads(text.replace(f'"{run}.', '"') if run else text)

    def submit(self, names):
        submit(self.node, {"id": (job_id := new_id()), **BASE, **self.sent(names)})
        assert self.completed(job_id) == self.stored(names)
        return job_id

    def schedule(self, name):
        return self.options(self.node.call("schedule.get", name=name)["job"])

    def fired(self, name):
        return self.completed(self.node.call("schedule.trigger", name=name))

    def write(self, content):
        (self.node.sandbox.path / "file.yaml").write_text(json.dumps(content))
        return "file.yaml"

    def last_step(self, *source):
        """Runs a pipeline or template, and returns the options of its step `last`."""
        self.node.cli("job", "run", "--id", run := new_id(), *source)
        return self.completed(f"{run}.last", run)


def new_id():
    return f"j{next(NUMBERS)}"


def batches(names):
    groups = [[name for name in names if not any(name in group for group in APART)]]
    groups += [[name for name in names if name in group] for group in APART]
    return [group for group in groups if group]


def written(names):
    """The samples for a file."""
    return {name: SAMPLES[name].value for name in names}


def flags(names):
    return [word for name in names for word in shlex.split(SAMPLES[name].flags)]


def steps(names):
    return (MAYBE if "skip_with" in names else {"first": BASE}) | {"last": BASE | written(names)}


@pytest.fixture(scope="module")
def walk():
    config = {
        "runners": [{"name": "default", "workers": "cluster", "concurrency": 8}],
        "secrets": {"keys": ["5a" * 32]},
    }
    with Sandbox() as sandbox:
        node = Node(sandbox, BINARY, "n1", config).start()
        with Client(node.address, key=KEY) as client:
            yield Walk(node, client)


def test_every_row_has_a_sample(walk):
    assert list(SAMPLES) == list(walk.rows)
    assert [name for name, sample in SAMPLES.items() if sample.flags] == walk.names(None, "flags")
    assert {name for name, sample in SAMPLES.items() if sample.line and sample.page} == walk.having("is_shown")
    assert set(SAMPLES) - walk.having("is_copied") == {"run_at", "start_before", "traceparent", "array_size"}
    assert walk.having("affects_result") & {"resources", "require", "directory"} == {"require", "directory"}


def test_the_api_and_job_show(walk):
    for names in batches(walk.names()):
        shown = " ".join(walk.node.cli("job", "show", walk.submit(names)).stdout.split())
        assert [name for name in names if SAMPLES[name].line not in shown] == [], shown
        assert TRACE not in shown and "array size" not in shown


def test_the_flags_of_a_job(walk):
    for names in batches(walk.names(None, "flags")):
        job_id = walk.node.cli("job", "submit", *flags(names), BASE["payload"]).stdout.strip()
        assert walk.completed(job_id) == walk.stored(names)


def test_the_flags_of_a_schedule_and_unset(walk):
    names = walk.names("schedule", "flags")
    walk.node.cli("schedule", "create", "flags", "--cron", NEVER, *flags(names), BASE["payload"])
    assert walk.fired("flags") == walk.stored(names)
    for index, name in enumerate(names):
        walk.node.cli("schedule", "update", "flags", "--unset", name)
        assert walk.schedule("flags") == walk.stored(names[index + 1 :])
    walk.node.cli("schedule", "update", "flags", *flags(names))
    assert walk.schedule("flags") == walk.stored(names)


def test_a_step_of_a_pipeline(walk):
    for names in batches(walk.names("step")):
        assert walk.last_step("--pipeline", walk.write({"steps": steps(names)})) == walk.stored(names)


def test_the_defaults_of_a_pipeline(walk):
    names = walk.names("step", "top level")
    assert walk.last_step("--pipeline", walk.write(written(names) | {"steps": {"last": BASE}})) == walk.stored(names)
    names = walk.names("step", "top level", "flags")
    assert walk.last_step("--pipeline", walk.write({"steps": {"last": BASE}}), *flags(names)) == walk.stored(names)


def test_apply_and_export(walk):
    scheduled, top = walk.names("schedule"), walk.names("step", "template", "top level")
    templates = {
        f"steps{n}": (names, {"steps": steps(names)}) for n, names in enumerate(batches(walk.names("step", "template")))
    }
    templates["top"] = top, written(top) | {"steps": {"last": BASE}}
    file = {
        "name": "walk",
        "schedules": {"applied": {"cron": NEVER, **BASE, **written(scheduled)}},
        "templates": {name: body for name, (_, body) in templates.items()} | {"single": BASE | written(scheduled)},
    }

    def check():
        assert walk.fired("applied") == walk.stored(scheduled)
        assert walk.completed(walk.node.call("template.run", name="single")["id"]) == walk.stored(scheduled)
        for name, (names, _) in templates.items():
            assert walk.last_step("--template", name) == walk.stored(names)

    walk.node.cli("apply", "-f", walk.write(file))
    check()
    (walk.node.sandbox.path / "export.yaml").write_text(walk.node.cli("export", "--name", "walk").stdout)
    walk.node.call("schedule.delete", name="applied")
    for name in file["templates"]:
        walk.node.call("template.delete", name=name)
    walk.node.cli("apply", "-f", "export.yaml")
    check()


def test_an_option_is_refused_where_it_has_no_place(walk):
    def others(*place):
        return [name for name in SAMPLES if name not in walk.names(*place)]

    for name in others("schedule"):
        job = BASE | walk.sent([name])
        assert error_code(walk.node, "schedule.create", name="no", cron=NEVER, job=job) == INVALID_PARAMS, name
        if name not in ("traceparent", "array_size"):
            with pytest.raises(TypeError, match=name):
                walk.client.create_schedule("no", Job(**job), cron=NEVER)
    for name in others("step", "template"):
        assert error_code(walk.node, "template.set", name="no", steps=steps([name])) == INVALID_PARAMS, name
    names = others("step", "top level")
    done = walk.node.cli("job", "submit", "--pipeline", walk.write(written(names) | {"steps": steps([])}), check=False)
    assert done.returncode == 2 and [name for name in names if f" {name}: " not in done.stderr] == [], done.stderr


def test_the_python_client(walk):
    def job(names):
        uploads = {name: FileSet(value) for name, value in walk.uploads.items() if name in names}
        return Job(**BASE, **written(names) | uploads)

    for names in batches(walk.names(None, "python")):
        walk.client.submit(submitted := job(names))
        assert walk.completed(submitted.id) == walk.stored(names)
        read = {name: value for name, value in vars(walk.client.get(submitted.id)).items() if name in names}
        assert read == {name: getattr(Job.read(BASE | walk.sent(names)), name) for name in read}
    names = walk.names("schedule", "python")
    walk.client.create_schedule("python", job(names), cron=NEVER)
    assert walk.schedule("python") == walk.stored(names)


@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_resume_repeats_only_the_steps_whose_result_may_change(walk, kind):
    """Each step has one option, and then loses it."""
    names = walk.names("step", *[kind] * (kind in GAPS))

    def define(fields):
        body = {"steps": {"first": BASE} | MAYBE | {name: BASE | fields(name) for name in names}}
        if kind == "template":
            walk.node.call("template.set", name="resumed", **body)
        return f"--{kind}", "resumed" if kind == "template" else walk.write(body | {"sequential": False})

    def ends():
        return {name: walk.node.call("job.get", job_id=f"{run}.{name}")["completed_at"] for name in names}

    def option(name):
        return written([name]) | ({"retry_on": []} if name == "max_attempts" else {})

    walk.node.cli("job", "run", "--id", run := new_id(), *define(option))
    before, affected = ends(), walk.having("affects_result") & set(names)
    resume = "job", "run", "--resume", run, *define(lambda name: {})
    discarded = json.loads(walk.node.cli(*resume, "--dry-run", "--json").stdout)["discard"]
    reasons = {entry["id"].removeprefix(f"{run}."): entry["reason"] for entry in discarded if entry["id"] != run}
    # These also give their step its dependencies.
    for name in "always", "input_from", "skip_with":
        reasons[name] = reasons[name].replace("after, ", "")
    assert reasons == {name: f"{name} changed" for name in affected}
    walk.node.cli(*resume, "--yes")
    assert {name for name, end in ends().items() if end != before[name]} == affected


@pytest.fixture(scope="module")
def page(walk):
    keys = pytest.importorskip("selenium.webdriver").Keys
    if not os.path.exists("/usr/bin/chromedriver"):
        pytest.skip("there is no chromium-driver")
    from browser import Page

    page = Page(f"http://{walk.node.address}", flags=["--lang=en-US"])
    try:
        page.load()
        page.sees("Enter your API key.")
        # The least that a key needs for these forms.
        page.press(walk.node.call("key.create", name="page", scopes=["user"], runners=["default"])["key"], keys.ENTER)
        page.sees("Log out")
        yield page
        page.has_no_errors()
    finally:
        page.browser.quit()


def run_copy(walk, page):
    """Sends the open form, and returns the options of the new job."""
    page.fill(id=(copy := new_id()))
    page.click("Run")
    page.find(f"//h1[.='{copy}']")
    return walk.completed(copy)


def test_the_dashboard_shows_and_copies_a_job(walk, page):
    facts = (
        "return [...document.querySelectorAll('dl > div')].map(row => row.innerText.replace('\\n', ': ')).join('\\n')"
    )
    for names in batches(walk.names()):
        page.go(f"#/job/{walk.submit(names)}")
        page.find("//h2[.='Details']")
        shown = page.browser.execute_script(facts)
        assert [name for name in names if SAMPLES[name].page not in shown] == [], shown
        assert TRACE not in shown and "Array size" not in shown
        page.click("Run again with changes")
        page.sees("Options to keep")
        if "run_at" in names:
            page.sees("Not copied: Not before, Array size, Traceparent.")
        # The form has a field for each time, and fills it in unless the time has passed.
        kept = walk.having("is_copied") | {"start_before"}
        assert run_copy(walk, page) == walk.stored(kept.intersection(names))


def test_a_copy_goes_without_the_options_that_the_user_removes(walk, page):
    page.go(f"#/new?copy={walk.submit(['limit', 'unique', 'priority', 'directory'])}")
    page.find("//label[.='Unique key: sync']/input").click()
    page.fill(directory="")
    assert run_copy(walk, page) == walk.stored(["limit", "priority"])


def test_the_dashboard_edits_a_schedule(walk, page):
    names = walk.names("schedule")
    before = walk.node.call("schedule.create", name="edited", cron=NEVER, job=BASE | walk.sent(names))["job"]
    page.go("#/schedule/edited")
    page.find("//label[starts-with(., 'Arguments')]/input").click()
    page.fill(payload="true")
    page.click("Save")
    page.sees("edited runs next")
    assert walk.options(before) == walk.stored(names)
    del before["args"]
    assert walk.node.call("schedule.get", name="edited")["job"] == before | {"payload": "true"}
