"""Defining services through the API, the CLI, `apply` and the Python client."""

import json

import pytest
from harness import Cluster, error_code
from live_nodes import KEY, Sandbox, wait_for

from hero_supervisor import Client, Job, WrongState

IDLE = {"name": "idle", "runner": "r", "payload": "exec sleep 600", "count": 0}


@pytest.fixture(scope="module")
def node(new_store):
    """A node whose peer owns the runner `r`."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store("sqlite"), size=0)
        cluster.start(owner := cluster.add(), node := cluster.add())
        cluster.runner("r", owner)
        yield node


def apply(node, text, *flags):
    (node.sandbox.path / "hero.yaml").write_text(text)
    return node.cli("apply", "-f", "hero.yaml", *flags, check=False)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("name", ".."),
        ("name", "a/b"),
        ("payload", " "),
        pytest.param("payload", "x" * 16_000, id="long"),
        ("count", -1),
        ("nodes", "some"),
        ("directory", "srv"),
        ("failover", "yes"),
        ("failover", False),
        ("strict", "no"),
        ("stop_signal", "STOP"),
        ("stop_grace", "soon"),
        ("check", ""),
        ("check", {"command": "true", "intervall": 1}),
        ("env_vars", {"A": "\0"}),
        ("timeout", 5),
    ],
)
def test_an_invalid_field_is_named(node, field, value):
    error = node.respond("service.create", IDLE | {field: value})["error"]
    assert error["code"] == -32602 and field in error["message"]


def test_only_a_changed_program_makes_a_revision(node):
    with Client(node.address, KEY) as client:
        created = client.create_service(**IDLE, check="true", stop_signal="sigint", stop_grace="1m")
        assert (created["stop_signal"], created["stop_grace"], created["check"]["interval"]) == ("INT", 60, 10)
        assert client.create_service(**IDLE, check="true", stop_signal="INT", stop_grace=60) == created
        assert error_code(node, "service.create", **IDLE) == -32004
        assert error_code(node, "service.update", name="idle", runner="other") == -32004
        client.stop_service("idle")
        assert client.scale_service("idle", 3)["revision"] == 1
        updated = client.update_service("idle", check=None)
        assert (updated["revision"], updated["count"], updated["state"]) == (2, 3, "stopped")
        assert "check" not in updated and client.services("r") == [updated] == [client.service("idle")]
        assert client.service_logs("idle")["lines"] == []
        client.delete_service("idle")
        assert client.services() == []


def test_the_python_client_rolls_back(node):
    with Client(node.address, KEY) as client:
        client.create_service("undone", "r", "exec sleep 600")
        with pytest.raises(WrongState):
            client.rollback_service("undone")
        client.update_service("undone", payload="exec sleep 601")
        assert client.rollback_service("undone")["payload"] == "exec sleep 600"
        client.delete_service("undone")


def test_the_python_client_deploys_and_rolls_back_a_runner(node):
    runners = [{"name": "coded", "env_vars": {"MODE": "live"}, "code": {"prepare": "echo prepared > file"}}]
    with Client(node.address, KEY) as client:
        [begun] = client.apply_config("coded", runners=runners, deploy={"id": "first"})["deployment"]["runners"]
        assert wait_for("the deployment", lambda: client.deployment("first").outcome) == "succeeded"
        assert client.update_runner("coded", env_vars={"MODE": "test"})["previous_release"] == begun["release"]
        rollback = client.rollback_runner("coded")["deployment"]["id"]
        assert wait_for("the rollback", lambda: client.deployment(rollback).outcome) == "succeeded"
        assert [entry.kind for entry in client.deployments("coded")] == ["rollback", "set", "apply"]
        assert client.runner_settings("coded")["release"] == begun["release"]
        job = Job("coded", "echo $MODE $(cat file)")
        assert client.run(job).strip() == "live prepared"
        assert [attempt.release for attempt in client.get(job.id).attempts] == [begun["release"]]
        client.apply_config("coded", prune=True)


def test_a_change_needs_both_scopes_for_the_runner(node):
    def key(name, *scopes, runner="r", **fields):
        return node.call("key.create", name=name, scopes=scopes, runners=[runner], **fields)["key"]

    stranger, both = key("stranger", "user", "register", runner="s"), key("both", "user", "register")
    for secret in (key("user", "user"), key("register", "register"), stranger):
        assert error_code(node, "service.create", secret=secret, **IDLE) == -32001
        assert error_code(node, "config.apply", secret=secret, name="f", services=[IDLE], dry_run=True) == -32001
    node.call("service.create", secret=both, **IDLE)
    for verb in ("get", "logs", "update", "restart", "stop", "start", "delete"):
        assert error_code(node, f"service.{verb}", secret=stranger, name="idle") == -32002
    assert node.call("service.list", secret=stranger) == []
    bound = key("bound", "user", "register", caller_id="me")
    assert error_code(node, "service.update", secret=bound, name="idle", worker=True) == -32001
    node.call("service.delete", secret=both, name="idle")


def test_the_commands_of_a_service(node):
    def service(*arguments):
        return node.cli("service", *arguments).stdout

    command = 'echo "$A$B $1 $PWD"; exec sleep 600'
    created = service("create", "web", "-r", "r", "--env", "A=a", "--arg", "-x", "--directory", "/usr", command)
    assert created == "web is running: 1 of 1 ready\n"
    wait_for("the first line", lambda: " n1/0 a -x /usr\n" in service("logs", "web"))
    cursor = node.call("service.logs", name="web")["cursor"]
    assert json.loads(service("update", "web", "--env", "B=b", "--unset", "args", "--json"))["revision"] == 2

    def new_output():
        lines = node.call("service.logs", name="web", cursor=cursor)["lines"]
        return [line["text"] for line in lines if line["stream"] == "stdout"]

    assert wait_for("the second line", new_output) == ["ab  /usr"]
    assert service("list").splitlines()[1].split() == ["web", "r", "one", "running", "1/1", "0"]
    assert service("show", "web").splitlines()[-1].split()[:4] == ["n1", "0", "healthy", "2"]
    assert service("stop", "web") == "web is stopped\n"
    service("delete", "web")
    assert "service list" in node.cli("service", "show", "web", check=False).stderr


SHOP = """
name: shop
runners: [{name: shop}]
services:
  - {name: 010, runner: shop, count: 2, worker: no, stop_grace: 20, payload: exec sleep 600}
