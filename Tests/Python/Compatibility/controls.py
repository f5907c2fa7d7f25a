"""Stored data that exists since 0.4.0: step rules, job needs, runner defaults, pins, log times and lost key access."""

from live_nodes import job, wait_for

from .catalog import SIGNING_SECRET, UNREACHABLE, wait_for_services
from .facts import values
from .receiver import Receiver

APPLIED = """
name: plant
runner_defaults: {workers: cluster, concurrency: 7}
runners:
  - {name: plant, workers: cluster, resources: {cpus: 0.25}, max_resources: {cpus: 2, memory: 1GiB}}
  - {name: approvals, workers: remote, lease_seconds: 3600}
  - {name: spare, workers: remote}
  - {name: flaky}
templates:
  - name: backup
    runner: plant
    strict: true
    steps:
      check: {allow_failure: true, payload: exit 3}
      approve: {runner: approvals, after: [check], payload: ask, strict: false}
      dump:
        after: [approve]
        payload: echo "$HERO_CPUS in $PWD" >&2; false | cat; echo not strict
        resources: {cpus: 2}
        require: [node=n1]
        directory: /usr
      teardown: {always: true, payload: echo "$HERO_RUN_STATUS $HERO_FAILED_STEPS"}
schedules:
  - {name: backup, cron: 0 3 29 2 *, catch_up: none, overlap: queue, warn_after_seconds: 86400, template: backup}
  - name: flaky
    cron: 0 3 29 2 *
    catch_up: none
    job: {runner: flaky, payload: false | cat, strict: true}
  - name: needs
    cron: 0 3 29 2 *
    catch_up: none
    job:
      runner: plant
      payload: echo "$HERO_CPUS $HERO_MEMORY $PWD"
      resources: {cpus: 1.5, memory: 512MiB}
      require: [node=n1, "!spot"]
      directory: /usr
services:
  - name: pinned
    runner: plant
    node: n1
    stop_target: main
    healthy_after: 1s
    worker: true
    worker_runners: [spare]
    payload: exec sleep 600
"""
RUNNERS = ["plant", "approvals", "spare", "flaky"]
STEPS = ["", ".check", ".dump", ".teardown"]
TIMED = job("timed", "plant", "echo first; sleep 1.2; echo second; echo late >&2")
LONGER = job("longer", "plant", "exit 3", timeout=60)


def approve(node):
    """Returns the id of the run whose turn it was."""
    [leased] = node.call("work.fetch", runner="approvals", worker="laptop", max=1, wait_seconds=60)
    node.call("work.finish", lease=leased["lease"], success="")
    return leased["job"]["id"].removesuffix(".approve")


def trigger_three_times(node, *schedules):
    """Returns the ids of each schedule's runs. Triggers within one second share a run."""
    runs = {name: set() for name in schedules}

    def has_all():
        for name in schedules:
            if len(runs[name]) < 3:
                runs[name].add(node.call("schedule.trigger", name=name))
        return all(len(ids) == 3 for ids in runs.values())

    wait_for("three runs of each schedule", has_all)
    return [sorted(ids) for ids in runs.values()]


def alert(receiver):
    """Waits for the message about the schedule whose runs fail."""

    def messages():
        return [message for message in receiver.messages() if message["data"]["kind"] == "schedule_runs_failing"]

    return wait_for("the alert about the failed runs", messages)[0]


def fill_keys(node):
    """Returns keys for a template and a runner, whose names now belong to others."""

    def create():
        node.call("template.set", name="reused", runner="plant", job={"payload": "true"})
        node.call("register_runner", name="reused", queue="reused")

    create()
    limits = {"template": {"templates": ["reused"]}, "runner": {"scopes": ["user"], "runners": ["reused"]}}
    keys = {kind: node.call("key.create", name=f"former-{kind}", **limits[kind])["key"] for kind in limits}
    node.call("template.delete", name="reused")
    node.call("remove_runner", actor_id="reused")
    create()
    return keys


