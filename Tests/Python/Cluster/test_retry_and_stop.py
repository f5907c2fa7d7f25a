"""The node decides what a retry or stop covers: every entrance announces the same jobs, and changes exactly those.

A row of the table is a kind of group and an action. It makes one group for each entrance.
"""

import dataclasses
import itertools
import json
import logging.handlers
import os
import re
import urllib.parse

import pytest
import test_run_endings
from harness import submit
from hero_supervisor import Client
from live_nodes import BINARY, KEY, Node, wait_for

shared = test_run_endings.shared
INVALID, NOT_FOUND, WRONG_STATE = -32602, -32002, -32003
ENDED = ("completed", "failed", "timeout")
NUMBERS = itertools.count()
# How each kind of note is recognised in what an entrance shows.
NOTES = {
    "spared": "always, so",
    "not_started": "created but not started",
    "clean_up_repeated": "if that undid",
    "clean_up_left": "not run again",
    "run_left": "stays failed",
    "stale": "completed before the retry",
    "unsearched": "too large to find",
    "others_unsearched": "other contexts is incomplete",
    "dependent_left": "failed too, but",
    "schedule_changed": "`schedule trigger ",
}


class Group:
    """Jobs with a caller of their own. `work` fails once, or hangs; it runs on another node than the rest."""

    def __init__(self, s, kind, hangs=False, has_next=True, clean="true"):
        self.s, self.kind, self.name = s, kind, f"g{next(NUMBERS)}"
        self.caller = f"schedule:{self.name}" if kind == "schedule" else self.name
        self.context = f"team-{self.name}" if kind in ("context", "linked") else self.name
        self.runs = []
        work = "exec sleep 600" if hangs else f"! mkdir {s.gates.path}/$HERO_JOB_ID"
        if hangs:
            # A stop names only a clean-up that has yet to end.
            clean = s.gates.job(self.name, "here")["payload"]
        steps = {
            "setup": {"payload": "true"},
            "work": {"payload": work, "after": ["setup"], "runner": "there"},
            **({"next": {"payload": "true", "after": ["work"]}} if has_next else {}),
            "clean": {"payload": clean, "always": True},
        }
        flags = ["--id", self.name, "--caller", self.caller]
        if kind == "array":
            s.node.cli("job", "submit", *flags, "-r", "there", "--array", "1-3", f"[ $HERO_INDEX = 1 ] || {work}")
        elif kind in ("pipeline", "context"):
            (s.node.sandbox.path / self.name).write_text(json.dumps({"runner": "here", "steps": steps}))
            flags += ["--context", self.context] if kind == "context" else []
            s.node.cli("job", "submit", *flags, "--pipeline", self.name)
        elif kind == "linked":
            steps["clean"]["after"] = [name for name in steps if name != "clean"]
            common = {"runner": "here", "caller_id": self.caller, "context_id": self.context}
            links = {name: {"after": [*map(self.id, step.get("after", []))]} for name, step in steps.items()}
            submit(s.node, *[common | step | links[name] | {"id": self.id(name)} for name, step in steps.items()])
        elif kind == "template":
            s.call("template.set", name=self.name, runner="here", steps=steps)
            s.call("template.run", name=self.name, id=self.name, caller_id=self.caller)
        else:
            s.pipeline(self.name, "here", **steps)

    def id(self, step):
        return (
            self.name if step == "run" else f"{step}-of-{self.name}" if self.kind == "linked" else f"{self.name}.{step}"
        )

    def step(self, job_id):
        """The inverse of `id`. The steps of scheduled runs are numbered by their turn, as in `work2`."""
        for number, run in enumerate(self.runs, 1):
            if job_id.startswith(run):
                return f"{job_id[len(run) + 1 :] or 'run'}{number}"
        return "run" if job_id == self.name else job_id.removeprefix(f"{self.name}.").removesuffix(f"-of-{self.name}")

    def states(self):
        return {
            self.step(job["id"]): (job["status"], job["attempt"]) for job in self.s.node.jobs(caller_id=self.caller)
        }

    def reaches(self, status, *steps):
        wait_for(lambda: f"{steps} {status}: {self.states()}", lambda: {self.states()[s][0] for s in steps} == {status})

    def outcome(self):
        """Waits for all jobs, and returns the status and the number of attempts of each."""

        def final_states():
            states = self.states()
            return all(status in ENDED for status, _ in states.values()) and states

        return wait_for(lambda: f"the end of {self.name}: {self.states()}", final_states)

    def select(self, by):
        """`by` is "group", "context", "status", "caller", or a list of steps."""
        if isinstance(by, list):
            return Selection(self, "ids", {"ids": [*map(self.id, by)]})
        if by == "group" and self.kind == "template":
            return Selection(self, by, {"ids": [self.name]})
        by_caller = {"caller_id": self.caller} | ({"status": "failed"} if by == "status" else {})
        return Selection(
            self, by, {"filter": by_caller if by in ("status", "caller") else {"context_id": self.context}}
        )


