"""What 0.6.0 has stored keeps its meaning under the commands that users repeat after an upgrade."""

import json

import pytest
from live_nodes import BINARY, STORES, Sandbox, job, wait_for

from . import deployments, meanings, stored_data
from .catalog import wait_for_services
from .parts import Stores
from .recorded import HERE

# The last release that stored work without defaults.
FIXTURES = HERE / "releases/1da13b44"
IN_SH = {"success": "pipeline: 0\nin sh\nend\n"}
OWNERS = ["plain", "app", "depot", "plant", "shop", "site"]
STRICT_FAILURE = "failed with status 1 | 0"


def oldest_release(node):
    return node.call("cluster.status")["oldest_release"]


def write(node, name, text):
    (node.sandbox.path / name).write_text(text)
    return name


def service_pid(node):
    wait_for_services(node, plain="running")
    return node.call("service.get", name="plain")["copies"][0]["pid"]


def results_of_definitions(node):
    """Runs the schedules and the template that have one job. Triggers within one second share a run."""
    before = {found["id"] for found in node.jobs(runner="plain", fields=["status"])}
    names = [node.call("template.run", name="plain-job")["id"]]
    for schedule in ("plain-job", "plain-template"):
        [name] = wait_for("a new run", lambda name=schedule: {node.call("schedule.trigger", name=name)} - before)
        names.append(name)
    return [node.call("job.result", job_id=name) for name in names]


def apply_exports(node):
    pid = service_pid(node)
    node.variables["WEBHOOK_MAIL_URL"] = "smtps://hero:password@127.0.3.1:8199"
    for owner in OWNERS:
        exported = node.cli("export", "--name", owner).stdout
        applied = node.cli("apply", "-f", write(node, "exported.yaml", exported), "--json")
        assert json.loads(applied.stdout)["changes"] == [], owner
    assert results_of_definitions(node) == [IN_SH] * 3
    assert service_pid(node) == pid
    assert meanings.service_output(node) == IN_SH["success"].splitlines()
    assert node.call("job.run", job=job("with-code", "app", deployments.REPORT))["success"].startswith("v2 tool 13")


def submit_first_job(node):
    assert node.call("job.run", job=job("bare", "plain", meanings.SCRIPT)) == IN_SH
    assert oldest_release(node) == "0.6.0"
    assert node.cli("job", "run", "--runner", "plain", "--id", "first", meanings.SCRIPT, check=False).returncode == 1
    assert STRICT_FAILURE in node.call("job.logs", job_id="first", stream="stderr")["data"]
    assert oldest_release(node) == "0.7.0"


def stored_jobs(node):
    names = [found["id"] for runner in meanings.RUNNERS for found in node.jobs(runner=runner, fields=["status"])]
    return {name: node.call("job.history", job_id=name) for name in names}


def repeat_ids(node):
    before = stored_jobs(node)
    node.cli("job", "submit", "--runner", "plain-paused", "--id", "plain-queued", meanings.SCRIPT)
    node.cli("job", "submit", "--template", "plain-steps", "--id", "plain-steps:half")
    node.cli("job", "submit", "--pipeline", "graph.yaml", "--id", "plain-pipeline")
    # The unchanged file now has a written order, so it describes another run.
    refused = node.cli("job", "submit", "--pipeline", "unchanged.yaml", "--id", "plain-pipeline", check=False)
    assert refused.returncode == 4 and "sequential: false" in refused.stderr, refused
    assert stored_jobs(node) == before
    node.call("runner.resume", name="plain-paused")
    assert node.call("job.result", job_id="plain-queued") == IN_SH


def resume_runs(node):
    completed = {run: node.call("job.history", job_id=f"{run}.beside") for run in meanings.HALF_FINISHED}
    for run in completed:
        node.call("job.stop", job_id=f"{run}.gate")
        node.call("job.result", job_id=f"{run}.last")
    asked = node.cli("job", "submit", "--pipeline", "unchanged.yaml", "--resume", "plain-pipeline", check=False)
    assert asked.returncode == 2 and "has changed: beside" in asked.stderr and "--yes" in asked.stderr, asked
    node.cli("job", "submit", "--pipeline", "graph.yaml", "--resume", "plain-pipeline")
    node.cli("job", "submit", "--template", "plain-steps", "--resume", "plain-steps:half")
    for _ in completed:
        [leased] = node.call("work.fetch", runner="plain-gate", worker="laptop", max=1, wait_seconds=60)
        node.call("work.finish", lease=leased["lease"], success="")
    assert node.call("job.result", job_id="plain-steps:half.last") == IN_SH
    # A file is not stored, so a step that it submits again is new work.
    assert STRICT_FAILURE in node.call("job.result", job_id="plain-pipeline.last")["error"]
    assert {run: node.call("job.history", job_id=f"{run}.beside") for run in completed} == completed


def apply_original_file(node):
    pid, command = service_pid(node), ["apply", "-f", write(node, "plain.yaml", meanings.APPLIED)]
    shown = node.cli(*command).stdout
    for definition in ("template plain-job", "schedule plain-job"):
        assert f'update {definition}\n  - job.strict: false\n  - job.wait_for: "main"\n' in shown
    assert "  - steps.last.strict: false\n" in shown and "update service plain\n  - failover: true\napplied" in shown
    for result in results_of_definitions(node):
        assert STRICT_FAILURE in result["error"]
    assert service_pid(node) == pid
    assert "no changes" in node.cli(*command).stdout


def change_service(node):
    def errors():
        return "".join(line["text"] for line in node.call("service.logs", name="plain")["lines"])

    pid = service_pid(node)
    node.call("service.restart", name="plain")
    wait_for("a new copy", lambda: service_pid(node) != pid)
    assert meanings.service_output(node) == IN_SH["success"].splitlines()
    node.call("service.update", name="plain", env_vars={"V": "2"})
    wait_for(lambda: f"a failure, not {errors()}", lambda: STRICT_FAILURE in errors())


def change_code(node):
    """Its `prepare` begins with `false | cat`."""
    (node.sandbox.path / "app").mkdir()
    deployments.deploy(node, "v2", "third")
    assert node.call("job.run", job=job("same-code", "app", deployments.REPORT))["success"].startswith("v2 tool 13")
    refused = deployments.deploy(node, "v3", "third", check=False)
    assert refused.returncode == 1 and STRICT_FAILURE in refused.stderr, refused


@pytest.mark.parametrize("store", STORES)
def test_stored_work_keeps_its_meaning_until_it_changes(store):
    with Sandbox() as sandbox:
        node, _ = stored_data.restored(sandbox, BINARY, FIXTURES, Stores(sandbox).new(store))
        write(node, "unchanged.yaml", meanings.PIPELINE)
        write(node, "graph.yaml", f"sequential: false{meanings.PIPELINE}")
        meanings.wait_for_runners(node.start())
        apply_exports(node)
        submit_first_job(node)
        repeat_ids(node)
        resume_runs(node)
        apply_original_file(node)
        change_service(node)
        change_code(node)
