"""With `overlap: replace`, a run that is refused costs no earlier one."""

import time

import pytest
from harness import Gates
from live_nodes import BINARY, Node, Sandbox, wait_for


@pytest.fixture(scope="module")
def scene():
    with Sandbox() as sandbox:
        yield Node(sandbox, BINARY, "n1", {"runners": [{"name": "r", "concurrency": 8}]}).start(), Gates(sandbox)


def begin(node, gates, name, **options):
    job = {"runner": "r", "payload": gates.job("$HERO_JOB_ID", "r")["payload"], **options}
    node.call("schedule.create", name=name, cron="@yearly", overlap="replace", job=job)
    run = node.call("schedule.trigger", name=name)
    gates.wait_for_start(run)
    return run


def trigger_another(node, name, run):
    """Within one second, a trigger returns the same run."""

    def attempt():
        response = node.respond("schedule.trigger", {"name": name})
        return response.get("result") != run and response

    return wait_for("another trigger", attempt)


@pytest.mark.parametrize("cause", ["executor", "window"])
def test_a_refused_trigger_or_firing_stops_nothing(scene, cause):
    node, gates = scene
    run = begin(node, gates, cause, unique={"key": cause, "for": 3600})
    if cause == "executor":
        node.call("schedule.update", name=cause, job={"runner": "r", "executor": "unknown", "payload": ""})
    # In the second of the first run, the trigger would be refused for its id.
    wait_for("the next second", lambda: time.strftime("%FT%TZ", time.gmtime()) > run.split("@")[1])
    assert "error" in node.respond("schedule.trigger", {"name": cause})
    assert node.call("job.get", job_id=run)["status"] == "running"

    node.call("schedule.update", name=cause, every_seconds=1)
    wait_for("a firing", lambda: "refused" in str(node.call("schedule.get", name=cause, runs=20)["runs"]))
    node.call("schedule.delete", name=cause)
    gates.open(run)
    assert "success" in node.call("job.result", job_id=run)


def test_a_run_takes_the_unique_key_of_the_one_that_it_replaces(scene):
    node, gates = scene
    run = begin(node, gates, "keyed", unique={"key": "keyed"})
    gates.wait_for_start(trigger_another(node, "keyed", run)["result"])
    assert node.call("job.result", job_id=run) == {"error": "stopped"}
