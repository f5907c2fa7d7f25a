"""Nodes and workers that are alive, but cannot start jobs."""

import os
import shutil
import signal

import pytest
from harness import SHORT_DELAYS, Cluster, settled
from live_nodes import BINARY, KEY, Node, job, wait_for
from volumes import Volume

SQLITE = {"sqlite": {}}
SECRETS_KEY = "ab" * 32


def tool(sandbox, name, interpreter="/bin/sh"):
    """Installs the program of the executor "tool" for one node, and returns that node's settings."""
    path = sandbox.path / f"{name}.tool"
    path.write_text(f'#!{interpreter}\nexec /bin/sh "$1"\n')
    path.chmod(0o755)
    return {"executors": {"tool": {"command": [str(path), "{payload_file}"], "payload": "file"}}}


def submit(node, prefix, count, runner="r", payload="echo $HERO_NODE", **fields):
    jobs = [job(f"{prefix}{number}", runner, payload) | fields for number in range(count)]
    assert [outcome for outcome in settled(node, "jobs.submit", jobs=jobs) if "error" in outcome] == []
    return [each["id"] for each in jobs]


def sites(node, ids, attempt=1):
    """Waits until the jobs have completed in this attempt, and returns where."""
    results = [settled(node, "job.result", job_id=job_id) for job_id in ids]
    assert [result for result in results if "error" in result] == []
    assert {settled(node, "job.get", job_id=job_id)["attempt"] for job_id in ids} == {attempt}
    return {result["success"].strip() for result in results}


def subjects(node, kind="node_unhealthy"):
    return {problem["subject"] for problem in node.call("cluster.problems")["problems"] if problem["kind"] == kind}


def owned(node):
    return {member["name"]: member["runners"] for member in node.call("cluster.members")}


def test_jobs_go_around_sick_nodes_until_they_are_repaired(sandbox, store, gates):
    cluster = Cluster(sandbox, store, 0, {"jobs": {"slots": 1}})
    n1, n2, n3 = [cluster.add(config=tool(sandbox, name)) for name in ("n1", "n2", "n3")]
    cluster.start(n1, n2, n3)
    (sandbox.path / "n1.tool").unlink()
    tool(sandbox, "n3", "/no/such/interpreter")
    cluster.runner("r", n1, workers="cluster")
    cluster.runner("busy", n2)
    n2.call("jobs.submit", jobs=[gates.job("long", "busy")])
    gates.wait_for_start("long")

    ids = submit(n1, "a", 8, executor="tool", max_attempts=1)
    wait_for("both faults", lambda: subjects(n2) == {"n1", "n3"})
    wait_for("the reason", lambda: "cannot run executor" in (n1.call("job.get", job_id="a0").get("waiting") or ""))
    assert sites(n1, submit(n1, "other-executor", 2)) <= {"n1", "n3"}
    tool(sandbox, "n3")
    assert sites(n1, ids) == {"n3"}
    gates.open("long")

    # The failed start uses up neither the order nor the rate.
    cluster.runner("local", n1, rate={"starts": 3, "seconds": 3600})
    ids = submit(n1, "b", 3, "local", f"echo $HERO_JOB_ID >>{gates.log}; echo $HERO_NODE", executor="tool")
    assert sites(n1, ids) < {"n2", "n3"}
    assert gates.starts("b") == ids
    tool(sandbox, "n1")
    wait_for("the recovery without a job", lambda: subjects(n2) == set())

    for node in cluster.nodes:
        (sandbox.path / f"{node.name}.tool").unlink()
    for job_id in submit(n1, "c", 3, executor="tool") + submit(n1, "d", 1, "busy", executor="tool"):
        assert 'cannot run executor "tool"' in settled(n1, "job.result", job_id=job_id)["error"]
    cluster.stop(n1, n2, n3)


@pytest.mark.parametrize(
    ("kind", "peer"), [("sqlite", "returns"), ("postgres", "returns"), ("sqlite", "stays away"), ("sqlite", "lacks it")]
)
def test_a_sick_node_waits_a_while_for_a_peer_that_is_down(sandbox, new_store, kind, peer):
    cluster = Cluster(sandbox, new_store(kind), 0)
    n1 = cluster.add(config=tool(sandbox, "n1"))
    n2 = cluster.add(config={"cluster": {"labels": ["second"]}} | ({} if peer == "lacks it" else tool(sandbox, "n2")))
    n1.variables |= SHORT_DELAYS if peer == "stays away" else {}
    cluster.start(n1, n2)
    cluster.runner("r", n1, workers="cluster")
    cluster.runner("local", n1)
    # A peer that has not named its executors yet is presumed to have the tool.
    assert sites(n1, submit(n1, "first", 1, require=["second"])) == {"n2"}
    cluster.stop(n2)
    (sandbox.path / "n1.tool").unlink()
    ids = submit(n1, "a", 2, executor="tool") + submit(n1, "b", 2, "local", executor="tool")
    if peer == "returns":
        wait_for("the fault", lambda: subjects(n1) == {"n1"})
        cluster.start(n2)
        assert sites(n1, ids) == {"n2"}
    else:
        assert all('cannot run executor "tool"' in settled(n1, "job.result", job_id=each)["error"] for each in ids)


