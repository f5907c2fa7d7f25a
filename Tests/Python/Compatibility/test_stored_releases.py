"""The releases that 0.6.0 has stored have no history, but keep running and can be rolled back."""

import itertools

import pytest
from live_nodes import BINARY, STORES, Sandbox, job, wait_for

from . import deployments, stored_data
from .catalog import wait_for_services
from .parts import Stores
from .test_stored_work import FIXTURES

FIRST, SECOND, THIRD = "v1 tool 13 first 13", "v2 tool 13 second 13", "v3 tool 13 third 13"
WRONG_STATE = -32003
NUMBERS = itertools.count()


@pytest.fixture(params=STORES)
def node(request):
    with Sandbox() as sandbox:
        node, _ = stored_data.restored(sandbox, BINARY, FIXTURES, Stores(sandbox).new(request.param))
        node.start()
        for name in deployments.RUNNERS:
            wait_for(f"runner {name}", lambda name=name: "result" in node.respond("get_runner_status", [name]))
        yield node


def run(node, runner, script):
    return node.call("job.run", job=job(f"release-{next(NUMBERS)}", runner, script))


def expect_version(node, report):
    """Both a new job and the service's latest copy print it."""

    def printed():
        return [line["text"] for line in node.call("service.logs", name="app")["lines"] if line["stream"] == "stdout"]

    assert run(node, "app", deployments.REPORT) == {"success": f"{report}\n"}
    wait_for(lambda: f"{report} after {printed()}", lambda: printed()[-1:] == [report])
    wait_for_services(node, app="running")
    assert node.call("service.get", name="app")["release"] == node.call("runner.get", name="app")["release"]


def roll_back_without_a_history(node):
    before = node.call("runner.get", name="app")
    assert node.call("deployment.list", runner="app") == []
    assert deployments.roll_back(node, "app")["release"] == before["previous_release"]
    expect_version(node, FIRST)


def refuse_code_without_a_plan(node):
    """The command line of 0.6.0 sends `services_only` with code."""
    before, file = node.call("runner.get", name="app"), {"runners": [{"name": "app", "code": {"prepare": "true"}}]}
    for options, remedy in ({}, "deploy"), ({"services_only": True}, "upgrade"):
        error = node.respond("config.apply", {"name": "app", "prune": False} | file | options)["error"]
        assert error["code"] == WRONG_STATE and remedy in error["message"].lower(), error
    assert node.call("runner.get", name="app") == before


def abandon_the_unfinished_deployment(node):
    """It counts as halted: it has not continued by itself, and no job gets its release."""
    halfway = node.call("runner.get", name="halfway")
    assert "next_release" in halfway and "release" not in halfway, halfway
    assert run(node, "halfway", "test -e made || echo no code") == {"success": "no code\n"}
    node.cli("runner", "rollback", "halfway")
    assert not {"release", "next_release"} & node.call("runner.get", name="halfway").keys()


def test_releases_roll_back_without_a_history(node):
    expect_version(node, SECOND)
    refuse_code_without_a_plan(node)
    roll_back_without_a_history(node)
    abandon_the_unfinished_deployment(node)


def test_a_first_deployment_rolls_back_to_the_stored_release(node):
    """The new command needs the new code, and the stored `prepare` fails in a strict shell."""
    stored = node.call("runner.get", name="app")["release"], node.call("service.get", name="app")["payload"]
    (node.sandbox.path / "app").mkdir()
    (node.sandbox.path / "app/start.sh").write_text("exec sleep 600\n")
    file = deployments.APPLIED.replace("false | cat; ", "").replace("exec sleep 600", "exec sh start.sh")
    deployments.deploy(node, "v3", "third", file=file)
    expect_version(node, THIRD)
    node.cli("runner", "rollback", "app")
    assert (node.call("runner.get", name="app")["release"], node.call("service.get", name="app")["payload"]) == stored
    expect_version(node, SECOND)
    history = [(plan["kind"], plan["outcome"]) for plan in node.call("deployment.list", runner="app")]
    assert history == [("rollback", "succeeded"), ("apply", "succeeded")]
