"""Webhook alerts, the Slack format, and the Prometheus rules and Grafana dashboard in deploy/."""

import http.server
import json
import re
import subprocess
import threading
from pathlib import Path

import pytest
from harness import Cluster
from live_nodes import job, wait_for

ROOT = Path(__file__).resolve().parents[3]
RULES = (ROOT / "deploy/alerts.yml").read_text()
RULE_TESTS = Path(__file__).with_name("alert_rules.yml")
PANELS = json.loads((ROOT / "deploy/grafana-dashboard.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel["targets"]]
ALERTS = ["node.failed", "schedule.failing", "schedule.missed"]


@pytest.fixture
def inbox():
    """A receiver that keeps every request by path, and refuses those to the paths in `down`."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if server.is_silent:
                return
            is_down = self.path[1:] in server.down
            requests = server.refused if is_down else server.accepted[self.path[1:]]
            requests.append(message | {"id": self.headers["webhook-id"]})
            self.send_response(500 if is_down else 204)
            self.end_headers()

        def do_GET(self):
            server.accepted[self.path[1:]].append({})
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_):
            pass

    def hook(name, **settings):
        server.accepted[name] = []
        return {"name": name, "url": f"http://127.0.0.1:{server.server_port}/{name}", "allow_private": True} | settings

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.down, server.accepted, server.refused, server.hook = set(), {}, [], hook
        server.is_silent = False
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


def test_one_node_sends_each_alert_and_a_peer_takes_over(sandbox, new_store, inbox):
    hooks = [
        inbox.hook("late", secret="s" * 32, events=ALERTS),
        inbox.hook("chat", format="slack", events=[*ALERTS, "job.failed"]),
        inbox.hook("other", secret="s" * 32, events=ALERTS, runner="other"),
        inbox.hook("default", secret="s" * 32),
    ]
    inbox.down.add("late")
    cluster = Cluster(sandbox, new_store("sqlite"), 3, {"webhooks": hooks})
    n1, _, n3 = cluster.nodes
    for runner in ("r", "gone"):
        cluster.runner(runner, n3, concurrency=2)
    n3.call("schedule.create", name="slow", every_seconds=1, overlap="skip", job=dict(runner="r", payload="sleep 600"))
    n3.call("schedule.create", name="orphan", every_seconds=31_536_000, job=dict(runner="gone", payload="true"))
    n3.call("remove_runner", actor_id="gone")
    n3.respond("job.run", {"job": job("bad", "r", "echo '<!channel> & @here [a](b)' >&2; exit 1")})

    def waiting():
        return {hook["name"] for hook in n3.call("webhook.list") if hook["waiting"]}

    wait_for("the alerts", lambda: len({message["id"] for message in inbox.refused}) == 2 and waiting() == {"late"})
    cluster.kill(n1)
    inbox.down.clear()
    late, chat, other, default = inbox.accepted.values()
    wait_for("all deliveries", lambda: len(late) >= 3 and "Node n1" in str(chat) and other and not waiting())

    assert sorted(message["type"] for message in late) == ALERTS
    assert {message["id"] for message in inbox.refused} <= {message["id"] for message in late}
    assert [message["data"]["node"] for message in other] == ["n1"]
    assert [message["type"] for message in default] == ["job.failed"]
    # n1 may have died between a delivery and its record.
    failed, node, failing, missed = sorted({each["id"]: each["text"].split("\n")[0] for each in chat}.values())
    assert "&lt;!channel&gt; &amp; @\u200bhere [a]\u200b(b)" in failed
    assert node.startswith("Node n1 failed")
    assert failing == 'Schedule orphan is failing: runner "gone" does not exist'
    assert re.fullmatch(r"Schedule slow missed its run at \S+Z: the previous run had not ended", missed)
    assert all(message["mrkdwn"] is False for message in chat)


def test_a_miss_from_before_the_start_is_reported(sandbox, new_store, inbox):
    cluster = Cluster(sandbox, new_store("sqlite"), 1)
    [n1] = cluster.nodes
    cluster.runner("r", n1)
    n1.call("schedule.create", name="s", cron="* * * * * *", job=dict(runner="r", executor="unknown", payload=""))
    wait_for("a refusal", lambda: n1.call("schedule.get", name="s")["last_run"])
    n1.call("schedule.pause", name="s")
    # Its name comes first, so it does not wait for n1.
    cluster.start(cluster.add("a", {"webhooks": [inbox.hook("new", secret="s" * 32, events=["schedule.missed"])]}))
    [message] = wait_for("the alert", lambda: inbox.accepted["new"])
    assert (message["data"]["schedule"], message["data"]["outcome"]) == ("s", "refused")


def test_a_configured_webhook_can_select_failed_runs(sandbox, new_store, inbox):
    hooks = [inbox.hook("runs", secret="s" * 32, events=["schedule.run_failed"])]
    [n1] = Cluster(sandbox, new_store("sqlite"), 1, {"webhooks": hooks, "runners": [{"name": "r"}]}).nodes
    n1.respond("job.run", {"job": job("manual", "r", "exit 1")})
    steps = {"a": {"payload": "true"}, "b": {"payload": "echo no such table >&2; exit 1"}}
    n1.call("template.set", name="t", runner="r", steps=steps)
    n1.call("schedule.create", name="s", cron="@yearly", template="t")
    run = n1.call("schedule.trigger", name="s")
    [data] = [each["data"] for each in wait_for("a message", lambda: inbox.accepted["runs"])]
    assert (data["job"], data["executed_on"]) == (run, "n1")
    assert data["error_lines"] == [f"step {run}.b:", "exit status 1: no such table"]


def test_a_failed_scheduled_run_sends_one_message(sandbox, new_store, inbox):
    hook = inbox.hook("runs", secret="s" * 32, events=["schedule.run_failed", "job.completed"])
    [node] = Cluster(sandbox, new_store("sqlite"), size=1, config={"webhooks": [hook]}).nodes
    node.call("register_runner", name="r", queue="r")
    node.call("template.set", name="t", runner="r", steps={"a": {"payload": "false", "array": "1-2"}})
    node.call("schedule.create", name="s", cron="@yearly", template="t")
    scheduled = node.call("schedule.trigger", name="s")
    for run in scheduled, node.call("template.run", name="t")["id"]:
        assert "error" in node.call("job.result", job_id=run)
    node.call("job.run", job=job("last", "r", "true"))

    def jobs():
        return {message["id"]: message["data"]["job"] for message in inbox.accepted["runs"]}.values()

    wait_for("the messages", lambda: {"last", scheduled} <= set(jobs()))
    assert sorted(jobs()) == ["last", scheduled]


def test_promtool_accepts_the_rules_and_the_dashboard_queries(tmp_path):
    subprocess.run(["promtool", "test", "rules", RULE_TESTS], check=True)
    rules = [{"record": f"q{n}", "expr": query.replace("$__rate_interval", "5m")} for n, query in enumerate(QUERIES)]
    (tmp_path / "queries.yml").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
    subprocess.run(["promtool", "check", "rules", tmp_path / "queries.yml"], check=True)


def test_each_rule_has_a_test_and_a_troubleshooting_section():
    for rule in RULES.split("- alert: ")[1:]:
        assert f"alertname: {rule.split()[0]}\n" in RULE_TESTS.read_text()
        page, anchor = re.search(r"runbook: (\S+)#(\S+)", rule).groups()
        assert f"\n## {anchor.replace('-', ' ')}\n" in (ROOT / page).read_text().lower()


def test_the_rules_and_the_dashboard_use_existing_metrics():
    name = r"\b(?:hero|process)_\w+"
    used = {metric.removesuffix("_bucket") for metric in re.findall(name, " ".join([RULES, *QUERIES]))}
    sources = "".join(path.read_text() for path in (ROOT / "Sources").rglob("*.swift"))
    assert used and used <= set(re.findall(f'"({name})"', sources))
    assert used <= set(re.findall(name, (ROOT / "docs/reference/metrics.md").read_text()))