def test_wrong_keys_wrong_jobs_and_retries(sandbox):
    keys = sandbox.path / "keys"
    keys.touch(0o600)
    keys.write_text("cd" * 32)
    cluster = Cluster(sandbox, SQLITE, 0, {"secrets": {"keys": [SECRETS_KEY]}})
    n1, n2 = cluster.add(config={"secrets": {"keys": [f"file:{keys}"]}}), cluster.add()
    cluster.start(n1, n2)
    cluster.runner("r", n1, workers="cluster", concurrency=1)

    for job_id in submit(n1, "wrong", 3, executor="python", env_vars={"PATH": "/nowhere"}):
        assert "cannot run executor" in n1.call("job.result", job_id=job_id)["error"]
    script = "import os; print(os.getenv('HERO_NODE'))"
    assert sites(n1, submit(n1, "right", 1, payload=script, executor="python")) == {"n1"}

    retry = {"retry_on": ["failed"], "max_attempts": 2, "backoff": {"seconds": 0.01}}
    for prefix in "xyz":
        assert sites(n1, submit(n1, prefix, 1, payload="echo $HERO_NODE | grep n2", **retry), attempt=2) == {"n2"}
    wait_for("the pattern", lambda: subjects(n2, "node_fails_jobs") == {"n1"})
    assert subjects(n2) == set()

    n2.call("secret.set", runner="r", name="password", value="correct horse")
    assert sites(n1, submit(n1, "secret", 3, secret_env={"S": "password"})) == {"n2"}
    wait_for("the fault", lambda: subjects(n2) == {"n1"})
    keys.write_text(SECRETS_KEY)
    n1.process.send_signal(signal.SIGHUP)
    wait_for("the recovery", lambda: subjects(n2) == set())


def test_a_sick_worker_leaves_its_jobs_to_another(sandbox, gates):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r", "workers": "remote", "concurrency": 8}]}).start()

    def start_worker(name):
        config = Node(sandbox, BINARY, name, tool(sandbox, name)).config
        command = [BINARY, "worker", "--runner", "r", "--name", name, "--endpoint", node.address, "--config", config]
        sandbox.spawn(name, command, HERO_SECRET=KEY, TMPDIR=str(sandbox.path))

    start_worker("busy")
    node.call("jobs.submit", jobs=[gates.job("long", "r")])
    gates.wait_for_start("long")
    start_worker("sick")
    assert sites(node, submit(node, "before", 1, executor="tool")) == {"sick"}
    (sandbox.path / "sick.tool").unlink()
    ids = submit(node, "a", 4, executor="tool", max_attempts=1)
    wait_for("the fault", lambda: subjects(node) == {"sick"})
    gates.open("long")
    assert sites(node, ids) == {"busy"}

    node.call("jobs.submit", jobs=[gates.job("again", "r") | {"executor": "tool"}])
    gates.wait_for_start("again")
    tool(sandbox, "sick")
    assert sites(node, submit(node, "after", 1, executor="tool")) == {"sick"}


def test_runners_avoid_a_full_disk_and_a_node_without_slots(sandbox, store):
    cluster = Cluster(sandbox, store, 0)
    n1, n2, n3, n4 = cluster.add(), cluster.add(), cluster.add(), cluster.add(config={"jobs": {"slots": 0}})
    volume = Volume(sandbox, n3.data, 64)
    cluster.start(*cluster.nodes)
    for number in range(6):
        cluster.runner(f"r{number}", n1)
    volume.fill()

    n1.call("node.drain", node="n1")
    assert owned(n1) == {"n1": 0, "n2": 6, "n3": 0, "n4": 0}
    n1.call("node.drain", node="n1", undo=True)
    n1.call("cluster.rebalance")
    assert owned(n1) == {"n1": 3, "n2": 3, "n3": 0, "n4": 0}
    cluster.kill(n2)
    wait_for("the failover", lambda: owned(n1)["n1"] == 6)
    settled(n3, "register_runner", name="new", queue="new")
    assert owned(n1)["n1"] == 7
    n1.call("remove_runner", actor_id="new")
    cluster.move("r0", n4)
    assert sites(n1, submit(n1, "stranded", 1, "r0")) == {"n1"}

    volume.free()
    wait_for("a share for the repaired node", lambda: [n1.call("cluster.rebalance")] and owned(n1)["n3"] == 3)

    cluster.move("r0", n3)
    n1.call("runner.pause", name="r0")
    ids = submit(n1, "waiting", 2, "r0")
    wait_for("the end of the first fault", lambda: "n3" not in subjects(n1))
    volume.fill()
    wait_for("the fault", lambda: "n3" in subjects(n1))
    n1.call("runner.resume", name="r0")
    assert sites(n1, ids) == {"n1"}


