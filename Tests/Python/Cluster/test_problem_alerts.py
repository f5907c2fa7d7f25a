"""Alerts about problems and late runs, what a message says, and when a cluster stays quiet."""

import re
import shlex
import signal

import pytest
import test_alerts
from harness import QUICK_DETECTION, SHORT_DELAYS, Cluster, error_code, members
from live_nodes import BINARY, Node, job, wait_for
from test_disks import gauge
from test_problems import expect, problems
from volumes import Volume

inbox = test_alerts.inbox
PROBLEMS = ["problem.opened", "problem.resolved"]
SIGNED = {"secret": "s" * 32}


def types(messages, subject):
    return [each["type"] for each in messages if subject in (each["data"].get("subject"), each["data"].get("schedule"))]


def test_a_problem_opens_once_across_a_restart_and_resolves_once(sandbox, new_store, inbox):
    hooks = [
        inbox.hook("plain", events=PROBLEMS, **SIGNED),
        inbox.hook("both", events=[*PROBLEMS, "schedule.failing"], **SIGNED),
    ]
    cluster = Cluster(sandbox, new_store("sqlite"), 1, {"webhooks": hooks, "jobs": {"drain_seconds": 0}}, SHORT_DELAYS)
    [n1] = cluster.nodes
    cluster.runner("far", n1, workers="remote")
    for runner in ("busy", "paused", "slow"):
        cluster.runner(runner, n1, concurrency=1)
    n1.call("runner.pause", name="paused")
    n1.call("jobs.submit", jobs=[job("hog", "busy", "sleep 600")])
    for name, runner, options in [
        ("absent", "far", {}),
        ("replacing", "far", {"overlap": "replace"}),
        ("late", "busy", {}),
        ("patient", "busy", {}),
        ("resting", "paused", {"late_after_seconds": 1}),
        ("serial", "slow", {"late_after_seconds": 1}),
    ]:
        n1.call("schedule.create", name=name, every_seconds=1, job=dict(runner=runner, payload="sleep 600"), **options)
    n1.cli("schedule", "update", "late", "--late-after", "1s")
    assert error_code(n1, "schedule.update", name="late", late_after_seconds=0) == -32602
    failing = ["absent", "replacing", "late"]
    others = [("queue_unserved", "far"), ("schedule_blocked", "serial")]
    found = expect(n1, *others, *[("schedule_failing", name) for name in failing])
    assert found["schedule_failing", "absent"]["cause"] == "a run cannot start: no worker is connected to runner far"
    assert re.match("a run has waited for over 1 s: .*queue busy", found["schedule_failing", "late"]["cause"])
    assert n1.call("schedule.get", name="absent")["state"] == "failing"
    plain, both = inbox.accepted.values()
    wait_for("the alerts", lambda: len(plain) == len(both) == 5)

    n1.call("schedule.delete", name="replacing")
    wait_for("the resolution", lambda: len(plain) == len(both) == 6)
    opened, resolved = [each["data"] for each in plain if each["data"]["subject"] == "replacing"]
    assert opened["problem"] == resolved["problem"] and opened["remedy"] and opened["reported_by"] == "n1"

    cluster.stop(n1)
    cluster.start(n1)
    assert n1.call("schedule.get", name="late")["late_after_seconds"] == 1
    # This problem comes after the others have been found again.
    n1.call("schedule.create", name="new", every_seconds=1, job=dict(runner="far", payload=""))
    wait_for("a later alert", lambda: types(plain, "new") and types(both, "new"))
    assert types(plain, "absent") == types(plain, "far") == types(both, "far") == ["problem.opened"]
    assert types(both, "absent") == ["schedule.failing"]
    assert types(plain, "replacing") == PROBLEMS
    assert types(both, "replacing") == ["schedule.failing", "problem.resolved"]


def test_a_single_node_with_a_full_disk_alerts_once(sandbox, inbox):
    hooks = [inbox.hook("hook", events=PROBLEMS, **SIGNED)]
    node = Node(sandbox, BINARY, "n1", {"webhooks": hooks, "runners": [{"name": "r"}]})
    volume = Volume(sandbox, node.data, 16)
    node.start()

    def kinds():
        # The node gives up its reserve, so take that too.
        volume.fill()
        return sorted(message["data"]["kind"] for message in inbox.accepted["hook"])

    wait_for(lambda: f"two alerts, not {kinds()}", lambda: kinds() == ["disk_low", "node_unhealthy"])
    wait_for("the responses", lambda: kinds() and not node.call("webhook.list")[0]["waiting"])
    node.stop()
    # With a full disk, /ready fails.
    node.launch()
    wait_for("the second start", lambda: (sandbox.path / "n1.log").read_text().count("node ready") == 2)
    # A repeated alert would come before this one.
    node.call("schedule.create", name="s", every_seconds=1, job={"runner": "r", "payload": ""})
    wait_for("a later alert", lambda: "schedule_failing" in kinds())
    assert ("disk_low", "n1") in problems(node)
    assert kinds().count("disk_low") == 1
    volume.free()


