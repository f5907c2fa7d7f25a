"""Scheduled runs that hang, hold up others, keep failing or are missed."""

import re

import test_alerts
from harness import SHORT_DELAYS, SHORTEST_DELAYS, Cluster, error_code
from live_nodes import BINARY, Node, job, wait_for
from test_changing_machines import later
from test_problems import problems

inbox = test_alerts.inbox
EVENTS = ["problem.opened", "problem.resolved", "schedule.run_failed"]


def expect(node, *expected):
    """Ignores the problems that a stall can cause."""

    def found():
        kinds = ("schedule_blocked", "schedule_slow", "schedule_runs_failing")
        return {key: each["cause"] for key, each in problems(node).items() if key[0] in kinds}

    return wait_for(lambda: f"{expected}, not {found()}", lambda: set(now := found()) == set(expected) and [now])[0]


def test_slow_and_blocking_runs_are_problems_until_they_end(sandbox, store, gates):
    cluster = Cluster(sandbox, store, 1, {"jobs": {"slots": 16}}, SHORT_DELAYS)
    [node] = cluster.nodes
    cluster.runner("r", node, concurrency=16)
    held = {"payload": gates.job("gate", "r")["payload"], "timeout": 3600}
    plain = {"job": held | {"runner": "r"}}
    node.call("template.set", name="t", runner="r", steps={"a": held})
    runs = {}
    for name, work in {"plain": plain, "steps": {"template": "t"}, "patient": plain}.items():
        node.call("schedule.create", name=name, cron="@yearly", warn_after_seconds="1h", **work)
        runs[name] = node.call("schedule.trigger", name=name)
        gates.wait_for_start("gate", len(runs))
        wait_for("a second run", lambda name=name: node.call("schedule.trigger", name=name) != runs[name])
    node.call("schedule.create", name="skip", every_seconds=1, overlap="skip", late_after_seconds=1, **plain)
    for name in ("plain", "steps"):
        node.cli("schedule", "update", name, "--warn-after", "1s")
        node.cli("schedule", "update", name, "--late-after", "1s")
    for value in (-1, 0.5, 31_536_001, "soon"):
        assert error_code(node, "schedule.update", name="plain", warn_after_seconds=value) == -32602

    both = [(kind, name) for kind in ("schedule_slow", "schedule_blocked") for name in ("plain", "steps")]
    causes = expect(node, *both, ("schedule_blocked", "skip"))
    assert all(f"run {runs[name]}" in causes[kind, name] for kind, name in both)
    assert "skipped for over 1 s because of run skip@" in causes["schedule_blocked", "skip"]

    node.call("schedule.delete", name="skip")
    gates.open("gate")
    expect(node)
    assert all("success" in node.call("job.result", job_id=run) for run in runs.values())
    node.cli("schedule", "update", "plain", "--warn-after", "0")
    assert "warn_after_seconds" not in node.call("schedule.get", name="plain")


def test_repeated_failures_are_one_problem_for_chat_and_all_reach_a_program(sandbox, store, inbox):
    hooks = [
        inbox.hook("chat", format="slack", events=[*EVENTS, "job.failed"]),
        inbox.hook("json", secret="s" * 32, events=EVENTS),
    ]
    cluster = Cluster(sandbox, store, 1, {"webhooks": hooks}, SHORT_DELAYS)
    [node] = cluster.nodes
    chat, signed = inbox.accepted.values()
    runs = []

    def trigger(name):
        runs.append(wait_for("a run", lambda: (run := node.call("schedule.trigger", name=name)) not in runs and run))
        return runs[-1]

    for name, payload in [("bad", "exit 1"), ("stopped", "sleep 600")]:
        cluster.runner(name, node)
        node.call("schedule.create", name=name, cron="@yearly", job={"runner": name, "payload": payload})
    for _ in range(3):
        node.call("job.stop", job_id=trigger("stopped"))
        node.call("job.result", job_id=trigger("bad"))
    [cause] = expect(node, ("schedule_runs_failing", "bad")).values()
    assert runs[-1] in cause
    wait_for("the alert", lambda: "Problem with bad (schedule runs failing" in str(chat))
    # Stopped runs are no problem, but they are limited too.
    node.call("job.stop", job_id=(fourth := trigger("stopped")))
    node.respond("job.run", {"job": job("next", "bad", "exit 1")})
    wait_for("the messages", lambda: "Job next" in str(chat) and fourth in str(signed))
    assert fourth not in str(chat)

    cluster.stop(node)
    cluster.start(node)
    muted = trigger("bad")
    node.call("job.result", job_id=muted)
    node.respond("job.run", {"job": job("later", "bad", "exit 1")})
    wait_for("the messages", lambda: "Job later" in str(chat) and muted in str(signed))
    assert muted not in str(chat)

    expect(node, ("schedule_runs_failing", "bad"))
    node.call("schedule.update", name="bad", job={"runner": "bad", "payload": "true"})
    trigger("bad")
    wait_for("the recovery", lambda: re.search(r"Resolved: problem with bad \(schedule runs failing", str(chat)))


