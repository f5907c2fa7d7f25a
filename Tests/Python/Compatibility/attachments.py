"""Stored data that exists since 0.2.0: arguments, files, secrets, groups of jobs and an applied file."""

import hashlib
import json
import os

from live_nodes import wait_for

from .facts import values

SECRETS_KEY = "5e" * 32
SECRET = "pässword 'of two'\nlines and more"
APPLIED = """
name: shop
runners:
  - {name: applied, workers: cluster, concurrency: 3, max_attempts: 5}
schedules:
  - name: applied
    cron: 0 3 29 FEBRUARY *
    time_zone: Europe/Berlin
    catch_up: none
    overlap: queue
    job:
      runner: applied
      payload: echo "$1" "$S" | tee report
      args: ["010"]
      artifacts: [report]
      secret_env: {S: password}
      timeout: 1h
"""
PIPELINE = """
runner: applied
steps:
  first: {payload: echo $HERO_STEP | tee made, artifacts: [made]}
  second: {payload: cat first/stdout first/artifacts/made, input_from: [first], start_before: "2091-01-01T00:00:00Z"}
"""
SCRIPT = 'cp -r tree out; tree/tool "$@" >out/arguments; cat >out/stdin; printf %s "$S" | tee out/secret'
OPTIONS = ["--runner", "applied", "--input", "tree", "--stdin", "tree/tool", "--artifact", "out"]
OPTIONS += ["--arg", "a 'b'", "--arg", "", "--secret-env", "S=password"]
FINISHED = ["files", "array.1", "array.2", "steps.first", "steps.second"]


def write_inputs(directory):
    (directory / "tree/empty").mkdir(parents=True)
    (directory / "tree/two chunks é").write_bytes(bytes(range(256)) * 2049)
    (directory / "tree/nothing").touch()
    (directory / "tree/tool").write_text('#!/bin/sh\nprintf "[%s]" "$@"\n')
    (directory / "tree/tool").chmod(0o755)
    (directory / "tree/link").symlink_to("tool")
    (directory / "hero.yaml").write_text(APPLIED)
    (directory / "steps.yaml").write_text(PIPELINE)


def submit_files(node, check=True):
    return node.cli("job", "submit", "--id", "files", *OPTIONS, SCRIPT, check=check)


def fill(node):
    write_inputs(node.sandbox.path)
    node.cli("apply", "-f", "hero.yaml")
    for name, value in [("password", "replaced"), ("password", SECRET), ("large", "0123" * 4000), ("deleted", "gone")]:
        node.call("secret.set", runner="applied", name=name, value=value)
    node.call("secret.delete", runner="applied", name="deleted")
    submit_files(node)
    node.cli("job", "submit", "--id", "array", "--runner", "applied", "--array", "1-2", "echo $HERO_INDEX")
    node.cli("job", "submit", "--id", "steps", "--pipeline", "steps.yaml")
    node.cli("job", "wait", *FINISHED)
    script = f"{SCRIPT}; cp -r earlier out; echo $LARGE >out/large"
    options = [*OPTIONS, "--input-from", "earlier=files", "--secret-env", "LARGE=large"]
    node.cli("job", "create", "--id", "files-later", *options, script)


def artifacts(node, name, directory):
    node.cli("job", "artifacts", name, "--output", directory)
    for path in (node.sandbox.path / directory).rglob("*"):
        content = hashlib.sha256(path.read_bytes()).hexdigest()[:16] if path.is_file() else "a directory"
        yield f"artifact {path.relative_to(node.sandbox.path)} is {content}, executable: {os.access(path, os.X_OK)}"


def collect(node):
    write_inputs(node.sandbox.path)
    wait_for("the applied runner", lambda: "result" in node.respond("get_runner_status", ["applied"]))
    for name in [*FINISHED, "files-later"]:
        yield from values(f"job {name}", node.call("job.get", job_id=name), ["waiting", "dependents"])
    yield from values("artifacts", node.call("job.artifacts", job_id="files"))
    yield from artifacts(node, "files", "stored")
    yield from values("secrets", node.call("secret.list"))
    yield from values("runner applied", node.call("runner.get", name="applied"))
    changing = ["next", "last", "last_run", "runs"]
    yield from values("schedule applied", node.call("schedule.get", name="applied"), changing)
    yield f"submitting the same files again exits with {submit_files(node, check=False).returncode}"

    node.call("job.start", job_id="files-later")
    node.call("job.retry", job_id="steps.second")
    for label, name in {"later": "files-later", "triggered": node.call("schedule.trigger", name="applied")}.items():
        yield from values(f"the {label} job ends: result", node.call("job.result", job_id=name))
        yield from artifacts(node, name, label)
    for group in ("array", "steps"):
        yield f"waiting for {group} exits with {node.cli('job', 'wait', group, check=False).returncode}"
    yield from values("the retried step ends: result", node.call("job.result", job_id="steps.second"))

    files = {"the same": APPLIED, "a foreign": APPLIED.replace("shop", "other"), "an empty": "name: shop"}
    for label, text in files.items():
        (node.sandbox.path / "hero.yaml").write_text(text)
        done = node.cli("apply", "-f", "hero.yaml", "--prune", "--json", check=False)
        changes = json.loads(done.stdout)["changes"] if done.returncode == 0 else []
        summary = sorted(f"{change['action']} {change['kind']} {change['name']}" for change in changes)
        yield f"applying {label} file exits with {done.returncode}: {summary}"
