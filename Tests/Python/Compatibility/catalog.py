"""Stored data that exists since 0.3.0: services, templates and their runs, stored webhooks and resources."""

import base64
import hmac
import json
import socket

from live_nodes import job, wait_for

from .facts import values

SIGNING_SECRET = b"signing-secret-for-tests"
UNREACHABLE = "http://127.0.3.1:8199/token"
APPLIED = """
name: site
runners:
  - {name: site, concurrency: 4, resources: {cpus: 0.5, memory: 256MiB, licenses: 1}}
  - {name: gpu, workers: cluster, resources: {gpus: 2}}
  - {name: gate, workers: remote, concurrency: 4, lease_seconds: 3600, max_attempts: 3}
  - {name: served, workers: remote}
templates:
  - name: deploy
    description: Build é ship
    runner: site
    params:
      TENANT: {pattern: "[a-z]+", description: Whose site}
      FORMAT: {default: pdf, choices: [pdf, csv]}
      NOTE: {default: ""}
    steps:
      build:
        array: [eu, us]
        payload: echo "$TENANT.$HERO_ITEM.$FORMAT" >$HERO_ITEM.out
        artifacts: ["*.out"]
      approve: {runner: gate, payload: ask, after: [build], timeout: 0}
      ship:
        input_from: [build, approve]
        payload: cat build.*/artifacts/*.out approve/stdout; echo "$NOTE $S"
        secret_env: {S: token}
schedules:
  - name: release
    cron: 0 3 29 2 *
    catch_up: none
    late_after_seconds: 7200
    template: deploy
    params: {TENANT: cron}
services:
  - name: web
    runner: site
    nodes: all
    count: 2
    payload: echo "$1 $WORD $S $HERO_REPLICA $HERO_CPUS $PWD"; exec sleep 600
    args: [a b]
    env_vars: {WORD: naïve}
    secret_env: {S: token}
    directory: /usr
    stop_signal: INT
    stop_grace: 3s
    check: {command: "true", interval: 1s, timeout: 1m, start_period: 2m}
    resources: {cpus: 0.25}
webhooks:
  - name: mail
    url: smtps://hero:password@127.0.3.1:8199
    allow_private: true
    from: hero@example.com
    to: [a@example.com, b@example.com]
    events: [job.failed]
    runner: none
"""
SERVICES = {"web": "running", "worker": "running", "stopped": "stopped", "halted": "halted"}
RUNS = ["finished", "failed", "waiting", "leased"]


def configure(node):
    # The address of the stored webhooks. This socket never listens, so their messages stay pending.
    holder = node.sandbox.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.3.1", 8199))
    resources = {"cpus": 8, "memory": "8GiB", "gpus": ["4", "7"], "licenses": 3}
    config = json.loads(node.config.read_text())
    config["jobs"]["resources"] = resources
    program = {"PROGRAM": str(node.binary), "HERO_DATA_DIR": str(node.sandbox.path / "worker")}
    config["executors"]["cli"] = {"command": ["/bin/sh", "{payload_file}"], "payload": "file", "env": program}
    node.config.write_text(json.dumps(config))


def wait_for_services(node, **states):
    def current():
        return {name: node.call("service.get", name=name)["state"] for name in states}

    wait_for(lambda: f"{states}, not {current()}", lambda: current() == states)


def fetch(node):
    return node.call("work.fetch", runner="gate", worker="laptop", max=1, wait_seconds=60)[0]["lease"]


def fill_services(node):
    worker = 'exec "$PROGRAM" worker --runner served'
    node.call("service.create", name="worker", runner="served", executor="cli", payload=worker, worker=True)
    for name in ("stopped", "halted", "deleted"):
        node.call("service.create", name=name, runner="site", count=2, payload="echo first revision; exec sleep 600")
    wait_for_services(node, web="running", worker="running", stopped="running", halted="running")
    node.call("service.stop", name="stopped")
    node.call("service.delete", name="deleted")
    node.call("service.update", name="halted", payload="echo broken >&2; exit 3")
    wait_for_services(node, **SERVICES)


def fill(node):
    """Returns the trigger-only key and the lease that the node has handed out."""
    (node.sandbox.path / "site.yaml").write_text(APPLIED)
    node.call("register_runner", name="site", queue="site")
    node.call("secret.set", runner="site", name="token", value="correct-horse")
    node.cli("apply", "-f", "site.yaml")
    fill_services(node)
    settings = {"signing_secret": f"whsec_{base64.b64encode(SIGNING_SECRET).decode()}", "caller_id": "ci"}
    settings["events"] = ["job.failed"]
    node.call("webhook.create", name="stored", url=UNREACHABLE, allow_private=True, **settings)

    for name in ("single", "removed"):
        node.call("template.set", name=name, runner="gpu", params={"N": {}}, job={"payload": "echo $N; exit 3"})
    node.call("template.delete", name="removed")
    key = node.call("key.create", name="trigger", templates=["deploy", "single"], caller_id="ci")["key"]
    run = {"name": "single", "id": "single:1", "params": {"N": "007"}, "caller_id": "ci"}
    assert "result" in node.respond("template.run", run, key)
    node.call("job.result", job_id="single:1")

    def start(name):
        node.call("template.run", name="deploy", id=f"deploy:{name}", params={"TENANT": name, "NOTE": "a 'note'"})

    for name, outcome in {"finished": {"success": "approved\n"}, "failed": {"error": "no", "retry": False}}.items():
        start(name)
        node.call("work.finish", lease=fetch(node), **outcome)
        node.call("job.result", job_id=f"deploy:{name}")
    start("leased")
    lease = fetch(node)
    start("waiting")
    node.call("work.finish", lease=fetch(node), error="later", retry_after_seconds=31536000)
    node.call("jobs.create", job=job("sized", "gpu", 'echo "$CUDA_VISIBLE_DEVICES"'))
    return {"trigger": key, "step": lease}


