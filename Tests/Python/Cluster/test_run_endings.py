"""Every accepted run ends or is named, and a schedule's runs take turns however they start."""

import time

import pytest
import test_alerts
from harness import SHORT_DELAYS, Cluster, Gates, members, settled, sql
from live_nodes import STORES, Sandbox, job, wait_for
from test_problems import problems

inbox = test_alerts.inbox


class Scene:
    """Runner `here` belongs to n1, and `there` to the last node. Each test's template and schedule share a name."""

    def __init__(self, sandbox, store, size=2, config=None):
        self.cluster, self.gates = Cluster(sandbox, store, size, config, SHORT_DELAYS), Gates(sandbox)
        self.node, self.other = self.cluster.nodes[0], self.cluster.nodes[-1]
        self.cluster.runner("here", self.node, concurrency=16)
        self.cluster.runner("there", self.other, concurrency=16)

    def call(self, method, /, **params):
        return settled(self.node, method, **params)

    def step(self, runner, held=True, then="true", **fields):
        payload = self.gates.job("$HERO_JOB_ID", runner, held)["payload"]
        return {"runner": runner, "payload": f"{payload}; {then}", **fields}

    def pipeline(self, name, runner, overlap="queue", **steps):
        self.call("template.set", name=name, runner=runner, steps=steps)
        self.call("schedule.create", name=name, template=name, cron="@yearly", overlap=overlap)

    def trigger(self, name, after=None):
        # Within one second, a trigger would reuse the id of a run on a node that is down.
        wait_for("the next second", lambda: f"{name}@{time.strftime('%FT%TZ', time.gmtime())}" != after)
        return wait_for("a new run", lambda: {self.call("schedule.trigger", name=name)} - {after}).pop()

    def begin(self, name, step="", after=None):
        run = self.trigger(name, after)
        self.gates.wait_for_start(run + step)
        return run

    def get(self, job_id):
        return self.call("job.get", job_id=job_id)

    def end(self, job_id):
        wait_for(f"{job_id} to end", lambda: self.get(job_id)["status"] in ("completed", "failed"))
        return self.call("job.result", job_id=job_id)

    def outcomes(self, name):
        return [run["outcome"] for run in self.call("schedule.get", name=name, runs=20)["runs"]]

    def problem(self, kind, subject):
        return wait_for(f"{kind} of {subject}", lambda: problems(self.node).get((kind, subject)))

    def lose_other(self):
        self.cluster.kill(self.other)
        wait_for("the failure", lambda: members(self.node)[self.other.name] == "failed")


@pytest.fixture(scope="module", params=STORES)
def shared(request, new_store):
    with Sandbox() as sandbox:
        yield Scene(sandbox, new_store(request.param))


def test_runs_take_turns_however_they_start(shared):
    s, fixed = shared, shared.gates.path / "fixed"
    one = s.step("there", held=False, then=f"test -e {fixed}")
    s.pipeline("turns", "here", one=one, two=s.step("here", after=["one"]))
    runs = [None]
    for _ in range(4):
        runs.append(s.trigger("turns", after=runs[-1]))
    retried, also_retried, by_steps, resumed = runs[1:]
    assert all("error" in s.end(run) for run in runs[1:])
    fixed.touch()
    running = s.begin("turns", ".two", after=resumed)
    started = s.trigger("turns", after=running)
    before = len(s.gates.starts("turns@"))

    s.node.cli("job", "retry", retried, also_retried)
    for job_id in (f"{by_steps}.one", f"{by_steps}.two", by_steps):
        s.call("job.retry", job_id=job_id)
    s.node.cli("job", "submit", "--template", "turns", "--id", resumed, "--resume")
    s.call("job.start", job_id=started)
    waiting = [*runs[1:], started]
    assert {s.get(f"{run}.one")["waiting"] for run in waiting} == {"its run waits for its turn in a schedule"}
    assert s.outcomes("turns") == ["queued", "running", *["queued"] * 4]

    s.gates.open(*(f"{run}.two" for run in (*waiting, running)))
    assert [s.end(run) for run in waiting] == [{"success": ""}] * 5
    assert s.gates.starts("turns@")[before:] == [f"{run}.{step}" for run in waiting for step in ("one", "two")]