@pytest.mark.timing
def test_a_node_that_was_cut_off_does_not_blame_its_peer_afterwards(sandbox, inbox):
    hooks = [
        inbox.hook("plain", events=[*PROBLEMS, "job.failed"], **SIGNED),
        inbox.hook("both", events=[*PROBLEMS, "job.failed", "node.failed"], **SIGNED),
    ]
    cluster = Cluster(sandbox, sandbox.store("sqlite"), 0, QUICK_DETECTION, SHORT_DELAYS)
    cluster.start(cluster.add(config={"webhooks": hooks}), cluster.add())
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    inbox.is_silent = True
    n1.respond("job.run", {"job": job("bad", "r", "exit 1")})
    n2.process.send_signal(signal.SIGSTOP)
    try:
        wait_for("the lost peer", lambda: members(n1)["n2"] == "failed")
        # This problem takes five rounds, by which the alerts about the peer are pending.
        n1.call("runner.update", name="r", workers="remote")
        n1.call("schedule.create", name="s", every_seconds=1, job={"runner": "r", "payload": ""})
        wait_for("a later problem", lambda: ("queue_unserved", "r") in problems(n1))
        n1.call("schedule.delete", name="s")
    finally:
        n2.process.send_signal(signal.SIGCONT)
    wait_for("the peer", cluster.is_connected)
    inbox.is_silent = False

    def blame():
        messages = [each["data"] for hook in inbox.accepted.values() for each in hook]
        return [each["event"] for each in messages if each["event"] == "node.failed" or each.get("kind") == "node_down"]

    wait_for("the decision", lambda: blame() or (sandbox.path / "n1.log").read_text().count("dropped an alert") == 2)
    assert blame() == []
    wait_for("a delivery", lambda: all(inbox.accepted.values()))
    cluster.kill(n2)
    wait_for("the alerts about a real failure", lambda: sorted(blame()) == ["node.failed", "problem.opened"])


def test_messages_name_the_cause_and_the_machine_and_scaling_down_is_quiet(sandbox, new_store, inbox):
    config = {
        "webhooks": [inbox.hook("chat", format="slack"), inbox.hook("json", **SIGNED)],
        "secrets": {"keys": ["ab" * 32]},
        "api": {"dashboard_url": "https://jobs.example/hero/"},
    }
    cluster = Cluster(sandbox, new_store("sqlite"), 2, config)
    n1, n2 = cluster.nodes
    chat, signed = inbox.accepted.values()
    cluster.runner("r", n1, workers="cluster", require=["node=n2"])
    n1.call("secret.set", runner="r", name="word", value="correct-horse")
    script = "exec >&2; seq -f 'copying part %g of the archive, please wait' 20; echo $WORD: No space left; exit 1"
    n1.respond("job.run", {"job": job("a@b", "r", script, secret_env={"WORD": "word"})})
    wait_for("the messages", lambda: chat and signed)
    first, *error, link = chat[0]["text"].splitlines()
    assert re.search(r"failed \(runner r, node n2\): exit status 1: .* No space left$", first)
    assert len(error) == 10 and link == "https://jobs.example/hero/#/job/a%40b"
    assert (signed[0]["data"]["node"], signed[0]["data"]["executed_on"]) == ("n1", "n2")
    assert "correct-horse" not in str(inbox.accepted)

    key = n1.call("key.create", name="ops", scopes=["user"])["key"]
    n1.call("jobs.submit", jobs=[job("long", "r", "sleep 600")])
    wait_for("the start", lambda: n1.call("job.status", job_id="long")["status"] == "running")
    n2.respond("job.stop", {"job_id": "long"}, key)
    stopped = wait_for("the message", lambda: chat[1:])[0]["text"]
    assert re.match(r"Job long was stopped by .*ops.* \(runner r, node n2\)\n", stopped)

    n1.call("runner.pause", name="r")
    n1.call("jobs.submit", jobs=[job("held", "r", "true")])
    cluster.stop(n1)
    wait_for("a failed search for peers", lambda: n2.call("cluster.status")["alone"])
    wait_for("quiet", lambda: gauge(n2, "hero_cluster_alone") == 0 and not problems(n2))
    assert "has no peers" not in n2.cli("status", check=False).stdout
    assert gauge(n2, "hero_jobs_oldest_queued_seconds") == 0
    assert n2.call("job.get", job_id="held")["waiting"] == "runner r is paused"


def test_a_replaced_node_is_no_problem(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("postgres"), 2)
    n1, n2 = cluster.nodes
    cluster.kill(n2)
    wait_for("the problem", lambda: ("node_down", "n2") in problems(n1))
    assert gauge(n1, "hero_cluster_replaced_members") == 0
    cluster.start(cluster.add())
    expect(n1)
    assert members(n1)["n2"] == "failed"
    assert [gauge(node, "hero_cluster_replaced_members") for node in cluster.running] == [1, 1]


def test_the_recipe_for_an_outside_monitor(sandbox, inbox):
    page = (test_alerts.ROOT / "docs/operations/alerts.md").read_text()
    recipe = re.search(r"entirely down\n.*?```sh\n(.*?)```", page, re.S)[1]
    create, secret, schedule = [shlex.split(line)[1:] for line in recipe.replace("\\\n", "").splitlines()]
    node = Node(sandbox, BINARY, "n1", {}).start()
    node.cli(*create)
    node.call("secret.set", name=secret[2], runner=secret[4], value=inbox.hook("ping")["url"])
    node.cli(*["1s" if word == "1m" else word for word in schedule])
    wait_for("two pings", lambda: len(inbox.accepted["ping"]) >= 2)