def services(node, has_logs):
    wait_for_services(node, **SERVICES)
    for name in SERVICES:
        yield from values(f"service {name}", node.call("service.get", name=name), ["copies", "reason", "ready"])
    yield f"services: {sorted(service['name'] for service in node.call('service.list'))}"
    if has_logs:
        yield from values("log of the stopped service", node.call("service.logs", name="stopped")["lines"])

    def printed(name):
        return {line["text"] for line in node.call("service.logs", name=name)["lines"] if line["stream"] == "stdout"}

    wait_for("the output of both copies", lambda: len(printed("web")) > 1)
    yield f"service web prints {sorted(printed('web'))}"
    yield from values("a job of the worker: result", node.call("job.run", job=job("served", "served", "echo served")))
    node.call("service.start", name="stopped")
    node.call("service.update", name="halted", payload="echo first revision; exec sleep 600")
    wait_for_services(node, stopped="running", halted="running")


def templates(node, key):
    yield from values("templates", node.call("template.list"))
    for name in ("deploy", "single"):
        yield from values(f"template {name}", node.call("template.get", name=name))
        yield from values(f"runs of {name}", node.call("template.runs", name=name))
    for run in RUNS:
        # A starting node may note which steps an unfinished run still waits for.
        changing = ["waiting", "dependents"] + (["updated_at"] if run in ("waiting", "leased") else [])
        for step in ("", ".build.1", ".ship"):
            name = f"deploy:{run}{step}"
            yield from values(f"job {name}", node.call("job.get", job_id=name), changing)
    yield from values("schedule release", node.call("schedule.get", name="release"), ["next", "last_run", "warnings"])
    yield from values("key trigger", node.respond("key.current", {}, key))
    yield from values("its run: result", node.respond("job.result", ["single:1"], key))
    yield f"it reads another job with error {node.respond('job.result', ['files'], key)['error']['code']}"
    for value in ("007", "008"):
        run = {"name": "single", "id": "single:1", "params": {"N": value}, "caller_id": "ci"}
        yield from values(f"repeating its run with {value}", node.respond("template.run", run, key), ["message"])


def runs(node, lease):
    """Lets the unfinished runs end. An export has no leases, so there the leased step starts again."""
    if lease:
        finish = {"lease": lease, "success": "approved\n"}
        wait_for("the lease to be resumed", lambda: "result" in node.respond("work.finish", finish))
    # The delay lasts a year, so it may have ended by itself.
    node.respond("job.start", {"job_id": "deploy:waiting.approve", "now": True})
    node.call("job.retry", job_id="deploy:failed")
    names = {name: f"deploy:{name}" for name in RUNS} | {"scheduled": node.call("schedule.trigger", name="release")}
    for _ in range(3 if lease else 4):
        node.call("work.finish", lease=fetch(node), success="approved\n")
    for label, name in names.items():
        yield from values(f"the {label} run ends: result", node.call("job.result", job_id=name))
        yield from values(f"its last step, {label}: result", node.call("job.result", job_id=f"{name}.ship"))


def webhooks(node, receiver):
    stored = {hook["name"]: hook for hook in node.call("webhook.list") if hook["source"] == "stored"}
    yield from values("stored webhooks", stored, ["failed", "problem", "waiting"])
    yield from values("webhook mail", node.call("webhook.update", name="mail", runner="nothing"))
    node.call("webhook.update", name="stored", url=receiver.url)
    headers, body = wait_for("the pending message of the stored webhook", lambda: receiver.requests)[0]
    yield from values("its pending message", json.loads(body), ["url"])
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    signature = base64.b64encode(hmac.digest(SIGNING_SECRET, signed, "sha256")).decode()
    yield f"message {headers['webhook-id']} has a valid signature: {headers['webhook-signature'] == f'v1,{signature}'}"


def collect(node, receiver, issued, is_import):
    for name in ("site", "gpu", "gate", "served"):
        wait_for(f"runner {name}", lambda name=name: "result" in node.respond("get_runner_status", [name]))
        yield from values(f"runner {name}", node.call("runner.get", name=name))
    yield from templates(node, issued["trigger"])
    yield from webhooks(node, receiver)
    yield from runs(node, None if is_import else issued["step"])
    node.call("job.start", job_id="sized")
    yield from values("job sized ends: result", node.call("job.result", job_id="sized"))
    yield from services(node, has_logs=not is_import)

    node.cli("job", "artifacts", "files", "--output", "metadata")
    link, tool = (node.sandbox.path / "metadata/out" / name for name in ("link", "tool"))
    yield f"an artifact links to {link.readlink()}, modified at {tool.stat().st_mtime_ns}"