@dataclasses.dataclass
class Selection:
    group: Group
    by: str
    # The selector of `jobs.stop` and `jobs.retry`.
    params: dict


def planned(result):
    return [entry["id"] for entry in result["plan"]]


def messages(result):
    return "\n".join(note["message"] for note in result.get("notes", []))


def refusals(result):
    return {outcome["id"]: outcome["error"]["code"] for outcome in result["refused"]}


# The entrances. Each makes a dry run and then the change. It returns the ids and the text that it has announced.


def command_line(s, verb, selection, force):
    flags = {"caller_id": "--caller", "context_id": "--context", "status": "--status"}
    words = [selection.group.name] if selection.by == "group" else selection.params.get("ids")
    words = words or [*(f"{flags[name]}={value}" for name, value in selection.params["filter"].items()), "--all"]
    command = ["job", verb, *words, *["--force"] * force, *["--yes"] * (verb == "retry")]
    preview = s.node.cli(*command, "--dry-run", "--json")
    done = s.node.cli(*command)
    assert notes_in(done.stderr) == notes_in(preview.stderr)
    return [job["id"] for job in json.loads(preview.stdout)], preview.stderr


def api(s, verb, selection, force):
    params = selection.params | ({"force": True} if force else {})
    preview = s.call(f"jobs.{verb}", **params, dry_run=True)
    done = s.call(f"jobs.{verb}", **params)
    assert (sorted(done["ids"]), messages(done), done["refused"]) == (sorted(planned(preview)), messages(preview), [])
    return planned(preview), messages(preview)


def python(s, verb, selection, force):
    options, ids = {"force": True} if force else {}, selection.params.get("ids")
    with Client(f"http://{s.node.address}", key=KEY, patience=60) as client:
        plan = getattr(client, f"{verb}_many" if ids else f"{verb}_matching")
        preview = plan(ids or selection.params["filter"], dry_run=True, **options)
        if verb == "stop" or len(ids or []) != 1:
            assert getattr(client, f"{verb}_planned")(preview["plan"], **options)["refused"] == []
            return planned(preview), messages(preview)
        logger, handler = logging.getLogger("hero_supervisor"), logging.handlers.BufferingHandler(100)
        logger.addHandler(handler)
        try:
            client.retry(*ids)
        finally:
            logger.removeHandler(handler)
        return planned(preview), "\n".join(record.getMessage() for record in handler.buffer)


class Dashboard:
    def __init__(self, page):
        self.page = page

    def __call__(self, s, verb, selection, force):
        page, group, label = self.page, selection.group, verb.capitalize()
        ids = selection.params.get("ids", [])
        if selection.by == "ids" and len(ids) == 1:
            page.go(f"#/job/{ids[0]}")
            page.click("Retry")
            page.sees(f"{ids[0]} queued for retry.")
            return ids, page.find("//*[@id='notices']").text
        if selection.by == "group" and ids:
            page.go(f"#/job/{group.name}")
            page.click(f"{label} …")
        elif selection.by == "context" and verb == "retry":
            page.go(f"#/jobs?context_id={group.context}")
            page.click("Retry failed …")
        else:
            query = {"caller_id": group.caller} | ({"status": "failed"} if selection.by == "status" else {})
            self.tick(query | ({"each": "true"} if ids else {}), ids)
            page.click(f"{label} …")
        if force:
            page.find("//dialog//input[@name='force']").click()
        shown = self.listed("Planned jobs"), page.find("//dialog//*[@class='plan']").text
        self.confirm(label)
        return shown

    def tick(self, query, ids=()):
        """Opens the job list, and ticks these rows or all."""
        self.page.go(f"#/jobs?{urllib.parse.urlencode(query)}")
        for name in ids or ["all on this page"]:
            self.page.find(f"//input[@aria-label='Select {name}']").click()

    def listed(self, label):
        self.page.find(f"//dialog//ul[@aria-label='{label}']")
        script = (
            f"return [...document.querySelectorAll('dialog [aria-label=\"{label}\"] .id')].map(id => id.textContent)"
        )
        return self.page.browser.execute_script(script)

    def confirm(self, label):
        self.page.confirm(label)
        self.page.until("the outcome", lambda: self.page.browser.execute_script("return pastNotices.length"))