def test_replace_holds_for_a_trigger_and_a_retry(shared):
    s = shared
    s.call("schedule.create", name="latest", cron="@yearly", overlap="replace", job=s.step("there"))
    first = s.begin("latest")
    second = s.begin("latest", after=first)
    assert s.end(first) == {"error": "stopped"}
    s.call("job.retry", job_id=first)
    assert s.get(first)["waiting"] == "its run waits for its turn in a schedule"
    s.gates.open(first, second)
    assert "success" in s.end(first)
    assert s.get(first)["started_at"] >= s.get(second)["completed_at"]


def test_a_missing_dependency_is_a_problem_and_a_missing_step_ends_its_run(shared):
    s = shared
    s.call("jobs.submit", jobs=[job("merge", "there", "true", after=["parts"])])
    s.pipeline("gap", "here", one=s.step("here"), two=s.step("here", after=["one"]), end=s.step("there", after=["two"]))
    run = s.begin("gap", ".one")
    s.call("job.delete", job_id=f"{run}.two")
    s.gates.open(f"{run}.one")
    assert s.end(run) == {"error": f"step {run}.two and 1 more did not complete"}
    cause = 'job "merge" waits for job "parts", which does not exist'
    wait_for("the problem", lambda: s.problem("dependency_missing", "there")["cause"] == cause)
    s.call("jobs.submit", jobs=[job("parts", "here", "true")])
    wait_for("its end", lambda: not problems(s.node))


@pytest.mark.parametrize("shared", [kind for kind in STORES if kind == "postgres"], indirect=True)
def test_a_job_whose_commit_was_lost_misses_no_dependency(shared):
    s = shared
    s.call("jobs.submit", jobs=[job(name, "there", "true", after=["source"]) for name in ("lost", "retained")])
    wait_for("both waits", lambda: "1 more" in s.problem("dependency_missing", "there")["cause"])
    sql(s.cluster.config["store"]["postgres"]["url"], "DELETE FROM hero_jobs WHERE id = 'lost'")
    cause = 'job "retained" waits for job "source", which does not exist'
    wait_for("the other job alone", lambda: s.problem("dependency_missing", "there")["cause"] == cause)
    s.call("job.stop", job_id="retained")
    wait_for("the problem's end", lambda: not problems(s.node))


