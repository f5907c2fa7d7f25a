"""Work that keeps failing or stands still is reported with its cause, and so is the recovery."""

import json
import sys

import pytest
import test_alerts
from harness import SHORT_DELAYS, SHORTEST_DELAYS, WITH_CLIENT, Cluster, paused, problems, settled, submit
from live_nodes import BINARY, KEY, Node, job, wait_for
from test_attention import RARELY, follow, texts
from test_join import DAY, Machine

inbox = test_alerts.inbox
SQLITE = {"sqlite": {}}
TASKS = """
from hero_supervisor import App
app = App(runner="r")
@app.task(name="charge")
def charge(works):
    assert works, "the card service is down"
@app.task(name="greet")
def greet():
    pass
"""


def subjects(node, kind):
    return [problem["subject"] for problem in problems(node, kind)]


def with_webhook(sandbox, store, inbox, size, delays=SHORT_DELAYS):
    cluster = Cluster(sandbox, store, size, {"secrets": {"keys": ["ab" * 32]}}, delays)
    cluster.nodes[0].cli("webhook", "create", "default", "--url", inbox.hook("default")["url"], "--allow-private")
    return cluster


def told(inbox, kind):
    """A peer may repeat the message of a node that was killed."""
    messages = {each["id"]: each for each in inbox.accepted["default"]}.values()
    return [each["type"].removeprefix("problem.") for each in messages if each["data"].get("kind") == kind]


def test_failing_jobs_are_reported_through_a_restart_and_a_failover(sandbox, store, inbox):
    cluster = with_webhook(sandbox, store, inbox, 2)
    n1, n2 = cluster.nodes
    for name in "r", "groups":
        cluster.runner(name, n2, workers="cluster")
    assert n1.cli("run", "-r", "groups", "--array", "1-12", "false", check=False).returncode == 1
    submit(n1, *[job(f"j{n}", "r", f"echo login {n}: password expired >&2; exit 1") for n in range(12)])
    wait_for("the alert", lambda: told(inbox, "jobs_failing"))
    [found] = problems(n1, "jobs_failing")
    assert found["subject"] == "r" and "password expired" in found["cause"]
    status = n1.cli("status", check=False)
    assert status.returncode == 1 and "warning: The jobs of r keep failing" in status.stdout
    assert "password expired" in follow(n1, status.stdout)[0]

    def reporters():
        return [each["reported_by"] for each in problems(n1, "jobs_failing") if "password expired" in each["cause"]]

    n1.cli("cluster", "restart", "n2")
    wait_for("the restarted owner's report", lambda: reporters() == [["n2"]])
    cluster.kill(n2)
    wait_for("the new owner's report", lambda: reporters() == [["n1"]])
    cluster.start(n2)
    assert told(inbox, "jobs_failing") == ["opened"]
    submit(n1, job("good", "r", "true"))
    wait_for("the recovery", lambda: told(inbox, "jobs_failing") == ["opened", "resolved"])
    assert reporters() == []


def test_a_problem_keeps_its_start_without_a_webhook(sandbox, store):
    cluster = Cluster(sandbox, store, 2, variables=SHORTEST_DELAYS | {"HERO_TEST_PROBLEMS": "disk_low"})
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    submit(n1, *[job(f"j{n}", "r", "exit 1") for n in range(12)])

    def starts(kind, reporter):
        return [each["since"] for each in problems(n1, kind) if reporter in each["reported_by"]]

    def saved():
        return all((node.data / "problems.json").exists() for node in cluster.nodes)

    failing = wait_for("the runner's problem", lambda: starts("jobs_failing", "n2"))
    wait_for("the nodes' own problems on disk", saved)
    low = starts("disk_low", "n2")
    wait_for("the runner's record at the peer", lambda: b"jobs_failing" in (n1.data / "records").read_bytes())
    n1.cli("cluster", "restart", "n2")
    assert wait_for("the restarted owner's report", lambda: starts("jobs_failing", "n2")) == failing
    cluster.kill(n2)
    assert wait_for("the new owner's report", lambda: starts("jobs_failing", "n1")) == failing
    cluster.start(n2)
    n2.cli("cluster", "restart", "n1")
    assert wait_for("the restarted node's report", lambda: starts("disk_low", "n1")) == low
    submit(n1, job("good", "r", "true"))
    wait_for("the recovery", lambda: not problems(n1, "jobs_failing"))


