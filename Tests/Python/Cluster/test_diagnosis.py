"""What the CLI and the dashboard tell about a failure: where it ran, its output, and how full the nodes are."""

import json
import os
import re
import secrets
import signal
import subprocess

import pytest
from harness import QUICK_DETECTION, Cluster, members, settled
from live_nodes import ENVIRONMENT, KEY, STORES, Sandbox, job, wait_for

ORDER = "the order between them is lost"


def start(sandbox, store):
    """n1 owns the runner "default", whose job "bad" has failed on n2."""
    cluster = Cluster(sandbox, store, 0)
    cluster.start(cluster.add(config={"jobs": {"slots": 0}}), cluster.add())
    n1 = cluster.nodes[0]
    cluster.runner("default", n1, workers="cluster", concurrency=1000, default_timeout_seconds=90)
    settled(n1, "job.run", job=job("bad", "default", "echo out; seq 10 >&2; echo no space >&2; false", timeout=0))
    return cluster


@pytest.fixture(scope="module")
def cluster(new_store):
    with Sandbox() as sandbox:
        yield start(sandbox, new_store("sqlite"))


def test_jobs_are_listed_by_executing_node_and_time(sandbox, store):
    n1, n2 = start(sandbox, store).nodes
    n1.call("job.run", job=job("good", "default", "true"))
    n1.call("jobs.create", job=job("unstarted", "default", "true"))
    assert n2.cli("job", "list", "-q", "--node", "n2", "--since", "1h").stdout == "good\nbad\n"
    assert n2.jobs(ran_on="n1") == []
    assert [found["id"] for found in n2.jobs(ran_on="n2", search="no space")] == ["bad"]
    first = n2.call("jobs.query", ran_on="n2", limit=1)
    assert n2.call("jobs.query", ran_on="n2", cursor=first["next"])["jobs"][0]["id"] == "bad"
    assert n2.cli("job", "list", "-q", "--since", first["jobs"][0]["created_at"]).stdout == "unstarted\ngood\n"
    assert n2.cli("job", "list", "--since", "lately", check=False).returncode == 2


def test_job_show_names_the_executing_node_the_timeout_and_the_last_error(cluster):
    n1 = cluster.nodes[0]
    rows = set(re.sub(" +", " ", n1.cli("job", "show", "bad").stdout).splitlines())
    assert {"node n2", "owner n1", "timeout 90 s (runner default)", "error ends no space"} <= rows
    assert n1.call("job.get", job_id="bad")["node"] == "n1"


def test_only_mixed_streams_get_a_note_on_their_order(cluster):
    n1 = cluster.nodes[0]
    assert n1.cli("job", "logs", "bad").stderr.endswith("no space\n")
    command, variables = [n1.binary, "job", "logs", "bad"], {"HERO_ENDPOINTS": n1.address, "HERO_SECRET": KEY}
    assert ORDER in subprocess.check_output(command, env=ENVIRONMENT | variables, stderr=subprocess.STDOUT, text=True)


def test_the_runner_default_needs_no_flag(cluster):
    n1 = cluster.nodes[0]
    (cluster.sandbox.path / "steps.yaml").write_text("steps: {a: {payload: 'true'}}")
    assert n1.cli("job", "run", "echo hi").stdout == "hi\n"
    for words in ("create true", "submit true", "submit --array 1 true", "submit --pipeline steps.yaml"):
        assert n1.call("job.get", job_id=n1.cli("job", *words.split()).stdout.strip())["runner"] == "default"
    key = cluster.sandbox.path / "key"
    key.touch(0o600)
    key.write_text(n1.call("key.create", name="other", scopes=["user"], runners=["other"])["key"])
    refused = n1.cli("job", "run", "--secret-file", key, "true", check=False)
    assert refused.returncode == 2 and "--runner is required" in refused.stderr


def test_hints_quote_ids(cluster):
    n1 = cluster.nodes[0]
    n1.cli("job", "submit", "-r", "default", "--id", "a$(b)", "--array", "1", "true")
    assert "--context 'a$(b)'`" in n1.cli("job", "show", "a$(b)", check=False).stderr


def test_schedule_logs_prints_the_last_run_that_started(cluster):
    n1 = cluster.nodes[0]
    n1.cli("schedule", "create", "yearly", "--cron", "@yearly", "echo $HERO_JOB_ID")
    assert "no run of schedule yearly has started" in n1.cli("schedule", "logs", "yearly", check=False).stderr

    def trigger(former):
        """Triggers within one second share a job."""
        return wait_for("a new run", lambda: {n1.call("schedule.trigger", name="yearly")} - {former}).pop()

    last = None
    for _ in range(2):
        last = trigger(last)
        n1.call("job.result", job_id=last)
    n1.call("runner.pause", name="default")
    trigger(last)
    done = n1.cli("schedule", "logs", "yearly", check=False)
    n1.call("runner.resume", name="default")
    assert done.stdout == f"{last}\n"
    assert "has not started: runner default is paused" in done.stderr and "completed on n2" in done.stderr


@pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")
def test_the_dashboard_shows_what_each_node_executes(cluster, gates):
    enter = pytest.importorskip("selenium.webdriver").Keys.ENTER
    from browser import Page

    n1, n2 = cluster.nodes
    cpus = n1.call("cluster.slots")[1]["total"]
    cluster.runner("idle", n2, concurrency=1000)
    n1.call("jobs.submit", jobs=[gates.job(f"held{number}", "default") for number in range(cpus + 1)])
    wait_for("full slots", lambda: len(gates.starts()) == cpus)
    assert json.loads(n1.cli("cluster", "top", "--json").stdout)[0]["load"] == 1
    page = Page(f"http://{n1.address}")
    try:
        page.load()
        page.sees("Enter your API key.")
        page.press(KEY, enter)
        page.sees(f"{cpus}/{cpus} slots", "Partial before")
        for name, running in ("n1", 0), ("n2", cpus):
            page.find(f"//section[@aria-label='Nodes']//tr[th='{name}']/td[4][.='{running}']")
        page.go("#/job/bad")
        page.sees("failed on n2", ORDER)
        assert "on n1" not in page.text()
    finally:
        page.browser.quit()
        n1.call("jobs.stop", filter={"runner": "default"})


@pytest.mark.timing
@pytest.mark.skipif("postgres" not in STORES, reason="needs PostgreSQL")
def test_a_schedule_is_not_failing_while_its_cut_off_owner_fires_it(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("postgres"), 0, QUICK_DETECTION)
    keys = sandbox.path / "keys"
    keys.touch(0o600)
    keys.write_text(cluster.config["cluster"]["keys"][0])
    cluster.start(cluster.add(config={"cluster": {"keys": [f"file:{keys}"]}}), cluster.add())
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    n1.call("schedule.create", name="tick", every_seconds=1, job={"runner": "r", "payload": "true"})
    keys.write_text(secrets.token_hex(32))
    n1.process.send_signal(signal.SIGHUP)
    wait_for("the partition", lambda: members(n2)["n1"] == "failed")
    fired = len(n2.jobs())
    wait_for("more firings", lambda: len(n2.jobs()) >= fired + 2)
    assert n2.call("schedule.get", name="tick")["state"] == "active"
    assert "cannot fire" not in (sandbox.path / "n2.log").read_text()
