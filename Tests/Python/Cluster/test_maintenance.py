"""Draining, decommissioning and rebalancing."""

import collections
import contextlib
import sqlite3

from harness import Cluster, error_code, members, settled
from live_nodes import KEY, PATIENCE, job, wait_for


def command_showing(progress, node, *arguments):
    """Starts a `cluster` command, and returns its process once it has shown this progress."""
    log = node.sandbox.path / "command.log"
    log.unlink(missing_ok=True)
    command = [node.binary, "cluster", *arguments]
    process = node.sandbox.spawn("command", command, HERO_ENDPOINTS=node.address, HERO_SECRET=KEY)
    wait_for(progress, lambda: progress in log.read_text())
    return process


def holds(node):
    return node.call("node.status", node=node.name)["holds"]


def story(node, job_id):
    logs = [node.call("job.logs", job_id=job_id, attempt=attempt) for attempt in (1, 2)]
    return logs, node.call("job.history", job_id=job_id), node.call("job.get", job_id=job_id) | {"node": None}


def test_drain_waits_for_running_jobs(sandbox, store, gates):
    cluster = Cluster(sandbox, store, size=2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    n1.call("jobs.submit", jobs=[gates.job("long", "r")])
    gates.wait_for_start("long")
    assert n1.cli("cluster", "drain", "n2", "--wait", "--timeout", "0.3", check=False).returncode == 124

    drain = command_showing("n2: 1 running job left", n1, "drain", "n2", "--wait")
    gates.open("long")
    assert drain.wait(PATIENCE) == 0
    assert n1.call("job.status", job_id="long")["status"] == "completed"
    assert gates.starts() == ["long"]


def test_drain_waits_for_jobs_of_a_peer(sandbox, new_store, gates):
    cluster = Cluster(sandbox, new_store("sqlite"), size=1, config={"jobs": {"slots": 0}})
    cluster.start(cluster.add(config={"jobs": {"slots": 1}}))
    n1, _ = cluster.nodes
    cluster.runner("r", n1, workers="cluster")
    n1.call("jobs.submit", jobs=[gates.job("long", "r"), gates.job("next", "r")])
    gates.wait_for_start("long")
    drain = command_showing("n2: 1 running job left", n1, "drain", "n2", "--wait")
    wait_for("the drain", lambda: n1.call("node.status", node="n2")["draining"])
    gates.open("long")
    assert drain.wait(PATIENCE) == 0
    assert {found["id"]: found["status"] for found in n1.jobs()} == {"long": "completed", "next": "queued"}


def test_handed_over_jobs_keep_their_age_for_retention(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=2, config={"retention": {"max_jobs": 1}})
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    n2.call("job.run", job=job("old", "r", "true"))
    cluster.stop(n2)
    with contextlib.closing(sqlite3.connect(n2.data / "jobs.db")) as database, database:
        database.execute("UPDATE jobs SET ended = ended - 3600000")
    cluster.start(n2)
    n1.call("job.run", job=job("new", "r", "true"))
    n1.cli("cluster", "decommission", "n2")
    # A start runs retention.
    cluster.stop(n1)
    cluster.start(n1)
    wait_for("retention", lambda: len(n1.jobs()) == 1)
    assert n1.jobs()[0]["id"] == "new"
    wait_for("the log line", lambda: "deleted finished jobs" in (sandbox.path / "n1.log").read_text())
    assert n1.call("cluster.status")["alone"] is None


def test_decommission_keeps_jobs_history_and_webhooks(sandbox, store, gates, receiver):
    cluster = Cluster(sandbox, store, config=receiver.config)
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1)
    n1.call("job.run", job=job("twice", "r", "echo out $$; echo error >&2; exit 3"))
    n1.call("job.retry", job_id="twice")
    n1.call("job.result", job_id="twice")
    n1.call("job.run", job=job("once", "r", "true"))
    n1.call("jobs.create", job=job("created", "r", "true"))
    n1.call("jobs.submit", jobs=[gates.job("long", "r"), gates.job("next", "r", held=False)])
    gates.wait_for_start("long")
    before = story(n3, "twice")
    first_try = wait_for("a refused message", lambda: receiver.refused.get("once"))

    interrupted = command_showing("1 running job", n2, "decommission", "n1")
    interrupted.terminate()
    interrupted.wait(PATIENCE)
    repeated = command_showing("1 running job", n1, "decommission", "n1")
    gates.open("long")
    assert repeated.wait(PATIENCE) == 0
    for name in ("n1", "n2", "n2"):
        assert n3.cli("cluster", "decommission", name).stdout == f"decommissioned {name}\n"
    assert [node.process.wait(PATIENCE) for node in (n1, n2)] == [0, 0]
    assert error_code(n3, "node.decommission", node="n3") == -32003
    assert error_code(n3, "node.decommission", node="n9") == -32002
    refusal = n1.cli("node", check=False)
    assert refusal.returncode == 2 and "decommissioned" in refusal.stderr

    receiver.is_up = True
    wait_for("the messages", lambda: receiver.accepted.keys() == {"twice", "once", "long", "next"})
    assert receiver.accepted["once"] == first_try
    assert members(n3) == {"n3": "alive"}
    assert sorted(found["id"] for found in n3.jobs()) == ["created", "long", "next", "once", "twice"]
    assert story(n3, "twice") == before
    assert gates.starts() == ["long", "next"]