def test_a_failing_task_is_named_although_others_succeed(sandbox, store):
    cluster = Cluster(sandbox, store, 1, variables=SHORTEST_DELAYS)
    [node] = cluster.nodes
    cluster.runner("r", node, workers="remote")
    (sandbox.path / "shop.py").write_text(TASKS)
    variables = WITH_CLIENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    sandbox.spawn("worker", [sys.executable, "-m", "hero_supervisor", "worker", "shop", "--concurrency=1"], **variables)

    def call(code):
        assert sandbox.spawn("caller", [sys.executable, "-c", f"from shop import *\n{code}"], **variables).wait() == 0

    call("for _ in range(10): charge.submit(False); greet.submit()")
    [found] = wait_for("the problem", lambda: problems(node, "jobs_failing"))
    assert "the card service is down" in found["cause"]
    assert 'hero_problem{kind="jobs_failing",subject="r/charge"} 1' in node.http("GET", "/metrics")[1]
    call("charge.submit(True)")
    wait_for("the recovery", lambda: not problems(node, "jobs_failing"))


def test_a_stopped_runner_is_a_note_and_later_a_problem(sandbox, inbox):
    cluster = with_webhook(sandbox, SQLITE, inbox, 2, SHORTEST_DELAYS)
    n1, n2 = cluster.nodes
    for name in "idle", "jobs", "web":
        cluster.runner(name, n2)
    for name in "busy", "spare":
        settled(n1, "register_runner", name=name, queue="shared")
    n1.call("runner.update", name="busy", concurrency=1)
    n1.call("service.create", name="site", runner="web", payload="exec sleep 600")
    for name in "idle", "jobs", "web", "spare":
        n1.cli("runner", "stop", name)
    submit(n1, job("held", "jobs", "true"), *[job(f"shared{n}", "spare", "sleep 600") for n in range(2)])
    assert [note["subject"] for note in n1.call("cluster.attention")["notes"]] == ["jobs", "web"]
    text = n1.cli("status").stdout
    assert text.startswith("Nothing needs attention.\n\nnote: Runner jobs is stopped\n  its queued jobs do not start")
    assert "service site is down" in text
    key = n1.call("key.create", name="limited", scopes=["read"], runners=["idle"])["key"]
    assert "notes" not in n1.respond("cluster.attention", {}, key)["result"]

    wait_for("the alerts", lambda: told(inbox, "runner_stopped") == ["opened"] * 2)
    done = n1.cli("status", check=False)
    assert done.returncode == 1 and "note:" not in done.stdout
    for name in "jobs", "web":
        n1.cli("runner", "start", name)
    wait_for("the recovery", lambda: told(inbox, "runner_stopped").count("resolved") == 2)


@pytest.mark.timing
def test_a_runner_whose_owner_does_not_respond(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("postgres"), 2, variables=SHORTEST_DELAYS)
    n1, n2 = cluster.nodes
    for name in "r", "uncalled":
        cluster.runner(name, n2)
    submit(n1, job("j", "r", "true"))
    with paused(n2.process):
        n1.call("job.get", job_id="j")
        assert wait_for("the problem", lambda: subjects(n1, "runner_unavailable")) == ["r"]
    wait_for("the recovery without a further call", lambda: not problems(n1, "runner_unavailable"))


def test_a_job_with_an_unknown_executor_is_named(sandbox):
    cluster = Cluster(sandbox, SQLITE, 1)
    [n1] = cluster.nodes
    special = {"command": ["/bin/sh", "{payload_file}"], "payload": "file"}
    cluster.start(cluster.add(config={"executors": {"special": special}}))
    cluster.runner("default", n1, workers="cluster")
    warning = 'no available node has executor "bash"'
    assert "executor" not in n1.cli("schedule", "create", "fine", "--cron", RARELY, "-e", "special", "true").stderr
    work = {"executor": "bash", "payload": "true"}
    template = {"name": "t", "runner": "default", "job": work}
    schedule = {"name": "a", "cron": RARELY, "job": work | {"runner": "default"}}
    applied = n1.call("config.apply", name="file", dry_run=True, schedules=[schedule], templates=[template])
    assert [warning in text for text in applied["warnings"]] == [True, True]
    assert warning in n1.call("template.set", **template)["warnings"][0]
    assert warning in n1.cli("schedule", "create", "s", "--every=1s", "--overlap=skip", "-e", "bash", "true").stderr

    wait_for("the problems", lambda: problems(n1, "queue_unserved") and problems(n1, "schedule_failing"))
    [run] = [each["id"] for each in n1.jobs()]
    n1.cli("schedule", "update", "s", "-e", "shell")
    text = n1.cli("status", check=False).stdout
    assert f"warning: Job {run} cannot run" in text and f"`job stop {run}`" in text and "Nothing can run" not in text
    n1.cli("job", "stop", run)
    wait_for("the recovery", lambda: n1.cli("status", check=False).returncode == 0)


