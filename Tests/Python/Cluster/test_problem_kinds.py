"""Every kind of problem reaches `status`, the dashboard, a default webhook, a Prometheus rule and the reference."""

import json
import os
import re
import subprocess

import pytest
import test_alerts
from harness import Cluster
from live_nodes import KEY, ROOT, wait_for

inbox = test_alerts.inbox
KINDS = re.findall(r'= Kind\(rawValue: "(\w+)"\)', (ROOT / "Sources/Runners/Problems/ProblemKind.swift").read_text())
# A webhook gets these as events of their own, which only a real fault causes.
EVENTS = {"node.failed": "node_down", "schedule.failing": "schedule_failing"}
# These kinds have rules on other metrics.
SERIES = {
    "node_down": 'hero_cluster_members{state="failed"}',
    "node_alone": "hero_cluster_alone",
    "database_unavailable": "hero_store_writable",
    "schedule_failing": "hero_schedule_failing",
}


def fires_one_rule(tmp_path, kinds):
    def case(kind):
        series = [{"series": f'hero_problem{{kind="{kind}",subject="x"}}', "values": "1x10"}]
        if kind in SERIES:
            series.append({"series": SERIES[kind], "values": "0x10" if kind == "database_unavailable" else "1x10"})
        check = {"expr": 'count(ALERTS{alertstate="firing"})', "eval_time": "10m", "exp_samples": [{"value": 1}]}
        return {"name": kind, "interval": "1m", "input_series": series, "promql_expr_test": [check]}

    file = tmp_path / "kinds.yml"
    file.write_text(json.dumps({"rule_files": [str(ROOT / "deploy/alerts.yml")], "tests": [*map(case, kinds)]}))
    return subprocess.run(["promtool", "test", "rules", file]).returncode == 0


def test_each_kind_fires_one_rule_and_is_in_the_reference(tmp_path, monkeypatch):
    assert len(KINDS) > 30
    assert fires_one_rule(tmp_path, [*KINDS, "of_a_later_release"])
    monkeypatch.delitem(SERIES, "node_down")
    assert not fires_one_rule(tmp_path, ["node_down"])
    reference = (ROOT / "docs/reference/problems.md").read_text()
    assert [kind for kind in KINDS if not re.search(rf"^\|[^|]*`{kind}`", reference, re.M)] == []


@pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")
def test_each_kind_reaches_status_the_dashboard_and_a_default_webhook(sandbox, new_store, inbox):
    from browser import Keys, Page

    cluster = Cluster(sandbox, new_store("sqlite"), 0, {"secrets": {"keys": ["ab" * 32]}})
    healthy, sick, dead = [cluster.add() for _ in range(3)]
    sick.variables["HERO_TEST_PROBLEMS"] = " ".join(kind for kind in KINDS if kind not in EVENTS.values())
    cluster.start(healthy, sick, dead)
    healthy.cli("webhook", "create", "default", "--url", inbox.hook("default")["url"], "--allow-private")
    cluster.runner("gone", healthy)
    healthy.call("schedule.create", name="s", every_seconds=86400, job={"runner": "gone", "payload": "true"})
    healthy.call("remove_runner", actor_id="gone")
    cluster.kill(dead)

    def missing():
        return set(KINDS) - {EVENTS.get(each["type"]) or each["data"].get("kind") for each in inbox.accepted["default"]}

    wait_for(lambda: f"the alerts about {missing()}", lambda: not missing())
    items = {item["kind"]: item for item in healthy.call("cluster.attention")["items"]}
    status = healthy.cli("status", check=False)
    assert status.returncode == 1
    for kind in KINDS:
        assert not items[kind]["text"].startswith("test: "), f"{kind} has no headline"
        assert items[kind]["text"] in status.stdout and items[kind]["detail"] in status.stdout
        wait_for(kind, lambda kind=kind: f'hero_problem{{kind="{kind}"' in sick.http("GET", "/metrics")[1])

    page = Page(f"http://{healthy.address}")
    sandbox.callback(page.browser.quit)
    page.load()
    page.sees("Enter your API key.")
    page.press(KEY, Keys.ENTER)
    page.find("//section[@aria-label='Problems']//summary").click()
    page.sees(*[items[kind]["text"] for kind in KINDS])