@pytest.fixture(scope="module")
def browser(shared):
    """None without Chromium."""
    if not os.path.exists("/usr/bin/chromedriver"):
        yield None
        return
    from browser import Keys, Page

    page = Page(f"http://{shared.node.address}")
    try:
        page.load()
        page.sees("Enter your API key.")
        page.press(KEY, Keys.ENTER)
        page.sees("Log out")
        yield Dashboard(page)
        page.has_no_errors()
    finally:
        page.browser.quit()


@pytest.fixture
def dashboard(browser):
    return browser or pytest.skip("there is no chromium-driver")


@pytest.fixture
def entrances(browser):
    return {"CLI": command_line, "API": api, "Python": python} | ({"dashboard": browser} if browser else {})


def notes_in(text):
    return {kind for kind, phrase in NOTES.items() if phrase in text}


def check(s, entrances, groups, verb, by, steps, notes, outcome, force=False):
    """Every entrance announces these `steps` and `notes`, and leaves its group with this `outcome`."""
    announced = {}
    for name, group in groups.items():
        ids, text = entrances[name](s, verb, group.select(by), force)
        announced[name] = sorted(map(group.step, ids)), notes_in(text)
        s.gates.open(group.name)
    assert {name: group.outcome() for name, group in groups.items()} == dict.fromkeys(groups, outcome)
    assert announced == dict.fromkeys(groups, (sorted(steps.split()), set(notes.split())))


def states(completed="", failed=""):
    """Reads words such as `work=2`: a step and its number of attempts. A run itself makes none."""
    pairs = [
        (status, *word.split("="))
        for status, words in [("completed", completed), ("failed", failed)]
        for word in words.split()
    ]
    return {step: (status, int(attempts)) for status, step, attempts in pairs}


def failed_groups(s, entrances, kind, **options):
    groups = {name: Group(s, kind, **options) for name in entrances}
    for group in groups.values():
        group.outcome()
    return groups


MENDED = "setup=1 work=2 next=1 clean=2"
# The kind, how it is selected, the announced steps and notes, and the completed and failed jobs afterwards.
RETRIES = [
    *[("array", by, "2 3", "", "1=1 2=2 3=2", "") for by in ("group", "context", "status")],
    *[("pipeline", by, "work next clean", "clean_up_repeated", MENDED, "") for by in ("group", "context", "status")],
    *[
        (kind, by, "work next clean", "clean_up_repeated", MENDED, "")
        for kind in ("context", "linked")
        for by in ("context", "status")
    ],
    *[
        ("template", by, "work next clean run", "clean_up_repeated", f"{MENDED} run=0", "")
        for by in ("group", "context", "status")
    ],
    ("linked", ["next", "work"], "work next", "clean_up_left", "setup=1 work=2 next=1 clean=1", ""),
    ("template", ["next", "work"], "work next", "clean_up_left run_left", "setup=1 work=2 next=1 clean=1", "run=0"),
]


def row_name(row):
    return f"{row[0]}-by-{row[1] if isinstance(row[1], str) else 'ids'}"


@pytest.mark.parametrize("kind, by, steps, notes, completed, failed", RETRIES, ids=map(row_name, RETRIES))
def test_retry(shared, entrances, kind, by, steps, notes, completed, failed):
    if by == "status" and kind in ("context", "linked"):
        # The dashboard lists these jobs one by one, so to tick them is to select by ids.
        entrances.pop("dashboard", None)
    groups = failed_groups(shared, entrances, kind)
    check(shared, entrances, groups, "retry", by, steps, notes, states(completed, failed))


