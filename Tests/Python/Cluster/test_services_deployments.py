"""Services on busy nodes, and changes that must not cost a working copy or hide a broken one."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
import test_alerts
from harness import SHORT_DELAYS, Cluster, Gates, error_code, settled, submit
from live_nodes import Sandbox, wait_for
from service_probes import wait_for_state
from test_problems import problems

inbox = test_alerts.inbox
IDLE = "exec sleep 600"


@pytest.fixture(scope="module")
def shared(new_store):
    with Sandbox() as sandbox:
        config = {"jobs": {"resources": {"cpus": 2, "memory": "8GiB"}}, "secrets": {"keys": ["ab" * 32]}}
        cluster = Cluster(sandbox, new_store("sqlite"), 3, config, SHORT_DELAYS)
        cluster.gates = Gates(sandbox)
        yield cluster


@pytest.fixture
def node(shared):
    """The owner of the runner `r`, which has no services."""
    node = shared.nodes[0]
    shared.runner("r", node)
    yield node
    for name in node.call("list_runners"):
        settled(node, "stop_runner", actor_id=name, force=True)
        settled(node, "remove_runner", actor_id=name)


def occupy(cluster, host, name, **resources):
    """Runs a job of its own runner on `host` until its gate is opened."""
    cluster.runner(name, host, resources=resources)
    submit(host, cluster.gates.job(name, name))
    cluster.gates.wait_for_start(name)


def only_copy(node, name):
    (copy,) = node.call("service.get", name=name)["copies"]
    return copy


def fails(node, *arguments):
    done = node.cli(*arguments, check=False)
    assert done.returncode == 1, done
    return done.stderr


@pytest.mark.parametrize("idle", [1, 2])
def test_a_new_service_leaves_a_full_node_for_the_one_with_room(shared, node, idle):
    for host in set(shared.nodes) - {shared.nodes[idle]}:
        occupy(shared, host, f"full-{idle}-{host.name}", cpus=2)
    node.cli("service", "create", "api", "-r", "r", "--resource", "cpus=1", IDLE)
    assert only_copy(node, "api")["node"] == shared.nodes[idle].name


def test_a_service_without_room_is_a_problem_that_names_the_jobs(shared, node):
    occupy(shared, node, "hog", cpus=2)
    key = node.call("key.create", name="limited", scopes=["read"], runners=["r"])["key"]
    node.call("service.create", name="db", runner="r", node="n1", resources={"cpus": 1}, payload=IDLE)
    problem = wait_for("the problem", lambda: problems(node).get(("service_unplaced", "db")))
    assert problem["cause"] == "waiting for cpus=1 on n1" and "job hog" in problem["remedy"]
    assert shared.nodes[1].call("service.get", name="db")["reason"] == "waiting for cpus=1 on n1, held by job hog"
    assert "hog" not in str(problems(node, key)["service_unplaced", "db"])
    assert "hog" not in str(node.respond("service.get", {"name": "db"}, key)["result"])
    shared.gates.open("hog")
    wait_for_state(node, "db")


def test_the_old_copy_runs_until_an_update_has_its_resources(shared, node):
    node.cli("service", "create", "db", "-r", "r", "--node", "n1", "--resource", "memory=2GiB", IDLE)
    node.cli("service", "restart", "db")
    pid = only_copy(node, "db")["pid"]
    occupy(shared, node, "large", memory="6GiB")
    # This one would fit into what the old copy frees, and into what the new one waits for.
    shared.runner("small", node, resources={"memory": "2GiB"}, require=["node=n1"])
    submit(node, shared.gates.job("small", "small"))
    node.call("service.update", name="db", resources={"memory": "7GiB"})
    problem = wait_for("the problem", lambda: problems(node).get(("service_unplaced", "db")))
    assert "memory=5.0 GiB" in problem["cause"] and "for job large, or" in problem["remedy"]
    assert only_copy(node, "db")["pid"] == pid
    shared.gates.open("large")
    assert wait_for_state(node, "db")["copies"][0]["revision"] == 3
    assert shared.gates.starts("small") == []
    node.cli("service", "rollback", "db")
    shared.gates.wait_for_start("small")
    assert node.call("cluster.slots")[0]["resources"]["memory"]["used"] == 4 << 30


@pytest.mark.parametrize(
    ("flags", "reason"),
    [
        (["--secret-env", "A=misspelt"], "misspelt"),
        (["--resource", "memory=30GiB"], "has only memory=8.0 GiB left"),
        (["--directory", "/no/such/directory"], "no such directory"),
    ],
)
def test_an_update_that_cannot_start_halts_with_the_old_copy_running(node, flags, reason):
    node.cli("service", "create", "db", "-r", "r", "--node", "n2", "--resource", "memory=1GiB", IDLE)
    before = only_copy(node, "db")["pid"]
    assert reason in fails(node, "service", "update", "db", *flags)
    assert node.call("service.get", name="db")["state"] == "halted"
    assert only_copy(node, "db")["pid"] == before
    node.cli("service", "rollback", "db")
    assert only_copy(node, "db")["pid"] == before
    wait_for("the end of the problem", lambda: ("service_halted", "db") not in problems(node))


def test_a_halted_update_continues_once_its_secret_exists(node):
    node.cli("service", "create", "db", "-r", "r", IDLE)
    fails(node, "service", "update", "db", "--secret-env", "A=late")
    node.call("runner.move", name="r", node="n2")
    wait_for("the move", lambda: "healthy" in str(wait_for_state(node, "db", "halted", nodes=["n2"])["copies"]))
    node.call("secret.set", runner="r", name="late", value="a value")
    assert wait_for_state(node, "db")["copies"][0]["revision"] == 2


def test_a_program_that_now_exits_early_with_status_0_halts_each_restart(shared, node):
    broken = shared.sandbox.path / "broken"
    payload = f"if [ -e {broken} ]; then sleep 1.2; exit 1; else sleep 600; fi | cat"
    node.cli("service", "create", "piped", "-r", "r", "--no-strict", "--count", "2", "--healthy-after", "20s", payload)
    broken.touch()
    for _ in range(2):
        error = fails(node, "service", "restart", "piped")
        assert "before healthy_after" in error and "rollback" not in error
        assert sorted(copy["revision"] for copy in node.call("service.get", name="piped")["copies"])[0] == 1


def test_an_early_exit_with_status_0_halts_an_update_just_after_the_node_has_restarted(shared, node):
    flags = ["--no-strict", "--node", "n2", "--healthy-after", "8s", "--no-wait"]
    node.cli("service", "create", "piped", "-r", "r", *flags, IDLE)
    wait_for_state(node, "piped")
    shared.stop(shared.nodes[1])
    shared.start(shared.nodes[1])
    wait_for_state(node, "piped")
    assert "before healthy_after" in fails(node, "service", "update", "piped", "(sleep 1.2; exit 1) | cat")


def test_a_worker_that_has_always_recycled_itself_is_restarted(node):
    node.cli("service", "create", "batch", "-r", "r", "--healthy-after", "20s", "--no-wait", "sleep 1.5")
    wait_for("the warning", lambda: "status 0" in str(node.call("service.get", name="batch").get("warnings")))
    node.call("service.restart", name="batch")

    def has_recycled():
        service = node.call("service.get", name="batch")
        return any(copy["revision"] == 2 and copy["restarts"] > 3 for copy in service["copies"]) and service

    assert wait_for("four more runs", has_recycled)["state"] != "halted"


@pytest.mark.parametrize("how", ["create", "apply"])
def test_a_new_service_that_crashes_within_healthy_after_fails_the_command(node, how):
    service = {"name": "x", "runner": "r", "node": "n1", "healthy_after": "20s", "payload": "sleep 1.5; exit 7"}
    (node.sandbox.path / "hero.yaml").write_text(json.dumps({"name": "shop", "services": [service]}))
    create = ["service", "create", "x", "-r", "r", "--node", "n1", "--healthy-after", "20s", service["payload"]]
    apply = ["apply", "-f", "hero.yaml"]
    if how == "apply":
        assert "exit status 7" in fails(node, *apply) and node.call("service.list") == []
    assert "exit status 7" in fails(node, *(create if how == "create" else [*apply, "--keep-on-failure"]))
    wait_for("a growing delay", lambda: "restarting in 1.0 s" in node.cli("service", "logs", "x").stdout)


def test_a_rollback_restores_only_the_program(node):
    node.cli("service", "create", "web", "-r", "r", "--env", "V=1", IDLE)
    assert error_code(node, "service.rollback", name="web") == -32003
    node.cli("service", "update", "web", "--env", "V=2", "--count", "2")
    assert node.cli("service", "rollback", "web").stdout == "web is running: 2 of 2 ready\n"
    assert node.call("service.get", name="web")["env_vars"] == {"V": "1"}
    fails(node, "service", "update", "web", "exit 1")
    node.cli("service", "rollback", "web")
    assert node.call("service.get", name="web")["payload"] == IDLE
    node.cli("service", "restart", "web")
    assert node.call("service.get", name="web")["revision"] == 6
    assert "revision 2, which was replaced" in node.cli("service", "rollback", "web").stderr
    assert node.call("service.get", name="web")["env_vars"] == {"V": "2"}


def test_a_runner_stops_its_pinned_services_last(shared, node):
    log, gate = shared.sandbox.path / "stops", shared.sandbox.path / "stops.open"
    log.touch()
    # The child starts before the trap, whose handler could otherwise swallow its signal.
    worker = f"sleep 600 & trap 'echo stopping >>{log}; until [ -e {gate} ]; do sleep 0.1; done; exit' TERM; wait"
    shared.move("r", shared.nodes[2])
    node.cli("service", "create", "worker", "-r", "r", "--stop-grace", "10m", worker)
    node.cli("service", "create", "db", "-r", "r", "--node", "n2", IDLE)
    with ThreadPoolExecutor() as pool:
        stop = pool.submit(node.cli, "runner", "stop", "r")
        try:
            wait_for("the worker's signal", log.read_text)
            shared.nodes[2].cli("cluster", "restart", "--local")
            assert settled(node, "service.get", name="db")["state"] == "running"
        finally:
            gate.touch()
        stop.result()
    assert [service["state"] for service in node.call("service.list")] == ["stopped", "stopped"]


def test_a_crash_loop_stays_a_problem_through_a_restart_of_its_node(sandbox, new_store, inbox):
    hook = inbox.hook("plain", events=["problem.opened", "problem.resolved"], secret="s" * 32)
    cluster = Cluster(sandbox, new_store("sqlite"), 1, {"webhooks": [hook]})
    [n1], slow, failed = cluster.nodes, sandbox.path / "slow", sandbox.path / "failed"
    cluster.runner("r", n1)
    # After the restart, the second failure is a long time coming.
    payload = f"if [ -e {failed} ]; then sleep 600; elif [ -e {slow} ]; then touch {failed}; fi; exit 1"
    n1.call("service.create", name="db", runner="r", payload=payload)
    wait_for("the alert", lambda: inbox.accepted["plain"])
    cluster.stop(n1)
    slow.touch()
    cluster.start(n1)
    wait_for("the problem", lambda: ("service_failing", "db") in problems(n1))


def test_a_command_waits_for_processes_that_have_not_failed_yet(node):
    fixed, lasting = node.sandbox.path / "fixed", node.sandbox.path / "lasting"
    payload = f"[ -e {fixed} ] && touch {lasting} && exec sleep 600; sleep 1.5; exit 1"
    fails(node, "service", "create", "x", "-r", "r", "--node", "n1", "--healthy-after", "20s", payload)
    fixed.touch()
    wait_for("a lasting process", lasting.exists)
    node.cli("service", "start", "x")
