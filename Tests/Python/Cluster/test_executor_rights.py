"""A key starts no process that its runner's executors forbid, and grants itself no exempt executor."""

import json

import pytest
from harness import error_code
from live_nodes import BINARY, Node, Sandbox, job, wait_for
from service_probes import wait_for_state
from test_confinement import ABI
from test_problems import problems

REFUSED, CONFLICT = -32001, -32004
pytestmark = pytest.mark.skipif(ABI < 2, reason="needs Landlock")
EXECUTORS = {
    "fixed": {"command": ["/bin/sh", "-c", "exec sleep 600"], "confine": False},
    "trusted": {"command": ["/bin/sh", "{payload_file}"], "payload": "file", "confine": False},
    "strict": {"command": ["bash", "-euo", "pipefail", "{payload_file}"], "payload": "file"},
}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        runners = [{"name": name, "queue": f"{name}-queue", "executors": ["fixed"]} for name in ("one", "mover")]
        config = {"jobs": {"confine": True}, "executors": EXECUTORS, "runners": runners}
        node = Node(sandbox, BINARY, "n1", config).start()
        node.out = sandbox.path / "out"
        node.out.mkdir()
        yield node


def team(node, name, executors):
    """Has the admin create a runner, and returns the key that manages its services."""
    node.call("register_runner", name=name, queue=name, executors=executors)
    return node.call("key.create", name=name, scopes=["user", "register"], runners=[name])["key"]


def test_a_runner_of_one_fixed_program_has_no_shell(node):
    secret = node.call("key.create", name="one", scopes=["user", "register"], runners=["one"])["key"]
    service = {"name": "one", "runner": "one", "executor": "fixed", "payload": ""}
    checked = service | {"check": "true"}
    assert error_code(node, "service.create", secret=secret, **checked) == CONFLICT
    assert error_code(node, "config.apply", secret=secret, name="f", services=[checked]) == CONFLICT
    node.call("service.create", secret=secret, **service)
    assert error_code(node, "service.update", secret=secret, name="one", check="true") == CONFLICT


def test_another_queue_does_not_shed_the_configured_executors(node):
    secret = node.call("key.create", name="mover", scopes=["user", "register"], runners=["mover"])["key"]
    node.call("remove_runner", secret=secret, actor_id="mover")
    assert error_code(node, "register_runner", secret=secret, name="mover", queue="mover") == REFUSED


def test_a_check_is_as_confined_as_the_shell_and_is_skipped_once_that_is_forbidden(node):
    secret, log = team(node, "both", ["fixed", "shell"]), node.out / "checks"
    check = {
        "command": f"if cat {node.data}/records >/dev/null; then echo free; else echo confined; fi >>{log}",
        "interval": 0.1,
    }
    node.call("service.create", secret=secret, name="both", runner="both", executor="fixed", payload="", check=check)
    wait_for_state(node, "both")
    assert set(log.read_text().split()) == {"confined"}

    node.call("runner.update", name="both", executors=["fixed"])
    wait_for("the log line", lambda: "the check is skipped" in json.dumps(node.call("service.logs", name="both")))
    log.unlink()
    node.call("service.update", secret=secret, name="both", env_vars={"A": "1"})
    wait_for("the problem", lambda: "its check is skipped" in str(problems(node)))
    wait_for("the new copy", lambda: [copy["revision"] for copy in wait_for_state(node, "both")["copies"]] == [2])
    assert not log.exists()


def test_the_check_of_an_interpreter_runs_in_the_workspace_of_its_copy(node):
    team(node, "strict", ["strict"])
    service = {"executor": "strict", "payload": "touch ready; exec sleep 600", "check": "test -e ready"}
    node.call("service.create", name="strict", runner="strict", **service)
    wait_for_state(node, "strict")
    assert "is skipped" not in json.dumps(node.call("service.logs", name="strict"))


def test_a_halted_change_does_not_bring_back_a_forbidden_executor(node):
    secret, log = team(node, "back", ["trusted"]), node.out / "starts"
    node.call("service.create", name="back", runner="back", executor="trusted", payload=f"echo >>{log}; exec sleep 600")
    wait_for_state(node, "back")
    wait_for("its start", lambda: log.exists() and log.read_text())
    node.call("runner.update", name="back", executors=["shell"])
    wait_for("the stop", lambda: not node.call("service.get", name="back")["copies"])
    node.call("service.update", secret=secret, name="back", executor="shell", payload="exit 1")
    wait_for_state(node, "back", "halted")
    # A new copy starts with the last revision that worked.
    node.call("service.scale", secret=secret, name="back", count=2)
    wait_for(
        "the refusal", lambda: "may not use executor trusted" in json.dumps(node.call("service.logs", name="back"))
    )
    assert log.read_text() == "\n"


def test_only_an_admin_key_grants_an_exempt_executor(node):
    secret = team(node, "limited", ["shell"])

    def code(method, /, **params):
        return error_code(node, method, secret=secret, **params)

    def allows(executor):
        return not code("jobs.create", job=job(next(ids), "limited", "true", executor=executor))

    ids = map(str, range(100))
    runner = {"name": "limited", "queue": "limited"}
    assert code("runner.update", name="limited", executors=["trusted"]) == REFUSED
    assert code("register_runner", **runner, executors=["trusted"]) == REFUSED
    assert code("config.apply", name="own", runners=[runner | {"executors": ["trusted"]}]) == REFUSED
    for method, params in [
        ("runner.update", {"name": "limited", "executors": None}),
        ("runner.update", {"name": "limited", "reset": True}),
        ("config.apply", {"name": "own", "runners": [runner]}),
    ]:
        assert code("runner.update", name="limited", executors=["shell"]) is code(method, **params) is None
        assert allows("strict") and not allows("trusted"), params
    assert node.call("config.apply", secret=secret, name="own", runners=[runner])["changes"] == []
    assert code("remove_runner", actor_id="limited") is code("register_runner", **runner) is None
    assert allows("shell") and not allows("trusted")

    node.call("runner.update", name="limited", executors=["trusted"])
    assert code("runner.update", name="limited", executors=["trusted", "shell"]) is None and allows("trusted")
