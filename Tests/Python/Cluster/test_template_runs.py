"""Runs of templates whose steps have different owners, and the schedules that start them."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Cluster, Gates, error_code
from hero_supervisor import Client
from live_nodes import KEY, STORES, RPCError, Sandbox, job, wait_for

NUMBERS = itertools.count()


@pytest.fixture(scope="module", params=STORES)
def cluster(request, new_store):
    with Sandbox() as sandbox:
        config = {"schedules": [{"name": "configured", "cron": "@yearly", "template": "later", "params": {"P": "007"}}]}
        cluster = Cluster(sandbox, new_store(request.param), size=2, config=config)
        cluster.gates = Gates(sandbox)
        for name, owner in zip("ab", cluster.nodes, strict=True):
            cluster.runner(name, owner, concurrency=4)
        # The closing jobs need no worker and no executor.
        cluster.runner("idle", cluster.nodes[0], workers="remote", executors=["shell"])
        yield cluster


class Template:
    def __init__(self, cluster):
        self.name, self.node, self.gates = f"t{next(NUMBERS)}", cluster.nodes[1], cluster.gates
        self.call = self.node.call

    def step(self, runner, held=False, then="true", **fields):
        payload = self.gates.job("$HERO_JOB_ID", runner, held)["payload"]
        return {"runner": runner, "payload": f"{payload}; {then}", **fields}

    def set(self, **steps):
        self.call("template.set", name=self.name, runner="idle", params={"P": {"default": "x"}}, steps=steps)

    def run(self, **fields):
        return self.call("template.run", name=self.name, **fields)["id"]

    def get(self, job_id):
        return self.call("job.get", job_id=job_id)

    def result(self, job_id):
        return self.call("job.result", job_id=job_id)

    def starts(self, run):
        return [start.removeprefix(f"{run}.") for start in self.gates.starts(f"{run}.")]

    def schedule(self, **fields):
        self.call("schedule.create", name=self.name, template=self.name, **fields)

    def trigger(self, after=None):
        return wait_for("a new run", lambda: {self.call("schedule.trigger", name=self.name)} - {after}).pop()

    def outcomes(self):
        return [run["outcome"] for run in self.call("schedule.get", name=self.name, runs=20)["runs"]]


@pytest.fixture
def t(cluster):
    return Template(cluster)


def test_concurrent_calls_run_once(cluster, t):
    t.set(one=t.step("a"), two=t.step("b", after=["one"]))
    calls = list(itertools.product("xyxy", cluster.nodes))

    def start(call):
        return error_code(call[1], "template.run", name=t.name, id=t.name, params={"P": call[0]})

    with ThreadPoolExecutor(len(calls)) as pool:
        codes = list(pool.map(start, calls))
    assert t.result(t.name) == {"success": ""}
    [run] = t.call("template.runs", name=t.name)["runs"]
    assert codes == [None if value == run["params"]["P"] else -32004 for value, _ in calls]
    t.call("job.delete", job_id=f"{t.name}.one")
    t.run(id=t.name, params=run["params"])
    assert error_code(t.node, "job.get", job_id=f"{t.name}.one") == -32002
    assert t.starts(t.name) == ["one", "two"]
    t.set(one=t.step("a", then=":"), two=t.step("b", after=["one"]))
    assert error_code(t.node, "template.run", name=t.name, id=t.name, params=run["params"]) == -32004


def test_a_refused_step_leaves_nothing_and_no_client_sets_the_mark(t):
    t.set(one=t.step("a"), two=t.step("b"))
    mark = {"template": t.name, "id": t.name, "role": "job"}
    t.call("jobs.create", job=job(f"{t.name}.two", "b", context_id=f"template:{t.name}", run=mark))
    assert error_code(t.node, "template.run", name=t.name, id=t.name) == -32004
    assert t.node.jobs(context_id=t.name) == t.call("template.runs", name=t.name)["runs"] == []
    assert "run" not in t.get(f"{t.name}.two")


def test_a_run_fails_after_all_steps_and_is_retried_and_deleted_as_one(t):
    bad = t.step("b", then=f"test -e {t.gates.path}/{t.name}.open")
    t.set(bad=bad, after=t.step("a", after=["bad"]), slow=t.step("a", held=True))
    run = t.run()
    assert "error" in t.result(f"{run}.after")
    assert t.call("template.runs", name=t.name)["runs"][0]["status"] == "running"
    t.gates.open(f"{run}.slow", t.name)
    assert t.result(run) == {"error": f"step {run}.bad and 1 more did not complete"}
    t.call("job.retry", job_id=run)
    assert t.result(run) == {"success": ""}
    assert sorted(t.starts(run)) == ["after", "bad", "bad", "slow"]
    assert t.get(f"{run}.bad")["run"] == {"template": t.name, "id": run, "role": "step"}
    t.call("job.delete", job_id=run)
    assert t.node.jobs(context_id=run) == []


def test_a_run_waits_for_a_step_that_was_retried_meanwhile(t):
    t.set(one=t.step("a", held=True), two=t.step("b", held=True))
    run = t.run()
    t.call("job.stop", job_id=f"{run}.two")
    wait_for("the failure to be noticed", lambda: t.get(run)["waiting"] == f"after {run}.one")
    t.call("job.retry", job_id=f"{run}.two")
    t.gates.open(f"{run}.one")
    wait_for("the retry to be noticed", lambda: t.get(run)["waiting"] == f"after {run}.two")
    t.gates.open(f"{run}.two")
    assert t.result(run) == {"success": ""}


def test_a_deleted_step_fails_its_run(t):
    t.set(one=t.step("idle"))
    run = t.run()
    t.call("job.delete", job_id=f"{run}.one")
    assert t.result(run) == {"error": f"step {run}.one did not complete"}
    with pytest.raises(RPCError, match="--resume"):
        t.call("job.retry", job_id=run)


def test_stop_reaches_the_steps_that_the_key_may_stop(t):
    t.set(one=t.step("b", held=True), report=t.step("a", after=["one"], on_failure="run"))
    run = t.run(caller_id=t.name)
    t.gates.wait_for_start(f"{run}.one")
    key = t.call("key.create", name=t.name, scopes=["user"], runners=["idle", "a"])["key"]
    assert t.node.respond("job.stop", {"job_id": run}, key)["error"]["code"] == -32002
    stopped = t.call("jobs.stop", filter={"caller_id": t.name})
    assert (len(stopped["ids"]), stopped["refused"]) == (3, [])
    assert {t.get(job_id)["cause"] for job_id in stopped["ids"]} == {"stopped"}
    assert t.starts(run) == ["one"]


def test_scheduled_runs_take_turns_and_a_partial_run_is_completed(t):
    t.set(one=t.step("a"), two=t.step("b", held=True, after=["one"]))
    t.schedule(cron="@yearly")
    first = t.trigger()
    t.gates.wait_for_start(f"{first}.two")
    second = t.trigger(after=first)
    third = t.trigger(after=second)
    assert t.outcomes() == ["queued", "queued", "running"]
    t.call("job.delete", job_id=f"{third}.two")
    t.gates.open(*(f"{run}.two" for run in (third, second, first)))
    assert t.result(second) == {"success": ""}
    t.run(id=third, caller_id=f"schedule:{t.name}", scheduled_at=third.partition("@")[2])
    assert t.result(third) == {"success": ""}
    expected = [f"{run}.{step}" for run in (first, second, third) for step in ("one", "two")]
    assert t.gates.starts(f"{t.name}@") == expected
    assert t.outcomes() == ["completed"] * 3
    assert t.node.cli("schedule", "logs", t.name).stdout.split() == expected[-2:]


def test_skip_and_replace_apply_to_the_whole_run(t):
    t.set(bad=t.step("a", then="false"), slow=t.step("b", held=True))
    t.schedule(every_seconds=1, overlap="skip")
    wait_for("a skip", lambda: "skipped" in t.outcomes())
    [run] = t.call("template.runs", name=t.name)["runs"]
    t.set(quick=t.step("a"))
    t.call("schedule.update", name=t.name, overlap="replace")
    assert t.result(run["id"]) == t.result(f"{run['id']}.slow") == {"error": "stopped"}
    t.call("schedule.delete", name=t.name)


def test_a_step_that_cannot_start_makes_its_schedule_fail(t):
    t.set(one=t.step("a"), two=t.step("idle", after=["one"]))
    t.schedule(cron="@yearly", late_after_seconds=1)
    cause = f"{t.trigger()}.two: no worker"
    wait_for("the problem", lambda: cause in str(t.call("schedule.get", name=t.name)["problem"]))
    t.call("schedule.delete", name=t.name)


def test_no_change_breaks_a_schedule(t):
    def apply(declared, given, runner="old"):
        template = {"name": t.name, "runner": runner, "params": {declared: {}}, "job": {"payload": "echo $P$Q"}}
        schedule = {"name": t.name, "cron": "@yearly", "template": t.name, "params": {given: given}}
        file = {"templates": [template] if declared else [], "schedules": [schedule] if given else []}
        return t.call("config.apply", name=t.name, prune=True, runners=[{"name": runner}], **file)["changes"]

    apply("P", "P")
    assert apply("P", "P") == []
    assert error_code(t.node, "template.delete", name=t.name) == -32004
    assert error_code(t.node, "template.set", name=t.name, runner="a", job={"payload": ":"}) == -32004
    assert error_code(t.node, "schedule.update", name=t.name, params={}) == -32602
    for declared in ("Q", None):
        with pytest.raises(RPCError, match="chedule"):
            apply(declared, "P")
    apply("Q", "Q")
    t.node.cli("schedule", "create", "other", "--every", "9h", "--template", t.name, "--param", "Q=a=b")
    for change in (("P", "P"), (None, None)):
        with pytest.raises(RPCError, match="other"):
            apply(*change)
    apply("Q", "Q", runner="new")
    assert t.result(t.call("schedule.trigger", name="other")) == {"success": "a=b\n"}
    assert t.call("schedule.get", name="other")["job"]["runner"] == "new"


def test_a_configured_schedule_waits_for_its_template(t):
    with Client(f"http://{t.node.address}", key=KEY) as client:
        assert client.schedule("configured")["problem"] == 'template "later" does not exist'
        client.set_template("later", runner="a", params={"P": {}}, job={"payload": "echo $P"})
        client.schedule_template("python", "later", {"P": "no"}, cron="@yearly")
        runs = [*map(client.trigger_schedule, ("configured", "python")), client.run_template("later", {"P": "$(x)"})]
        assert [client.result(run) for run in runs] == ["007\n", "no\n", "$(x)\n"]
        assert {run["id"] for run in client.template_runs("later")} == set(runs)