@pytest.mark.parametrize("kind", ["pipeline", "context", "linked", "template"])
def test_retry_of_one_step_and_then_of_what_its_note_names(shared, entrances, kind):
    s, is_run = shared, kind == "template"
    groups = failed_groups(s, entrances, kind, has_next=False)
    has_name = kind in ("pipeline", "template")
    [note, *_] = [
        note
        for note in s.call("jobs.retry", ids=[groups["CLI"].id("work")], dry_run=True)["notes"]
        if note["kind"] == "clean_up_left"
    ]
    assert (note["ids"], note["retry"]) == (
        [groups["CLI"].id("clean")],
        [groups["CLI"].id("run" if has_name else "clean")],
    )

    outcome = states("setup=1 work=2 clean=1", "run=0" * is_run)
    check(s, entrances, groups, "retry", ["work"], "work", "clean_up_left" + " run_left" * is_run, outcome)
    outcome = states("setup=1 work=2 clean=2" + " run=0" * is_run)
    by, notes = ("group", "clean_up_repeated") if has_name else (["clean"], "")
    check(s, entrances, groups, "retry", by, "clean" + " run" * is_run, notes, outcome)


# The last column is `force`.
STOPS = [
    ("array", "group", "2 3", "", "1=1", "2=1 3=1", False),
    ("linked", ["work", "next"], "work next", "", "setup=1 clean=1", "work=1 next=0", False),
    ("template", "context", "work next", "spared", "setup=1 clean=1", "work=1 next=0 run=0", False),
    ("pipeline", "group", "work next", "spared", "setup=1 clean=1", "work=1 next=0", False),
    ("pipeline", "group", "work next clean", "", "setup=1", "work=1 next=0 clean=0", True),
    *[
        (kind, "context", "work next", "spared", "setup=1 clean=1", "work=1 next=0", False)
        for kind in ("context", "linked")
    ],
    *[
        (kind, "context", "work next clean", "", "setup=1", "work=1 next=0 clean=0", True)
        for kind in ("context", "linked")
    ],
    *[
        ("template", by, "work next run", "spared", "setup=1 clean=1", "work=1 next=0 run=0", False)
        for by in ("group", "caller")
    ],
    *[
        ("template", by, "work next clean run", "", "setup=1", "work=1 next=0 clean=0 run=0", True)
        for by in ("group", "caller")
    ],
]


@pytest.mark.parametrize(
    "kind, by, steps, notes, completed, failed, force",
    STOPS,
    ids=[row_name(row) + "-forced" * row[-1] for row in STOPS],
)
def test_stop(shared, entrances, kind, by, steps, notes, completed, failed, force):
    if by == "context":
        # The dashboard lists these jobs one by one, so to tick them is to select by ids.
        entrances.pop("dashboard", None)
    groups = {name: Group(shared, kind, hangs=True) for name in entrances}
    for group in groups.values():
        group.reaches("running", *(["2", "3"] if kind == "array" else ["work"]))
        group.reaches("completed", "1" if kind == "array" else "setup")
    check(shared, entrances, groups, "stop", by, steps, notes, states(completed, failed), force)


@pytest.mark.parametrize("force", [False, True], ids=["gentle", "forced"])
def test_stop_of_scheduled_runs_that_wait_for_their_turn(shared, entrances, force):
    s = shared
    groups = {name: Group(s, "schedule", hangs=True, has_next=False) for name in entrances}
    for _ in range(3):
        for group in groups.values():
            group.runs.append(s.trigger(group.name, after=group.runs[-1] if group.runs else None))
    for group in groups.values():
        group.reaches("running", "work1")
    waiting = [f"{step}{number}" for step in ("setup", "work", "clean", "run") for number in (2, 3)]
    unstarted = waiting + ["run1"] + ["clean1"] * force
    outcome = states(
        "setup1=1" + " clean1=1" * (not force), " ".join(["work1=1", *(f"{step}=0" for step in unstarted)])
    )
    check(
        s, entrances, groups, "stop", "caller", " ".join(["work1", *unstarted]), "spared" * (not force), outcome, force
    )


def plain(job_id, payload="true", **fields):
    return {"id": job_id, "runner": "here", "payload": payload, **fields}


