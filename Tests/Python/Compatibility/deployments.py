"""Stored data that exists since 0.6.0: releases, `wait_for`, programs for a rollback and large records."""

import hashlib
import json

from live_nodes import job, wait_for

from .catalog import wait_for_services
from .facts import values

REPORT = 'echo "$(cat version prepared) $WORD ${#S}"'
APPLIED = """
name: app
runners:
  app:
    code:
      from: app
      prepare: false | cat; echo "$TOOL ${#T}" >prepared
      before_update: cat version
      env: {TOOL: tool}
      secret_env: {T: token}
      timeout: 10m
    env: {WORD: %(word)s}
    secret_env: {S: token}
  variables: {env: {WORD: naïve}}
templates:
  patient:
    runner: app
    sequential: true
    steps:
      late: {wait_for: all, command: (sleep 0.3; echo late) &}
      quiet: {wait_for: main, command: sleep 600 &}
schedules:
  patient: {cron: 0 3 29 2 *, catch_up: none, runner: app, wait_for: all, command: (sleep 0.3; echo late) &}
services:
  app: {runner: app, healthy_after: 1s, command: '%(report)s; exec sleep 600'}
"""
RUNNERS = ["app", "variables", "halfway"]
HALFWAY = {"name": "halfway", "code": {"prepare": "echo prepared >made", "before_update": "cat made"}}
LARGE = {f"V{number}": "0123456789" * 10_000 for number in range(8)}


def deploy(node, version, word, check=True, file=APPLIED):
    (node.sandbox.path / "app/version").write_text(f"{version} ")
    (node.sandbox.path / "app.yaml").write_text(file % {"word": word, "report": REPORT})
    return node.cli("apply", "-f", "app.yaml", check=check)


def await_outcome(node, deployment):
    def ended():
        found = node.call("deployment.get", id=deployment)
        return found["outcome"] and found

    return wait_for(lambda: f"the end of {node.call('deployment.get', id=deployment)}", ended)


def fill_service(node):
    """After the restart, the program for a rollback is no longer that of the previous revision."""
    settings = ["restarted", "--healthy-after", "1s"]
    node.cli("service", "create", *settings, "--runner", "variables", "--env", "V=1", "exec sleep 600")
    node.cli("service", "update", *settings, "--env", "V=2")
    node.cli("service", "restart", "restarted")


def fill(node):
    """Needs a node of 0.6.0. Returns the token of the unfinished deployment."""
    (node.sandbox.path / "app").mkdir()
    node.call("register_runner", name="app", queue="app")
    node.call("secret.set", runner="app", name="token", value="correct-horse")
    deploy(node, "v1", "first")
    node.call("job.run", job=job("first-release", "app", REPORT))
    deploy(node, "v2", "second")
    node.call("jobs.create", job=job("next-release", "app", REPORT))
    node.call("jobs.create", job=job("patient", "app", "(sleep 0.3; echo late) &", wait_for="all"))
    node.call("template.set", name="large", runner="variables", job={"payload": "true", "env_vars": LARGE})
    fill_service(node)
    [unfinished] = node.call("config.apply", name="halfway", runners=[HALFWAY])["deployments"]
    return {"deployment": unfinished["token"]}


def definitions(node):
    for name in RUNNERS:
        wait_for(f"runner {name}", lambda name=name: "result" in node.respond("get_runner_status", [name]))
        yield from values(f"runner {name}", node.call("runner.get", name=name))
    yield from values("template patient", node.call("template.get", name="patient"))
    changing = ["next", "last", "last_run", "runs", "warnings"]
    yield from values("schedule patient", node.call("schedule.get", name="patient"), changing)
    wait_for_services(node, app="running", restarted="running")
    for name in ("app", "restarted"):
        yield from values(f"service {name}", node.call("service.get", name=name), ["copies", "reason", "ready"])
    variables = json.dumps(node.call("template.get", name="large")["job"]["env_vars"], sort_keys=True)
    yield f"the variables of template large have the SHA-256 {hashlib.sha256(variables.encode()).hexdigest()}"


def jobs(node):
    yield from values("job first-release", node.call("job.get", job_id="first-release"))
    yield from values("job first-release history", node.call("job.history", job_id="first-release"))
    for name in ("next-release", "patient"):
        node.call("job.start", job_id=name)
    node.call("jobs.submit", jobs=[job("variables", "variables", "echo $WORD")])
    node.call("template.run", name="patient", id="patient:1")
    names = {name: name for name in ("next-release", "patient", "variables", "patient:1.late", "patient:1.quiet")}
    for label, name in (names | {"of schedule patient": node.call("schedule.trigger", name="patient")}).items():
        yield from values(f"job {label} ends: result", node.call("job.result", job_id=name))


def roll_back(node, name):
    """Returns the runner's settings afterwards. Since 0.7.0, the call returns as soon as it has begun a plan."""
    settings = node.call("runner.rollback", name=name)
    if "deployment" not in settings:
        return settings
    plan = await_outcome(node, settings["deployment"]["id"])
    assert plan["outcome"] == "succeeded", plan
    return node.call("runner.get", name=name)


def rollbacks(node):
    yield f"service restarted returns to {node.call('service.rollback', name='restarted')['env_vars']}"
    yield from values("runner app after a rollback", roll_back(node, "app"), ["released_at"])
    yield from values("a job after the rollback: result", node.call("job.run", job=job("rolled-back", "app", REPORT)))


def finish_with_plan(node):
    """The unfinished deployment counts as halted, so the next one of its file takes it over."""
    node.call("config.apply", name="halfway", runners=[HALFWAY], deploy={"id": "halfway"})
    plan = await_outcome(node, "halfway")
    assert plan["outcome"] == "succeeded", plan
    yield f"the migration printed {plan['runners'][0]['migration']['output'].strip()}"


def finish_with_token(node, token):
    def advance():
        status = node.call("runner.deploy", name="halfway", token=token)
        assert "error" not in status, status
        return status["step"] == "updating"

    wait_for("the migration", advance)
    node.call("config.apply", name="halfway", runners=[HALFWAY], deployments={"halfway": token})
    yield from values("the migration: result", node.call("job.result", job_id=f"before-update-{token}"))


def finish_deployment(node, token):
    """The upgrade test also reads this data with 0.6.0, which has no plans."""
    has_plans = "result" in node.respond("deployment.list", {})
    yield from finish_with_plan(node) if has_plans else finish_with_token(node, token)
    yield from values("runner halfway after its deployment", node.call("runner.get", name="halfway"), ["released_at"])


def collect(node, issued):
    yield from definitions(node)
    yield from jobs(node)
    yield from rollbacks(node)
    yield from finish_deployment(node, issued["deployment"])
