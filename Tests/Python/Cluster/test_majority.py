"""A SQLite cluster acts only with a majority, refuses the names of a missing node, and says what is lost with it."""

import contextlib
import json
import os
import pty
import subprocess
import time

import pytest
from harness import JOIN_TIMEOUT, QUICK_DETECTION, Cluster, members, paused, problems, settled, submit
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, job, wait_for
from service_probes import Probe, wait_for_state
from test_join import Machine

SQLITE = {"sqlite": {}}
UNREACHABLE, USAGE = -32005, 2
# A node that starts without its peers need not wait for them.
QUICK_START = {JOIN_TIMEOUT: "1"}
# In seconds. Peers learn a node's names within a second and its count of jobs within two, and no call shows when.
PUBLICATION_TIME = 4


def assert_serves(node, runner):
    """The node is ready, changes a definition and runs a job."""
    name = os.urandom(4).hex()
    settled(node, "runner.update", name=runner, default_timeout_seconds=int(name, 16) % 1000 + 1000)
    assert settled(node, "job.run", job=job(name, runner, "echo served")) == {"success": "served\n"}
    assert node.is_ready() and not problems(node, "no_majority")


def restart_in_place(node):
    report = settled(node, "node.restart", node=node.name)

    def is_done():
        with contextlib.suppress(ConnectionError):
            last = settled(node, "node.status", node=node.name)["restart"]
            assert last["state"] != "failed", last
            return (last["id"], last["state"]) == (report["id"], "done")

    wait_for(f"the restart of {node.name}", is_done)


def stop_together(nodes):
    for node in nodes:
        node.process.terminate()
    assert [node.process.wait(PATIENCE) for node in nodes] == [0] * len(nodes)


def refusal(node, new):
    """Submits a job once. Returns the code of its error and the nodes that it names, or None."""
    response = node.respond("jobs.submit", {"jobs": [new]})
    error = response.get("error") or response["result"][0].get("error")
    return error and (error["code"], error.get("data", {}).get("nodes"))


def test_the_last_of_three_serves_after_two_crashes_and_a_restart_in_place(sandbox):
    cluster = Cluster(sandbox, SQLITE)
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1)
    cluster.kill(n1, n2)
    assert_serves(n3, "r")
    restart_in_place(n3)
    assert_serves(n3, "r")


def test_either_of_two_serves_while_the_other_is_stopped(sandbox):
    cluster = Cluster(sandbox, SQLITE, 2, variables=QUICK_START)
    for stopped, staying in cluster.nodes, cluster.nodes[::-1]:
        cluster.runner(stopped.name, stopped)
        cluster.stop(stopped)
        assert_serves(staying, stopped.name)
        cluster.stop(staying)
        cluster.start(staying)
        assert_serves(staying, stopped.name)
        cluster.start(stopped)


def test_a_restart_in_place_is_remembered_until_every_voter_knows_that_it_is_over(sandbox):
    cluster = Cluster(sandbox, SQLITE)
    n1, n2, n3 = cluster.nodes

    def marked():
        return [node.name for node in cluster.nodes if (node.data / "cluster.peers.restart").exists()]

    cluster.stop(n3)
    restart_in_place(n1)
    wait_for("n2 to hear of the new process", lambda: marked() == ["n1"])
    cluster.start(n3)
    wait_for("n1 to hear from n3", lambda: not marked(), patience=20)
    assert n2.is_ready()


def test_two_of_three_serve_after_all_have_stopped_together(sandbox):
    cluster = Cluster(sandbox, SQLITE, variables=QUICK_START)
    _, n2, n3 = cluster.nodes
    stop_together(cluster.nodes)
    # Neither is ready without the other.
    for node in n2, n3:
        node.launch()
    wait_for("both nodes to be ready", lambda: n2.is_ready() and n3.is_ready())
    cluster.start()
    for node in n2, n3:
        cluster.runner(node.name, node)
        assert_serves(node, node.name)


def test_the_first_node_to_stop_does_not_act_alone_until_the_others_are_forgotten(sandbox, gates):
    cluster = Cluster(sandbox, SQLITE, variables=QUICK_START)
    n1 = cluster.nodes[0]
    cluster.runner("r", n1, concurrency=2)
    cluster.stop(*cluster.nodes)
    n1.launch()

    def reported():
        with contextlib.suppress(ConnectionError):
            return n1.respond("cluster.problems", {}).get("result") and problems(n1, "no_majority")

    [problem] = wait_for("the problem", reported)
    assert problem["subject"] == "n1" and "n2, n3" in problem["cause"] and "--dead" in problem["remedy"]
    assert n1.http("GET", "/ready")[0] == 503
    submission, edit = {"job": gates.job("refused", "r", held=False)}, {"name": "r", "concurrency": 7}
    for method, params in ("job.run", submission), ("runner.update", edit):
        error = n1.respond(method, params)["error"]
        assert error["code"] == UNREACHABLE, error
        assert (error["data"]["outcome"], error["data"]["nodes"]) == ("not_done", ["n2", "n3"]), error

    for name in "n2", "n3":
        n1.cli("cluster", "forget", name, "--dead", "--yes")
    wait_for("n1 to be ready", lambda: n1.is_ready() and not problems(n1, "no_majority"))
    assert_serves(n1, "r")
    assert settled(n1, "runner.get", name="r")["concurrency"] == 2 and gates.starts() == []


