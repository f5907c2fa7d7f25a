"""`strict`, `always` and `allow_failure`, across nodes."""

import json

import pytest
import test_run_endings
from hero_supervisor import Client, Job
from live_nodes import BINARY, KEY, job, wait_for

shared = test_run_endings.shared
REPORT = 'echo "$HERO_RUN_STATUS [$HERO_FAILED_STEPS]"'


def define(s, kind, name, **steps):
    """Returns the arguments that run these steps under the id `name`."""
    if kind == "template":
        s.call("template.set", name=name, runner="here", strict=True, steps=steps)
    else:
        (s.node.sandbox.path / name).write_text(json.dumps({"runner": "here", "strict": True, "steps": steps}))
    return [f"--{kind}", name, "--id", name]


def report(s, job_id):
    return s.end(job_id)["success"].splitlines()[-1]


@pytest.mark.parametrize("workers", ["local", "cluster", "remote"])
def test_the_rules_hold_wherever_a_step_runs(shared, sandbox, workers):
    s = shared
    s.cluster.runner(workers, s.other, workers=workers, concurrency=8)
    if workers == "remote":
        command = [BINARY, "worker", "--runner", workers, "--endpoint", s.node.address]
        sandbox.spawn("worker", command, HERO_SECRET=KEY, TMPDIR=str(sandbox.path))
    retry = {"max_attempts": 2, "retry_on": ["failed"], "backoff": {"seconds": 0.01}}
    steps = {
        "last": {"payload": REPORT, "always": True, "input_from": ["skipped"]},
        "check": {"payload": "echo partial; exit 3", "allow_failure": True, **retry},
        "slow": {"payload": "sleep 999", "timeout": 0.1, "allow_failure": True},
        "reader": {"payload": "false; cat check/stdout", "input_from": ["check"], "strict": False},
        "python": {"payload": "pass", "executor": "python"},
        "dump": {"payload": "test $HERO_INDEX = 1 | cat; true", "array": "1-2"},
        "skipped": {"payload": "true", "after": ["dump"], "allow_failure": True},
    }
    done = s.node.cli("job", "run", *define(s, "pipeline", workers, **steps), "-r", workers, check=False)
    assert (done.returncode, done.stdout) == (1, "partial\npartial\nfailed [dump.2]\n"), done.stderr
    assert "failed, which is allowed: exit status 3" in done.stderr
    check = s.get(f"{workers}.check")
    assert (check["status"], check["attempt"], check["allowed_failure"]) == ("completed", 2, "exit status 3")
    assert s.get(f"{workers}.slow")["cause"] == "timeout"
    assert s.get(f"{workers}.skipped")["status"] == "failed"
    for command, status in ("logs", 0), ("result", 1):
        again = s.node.cli("job", command, workers, check=False)
        assert (again.returncode, again.stdout) == (status, done.stdout)


@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_a_stop_spares_the_clean_up_and_a_retry_repeats_it(shared, kind):
    s, run = shared, f"stop-{kind}"
    steps = {"work": s.step("there", allow_failure=True), "next": s.step("here", held=False, after=["work"])}
    s.node.cli("job", "submit", *define(s, kind, run, **steps, last=s.step("here", then=REPORT, always=True)))
    s.gates.wait_for_start(f"{run}.work")
    assert f"{run}.last" not in s.node.cli("job", "stop", run, "--dry-run").stdout
    s.node.cli("job", "stop", run)
    s.gates.wait_for_start(f"{run}.last")
    s.node.cli("job", "stop", run)
    assert s.call("jobs.stop", filter={"context_id": run})["ids"] == []
    assert s.node.cli("job", "retry", run, check=False).returncode == 4
    assert f"{run}.last" in s.node.respond("job.retry", {"job_id": f"{run}.work"})["error"]["message"]
    refused = s.call("jobs.retry", filter={"context_id": run})["refused"]
    assert [f"{run}.last" in outcome["error"]["message"] for outcome in refused] == [True, True]
    s.gates.open(f"{run}.last")
    assert report(s, f"{run}.last") == "stopped [work]"
    if kind == "template":
        assert s.end(run) == {"error": "stopped"}
    assert f"{run}.last" in s.call("jobs.retry", filter={"context_id": run}, dry_run=True)["ids"]

    s.node.cli("job", "retry", run)
    s.gates.wait_for_start(f"{run}.work", times=2)
    s.node.cli("job", "stop", run, "--force")
    assert s.end(f"{run}.last") == {"error": "stopped"}
    s.gates.open(f"{run}.work")
    s.node.cli("job", "retry", run)
    assert report(s, f"{run}.last") == "completed []"


def test_the_clean_up_waits_for_a_step_that_is_retried_meanwhile(shared):
    s = shared
    steps = {"a": s.step("here"), "b": s.step("here"), "last": {"payload": REPORT, "always": True}}
    s.node.cli("job", "submit", *define(s, "template", "again", **steps))
    s.call("job.stop", job_id="again.a")
    wait_for("the first end", lambda: s.get("again.last")["waiting"] == "after again.b")
    s.call("job.retry", job_id="again.a")
    s.gates.open("again.b")
    wait_for("the retry to count", lambda: s.get("again.last").get("waiting") == "after again.a")
    s.gates.open("again.a")
    assert report(s, "again.last") == "completed []"