def test_a_stop_leaves_the_jobs_that_a_client_created_and_says_so(shared):
    s = shared
    submit(s.node, plain("draft", caller_id="drafts"), start=False)
    assert notes_in(s.node.cli("job", "stop", "--caller", "drafts", "--all").stderr) == {"not_started"}
    assert s.get("draft")["status"] == "created"


def test_only_the_confirmed_jobs_are_retried(shared):
    s = shared
    for name, payload in ("kept", "false"), ("mended", f"! mkdir {s.gates.path}/seen"), ("gone", "false"):
        submit(s.node, plain(f"seen-{name}", payload, caller_id="seen"))
        s.end(f"seen-{name}")
    plan = s.call("jobs.retry", filter={"caller_id": "seen"}, dry_run=True)["plan"]

    submit(s.node, plain("seen-late", "false", caller_id="seen"))
    s.call("job.retry", job_id="seen-mended")
    s.call("job.delete", job_id="seen-gone")
    s.end("seen-late")
    s.end("seen-mended")
    assert refusals(s.call("jobs.retry", plan=plan)) == {"seen-mended": WRONG_STATE, "seen-gone": NOT_FOUND}
    s.end("seen-kept")
    assert [s.get(f"seen-{name}")["attempt"] for name in ("kept", "mended", "late")] == [2, 2, 1]


@pytest.mark.parametrize("verb", ["stop", "retry"])
def test_the_dashboard_changes_only_what_it_has_shown(shared, dashboard, verb):
    s = shared
    group = Group(s, "array", hangs=verb == "stop")
    status = "running" if verb == "stop" else "failed"
    group.reaches(status, "2", "3")
    group.reaches("completed", "1")
    dashboard.tick({"caller_id": group.caller})
    dashboard.page.click(f"{verb.capitalize()} …")
    assert sorted(dashboard.listed("Planned jobs")) == [group.id("2"), group.id("3")]
    payload = "exec sleep 600" if verb == "stop" else "false"
    submit(s.node, plain(group.id("4"), payload, caller_id=group.caller, context_id=group.context))
    group.reaches(status, "4")
    dashboard.confirm(verb.capitalize())
    group.reaches("failed" if verb == "stop" else "completed", "2", "3")
    assert group.states()["4"] == (status, 1)
    s.call("jobs.stop", filter={"caller_id": group.caller})


def test_the_dashboard_has_the_node_order_rows_that_depend_on_each_other(shared, dashboard):
    s = shared
    group = Group(s, "pipeline")
    submit(s.node, plain("<b>report", after=[group.id("next")], caller_id=group.caller))
    group.outcome()
    dashboard.tick({"caller_id": group.caller})
    dashboard.page.click("Retry …")
    order = [*map(group.step, dashboard.listed("Planned jobs"))]
    assert (order[:2], sorted(order[2:])) == (["work", "next"], ["<b>report", "clean"])
    assert notes_in(dashboard.page.find("//dialog").text) == {"clean_up_repeated"}
    dashboard.confirm("Retry")
    assert group.outcome() == states(f"{MENDED} <b>report=1")


@pytest.mark.parametrize("kind", ["pipeline", "context", "linked", "template"])
def test_no_retry_during_a_clean_up(shared, browser, kind):
    s = shared
    group = Group(s, kind, clean=s.step("here")["payload"])
    work, clean = group.id("work"), group.id("clean")
    group.reaches("running", "clean")
    before = group.states()
    assert clean in s.node.respond("job.retry", {"job_id": work})["error"]["message"]
    for by in "context", "status", ["work"]:
        for dry_run in True, False:
            result = s.call("jobs.retry", **group.select(by).params, dry_run=dry_run)
            assert work in refusals(result) and result.get("plan", []) == []
            assert all(clean in outcome["error"]["message"] for outcome in result["refused"])
    for words in [work], ["--context", group.context, "--all"]:
        done = s.node.cli("job", "retry", *words, check=False)
        assert done.returncode == 4 and clean in done.stderr
    if browser:
        browser.page.go(f"#/jobs?context_id={group.context}")
        browser.page.click("Retry failed …")
        browser.page.find(f"//*[@class='notice error'][contains(., '2 jobs not retried')][contains(., '{clean}')]")
    assert group.states() == before
    s.gates.open(clean)
    group.outcome()