def test_a_program_that_is_missing_behind_a_wrapper(sandbox):
    cluster = Cluster(sandbox, SQLITE, 0)
    for name in ("n1", "n2"):
        config = tool(sandbox, name)
        config["executors"]["tool"]["wrapper"] = ["nice"]
        cluster.add(config=config)
    n1, n2 = cluster.nodes
    cluster.start(n1, n2)
    cluster.runner("r", n1)
    [own] = submit(n1, "own", 1, payload="echo hero-launcher: cannot run $HERO_NODE >&2; exit 127", executor="tool")
    assert "127: hero-launcher: cannot run n1" in settled(n1, "job.result", job_id=own)["error"]
    (sandbox.path / "n1.tool").unlink()
    assert sites(n1, submit(n1, "a", 2, executor="tool", max_attempts=1)) == {"n2"}


def test_an_interpreter_that_env_cannot_find(sandbox):
    cluster = Cluster(sandbox, SQLITE, 0)
    n1, n2 = [cluster.add(config=tool(sandbox, name, "/usr/bin/env sh")) for name in ("n1", "n2")]
    cluster.start(n1, n2)
    cluster.runner("r", n1)
    [own] = submit(n1, "own", 1, payload="/usr/bin/env missing-on-$HERO_NODE", executor="tool")
    assert "missing-on-n1" in settled(n1, "job.result", job_id=own)["error"]
    tool(sandbox, "n1", "/usr/bin/env no-such-interpreter")
    assert sites(n1, submit(n1, "a", 2, executor="tool", max_attempts=1)) == {"n2"}


def test_jobs_stay_on_a_full_disk_if_no_peer_has_their_executor(sandbox):
    cluster = Cluster(sandbox, SQLITE, 0)
    n1, n2 = cluster.add(config=tool(sandbox, "n1")), cluster.add()
    volume = Volume(sandbox, n1.data, 64)
    cluster.start(n1, n2)
    for name in ("r", "idle", "portable"):
        cluster.runner(name, n1)
    n1.call("runner.pause", name="r")
    ids = submit(n1, "a", 2, executor="tool")
    sites(n1, submit(n1, "earlier", 1, "idle", executor="tool"))
    volume.fill()
    wait_for("the move", lambda: owned(n2)["n2"] > 0)
    settled(n2, "runner.resume", name="r")
    assert sites(n2, submit(n2, "b", 1, "portable", "sleep 0.5; echo $HERO_NODE")) == {"n2"}
    volume.free()
    assert sites(n2, ids + submit(n2, "later", 1, "idle", executor="tool")) == {"n1"}


def test_labels_cause_a_warning_only_if_no_node_has_them(sandbox):
    cluster = Cluster(sandbox, SQLITE, 2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1, require=["node=n2"])
    assert sites(n1, submit(n1, "a", 1)) == {"n2"}
    assert "labels do not meet" not in (sandbox.path / "n1.log").read_text()
    settled(n2, "runner.update", name="r", require=["gpu"])
    wait_for("the warning", lambda: "labels do not meet" in (sandbox.path / "n2.log").read_text())


def test_the_work_directory_is_restored(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
    work = node.data / "work"
    sites(node, submit(node, "swap", 1, payload='touch left; mv "$PWD" ../kept && mkdir "$PWD"'))
    wait_for("the removal of the renamed workspace", lambda: os.listdir(work) == [])
    shutil.rmtree(work)
    assert sites(node, submit(node, "next", 1)) == {"n1"}


def test_inputs_go_around_a_nearly_full_disk_unless_they_fill_it_themselves(sandbox):
    cluster = Cluster(sandbox, SQLITE, 0)
    n1, n2 = cluster.add(), cluster.add()
    n1.data.mkdir(0o700)
    volume = Volume(sandbox, n1.data / "work", 1)
    cluster.start(n1, n2)
    cluster.runner("r", n1)

    def run(size):
        (sandbox.path / "input").write_bytes(b"x" * size)
        return n1.cli("job", "run", "-r", "r", "--input", "input", "echo $HERO_NODE", check=False)

    assert "cannot provide the inputs" in run(1100 << 10).stderr
    assert run(20_000).stdout == "n1\n"
    wait_for("the removal of the workspace", lambda: os.listdir(volume.path) == [])
    volume.fill()
    os.truncate(volume.filler, volume.filler.stat().st_size - 8192)
    assert run(20_000).stdout == "n2\n"