def test_a_job_whose_executor_is_excluded_or_unknown_to_the_workers_is_named(sandbox):
    cluster = Cluster(sandbox, SQLITE, 1)
    [node], kinds = cluster.nodes, ["cluster", "local", "remote"]
    for name in kinds:
        cluster.runner(name, node, workers=name)
        node.call("runner.pause", name=name)
        submit(node, job(name, name, executor="python"))
        node.call("runner.update", name=name, executors=["shell"])
        node.call("runner.resume", name=name)
        assert "does not allow" in node.call("job.get", job_id=name)["waiting"]
    wait_for("the problems", lambda: sorted(texts(node)) == [f"Job {name} cannot run" for name in kinds])

    sandbox.spawn("worker", [BINARY, "worker", "--runner=remote"], HERO_ENDPOINTS=node.address, HERO_SECRET=KEY)
    for name in kinds:
        node.call("runner.update", name=name, executors=["python", "bash"])
    wait_for("the recovery", lambda: not texts(node))
    submit(node, job("odd", "remote", executor="bash"))
    wait_for("the remedy", lambda: "`job stop odd`" in str(problems(node, "queue_unserved")))


def test_a_forgotten_node_no_longer_fails_jobs(sandbox):
    cluster = Cluster(sandbox, SQLITE, 2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1, workers="cluster", concurrency=8)
    retry = {"retry_on": ["failed"], "max_attempts": 3, "backoff": {"seconds": 0.01}}
    submit(n1, *[job(f"j{n}", "r", "sleep 0.5; test $HERO_NODE = n1", **retry) for n in range(24)])
    wait_for("the problem", lambda: subjects(n1, "node_fails_jobs") == ["n2"])
    cluster.kill(n2)
    wait_for("the removal", lambda: n1.cli("cluster", "forget", "n2", check=False).returncode == 0)
    wait_for("its end", lambda: not problems(n1, "node_fails_jobs"))


def test_the_remedy_for_a_crash_loop_without_delay_names_healthy_after(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
    node.call("service.create", name="tight", runner="r", payload="sleep 2; exit 1")
    node.call("service.create", name="paced", runner="r", payload="sleep 2; exit 1", healthy_after=30)

    def advice():
        return {each["subject"]: "healthy_after" in each["remedy"] for each in problems(node, "service_failing")}

    wait_for(advice, lambda: advice() == {"tight": True, "paced": False})


def test_job_show_has_the_end_of_standard_output_and_alerts_do_not(sandbox, inbox):
    config = {"runners": [{"name": "r"}], "webhooks": [inbox.hook("all", secret="s" * 32)]}
    node = Node(sandbox, BINARY, "n1", config).start()
    script = r"echo deprecated >&2; seq 100; printf '\377 disk %s\033[2J\n\n' full; exit 3"
    submit(node, job("first", "r", script), job("second", "r", "true", after=["first"]))
    wait_for("the alerts", lambda: len(inbox.accepted["all"]) == 2)
    for name in "first", "second":
        shown = node.cli("job", "show", name).stdout
        assert "stdout ends" in shown and "disk full" in shown and "\x1b" not in shown
    assert "disk full" not in json.dumps([inbox.accepted, node.call("job.result", job_id="first")])


def test_only_the_last_long_lived_join_token_is_a_problem(sandbox):
    node = Machine(sandbox, "n1")
    node.init()
    node.start()

    def create(seconds):
        return node.call("token.create", expires_in_seconds=seconds)["id"]

    def expect(*ids):
        wait_for(f"problems with {ids}", lambda: subjects(node, "join_token_expiring") == list(ids))

    old = create(30 * DAY + 1)
    expect(old)
    new = create(365 * DAY)
    expect()
    node.call("token.revoke", id=new)
    expect(old)
    node.call("token.revoke", id=old)
    expect()