@pytest.mark.timing
def test_the_single_service_of_a_frozen_node_is_dead_before_it_starts_elsewhere(sandbox):
    cluster, probe = Cluster(sandbox, SQLITE, config=QUICK_DETECTION), Probe(sandbox, "service")
    n1, n2, _ = cluster.nodes
    cluster.runner("r", n1)
    settled(n1, "service.create", name="service", runner="r", nodes="one", payload=probe.payload)
    assert wait_for("the service to start", probe.starts) == ["n1"]
    with paused(n1.process):
        starts = wait_for("another copy", lambda: probe.starts()[1:])
        assert starts in (["n2"], ["n3"])
    cluster.start()
    wait_for_state(n2, "service", nodes=starts)
    assert probe.starts() == ["n1", *starts] and probe.is_running()


def forget_on_a_terminal(node, name, reply):
    """Returns the exit status of `cluster forget`."""
    ours, theirs = pty.openpty()
    variables = ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    with open(ours, "wb", buffering=0) as keyboard, open(theirs, "rb") as terminal:
        keyboard.write(f"{reply}\n".encode())
        streams = dict(stdin=terminal, stdout=terminal, stderr=terminal)
        return subprocess.call([BINARY, "cluster", "forget", name], env=variables, timeout=PATIENCE, **streams)


@pytest.mark.timing
def test_the_names_of_a_killed_node_are_refused_until_it_is_forgotten(sandbox, gates):
    cluster = Cluster(sandbox, SQLITE)
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1)

    def quick(name, key=None):
        return gates.job(name, "r", held=False, **({"unique": {"key": key}} if key else {}))

    n2.call("job.run", job=quick("invoice", "finished"))
    submit(n2, gates.job("holder", "r", unique={"key": "held"}))
    gates.wait_for_start("holder")
    time.sleep(PUBLICATION_TIME)
    cluster.kill(n1)

    def assert_refused(node):
        assert_serves(node, "r")
        for new in quick("invoice"), quick("rival", "held"):
            assert refusal(node, new) == (UNREACHABLE, ["n1"]), new["id"]

    assert_refused(n2)
    assert settled(n2, "job.run", job=quick("successor", "finished")) == {"success": "successor\n"}
    # After these restarts, only the peers' disks have the names.
    for node in n2, n3:
        cluster.stop(node)
        cluster.start(node)
        assert_refused(node)
    assert gates.starts() == ["invoice", "holder", "successor"]

    n2.cli("cluster", "forget", "n1", "--yes")
    for new in quick("invoice"), quick("rival", "held"):
        assert settled(n3, "job.run", job=new) == {"success": f"{new['id']}\n"}


@pytest.mark.timing
def test_forget_asks_only_if_unfinished_jobs_are_lost(sandbox, gates):
    cluster = Cluster(sandbox, SQLITE, 4, QUICK_DETECTION)
    n1, idle, busy, other = cluster.nodes
    for node, count in (busy, 3), (other, 1):
        cluster.runner(node.name, node, concurrency=1)
        submit(node, *(gates.job(f"{node.name}-{number}", node.name) for number in range(count)))
    time.sleep(PUBLICATION_TIME)
    for node in idle, busy, other:
        cluster.kill(node)
        wait_for(f"the failure of {node.name}", lambda node=node: members(n1)[node.name] == "failed")

    preview = n1.cli("cluster", "forget", "n3", "--dry-run")
    assert "about 3 unfinished jobs" in preview.stdout + preview.stderr
    refused = n1.cli("cluster", "forget", "n3", check=False)
    assert refused.returncode == USAGE and "about 3 unfinished jobs" in refused.stderr and "--yes" in refused.stderr
    assert forget_on_a_terminal(n1, "n3", "n") == 1 and "n3" in members(n1)
    assert forget_on_a_terminal(n1, "n3", "y") == 0
    assert "about 1 unfinished job," in n1.cli("cluster", "forget", "n4", "--yes").stderr
    assert "no unfinished job" in n1.cli("cluster", "forget", "n2").stderr
    assert members(n1) == {"n1": "alive"}


def test_only_the_second_node_of_a_sqlite_cluster_needs_the_flag(sandbox):
    n1, n2, n3 = (Machine(sandbox, f"n{number}") for number in (1, 2, 3))
    token = json.loads(n1.set_up("init", "--json"))["token"]
    n1.start()
    error = n2.refusal(USAGE, "join", token)
    assert "--sqlite" in error and "store move --postgres" in error
    n2.set_up("join", token, "--sqlite")
    n2.start()
    wait_for("the second member", lambda: members(n1).get("n2") == "alive")
    # `set_up` would add the flag if it were asked for.
    join = [BINARY, "cluster", "join", token, "--name", "n3", "--api", n3.address, "--cluster", n3.peers]
    subprocess.run(join, env=ENVIRONMENT | n3.variables, check=True, timeout=PATIENCE)
    n3.start()
    wait_for("the third member", lambda: members(n1).get("n3") == "alive")
