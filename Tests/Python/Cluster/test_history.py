"""What explains a failed or slow run: the step at fault, the times of log lines, and durations."""

import json
import re
import sys
import time
from datetime import datetime

from harness import WITH_CLIENT, Cluster, error_code, settled
from hero_supervisor import Client
from live_nodes import BINARY, KEY, job, wait_for
from test_alerts import inbox  # noqa: F401

PYTHON_WORKER = """
import os, sys, time
from hero_supervisor import Worker

def run(job):
    job.write("one\\ntw")
    while not os.path.exists(sys.argv[2]):
        time.sleep(0.1)
    job.write("ö\\nthree")
    job.write("late\\n", stream="stderr")

worker = Worker("python", endpoint=sys.argv[1], key=os.environ["HERO_SECRET"])
worker.executor("shell")(run)
worker.run()
"""


def rows(done):
    return re.sub(" +", " ", done.stdout).splitlines()


def test_the_failed_step_comes_first_and_counts_once(sandbox, store, inbox):  # noqa: F811
    events = ["schedule.run_failed"]
    hooks = [inbox.hook("chat", format="slack", events=events), inbox.hook("own", secret="s" * 32, runner="r")]
    cluster = Cluster(sandbox, store, 2, {"webhooks": hooks})
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    cluster.runner("db", n2)
    steps = {
        "load": {"runner": "db", "payload": "printf 'connecting\\nno such table' >&2; exit 3"},
        "sum": {"payload": "true", "after": ["load"]},
        "send": {"payload": "true", "after": ["sum"]},
    }
    n1.call("template.set", name="t", runner="r", steps=steps)
    n1.call("schedule.create", name="s", cron="@yearly", template="t")
    run = settled(n1, "schedule.trigger", name="s")
    assert settled(n1, "job.result", job_id=run) == {"error": f"step {run}.load and 2 more did not complete"}

    cause = [f"failed step {run}.load on n2", "error exit status 3: connecting", " no such table"]
    assert rows(n1.cli("job", "show", run))[2:6] == ["status failed", *cause]
    assert rows(n2.cli("job", "show", f"{run}.send"))[2:6] == ["status not run", *cause]
    for flags, column in ([], 2), (["--wide"], 3):
        skipped = [line.split() for line in n1.cli("job", "list", *flags).stdout.splitlines() if "not run" in line]
        assert [(words[column], words[-2:]) for words in skipped] == [("failed", ["(not", "run)"])] * 2
    assert [(each["job_id"], each["count"]) for each in n1.call("jobs.overview")["failures"]] == [(f"{run}.load", 1)]

    assert n1.call("jobs.overview")["sampled"] == 1
    text = wait_for("the message", lambda: inbox.accepted["chat"])[0]["text"].replace("\u200b", "")
    assert text.startswith(f"Job {run} failed at step load (runner r, node n2): exit status 3: connecting no such")
    own = inbox.accepted["own"]
    wait_for("the signed messages", lambda: len({each["id"] for each in own}) == 3)
    assert {each["data"]["cause"] for each in own} == {"dependency"} and "no such table" not in str(own)
    assert sum(n1.call("node.history")["failed"]) == 1
    key = n1.call("key.create", name="k", scopes=["read"], runners=["r"])["key"]
    with Client([f"http://{n1.address}"], key=key) as client:
        hidden = client.get(f"{run}.sum")
    assert hidden.not_run and hidden.failed_step is None

    report = n1.cli("job", "run", "--template", "t", "--id", "x", check=False).stderr
    assert "step load: failed on n2" in report and "step send: not run (x.load failed)" in report
    assert "1 of 3 jobs failed, 2 not run" in report


def test_lines_have_times_wherever_the_job_ran(sandbox, store):
    cluster = Cluster(sandbox, store, size=1)
    n1, n2 = cluster.nodes[0], cluster.add(config={"cluster": {"labels": ["far"]}})
    cluster.start(n2)
    remote, gate = {"workers": "remote"}, sandbox.path / "gate"
    sites = {"local": {}, "peer": {"workers": "cluster", "require": ["far"]}, "remote": remote, "python": remote}
    payload = f"printf 'one\\ntw'; until [ -e {gate} ]; do sleep 0.1; done; printf 'ö\\nthree'; echo late >&2"
    for name, settings in sites.items():
        cluster.runner(name, n1, **settings)
        settled(n1, "jobs.submit", jobs=[job(name, name, payload)])
    variables = dict(HERO_SECRET=KEY, TMPDIR=str(sandbox.path), **WITH_CLIENT)
    sandbox.spawn("worker", [BINARY, "worker", "--runner", "remote", "--endpoint", n2.address], **variables)
    sandbox.spawn("python", [sys.executable, "-Bc", PYTHON_WORKER, f"http://{n2.address}", gate], **variables)
    wait_for("the first lines", lambda: all(settled(n2, "job.logs", job_id=name)["data"] for name in sites))
    running = n2.cli("job", "logs", "local", "--timestamps")
    assert rows(running) == ["- one", "- tw"] and "still running" in running.stderr
    time.sleep(1.1)  # Marks are a second apart.
    gate.touch()
    for name in sites:
        assert "success" in settled(n2, "job.result", job_id=name)
        done = n2.cli("job", "logs", name, "--timestamps")
        lines = [line.split("  ") for line in (done.stdout + done.stderr).splitlines()]
        at = {text: datetime.fromisoformat(stamp) for stamp, text in lines}
        assert at["one"] == at["twö"] < min(at["three"], at["late"]), name
        with Client([f"http://{n1.address}"], key=KEY) as client:
            assert client.get(name).started_at <= at["one"]
            part = client.read_logs(name, offset=2, times=True)
        assert [(each.index, each.at) for each in part.times] == [(0, at["one"]), (4, at["three"])]


