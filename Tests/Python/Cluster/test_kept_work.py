"""Resuming, retrying and removing never discard work unasked. The calls go to a node that does not own the runner."""

import json
import os
import pty
import subprocess

import pytest
from harness import Cluster, error_code
from hero_supervisor import Client
from live_nodes import ENVIRONMENT, KEY, PATIENCE, STORES, Node, Sandbox, job, wait_for
from test_groups import Steps

YEAR = 365 * 86400


@pytest.fixture(scope="module", params=STORES)
def cluster(request, new_store):
    with Sandbox() as sandbox:
        config = {"secrets": {"keys": ["5a" * 32]}, "log": {"audit_file": str(sandbox.path / "audit")}}
        cluster = Cluster(sandbox, new_store(request.param), size=2, config=config)
        cluster.runner("r", cluster.nodes[0], concurrency=4)
        yield cluster


@pytest.fixture
def node(cluster):
    return cluster.nodes[1]


def on_terminal(node, answer, *arguments):
    """Returns the exit status of a command that is given this answer, and what it has shown."""
    screen, terminal = pty.openpty()
    with open(screen, "r+b", buffering=0) as user, open(terminal, "wb", buffering=0) as device:
        user.write(answer)
        done = subprocess.run(
            [node.binary, *arguments],
            env=ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY},
            cwd=node.sandbox.path,
            stdin=device,
            stderr=device,
            timeout=PATIENCE,
        )
        device.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += os.read(screen, 65536)
        return done.returncode, shown.decode()


@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_resume_keeps_what_a_change_cannot_affect(node, kind):
    steps, gate = Steps(node, kind), node.sandbox.path / f"{kind}.gate"
    script = f"[ $HERO_INDEX = 1 ] || [ -e {gate} ]"
    steps.set("part", script, array="1-2", timeout=600)
    steps.set("merge", after=["part"])
    assert steps.run("--id", kind)[0].returncode == 1
    gate.touch()
    steps.set("part", script, array="1-2", timeout=900, priority=3, max_attempts=2, retry_on=[], limit={"key": "k"})
    done, executed = steps.run("--resume", kind)
    assert (done.returncode, executed) == (0, ["merge", "part2"]), done.stderr
    assert node.call("job.get", job_id=f"{kind}.part.2")["timeout"] == 900

    done, executed = steps.run("--resume", kind, "--from", "part.1")
    assert executed == ["merge", "part1"] and "discard: merge (completed, but part.1 runs again)" in done.stderr
    assert 'did you mean "merge"' in steps.run("--resume", kind, "--from", "marge")[0].stderr

    steps.set("merge", "true", after=["part"])
    before = node.jobs(context_id=kind)
    done, executed = steps.run("--resume", kind, "--dry-run")
    assert done.stdout == "keep: part.1, part.2\nrun: merge\ndiscard: merge (completed, but payload changed)\n"
    plan = json.loads(steps.run("--resume", kind, "--dry-run", "--json", "--from", "part")[0].stdout)
    assert (plan["keep"], len(plan["discard"])) == ([], 3)
    command = ["job", "run", f"--{kind}", "steps", "--resume", kind]
    status, shown = on_terminal(node, b"n\n", *command)
    assert status == 1 and "discard 1 completed step and resume?" in shown
    assert node.jobs(context_id=kind) == before
    assert on_terminal(node, b"y\n", *command)[0] == 0 and steps.log.read_text() == "merge\n"


def test_an_array_is_retried_with_a_longer_timeout(node):
    gate = node.sandbox.path / "slow.gate"
    command = ["job", "run", "-r", "r", "--id", "slow", "--array", "1-2", "--timeout", "0.05"]
    command.append(f"test -e {gate} || sleep 600; sleep 0.2; echo $HERO_INDEX")
    assert node.cli(*command, check=False).returncode == 1
    gate.touch()
    assert node.cli("job", "retry", "slow", "--timeout", "10m").stdout == "queued slow.1\nqueued slow.2\n"
    # It is still the job that was submitted.
    assert node.cli(*command).stdout == "1\n2\n"
    assert node.call("job.get", job_id="slow.1")["timeout"] == 600
    assert "with a timeout of 600" in str(node.call("job.history", job_id="slow.1"))
    wait_for("the audit line", lambda: '"timeout":"600' in (node.sandbox.path / "audit").read_text().replace(" ", ""))


