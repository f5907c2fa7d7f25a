"""Releases, `wait_for`, leftover processes and the sizes of arrays while versions are mixed."""

import json

from live_nodes import BINARY, job, wait_for

from .calls import expect
from .cluster import DIRECTIONS, OLD_BINARY, PREVIOUS_RELEASE

REPORT = 'echo "$(cat prepared) $WORD ${#S}"'
NOTE = "killed 1 process that the command left running"


def run_everywhere(nodes, entry, name, payload, **fields):
    """Returns the ids and the results of one job for each node."""
    jobs = [job(f"{name}-{node.name}", "app", payload, require=[f"node={node.name}"], **fields) for node in nodes]
    expect(entry.call("jobs.submit", jobs=jobs), [{"id": each["id"]} for each in jobs])
    return {each["id"]: entry.call("job.result", job_id=each["id"]) for each in jobs}


def expect_output(results, output):
    expect(results, dict.fromkeys(results, {"success": output}))


def deploy(entry, version, binary, check=True):
    directory = entry.sandbox.path / "app"
    directory.mkdir(exist_ok=True)
    (directory / "version").write_text(version)
    code = {"from": "app", "prepare": "cp version prepared", "before_update": "test -s prepared"}
    runner = {"workers": "cluster", "code": code, "env": {"WORD": f"of-{version}"}, "secret_env": {"S": "s"}}
    (entry.sandbox.path / "app.yaml").write_text(json.dumps({"name": "app", "runners": {"app": runner}}))
    return entry.cli("apply", "-f", "app.yaml", binary=binary, check=check)


def version_of(entry):
    return entry.call("runner.get", name="app")["env_vars"]["WORD"].removeprefix("of-")


def expect_version(nodes, entry, name, version):
    wait_for(f"version {version} at all nodes", lambda: all(version_of(node) == version for node in nodes))
    expect_output(run_everywhere(nodes, entry, name, REPORT), f"{version} of-{version} 13\n")


def expect_refused_code(entry, binary, reason):
    before, done = entry.call("runner.get", name="app"), deploy(entry, "refused", binary, check=False)
    assert done.returncode != 0 and reason in done.stderr.lower(), done
    expect(entry.call("runner.get", name="app"), before)


def deploy_with_old_version(nodes, entry, step):
    if "app" not in entry.call("list_runners"):
        entry.call("register_runner", name="app", queue="app")
        entry.call("secret.set", runner="app", name="s", value="correct-horse")
    for version in f"{step}-a", f"{step}-b":
        deploy(entry, version, OLD_BINARY)
        expect_version(nodes, entry, f"app-{version}", version)


def roll_back_without_plan(nodes, entry, step):
    """The two stored releases change places. Another node takes the call, and then the new command line."""
    current = version_of(entry)
    previous = current[:-1] + {"a": "b", "b": "a"}[current[-1]]
    assert "deployment" not in nodes[nodes.index(entry) - 1].call("runner.rollback", name="app")
    expect_version(nodes, entry, f"rollback-{step}", previous)
    entry.cli("runner", "rollback", "app", binary=BINARY)
    expect_version(nodes, entry, f"second-rollback-{step}", current)


def apply_without_plan(nodes, entry, step):
    """Without an old member, this file would get a plan."""
    service = {"runner": "uncoded", "healthy_after": "1s", "command": f"echo {step}; exec sleep 6000"}
    file = {"name": "uncoded", "runners": {"uncoded": {"env": {"STEP": step}}}, "services": {"uncoded": service}}
    (entry.sandbox.path / "uncoded.yaml").write_text(json.dumps(file))
    entry.cli("apply", "-f", "uncoded.yaml", binary=BINARY)
    expect(entry.call("service.get", name="uncoded")["payload"], service["command"])
    expect(entry.call("job.run", job=job(f"uncoded-{step}", "uncoded", "echo $STEP")), {"success": f"{step}\n"})
    for node in (node for node in nodes if node.binary == BINARY):
        expect(node.call("deployment.list"), [])
    entry.call("service.delete", name="uncoded")


def use_releases_beside_old_member(nodes, entry, step):
    if all(node.binary == OLD_BINARY for node in nodes):
        deploy_with_old_version(nodes, entry, step)
    if new := next((node for node in [entry, *nodes] if node.binary == BINARY), None):
        expect_refused_code(new, BINARY, PREVIOUS_RELEASE)
        expect_refused_code(new, OLD_BINARY, "upgrade")
        apply_without_plan(nodes, new, step)
    roll_back_without_plan(nodes, entry, step)


def use_releases_when_upgraded(nodes, entry, step):
    """The old version's release still runs, and the first plan can be rolled back to it."""
    stored = version_of(entry)
    expect_refused_code(entry, OLD_BINARY, "upgrade")
    expect_version(nodes, entry, f"stored-{step}", stored)
    deploy(entry, step, BINARY)
    expect_version(nodes, entry, f"app-{step}", step)
    nodes[nodes.index(entry) - 1].cli("runner", "rollback", "app")
    expect_version(nodes, entry, f"rollback-{step}", stored)
    history = [(plan["kind"], plan["outcome"]) for plan in entry.call("deployment.list", runner="app")]
    expect(history, [("rollback", "succeeded"), ("apply", "succeeded")])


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
    is_upgraded = all(node.binary == BINARY for node in nodes)
    (use_releases_when_upgraded if is_upgraded else use_releases_beside_old_member)(nodes, entry, step)
    use_background_processes(nodes, entry, step)
    use_array(nodes, entry, step)
