"""Work that states no options, recorded since 0.6.0. It must run as it did then, whatever the defaults are now."""

from live_nodes import wait_for

from .catalog import wait_for_services
from .facts import values

# A stricter shell, or a stricter rule about background processes, changes its output or its status.
SCRIPT = 'false | cat; echo "pipeline: $?"; false; [ /proc/$$/exe -ef /bin/sh ] && echo in sh; sleep 600 & echo end'
APPLIED = f"""
name: plain
runners:
  plain: {{workers: local}}
  plain-paused: {{workers: local}}
  plain-gate: {{workers: remote, lease_seconds: 3600}}
templates:
  plain-job: {{runner: plain, command: &script '{SCRIPT}'}}
  plain-steps:
    runner: plain
    steps:
      gate: {{runner: plain-gate, command: ask}}
      beside: {{command: *script}}
      last: {{after: [gate], command: *script}}
schedules:
  plain-job: {{cron: 0 3 29 2 *, catch_up: none, runner: plain, command: *script}}
  plain-template: {{cron: 0 3 29 2 *, catch_up: none, template: plain-job}}
services:
  plain:
    runner: plain
    directory: /usr
    command: '{SCRIPT}; echo "copy $$"; wait'
    check: {{command: false; false | cat, interval: 1s, timeout: 1m}}
"""
PIPELINE = f"""
runner: plain
steps:
  gate: {{runner: plain-gate, command: ask}}
  beside: {{command: &script '{SCRIPT}'}}
  last: {{after: [gate], command: *script}}
"""
RUNNERS = ["plain", "plain-paused", "plain-gate"]
HALF_FINISHED = ["plain-steps:half", "plain-pipeline"]


def fill(node):
    """Uses the command line, since the core methods get no new defaults."""
    (node.sandbox.path / "plain.yaml").write_text(APPLIED)
    (node.sandbox.path / "plain-steps.yaml").write_text(PIPELINE)
    node.cli("apply", "-f", "plain.yaml")
    node.cli("runner", "pause", "plain-paused")
    node.cli("job", "submit", "--runner", "plain-paused", "--id", "plain-queued", SCRIPT)
    node.cli("job", "submit", "--template", "plain-steps", "--id", "plain-steps:half")
    node.cli("job", "submit", "--pipeline", "plain-steps.yaml", "--id", "plain-pipeline")
    for name in [*(f"{run}.beside" for run in HALF_FINISHED), node.call("schedule.trigger", name="plain-job")]:
        node.call("job.result", job_id=name)


def result(node, label, name):
    yield from values(f"{label} ends: result", node.call("job.result", job_id=name))


def jobs(node):
    yield from values("job plain-queued", node.call("job.get", job_id="plain-queued"), ["waiting"])
    again = node.cli("job", "submit", "--runner", "plain-paused", "--id", "plain-queued", SCRIPT, check=False)
    yield f"submitting job plain-queued again exits with {again.returncode}"
    node.call("runner.resume", name="plain-paused")
    yield from result(node, "job plain-queued", "plain-queued")
    for name in ("plain-job", "plain-template"):
        yield from result(node, f"a run of schedule {name}", node.call("schedule.trigger", name=name))
    yield from result(node, "a run of template plain-job", node.call("template.run", name="plain-job")["id"])


def runs(node):
    node.call("template.run", name="plain-steps", id="plain-steps:new")
    names = [*HALF_FINISHED, "plain-steps:new"]
    for name in names:
        # It is written after the gate, but does not wait for it.
        yield from result(node, f"job {name}.beside", f"{name}.beside")
        yield f"job {name}.last has the status {node.call('job.status', job_id=f'{name}.last')['status']}"
    for _ in names:
        [leased] = node.call("work.fetch", runner="plain-gate", worker="laptop", max=1, wait_seconds=60)
        node.call("work.finish", lease=leased["lease"], success="")
    for name in names:
        yield from result(node, f"job {name}.last", f"{name}.last")
    yield from result(node, "the half-finished run", "plain-steps:half")


def service_output(node):
    """Returns the output of the present copy, once it is complete."""

    def printed():
        pid = node.call("service.get", name="plain")["copies"][0].get("pid")
        logged = node.call("service.logs", name="plain")["lines"]
        lines = [line["text"] for line in logged if line["stream"] == "stdout"]
        return lines[-4:-1] if lines[-1:] == [f"copy {pid}"] else None

    return wait_for("the output of service plain", printed)


def service(node):
    wait_for_services(node, plain="running")
    yield from values("service plain", node.call("service.get", name="plain"), ["copies", "reason", "ready"])
    yield f"service plain prints {service_output(node)}"


def wait_for_runners(node):
    for name in RUNNERS:
        wait_for(f"runner {name}", lambda name=name: "result" in node.respond("get_runner_status", [name]))


def collect(node):
    wait_for_runners(node)
    yield from jobs(node)
    yield from runs(node)
    yield from service(node)