def test_decommission_continues_after_both_nodes_were_killed(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=2, config={"cluster": {"join_timeout_seconds": 1}})
    n1, n2 = cluster.nodes
    cluster.runner("r", n2, concurrency=64)
    cursor = n1.call("events.list")["cursor"]
    n2.call("jobs.submit", jobs=[job(f"j{number}", "r", executor="echo") for number in range(1500)])
    wait_for("the jobs", lambda: holds(n2)["finished"] == 1500)
    command = command_showing("", n1, "decommission", "n2")
    wait_for("the first page", lambda: holds(n1)["finished"])
    cluster.kill(n1, n2)
    command.kill()

    # On a busy machine the handover may have ended before the kill.
    (n2.data / "decommissioned").unlink(missing_ok=True)
    cluster.start(n1, n2)
    n1.cli("cluster", "decommission", "n2")
    assert sorted(found["id"] for found in n1.jobs()) == sorted(f"j{number}" for number in range(1500))
    assert n1.call("get_runner_status", actor_id="r")["completed"] == 1500
    page = n1.call("events.list", after=cursor)
    assert page["gaps"] == ["n2"]
    assert n1.call("events.list", after=page["cursor"])["gaps"] == []


def test_pending_webhooks_need_a_peer_that_has_the_webhook(sandbox, new_store, receiver):
    cluster = Cluster(sandbox, new_store("sqlite"), size=1)
    n1, n2, n3 = cluster.nodes[0], cluster.add(config=receiver.config), cluster.add(config=receiver.config)
    cluster.start(n2)
    cluster.runner("r", n2)
    n2.call("job.run", job=job("j", "r", "true"))
    assert "configure it on a peer" in n1.cli("cluster", "decommission", "n2", check=False).stderr

    cluster.start(n3)
    n1.cli("cluster", "decommission", "n2")
    n2.process.wait(PATIENCE)
    cluster.kill(n3)
    receiver.is_up = True
    cluster.start(n3)
    wait_for("the message", lambda: "j" in receiver.accepted and holds(n3)["webhooks"] == 0)


def test_a_stopped_node_is_removed_only_with_its_loss_stated(sandbox, store):
    cluster = Cluster(sandbox, store, size=2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    n2.call("job.run", job=job("j", "r", "true"))
    cluster.stop(n2)
    wait_for("n2 to leave", lambda: members(n1)["n2"] == "left")
    preview = n1.cli("cluster", "forget", "n2", "--dry-run").stdout
    if "postgres" in store:
        assert preview == "forgetting n2 loses no jobs\n"
        n1.cli("cluster", "decommission", "n2")
    else:
        assert preview.startswith("forgetting n2 loses 1 finished job\n")
        assert error_code(n1, "node.decommission", node="n2") == -32003
        done = n1.cli("cluster", "forget", "n2")
        assert (done.stdout, done.stderr) == ("forgot n2\n", f"warning: {preview}")
    assert members(n1) == {"n1": "alive"}


def test_rebalance_honours_pins_and_labels(sandbox, store, gates):
    cluster = Cluster(sandbox, store, config={"runners": [{"name": "z", "node": "n1"}]})
    n1, n2, _ = cluster.nodes
    cluster.runner("y", n1, require=["node=n1"])
    for name in "abcd":
        cluster.runner(name, n1)
    n1.call("jobs.submit", jobs=[gates.job("long", "a")])
    gates.wait_for_start("long")

    assert n2.cli("cluster", "rebalance", "--dry-run").stdout.count("would move") == 4
    assert "cluster rebalance" in n2.cli("cluster", "status").stdout
    assert n2.cli("cluster", "rebalance").stdout.count("moved") == 4
    owners = {runner["name"]: runner["node"] for runner in n2.call("get_all_runner_status")}
    assert collections.Counter(owners.values()) == {"n1": 2, "n2": 2, "n3": 2}
    assert owners["y"] == owners["z"] == "n1"
    assert "cluster rebalance" not in n2.cli("cluster", "status").stdout
    assert n2.call("cluster.rebalance") == {"moves": []}
    gates.open("long")
    assert settled(n2, "job.result", job_id="long") == {"success": "long\n"}
    assert gates.starts() == ["long"]