def test_a_waiting_run_outlives_its_definitions_and_a_crash(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"), size=1)
    s.pipeline("gone", "here", one=s.step("here"))
    first = s.begin("gone", ".one")
    second = s.trigger("gone", after=first)
    s.call("schedule.delete", name="gone")
    s.call("template.delete", name="gone")
    s.cluster.kill(s.node)
    s.gates.open(f"{first}.one", f"{second}.one")
    s.cluster.start(s.node)
    assert s.end(second) == {"success": ""}


def test_a_stop_reaches_the_jobs_of_a_node_that_is_down(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    steps = {"one": s.step("there"), "two": s.step("here", after=["one"])}
    for name in ("id", "filter", "replace"):
        s.pipeline(name, "here", "replace" if name == "replace" else "queue", **steps)
    s.pipeline("closing", "there", **steps)
    runs = {name: s.begin(name, ".one") for name in ("id", "filter", "replace", "closing")}
    s.lose_other()

    for name in ("id", "closing"):
        assert s.node.cli("job", "stop", runs[name]).stdout == f"stopped {runs[name]}\n"
    assert s.call("jobs.stop", filter={"caller_id": "schedule:filter"})["refused"] == []
    s.call("schedule.update", name="replace", every_seconds=1)
    for name in ("id", "filter", "replace"):
        assert s.end(runs[name]) == {"error": "stopped"}
    s.call("schedule.delete", name="replace")
    s.begin("id", ".one", after=runs["id"])

    s.cluster.start(s.other)
    for run in runs.values():
        assert s.end(f"{run}.one") == {"error": "stopped"}
        assert "error" in s.end(run)
        assert s.gates.starts(f"{run}.") == [f"{run}.one"]
    s.gates.open(f"{runs['filter']}.one", f"{runs['filter']}.two")
    s.call("job.retry", job_id=runs["filter"])
    assert s.end(runs["filter"]) == {"success": ""}


def test_forgetting_a_node_ends_or_names_its_runs(sandbox, new_store, inbox):
    hook = inbox.hook("all", events=["problem.opened"], secret="s" * 32)
    s = Scene(sandbox, new_store("sqlite"), config={"webhooks": [hook]})
    report = s.step("here", held=False, after=["two"], on_failure="run")
    s.pipeline("step", "here", one=s.step("there"), two=s.step("here", after=["one"]), report=report)
    s.call("schedule.create", name="single", cron="@yearly", job=s.step("there"))
    stuck, lost = s.begin("step", ".one"), s.begin("single")
    s.lose_other()
    wait_for("the alert", lambda: lost in [message["data"]["subject"] for message in inbox.accepted["all"]])
    assert s.outcomes("single") == ["lost"]
    following = s.trigger("step", after=stuck)

    s.node.cli("cluster", "forget", s.other.name, "--yes")
    assert s.end(stuck) == {"error": f"step {stuck}.one and 1 more did not complete"}
    assert "success" in s.end(f"{stuck}.report")
    s.gates.wait_for_start(f"{following}.one")
    wait_for("the new cause", lambda: "n2, which was forgotten" in s.problem("run_lost", lost)["cause"])
    assert s.outcomes("single") == ["lost"]


def test_a_run_stays_lost_if_its_node_returns_with_an_empty_disk(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    s.call("schedule.create", name="single", cron="@yearly", job=s.step("there"))
    lost = s.begin("single")
    s.lose_other()
    s.problem("run_lost", lost)
    s.cluster.wipe(s.other)
    s.cluster.start(s.other)
    wait_for("the new cause", lambda: "has lost it" in s.problem("run_lost", lost)["cause"])
    assert s.outcomes("single") == ["lost"]


def test_a_run_that_returns_after_a_later_one_obeys_the_overlap_policy(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    step = {}
    for overlap in ("skip", "replace", "queue"):
        s.call("schedule.create", name=overlap, cron="@yearly", overlap=overlap, job=s.step("there"))
        s.pipeline(f"{overlap}-steps", "there", overlap, one=s.step("there"))
        step |= {overlap: "", f"{overlap}-steps": ".one"}
    s.call("schedule.create", name="alone", cron="@yearly", overlap="skip", job=s.step("there"))
    old = {name: s.begin(name, step[name]) for name in step}
    alone = s.begin("alone")
    s.lose_other()
    new = {name: s.begin(name, step[name], after=old[name]) for name in step}
    ended = [name for name in step if not name.startswith("queue")]
    s.gates.open(alone, *(old[name] + step[name] for name in step), *(new[name] + step[name] for name in ended))
    for name in step:
        wait_for("the overtaking", lambda name=name: "later run" in s.problem("run_lost", old[name])["cause"])
    lost = {("run_lost", run) for run in (alone, *old.values())}
    # After a few seconds, the node also reports that it is alone.
    of_nodes = {("node_down", "n2"), ("node_alone", "n1")}
    wait_for(lambda: f"only {lost}, not {problems(s.node)}", lambda: set(problems(s.node)) - of_nodes == lost)

    s.cluster.start(s.other)
    for name in ended:
        assert s.end(old[name]) == {"error": "overtaken by a later run of its schedule while node n2 was down"}
        s.end(old[name] + step[name])
    assert "success" in s.end(alone)
    for name in ("queue", "queue-steps"):
        assert "follows a later run" in s.problem("run_out_of_order", old[name])["cause"]
    assert [s.gates.starts(old[name]) for name in step] == [[old[name] + step[name]] for name in step]
    for name in ("queue", "queue-steps"):
        s.gates.open(new[name] + step[name])
        assert "success" in s.end(old[name])
    wait_for("the losses to resolve", lambda: {kind for kind, _ in problems(s.node)} == {"run_out_of_order"})