def test_times_make_room_for_attempts_in_a_long_history(sandbox, store):
    [node] = Cluster(sandbox, store, 1, {"runners": [{"name": "r", "workers": "remote"}]}).nodes
    node.call("jobs.submit", jobs=[job("j", "r")])
    marks = [[number * 10_000, number, number * 10_000] for number in range(1, 1001)]
    for attempt in range(4):
        if attempt:
            node.call("job.retry", job_id="j")
        [work] = wait_for("the job", lambda: node.call("work.fetch", runner="r", worker="w"))
        report = dict(lease=work["lease"], error="no")
        for bad in "x", [[1, 2]], [[-1, 0, 0]], [[1 << 62, 0, 0]], marks[::-1], marks + marks[-1:]:
            assert error_code(node, "work.finish", **report, output_times=bad) == -32602
        node.call("work.output", lease=work["lease"], stdout="abc")
        node.call("work.finish", **report, output_times=marks)
    assert [each["attempt"] for each in node.call("job.get", job_id="j")["attempts"]] == [1, 2, 3, 4]
    sizes = [len(node.call("job.logs", job_id="j", attempt=number, times=True).get("times", [])) for number in (1, 4)]
    assert sizes[0] <= 1 and sizes[1] == 3


def test_durations_and_hints(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 1, {"runners": [{"name": "default"}]})
    [node] = cluster.nodes
    cluster.runner("gpu", node, resources={"gpus": 99})
    cluster.runner("any", node, workers="cluster")
    begun = time.monotonic()
    waits = {
        "one": (["gpu"], "runner gpu needs"),
        "many": (["gpu", "--array", "1-2"], "runner gpu needs"),
        "size": (["any", "--resource", "gpus=99"], "a job needs gpus=99"),
        "labels": (["any", "--require", "node=n9"], "a job requires node=n9"),
    }
    for name, (flags, _) in waits.items():
        command = [BINARY, "job", "run", "-r", *flags, "true"]
        sandbox.spawn(name, command, HERO_SECRET=KEY, HERO_ENDPOINTS=node.address)
    node.call("schedule.create", name="s", cron="@yearly", job=dict(runner="default", payload="sleep 0.1"))
    node.call("job.result", job_id=node.call("schedule.trigger", name="s"))
    shown = json.loads(node.cli("schedule", "show", "s", "--json").stdout)
    seconds = shown["runs"][0]["seconds"]
    assert shown["durations"] == dict(runs=1, last_seconds=seconds, median_seconds=seconds, max_seconds=seconds)
    sample = r'hero_schedule_duration_seconds\{schedule="s",run="median"\} (\S+)'
    assert float(wait_for("the metric", lambda: re.search(sample, node.http("GET", "/metrics")[1]))[1]) == seconds

    (sandbox.path / "my.sh").touch()
    assert "--file ./my.sh" in node.cli("job", "run", "./my.sh", check=False).stderr
    assert "--input my.sh" in node.cli("job", "run", "/bin/cat my.sh", check=False).stderr
    assert "local file" not in node.cli("job", "run", "/bin/cat other.sh", check=False).stderr
    node.call("template.set", name="t", runner="default", params={"DAY": {}}, steps={"a": {"payload": "true"}})
    refusal = node.cli("schedule", "create", "u", "--cron", "@daily", "--template", "t", check=False).stderr
    assert '--param DAY is required by template "t"' in refusal
    logs = {sandbox.path / f"{name}.log": f"cannot start yet: {reason}" for name, (_, reason) in waits.items()}
    wait_for("the warnings", lambda: all(warning in log.read_text() for log, warning in logs.items()))
    assert time.monotonic() - begun >= 10, "a worker that is just starting would have caused a warning"