def test_a_plan_is_refused_if_its_clean_up_has_started_since(shared):
    s = shared
    group = Group(s, "linked", has_next=False, clean=f"mkdir {s.gates.path}/again || exec sleep 600")
    group.outcome()
    plan = s.call("jobs.retry", filter={"context_id": group.context}, dry_run=True)["plan"]
    s.call("job.retry", job_id=group.id("clean"))
    group.reaches("running", "clean")
    assert refusals(s.call("jobs.retry", plan=plan)) == dict.fromkeys(map(group.id, ["work", "clean"]), WRONG_STATE)
    s.call("job.stop", job_id=group.id("clean"))


def test_a_clean_up_is_found_without_a_context(shared):
    s = shared
    submit(s.node, plain("bare-work", "false", caller_id="bare"), plain("bare-clean", after=["bare-work"], always=True))
    s.end("bare-clean")
    preview = s.call("jobs.retry", filter={"caller_id": "bare"}, dry_run=True)
    assert planned(preview) == ["bare-work", "bare-clean"]


def test_a_retry_follows_dependencies_into_other_contexts(shared, entrances):
    s = shared
    for entrance, retry in entrances.items():
        group = Group(s, "linked", has_next=False)
        links = {
            "far": {"after": ["work"], "always": True},
            "last": {"after": ["far"], "always": True},
            "report": {"after": ["work"], "on_failure": "run"},
            "blocked": {"after": ["work"]},
            # It cleans up after a job that is not retried.
            "theirs": {"after": ["blocked"], "always": True},
        }
        jobs = [
            plain(group.id(name), caller_id=group.caller, context_id=group.id(name), **link)
            | {"after": [*map(group.id, link["after"])]}
            for name, link in links.items()
        ]
        submit(s.node, *jobs)
        group.outcome()
        ids, text = retry(s, "retry", group.select("context"), False)
        assert sorted(map(group.step, ids)) == ["clean", "far", "last", "work"], entrance
        assert notes_in(text) == {"clean_up_repeated", "clean_up_left", "dependent_left", "stale"}
        assert all(group.id(name) in text for name in ("report", "blocked", "theirs"))
        assert group.outcome() == states("setup=1 work=2 clean=2 far=2 last=2 report=1 theirs=1", "blocked=0")


def test_a_running_clean_up_in_another_context_is_named(shared):
    s = shared
    clean = {"id": "apart-clean", "context_id": "apart", **s.step("here", after=["apart-work"], always=True)}
    submit(s.node, plain("apart-work", "false", caller_id="apart"), clean)
    s.gates.wait_for_start("apart-clean")
    preview = s.call("jobs.retry", filter={"caller_id": "apart"}, dry_run=True)
    assert (planned(preview), messages(preview)) == (["apart-work"], "the clean-up apart-clean does not run again")
    s.gates.open("apart-clean")


@pytest.mark.parametrize("kind", ["command", "template", "steps"])
def test_the_retry_of_a_scheduled_run_says_that_its_definition_has_changed(shared, entrances, kind):
    s, name = shared, f"mended-{kind}"

    def define(method, payload):
        work = {"runner": "here", "payload": payload}
        if kind == "command":
            return s.call(method, name=name, cron="@yearly", job=work | {"caller_id": "ops"})
        work = {"job": work} if kind == "template" else {"steps": {"work": work | {"array": "1-2"}}}
        s.call("template.set", name=name, runner="here", **work)
        return s.call(method, name=name, cron="@yearly", template=name)

    define("schedule.create", "false")
    run = s.trigger(name)
    s.end(run)
    s.call("schedule.update", name=name, cron="@monthly", jitter_seconds=5, overlap="allow")
    assert messages(s.call("jobs.retry", ids=[run], dry_run=True)) == ""
    define("schedule.update", "true")
    selected = f"{run}.work.1" if kind == "steps" else run
    for retry in entrances.values():
        _, text = retry(s, "retry", Selection(None, "ids", {"ids": [selected]}), False)
        assert f"{run} runs with its old command" in text and f"`schedule trigger {name}`" in text
        assert "error" in s.end(selected)
    s.call("schedule.delete", name=name)


