"""Stored data that exists since 0.5.0: interrupted stops, rollbacks, long `after` lists and recorded renewals."""

import contextlib
import json
import subprocess
from datetime import datetime, timedelta, timezone

from live_nodes import ENVIRONMENT, KEY, job, postgres_program, wait_for

from .catalog import wait_for_services
from .facts import values

APPLIED = """
name: depot
runners:
  depot: {concurrency: 4, retries: 2}
  steps: {workers: cluster}
  closing: {workers: remote, lease_seconds: 3600, default_timeout: 0}
  courier: {workers: remote, lease_seconds: 3600, default_timeout: 0, concurrency: 4}
templates:
  ordered:
    runner: steps
    require: [node=n1]
    directory: /usr
    env: {WORD: shared}
    steps:
      - {name: first, command: [echo, a b]}
      - {name: second, command: echo "$WORD $PWD"}
schedules:
  ordered: {cron: 0 3 29 2 *, catch_up: none, runner: depot, command: "true", timeout: 30m, retries: 3}
services:
  closing: {runner: closing, command: exec sleep 600}
"""
RUNNERS = ["depot", "steps", "closing", "courier"]
AFTER = [f"part-{number}" for number in range(2000)]
# A node writes these values only for a peer that is silent, or that lacks a job. The recorded node has no peer.
PEER_WRITES = """
UPDATE hero_jobs SET start_ticks = 3 WHERE id = 'renewed';
UPDATE hero_jobs SET session = 0, node = NULL WHERE id = 'disowned';
"""
RUNNING = ["disowned", "slow-to-stop"]


def lease(node, name, runner):
    node.call("jobs.submit", jobs=[job(name, runner)])
    return node.call("work.fetch", runner=runner, worker="laptop", max=1, wait_seconds=60)[0]["lease"]


def fill_services(node):
    def wait_for_revision(word):
        wait_for(word, lambda: word in [line["text"] for line in node.call("service.logs", name="updated")["lines"]])
        wait_for_services(node, updated="running", closing="running")

    settings = {"name": "updated", "healthy_after": 1}
    node.call("service.create", runner="depot", payload="echo first; exec sleep 600", **settings)
    wait_for_revision("first")
    node.call("service.update", payload="echo second; exec sleep 600", **settings)
    wait_for_revision("second")


def fill(node):
    """Returns the leases that the node has handed out."""
    (node.sandbox.path / "depot.yaml").write_text(APPLIED)
    node.cli("apply", "-f", "depot.yaml", "--no-wait")
    fill_services(node)
    node.call("jobs.create", job=job("after-many", "depot", after=AFTER))
    output = {"stdout": "inline é\n", "stderr": "warning\n"}
    node.call("work.finish", lease=lease(node, "inline", "courier"), success="done", output=output)
    stubborn = job("slow-to-stop", "depot", "trap '' TERM; echo ready; exec sleep 600")
    node.call("jobs.submit", jobs=[job("disowned", "depot", executor="hang"), stubborn])
    wait_for("the trap", lambda: node.call("job.logs", job_id="slow-to-stop")["data"])
    return {"leases": {"renewed": lease(node, "renewed", "courier"), "last": lease(node, "last", "closing")}}


def begin_stops(node):
    """Returns once the orders are stored. Their calls wait until the node is killed."""
    headers = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"}
    for method, params in {"stop_runner": {"actor_id": "closing"}, "job.stop": {"job_id": "slow-to-stop"}}.items():
        connection = node.sandbox.enter_context(contextlib.closing(node.connect(node.address)))
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        connection.request("POST", "/", json.dumps(request), headers)
    wait_for("the runner's stop", lambda: node.call("get_runner_status", actor_id="closing")["state"] != "running")
    wait_for("the note about the job's stop", lambda: b"slow-to-stop" in (node.data / "records").read_bytes())


def write_as_peer(url):
    subprocess.check_output([postgres_program("psql"), "-X", "-c", PEER_WRITES, url], env=ENVIRONMENT)


def definitions(node):
    yield from values("the export of depot", node.call("config.export", name="depot")["definitions"])
    node.call("template.run", name="ordered", id="ordered:1")
    for step in ("first", "second"):
        yield from values(f"the {step} ordered step ends: result", node.call("job.result", job_id=f"ordered:1.{step}"))
    wait_for_services(node, updated="running")
    node.call("service.rollback", name="updated")
    yield f"service updated returns to {node.call('service.get', name='updated')['payload']!r}"


def jobs(node):
    yield f"job after-many has all its dependencies: {node.call('job.get', job_id='after-many')['after'] == AFTER}"
    for stream in ("stdout", "stderr"):
        yield f"{stream} of job inline: {node.call('job.logs', job_id='inline', stream=stream)['data']!r}"
    # The note about a stop lasts 30 days. The upgrade test records a fresh one.
    recorded_at = datetime.fromisoformat(node.call("job.get", job_id="inline")["completed_at"])
    if datetime.now(timezone.utc) - recorded_at > timedelta(days=29):
        node.respond("job.stop", {"job_id": "slow-to-stop"})
    for name in RUNNING:
        yield from values(f"job {name} ends: result", node.call("job.result", job_id=name))


def finish(node, name, leases):
    report = {"lease": leases[name], "success": "finished"}
    wait_for(f"the lease of job {name} to be resumed", lambda: "result" in node.respond("work.finish", report))
    yield from values(f"job {name} ends: result", node.call("job.result", job_id=name))


def collect(node, issued, is_import):
    for name in RUNNERS:
        wait_for(f"runner {name}", lambda name=name: "result" in node.respond("get_runner_status", [name]))
    yield from definitions(node)
    yield from jobs(node)
    # An export has no leases.
    if not is_import:
        yield from finish(node, "renewed", issued["leases"])
        wait_for_services(node, closing="running")
        yield from finish(node, "last", issued["leases"])
    wait_for_services(node, closing="stopped")
    yield f"runner closing is {node.call('get_runner_status', actor_id='closing')['state']}"