"""


def test_apply_waits_fails_at_a_halt_and_prunes(node):
    assert "010 is running: 2 of 2 ready" in apply(node, SHOP).stdout
    assert apply(node, SHOP).stdout == "no changes\n"
    assert "hero.yaml: services[0].count" in apply(node, SHOP.replace("count: 2", "count: two")).stderr
    for status in (3, 3, 4):
        done = apply(node, SHOP.replace("exec sleep 600", f"exit {status}"), "--keep-on-failure")
        assert done.returncode == 1 and "010 is halted" in done.stderr
    assert sorted(copy["revision"] for copy in node.call("service.get", name="010")["copies"]) == [1, 3]
    # An older client knows no services, so it prunes neither them nor their runner.
    assert error_code(node, "config.apply", name="shop", prune=True) == -32004
    assert "delete service 010" in apply(node, "name: shop", "--prune").stdout
    assert error_code(node, "service.get", name="010") == -32002


def test_a_restored_service_starts_only_after_the_pause(node, sandbox, new_store):
    node.call("service.create", **IDLE | {"count": 1})
    node.cli("store", "export", "--cluster", "--output", sandbox.path / "backup")
    node.call("service.delete", name="idle")
    cluster = Cluster(sandbox, new_store("sqlite"), size=0)
    restored = cluster.add()
    restored.cli("store", "import", "--paused", "backup")
    cluster.start(restored)
    held = restored.call("service.get", name="idle")
    assert (held["payload"], held["state"], held["copies"]) == (IDLE["payload"], "waiting", [])
    assert "`hero-supervisor store resume` ends the pause" in restored.cli("cluster", "status").stdout
    restored.call("store.resume")
    assert restored.call("cluster.status")["paused"] is False
    wait_for("the copy", lambda: restored.call("service.get", name="idle")["copies"])


def test_a_new_service_of_a_stopped_runner_waits(node):
    node.call("register_runner", name="off", queue="off")
    node.call("stop_runner", actor_id="off")
    service = IDLE | {"runner": "off", "count": 1}
    node.call("service.create", **service | {"name": "created"})
    node.call("config.apply", name="off", services=[service | {"name": "applied"}])
    listed = node.call("service.list", runner="off")
    assert [(row["stopped_by"], row["copies"]) for row in listed] == [("runner", [])] * 2
    node.call("start_runner", actor_id="off")
    wait_for("the copies", lambda: all(row["copies"] for row in node.call("service.list", runner="off")))
    node.call("remove_runner", actor_id="off")


def test_a_service_is_strict_unless_it_declines(node):
    command = "false | cat; exec sleep 600"
    assert node.cli("service", "create", "piped", "-r", "r", command, check=False).returncode == 1
    node.cli("service", "update", "piped", "--no-strict")
    node.cli("service", "update", "piped", "--env", "A=b")
    assert node.call("service.get", name="piped")["strict"] is False
    assert node.cli("service", "update", "piped", "--strict", check=False).returncode == 1
    node.call("service.delete", name="piped")