def test_failures_are_selected_by_their_end(shared):
    s, mine = shared, ["--caller", "outage"]
    submit(s.node, plain("outage-before", "false", caller_id="outage"))
    s.end("outage-before")
    submit(s.node, {"id": "outage-long", "caller_id": "outage", **s.step("there", then="false")})
    s.gates.wait_for_start("outage-long")
    submit(s.node, plain("outage-new", "false", caller_id="outage"))
    submit(s.node, plain("outage-unstarted", caller_id="outage"), start=False)
    s.end("outage-new")
    s.gates.open("outage-long")
    s.end("outage-long")
    start, both = s.get("outage-new")["created_at"], ["outage-new", "outage-long"]

    assert s.node.cli("ps", "-q", *mine, "--ended-since", start).stdout.split() == both
    counts = json.loads(s.node.cli("job", "count", "--json", *mine, "--ended-since", start).stdout)["counts"]
    assert (counts["failed"], counts["created"]) == (2, 0)
    with Client(f"http://{s.node.address}", key=KEY) as client:
        assert [found.id for found in client.jobs(caller_id="outage", ended_from=start)] == both
    note = "--since leaves out 1 older job that failed in that time; use --ended-since"
    for command in "ps --status failed", "job count --status failed", "job retry --dry-run":
        assert note in s.node.cli(*command.split(), *mine, "--since", start).stderr
        assert s.node.cli(*command.split(), *mine, "--since", "1h").stderr == ""
    assert s.node.cli("job", "stop", "--all", *mine, "--ended-since", "1h", check=False).returncode == 2

    s.node.cli("job", "retry", "--all", *mine, "--ended-since", start)
    for name in both:
        s.end(name)
    assert [s.get(name)["attempt"] for name in ("outage-before", *both)] == [1, 2, 2]
    s.node.cli("job", "delete", "--all", *mine, "--ended-since", start)
    assert [found["id"] for found in s.node.jobs(caller_id="outage")] == ["outage-unstarted", "outage-before"]


def test_a_clean_up_is_found_behind_more_than_a_page_of_its_context(shared):
    s = shared
    group = Group(s, "linked", has_next=False, clean=s.step("here")["payload"])
    group.reaches("running", "clean")
    others = [plain(f"filler-{number}", executor="echo", context_id=group.context) for number in range(250)]
    submit(s.node, *others, start=False)
    assert refusals(s.call("jobs.retry", **group.select("status").params)) == {group.id("work"): WRONG_STATE}
    s.gates.open(group.id("clean"))
    group.outcome()
    assert notes_in(messages(s.call("jobs.retry", ids=[group.id("work")], dry_run=True))) == {"clean_up_left"}
    s.call("jobs.retry", **group.select("status").params)
    assert group.outcome() == states("setup=1 work=2 clean=2")


def test_a_plan_can_be_limited_and_carried_out_in_parts(shared):
    s = shared
    group = Group(s, "pipeline")
    group.outcome()
    selector = group.select("context").params
    first = s.call("jobs.retry", **selector, dry_run=True, limit=1)
    assert (planned(first), first["more"]) == ([group.id("work")], True)
    for entry in s.call("jobs.retry", **selector, dry_run=True)["plan"]:
        assert s.call("jobs.retry", plan=[entry])["refused"] == []
    assert group.outcome() == states(MENDED)


@pytest.fixture(scope="module")
def limited_key(shared):
    """It sees only `work`."""
    return shared.call("key.create", name="limited", scopes=["user"], runners=["there"])["key"]


@pytest.mark.parametrize("kind", ["linked", "template"])
@pytest.mark.parametrize("moment", ["during the work", "during the clean-up", "afterwards"])
def test_a_limited_key_learns_nothing_of_other_runners_jobs(shared, limited_key, kind, moment):
    s, hangs = shared, moment == "during the work"
    group = Group(s, kind, hangs=hangs, clean="exec sleep 600" if moment == "during the clean-up" else "true")
    if moment == "afterwards":
        group.outcome()
    else:
        group.reaches("running", "work" if hangs else "clean")
    method, before, shown = "jobs.stop" if hangs else "jobs.retry", group.states(), []
    for by in "context", "caller", ["work"]:
        result = s.node.respond(method, group.select(by).params | {"dry_run": True}, limited_key)["result"]
        assert result["ids"] == [group.id("work")]
        shown.append(result)
    foreign = [group.id(step) for step in before if step != "work"]
    by_ids = s.node.respond(method, {"ids": foreign, "dry_run": True}, limited_key)["result"]
    by_plan = s.node.respond(method, {"plan": [{"id": job_id} for job_id in foreign]}, limited_key)["result"]
    after = group.states()
    s.call("jobs.stop", filter={"caller_id": group.caller}, force=True)

    assert after == before and by_ids["plan"] == [] and "notes" not in by_ids
    assert sorted(refusals(by_ids)) == sorted(refusals(by_plan)) == sorted(foreign)
    assert not re.search(r"\bhere\b", json.dumps([shown, by_ids, by_plan]))
    assert [step for step in ("setup", "next", "clean") if group.id(step) in json.dumps(shown)] == []