def test_a_replacing_run_waits_for_the_clean_up(shared):
    s = shared
    s.pipeline("swap", "here", "replace", work=s.step("here"), last=s.step("there", always=True))
    first = s.begin("swap", ".work")
    second = s.trigger("swap", after=first)
    s.gates.wait_for_start(f"{first}.last")
    third = s.trigger("swap", after=second)
    assert s.end(second) == {"error": "stopped"}
    assert s.get(f"{third}.work")["status"] == "created"
    s.gates.open(f"{first}.last", f"{third}.work", f"{third}.last")
    assert s.end(third) == {"success": ""}
    assert s.gates.starts("swap@") == [f"{run}.{step}" for run in (first, third) for step in ("work", "last")]


def test_a_trigger_only_key_cannot_skip_the_clean_up_or_set_options(shared):
    s = shared
    define(s, "template", "ci", work=s.step("here"), last=s.step("there", always=True))
    key = s.call("key.create", name="ci", templates=["ci"])["key"]
    run = s.node.respond("template.run", {"name": "ci"}, key)["result"]["id"]
    refused = [("job.stop", {"job_id": run, "force": True}), ("job.stop", {"job_id": f"{run}.last"})]
    for option in {"priority": 1}, {"after": ["x"]}, {"run_at": "2100-01-01T00:00:00Z"}:
        refused.append(("template.run", {"name": "ci", **option}))
    for method, params in refused:
        assert "trigger-only" in s.node.respond(method, params, key)["error"]["message"]
    assert "result" in s.node.respond("job.stop", {"job_id": run}, key)
    s.gates.wait_for_start(f"{run}.last")
    s.call("job.stop", job_id=f"{run}.last")
    assert s.end(run) == {"error": "stopped"}


@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_resuming_from_the_set_up_after_a_tear_down(shared, kind):
    s, run = shared, f"resume-{kind}"
    mount = s.gates.path / run

    def command(work):
        steps = {"up": {"payload": f"mkdir {mount}"}, "down": {"payload": f"rmdir {mount}", "always": True}}
        return ["job", "run", *define(s, kind, run, **steps, work={"payload": work, "after": ["up"]})]

    assert s.node.cli(*command("false"), check=False).returncode == 1
    fixed = [*command(f"test -d {mount}"), "--resume"]
    assert "note: down has run" in s.node.cli(*fixed, "--dry-run").stdout
    refused = s.node.cli(*fixed, check=False)
    assert refused.returncode == 2 and "--from STEP" in refused.stderr and "--yes" in refused.stderr
    assert s.get(f"{run}.down")["status"] == "completed"
    # Without its directory, the step fails.
    assert s.node.cli(*fixed, "--yes", check=False).returncode == 1
    assert "has run" not in s.node.cli(*fixed, "--from", "up").stderr
    assert not mount.exists()


def test_the_python_client(shared):
    s = shared
    with Client(f"http://{s.node.address}", key=KEY) as client:
        client.run(Job(id="py", runner="here", payload="false; true", strict=True, allow_failure=True))
        reason = "exit status 1: line 1: `false` failed with status 1; if that is expected, add `|| true`"
        assert client.get("py").allowed_failure == reason
        steps = {"a": {"payload": "true"}, "z": {"payload": "true", "always": True}}
        client.set_template("py", runner="here", strict=True, steps=steps)
        run = client.run_template("py", priority=7, after=["py"], run_at="2100-01-01T00:00:00Z")
        assert s.get(f"{run}.a").items() >= {"priority": 7, "after": ["py"], "strict": True}.items()
        client.stop(run, force=True)
    assert s.end(f"{run}.z") == {"error": "stopped"}


def test_a_worker_without_the_feature_gets_no_strict_job(shared):
    s = shared
    s.cluster.runner("old", s.other, workers="remote", concurrency=2)
    s.call("jobs.submit", jobs=[job("careful", "old", strict=True), job("lenient", "old")])
    # The new owner reads the jobs from its store.
    s.cluster.move("old", s.node)
    leased = wait_for("a job", lambda: s.call("work.fetch", runner="old", worker="w", max=2, wait_seconds=1))
    assert [item["job"]["id"] for item in leased] == ["lenient"]


@pytest.mark.parametrize("lost", ["work", "last", "run"])
def test_the_clean_up_survives_a_stop_while_a_node_is_down(sandbox, new_store, lost):
    s = test_run_endings.Scene(sandbox, new_store("sqlite"))
    on = dict.fromkeys(["work", "last", "run"], "here") | {lost: "there"}
    s.pipeline("down", on["run"], work=s.step(on["work"]), last=s.step(on["last"], held=False, always=True))
    run = s.begin("down", ".work")
    s.lose_other()
    s.call("job.stop", job_id=run)
    s.cluster.start(s.other)
    assert "success" in s.end(f"{run}.last")
    assert "error" in s.end(run)