def test_a_retry_only_raises_timeouts(cluster, node):
    steps = {"short": {"payload": "false", "timeout": 500}}
    steps["long"] = {"payload": "true", "after": ["short"], "timeout": 5000}
    cluster.runner("moved", node)
    node.call("template.set", name="two", runner="moved", steps=steps)
    node.call("template.run", name="two", id="two")

    def timeouts():
        node.call("job.result", job_id="two")
        return [node.call("job.get", job_id=f"two.{name}")["timeout"] for name in steps]

    assert timeouts() == [500, 5000]
    # With SQLite, the finished jobs stay behind, and follow their runner when they are retried.
    cluster.move("moved", cluster.nodes[0])
    with Client(node.address, KEY) as client:
        client.retry("two", timeout=700)
        assert timeouts() == [700, 5000]
        assert client.retry_matching({"context_id": "two"}, timeout=6000)["refused"] == []
        assert timeouts() == [6000, 6000]
    for invalid in 0, -1, YEAR + 1, "1h":
        assert error_code(node, "job.retry", job_id="two", timeout=invalid) == -32602
    assert error_code(node, "jobs.stop", filter={"context_id": "two"}, timeout=5) == -32602


def test_a_timeout_of_zero_gets_a_notice_and_none_is_the_maximum(node):
    notice = "0 selects the runner's default timeout"
    for value, seconds in ("0", 0), ("none", YEAR):
        fields = f"{{runner: r, payload: 'true', timeout: {value}}}"
        (node.sandbox.path / "timed").write_text(f"steps: {{s: {fields}}}")
        (node.sandbox.path / "applied").write_text(f"name: a\nschedules: [{{name: s, cron: '@yearly', job: {fields}}}]")
        for command in (
            ["job", "submit", "-r", "r", "--id", f"t-{value}", "--timeout", value, "true"],
            ["job", "submit", "--pipeline", "timed", "--id", f"t-{value}"],
            ["apply", "-f", "applied"],
        ):
            assert (notice in node.cli(*command).stderr) == (seconds == 0), command
        jobs = [node.call("job.get", job_id=f"t-{value}{step}") for step in ("", ".s")]
        assert {found["timeout"] for found in [*jobs, node.call("schedule.get", name="s")["job"]]} == {seconds}


def test_timeouts_of_configured_schedules(sandbox, node):
    jobs = {value: {"runner": "r", "payload": "true", "timeout": value} for value in (0, "none")}
    schedules = [{"name": f"s{value}", "cron": "@yearly", "job": fields} for value, fields in jobs.items()]
    configured = Node(sandbox, node.binary, "alone", {"runners": [{"name": "r"}], "schedules": schedules}).start()
    assert "0 selects the runner's default timeout" in (sandbox.path / "alone.log").read_text()
    found = wait_for("the schedule", lambda: configured.respond("schedule.get", {"name": "snone"}).get("result"))
    assert found["job"]["timeout"] == YEAR


def test_removing_a_runner_names_what_is_lost(cluster, node):
    for name in "asked", "scripted":
        cluster.runner(name, cluster.nodes[0])
        node.call("secret.set", runner=name, name="token", value="hidden-value")
        node.call("jobs.submit", jobs=[job(f"{name}-job", name, run_at="2099-01-01T00:00:00Z")])
    node.cli("service", "create", "web", "--runner", "asked", "exec sleep 600")
    status, shown = on_terminal(node, b"n\n", "runner", "remove", "asked")
    assert status == 1 and node.call("secret.list", runner="asked")
    assert all(loss in shown for loss in ("1 service: web", "1 secret: token", "fails 1 unfinished job", "[y/N]"))
    status, shown = on_terminal(node, b"n\n", "runner", "remove", "asked", "--yes")
    assert status == 0 and "[y/N]" not in shown
    done = node.cli("runner", "remove", "scripted")
    assert done.stdout == "removed scripted\n" and "1 secret: token" in done.stderr
