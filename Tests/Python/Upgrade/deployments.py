"""Releases, `wait_for`, leftover processes and the sizes of arrays while versions are mixed."""

import json

from live_nodes import BINARY, job, wait_for

from .calls import expect
from .cluster import DIRECTIONS

REPORT = 'echo "$(cat prepared) $WORD ${#S}"'
NOTE = "killed 1 process that the command left running"


def run_everywhere(nodes, entry, name, payload, **fields):
    """Returns the ids and the results of one job for each node."""
    jobs = [job(f"{name}-{node.name}", "app", payload, require=[f"node={node.name}"], **fields) for node in nodes]
    expect(entry.call("jobs.submit", jobs=jobs), [{"id": each["id"]} for each in jobs])
    return {each["id"]: entry.call("job.result", job_id=each["id"]) for each in jobs}


def expect_output(results, output):
    expect(results, dict.fromkeys(results, {"success": output}))


def use_releases(nodes, entry, step):
    """Each version's command line deploys once, and another node then returns to the first of these releases."""
    directory = entry.sandbox.path / "app"
    directory.mkdir(exist_ok=True)
    code = {"from": "app", "prepare": "cp version prepared", "before_update": "test -s prepared"}
    runner = {"workers": "cluster", "code": code, "env": {"WORD": step}, "secret_env": {"S": "s"}}
    (entry.sandbox.path / "app.yaml").write_text(json.dumps({"name": "app", "runners": {"app": runner}}))
    if "app" not in entry.call("list_runners"):
        entry.call("register_runner", name="app", queue="app")
        entry.call("secret.set", runner="app", name="s", value="correct-horse")
    for version, binary in DIRECTIONS:
        (directory / "version").write_text(f"{step}-{version}")
        entry.cli("apply", "-f", "app.yaml", binary=binary)
        expect_output(run_everywhere(nodes, entry, f"app-{step}-{version}", REPORT), f"{step}-{version} {step} 13\n")
    release = nodes[nodes.index(entry) - 1].call("runner.rollback", name="app")["release"]
    wait_for("the rollback", lambda: all(node.call("runner.get", name="app")["release"] == release for node in nodes))
    expect_output(run_everywhere(nodes, entry, f"rollback-{step}", REPORT), f"{step}-{DIRECTIONS[0][0]} {step} 13\n")


def use_background_processes(nodes, entry, step):
    expect_output(run_everywhere(nodes, entry, f"late-{step}", "(sleep 0.5; echo late) &", wait_for="all"), "late\n")
    if all(node.binary == BINARY for node in nodes):
        # Such a job now fails, which `defaults.py` checks.
        return
    for name in run_everywhere(nodes, entry, f"leftover-{step}", "sleep 600 &"):
        assert NOTE in entry.call("job.logs", job_id=name, stream="stderr")["data"], name
        assert NOTE in entry.call("job.history", job_id=name)[-1]["reason"], name


def use_array(nodes, entry, step):
    """Both versions take the members for the same jobs."""
    for _, binary in DIRECTIONS:
        entry.cli("job", "run", "--id", f"array-{step}", "--runner", "app", "--array", "1-2", "true", binary=binary)
    for node in nodes:
        expect(node.call("job.get", job_id=f"array-{step}.1")["array_size"], 2)


def use(nodes, entry, step):
    use_releases(nodes, entry, step)
    use_background_processes(nodes, entry, step)
    use_array(nodes, entry, step)