def test_an_alert_counts_the_firings_that_an_outage_has_missed(sandbox, inbox):
    events = ["schedule.missed"]
    hooks = [inbox.hook("chat", format="slack", events=events), inbox.hook("json", secret="s" * 32, events=events)]
    node = Node(sandbox, BINARY, "n1", {"webhooks": hooks, "runners": [{"name": "r"}]}).start()
    chat, signed = inbox.accepted.values()
    node.call("schedule.create", name="s", every_seconds=3000, job={"runner": "r", "payload": "true"})
    node.stop()
    node.start(later(1))
    wait_for("the alerts", lambda: chat and signed)
    # Of a day's 28 firings, the last is caught up.
    gap = signed[0]["data"]["missed"]
    assert (gap["count"], gap["last"]) == (27, signed[0]["data"]["scheduled_at"])
    assert chat[0]["text"].startswith(f"Schedule s missed 27 runs from {gap['first']} to {gap['last']}: ")


def test_a_slow_run_is_found_when_its_node_returns(sandbox, gates):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), 2, variables=SHORTEST_DELAYS)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    work = {"runner": "r", "payload": gates.job("gate", "r")["payload"], "timeout": 3600}
    n2.call("schedule.create", name="s", cron="@yearly", warn_after_seconds=1, job=work)
    run = n2.call("schedule.trigger", name="s")
    gates.wait_for_start("gate")
    cluster.kill(n2)
    wait_for("the loss", lambda: ("run_lost", run) in problems(n1))
    cluster.start(n2)
    expect(n1, ("schedule_slow", "s"))
    gates.open("gate")


def test_chat_gets_one_message_about_a_lost_backlog(sandbox, inbox):
    hooks = [inbox.hook("chat", format="slack", events=EVENTS), inbox.hook("json", secret="s" * 32, events=EVENTS)]
    cluster = Cluster(sandbox, sandbox.store("sqlite"), 2, {"webhooks": hooks}, SHORT_DELAYS)
    n1, n2 = cluster.nodes
    chat, signed = inbox.accepted.values()
    cluster.runner("r", n2)
    n2.call("schedule.create", name="s", cron="@yearly", job={"runner": "r", "payload": "sleep 600"})
    runs = set()
    wait_for("three runs", lambda: runs.add(n2.call("schedule.trigger", name="s")) or len(runs) == 3)
    cluster.kill(n2)
    wait_for("each run's alert", lambda: runs <= {message["data"].get("subject") for message in signed})
    wait_for("the schedule's alert", lambda: "Problem with s (run lost" in str(chat))
    assert str(chat).count("(run lost") == 1
    assert {("run_lost", run) for run in runs} <= set(problems(n1))


def test_a_former_owner_forgets_why_its_firing_failed(sandbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), 2, variables=SHORT_DELAYS)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    n1.call("template.set", name="t", runner="r", job={"payload": "true"})
    n1.call("schedule.create", name="s", every_seconds=3, template="t")
    n1.call("runner.update", name="r", executors=["echo"])
    wait_for("the refusal", lambda: ("schedule_failing", "s") in problems(n1))
    cluster.move("r", n2)
    n2.call("runner.update", name="r", executors=["shell"])
    wait_for("the recovery", lambda: ("schedule_failing", "s") not in problems(n1))
    cluster.move("r", n1)
    assert n1.call("schedule.get", name="s")["state"] == "active"