def fill(node):
    """Returns the keys and the ids of scheduled runs that the node has handed out."""
    (node.sandbox.path / "plant.yaml").write_text(APPLIED)
    node.cli("apply", "-f", "plant.yaml")
    settings = {"events": ["problem.opened"], "runner": "flaky", "signing_secret": SIGNING_SECRET.decode()}
    receiver = Receiver(node.sandbox, status=503)
    node.call("webhook.create", name="problems", url=receiver.url, allow_private=True, **settings)
    backups, failures = trigger_three_times(node, "backup", "flaky")
    for name in [*failures, node.call("schedule.trigger", name="needs")]:
        node.call("job.result", job_id=name)
    node.call("job.run", job=TIMED)
    node.call("job.run", job=LONGER)
    node.call("job.retry", job_id="longer", timeout=120)
    node.call("job.result", job_id="longer")
    runs = dict(zip(("failed", "waiting", "next"), backups, strict=True))
    node.call("job.result", job_id=approve(node))
    node.call("job.result", job_id=f"{runs['waiting']}.check")
    wait_for_services(node, pinned="running")
    alert(receiver)
    node.call("webhook.update", name="problems", url=UNREACHABLE)
    return {"former": fill_keys(node), "runs": runs}


def definitions(node):
    for name in [*RUNNERS, "reused"]:
        wait_for(f"runner {name}", lambda name=name: "result" in node.respond("get_runner_status", [name]))
        yield from values(f"runner {name}", node.call("runner.get", name=name))
    yield from values("runner defaults", node.call("runner.defaults"))
    node.call("register_runner", name="newer", queue="newer")
    yield from values("a new runner", node.call("runner.get", name="newer"))
    yield from values("template backup", node.call("template.get", name="backup"))
    # A run that has waited since the recording changes the state of its schedule.
    changing = ["next", "last", "last_run", "runs", "warnings", "state", "problem"]
    for name in ("backup", "flaky", "needs"):
        yield from values(f"schedule {name}", node.call("schedule.get", name=name), changing)
    wait_for_services(node, pinned="running")
    yield from values("service pinned", node.call("service.get", name="pinned"), ["copies", "reason", "ready"])


def jobs(node):
    for stream in ("stdout", "stderr"):
        yield from values(f"{stream} of job timed", node.call("job.logs", job_id="timed", stream=stream, times=True))
    yield from values("job longer", node.call("job.get", job_id="longer"))
    yield from values("submitting job longer again", node.call("jobs.submit", jobs=[LONGER]))
    triggered = node.call("schedule.trigger", name="needs")
    yield from values("a job with needs ends: result", node.call("job.result", job_id=triggered))
    too_large = node.respond("jobs.create", {"job": job("too-large", "plant", resources={"cpus": 3})})
    yield f"a job above max_resources has error {too_large['error']['code']}"


def runs(node, names):
    for step in STEPS:
        details = node.call("job.get", job_id=names["failed"] + step)
        yield from values(f"the failed backup{step}", details, ["waiting", "dependents"])
    yield f"the next backup has the status {node.call('job.status', job_id=names['next'] + '.check')['status']}"
    for label in ("waiting", "next"):
        yield f"the {label} backup takes its turn: {approve(node) == names[label]}"
        for step in STEPS[1:]:
            result = node.call("job.result", job_id=names[label] + step)
            yield from values(f"the {label} backup{step} ends: result", result)


def keys(node, former):
    calls = {"template": ("template.run", {"name": "reused"}), "runner": ("jobs.create", {"job": job("x", "reused")})}
    for kind, (method, params) in calls.items():
        yield f"the key of a former {kind} has error {node.respond(method, params, former[kind])['error']['code']}"


def collect(node, issued, is_import):
    receiver = Receiver(node.sandbox)
    node.call("webhook.update", name="problems", url=receiver.url)
    yield from definitions(node)
    yield from jobs(node)
    yield from runs(node, issued["runs"])
    yield from keys(node, issued["former"])
    # An export has no open problems, so the importing node finds this one again.
    changing = ["at", "since", "timestamp", "problem", "cause", "remedy"] if is_import else []
    yield from values("the alert", alert(receiver), ["url", *changing])