BAD_INPUT = [
    ({}, "filter"),
    ({"ids": "a"}, "ids"),
    ({"ids": [1]}, "ids"),
    ({"ids": [""]}, "ids"),
    ({"ids": ["a"] * 10_001}, "ids"),
    ({"ids": ["a"], "filter": {}}, "ids"),
    ({"ids": ["a"], "plan": []}, "plan"),
    ({"plan": {}}, "plan"),
    ({"plan": ["a"]}, "plan[0]"),
    ({"plan": [{}]}, "plan[0].id"),
    ({"plan": [{"id": "a", "colour": "red"}]}, "colour"),
    ({"plan": [{"id": "a", "status": "asleep"}]}, "plan[0].status"),
    ({"plan": [{"id": "a", "stage": -1}]}, "plan[0].stage"),
    ({"plan": [{"id": "a"}, {"id": "a"}]}, "plan[1].id"),
    ({"plan": [{"id": "a", "run": "absent"}]}, "plan[0].run"),
    ({"plan": [{"id": "a", "run": "a"}]}, "plan[0].run"),
    ({"plan": [{"id": str(number)} for number in range(10_001)]}, "plan"),
    ({"plan": [], "dry_run": True}, "plan"),
    ({"filter": {}, "limit": 5}, "limit"),
    *[({"filter": {}, "dry_run": True, "limit": limit}, "limit") for limit in (0, 100_001, 1.5, "5")],
]


@pytest.mark.parametrize("method", ["jobs.stop", "jobs.retry"])
def test_bad_input_is_rejected_with_its_field(shared, method):
    def is_rejected(params, field):
        error = shared.node.respond(method, params).get("error", {})
        return error.get("code") == INVALID and field in error["message"]

    assert [str(params)[:80] for params, field in BAD_INPUT if not is_rejected(params, field)] == []
    assert shared.call(method, ids=[])["ids"] == shared.call(method, plan=[])["ids"] == []
    twice = shared.call(method, ids=["absent", "absent"], dry_run=True)
    assert (twice["ids"], twice["plan"], refusals(twice)) == (["absent"], [], {"absent": NOT_FOUND})


def test_a_dry_run_by_ids_lists_a_job_in_the_wrong_state_as_refused(shared):
    s = shared
    submit(s.node, plain("over"), plain("ahead", after=["never"]))
    s.end("over")
    for method, job_id in ("jobs.stop", "over"), ("jobs.retry", "ahead"):
        preview = s.call(method, ids=[job_id], dry_run=True)
        assert refusals(s.call(method, ids=[job_id])) == {job_id: WRONG_STATE}
        assert (preview["plan"], refusals(preview)) == ([], {job_id: WRONG_STATE})
    s.call("job.stop", job_id="ahead")


def test_the_extra_lookups_of_python_do_not_use_up_the_rate_limit(sandbox):
    config = {"runners": [{"name": "here"}], "auth": {"admin_secrets": [KEY], "max_calls_per_second": 1}}
    node = Node(sandbox, BINARY, "alone", config).start()
    node.call("jobs.submit", jobs=[plain("once", "false")])
    node.call("job.result", job_id="once")
    with Client(node.address, key=node.call("key.create", name="slow", scopes=["user"])["key"]) as client:
        client.retry("once")
        node.call("job.result", job_id="once")
        assert node.call("job.get", job_id="once")["attempt"] == 2
        second = plain("on-failure.once", '{"on_failure_of": "once"}') | {"after": ["once"], "always": True}
        node.call("jobs.submit", jobs=[second | {"run_at": "2040-01-01T00:00:00Z"}])
        assert node.call("job.get", job_id="on-failure.once")["status"] == "queued"
        client.delete("once")
    assert node.call("jobs.list") == []
