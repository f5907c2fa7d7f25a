"""Processes that outlive a job's main process are awaited, fail the job, or are named when they are killed."""

import contextlib
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness import SHORTEST_DELAYS, Cluster, settled, submit
from live_nodes import BINARY, KEY, STORES, Node, Sandbox, job, wait_for
from test_confinement import ABI
from test_in_place import Scene, is_alive

SHELL = {"command": ["/bin/sh", "{payload_file}"], "payload": "file"}
EXECUTORS = {"plain": SHELL, "confined": SHELL | {"confine": ABI >= 2}, "sandboxed": SHELL | {"sandbox": True}}
SITES = {"owner": {"workers": "local"}, "peer": {"workers": "cluster", "require": ["second"]}}
SITES["worker"] = {"workers": "remote"}
PLACES = list(itertools.product(SITES, EXECUTORS))
WARNING = "hero-supervisor: warning: "
NOTE = (
    "killed 1 process that the command left running (sleep); "
    "set wait_for to all to wait for it, or to main if this is intended"
)
FAILURE = (
    "killed 1 process still running 10 s after the command ended (sleep); "
    "add `wait`, or set wait_for to all to wait for it, or to main if this is intended"
)
LEAVE = "sleep 999 & until grep -qx sleep /proc/$!/comm; do sleep 0.01; done"
DAEMON = f"setsid {LEAVE}"
# A subshell waits with this until the main process has been reaped.
AFTER_MAIN = "while kill -0 $$ 2>/dev/null; do sleep 0.01; done"
numbers = itertools.count()
on_both_stores = pytest.mark.parametrize("node", STORES, indirect=True)
on_sqlite = pytest.mark.parametrize("node", ["sqlite"], indirect=True)


@pytest.fixture(scope="module")
def node(request, new_store):
    with Sandbox() as sandbox:
        config = {"executors": EXECUTORS | {"shell": SHELL}, "jobs": {"slots": 32}, "secrets": {"keys": ["ab" * 32]}}
        cluster = Cluster(sandbox, new_store(request.param), 0, config, SHORTEST_DELAYS)
        cluster.start(node := cluster.add(), other := cluster.add(config={"cluster": {"labels": ["second"]}}))
        for name, settings in SITES.items():
            cluster.runner(name, node, concurrency=16, executors=["shell", "echo", *EXECUTORS], **settings)
        (sandbox.path / "worker.json").write_text(json.dumps({"executors": EXECUTORS}))
        # The worker's reports pass through a node that does not own the runner.
        options = ["--config", "worker.json", "--concurrency", "16", "--endpoint", other.address]
        sandbox.spawn("worker", [BINARY, "worker", "-r", "worker", *options], HERO_SECRET=KEY, TMPDIR=str(sandbox.path))
        node.other = other
        yield node


def start(node, script, places=PLACES, bare=False, **fields):
    """A bare job comes through the contract's methods, and so has no grace period."""
    jobs = [job(f"{site}-{name}-{next(numbers)}", site, script, executor=name, **fields) for site, name in places]
    if bare:
        node.batch([("jobs.create", {"job": each}) for each in jobs])
        node.batch([("job.start", {"job_id": each["id"]}) for each in jobs])
    else:
        submit(node, *jobs)
    return [each["id"] for each in jobs]


def end(node, job_id):
    """Returns a job's result, its standard error and the reason in its history."""
    result = settled(node, "job.result", job_id=job_id)
    errors = node.call("job.logs", job_id=job_id, stream="stderr")["data"]
    return result, errors, node.call("job.history", job_id=job_id)[-1].get("reason")


def wait_for_output(node, job_id):
    wait_for(f"output of {job_id}", lambda: node.call("job.logs", job_id=job_id)["data"])


@on_both_stores
def test_unfinished_processes_get_ten_seconds_and_then_fail_the_job_for_good(node):
    unfinished = start(node, f"echo out; {DAEMON}; {LEAVE}", max_attempts=3, retry_on=["failed"])
    parts = start(node, f"for n in 1 2 3; do ({AFTER_MAIN}; sleep 4; echo part) & done")
    for job_id in parts:
        assert end(node, job_id) == ({"success": "part\n" * 3}, "", None), job_id
    for job_id in unfinished:
        assert end(node, job_id)[0] == {"error": FAILURE}, job_id
        assert node.call("job.get", job_id=job_id)["attempt"] == 1, job_id
        assert node.call("job.logs", job_id=job_id)["data"] == "out\n", job_id


@on_both_stores
def test_killed_processes_are_named_everywhere(node):
    script = "echo out; printf partial >&2; "
    for job_id in start(node, script + DAEMON) + start(node, script + LEAVE, bare=True):
        assert end(node, job_id) == ({"success": "out\n"}, f"partial\n{WARNING}{NOTE}\n", NOTE), job_id
    assert f"completed: {NOTE[:30]}" in node.cli("job", "show", job_id).stdout
    done = node.cli("run", "-r", "peer", DAEMON)
    assert (done.stdout, done.stderr) == ("", f"{WARNING}{NOTE}\n")


@on_sqlite
def test_no_note_after_a_failure_or_with_wait_for_main(node):
    for job_id in start(node, LEAVE, wait_for="main"):
        assert end(node, job_id) == ({"success": ""}, "", None), job_id
    for job_id in start(node, f"{LEAVE}; exit 3"):
        assert end(node, job_id) == ({"error": "exit status 3"}, "", "exit status 3"), job_id


@on_both_stores
def test_wait_for_all_lets_them_finish(node):
    script = f"setsid sh -c 'sleep 0.5; echo late; exit 9' & ({AFTER_MAIN}; echo late) &"
    for job_id in start(node, script, wait_for="all"):
        assert end(node, job_id) == ({"success": "late\nlate\n"}, "", None), job_id
    for job_id in start(node, f"({AFTER_MAIN}; echo late >&2) & exit 3", wait_for="all"):
        assert end(node, job_id)[0] == {"error": "exit status 3: late"}, job_id
    assert end(node, *start(node, "text", [("owner", "echo")], wait_for="all"))[0] == {"success": "text"}


@on_sqlite
def test_stops_and_timeouts_reach_them_after_the_main_process(node):
    script = f"(trap 'echo term; exit' TERM; {AFTER_MAIN}; echo alone; sleep 999 & wait) &"
    timed = start(node, script, wait_for="all", timeout=1)
    stopped = start(node, script, wait_for="all")
    for job_id in stopped:
        wait_for_output(node, job_id)
    node.batch([("job.stop", {"job_id": job_id}) for job_id in stopped])
    for job_id in stopped:
        assert end(node, job_id)[0] == {"error": "stopped"}, job_id
        assert node.call("job.logs", job_id=job_id)["data"] == "alone\nterm\n", job_id
    for job_id in timed:
        assert end(node, job_id)[0]["error"].startswith("timed out"), job_id


@on_sqlite
@pytest.mark.parametrize("executor", ["plain", "sandboxed"])
def test_a_kill_from_outside_is_no_success(node, executor):
    seconds = f"999.{os.getpid()}{next(numbers)}"
    [job_id] = start(node, f"({AFTER_MAIN}; exec sleep {seconds}) &", [("owner", executor)], wait_for="all")
    search = ["pgrep", "-fx", f"sleep {seconds}"]
    launcher = int(wait_for("the process", lambda: subprocess.run(search, capture_output=True).stdout))
    while (parent := int(Path(f"/proc/{launcher}/stat").read_text().rpartition(")")[2].split()[1])) != node.process.pid:
        launcher = parent
    # The guard process ends a job in this way.
    os.kill(launcher, signal.SIGQUIT)
    assert end(node, job_id)[0]["error"].startswith("killed by signal 9")


@on_sqlite
def test_ordinary_scripts_get_no_note_on_a_busy_machine(node, sandbox):
    listener = sandbox.enter_context(socket.create_server(("127.0.0.1", 0)))
    # The listener never responds, so ssh stays.
    ssh = f"ssh -F /dev/null -p {listener.getsockname()[1]}"
    has_started = "until grep -qx ssh /proc/$!/comm; do sleep 0.01; done"
    scripts = [
        "bash -c 'exec > >(tee log | gzip | gunzip); echo done'",
        "bash -c 'echo done 2> >(tee log >&2) > >(sort)'",
        "yes done | head -n 1",
        "echo done & wait",
        "ssh-agent -a agent >/dev/null; echo done",
        f"{ssh} -MN 127.0.0.1 & {has_started}; echo done",
    ]
    with contextlib.ExitStack() as load:
        for number in range(2 * len(os.sched_getaffinity(0))):
            load.callback(sandbox.spawn(f"load-{number}", [sys.executable, "-c", "while True: pass"]).kill)
        jobs = [job_id for script in scripts[:4] for job_id in start(node, script, PLACES[:3])]
        jobs += [job_id for script in scripts[4:] for job_id in start(node, script, PLACES[:2])]
        for job_id in jobs:
            assert end(node, job_id) == ({"success": "done\n"}, "", None), job_id
    [job_id] = start(node, f"{ssh} 127.0.0.1 backup & {has_started}", PLACES[:1], bare=True)
    assert end(node, job_id)[2] == NOTE.replace("sleep", "ssh")


@on_sqlite
def test_names_are_bounded_printable_and_masked(node):
    def leave(*names):
        wait = "until [ -e ready$n ]; do sleep 0.01; done"
        rename = 'n=$((n+1)); (printf "{}" >/proc/self/comm; : >ready$n; read line <pipe) & ' + wait
        return "mkfifo pipe; " + "; ".join(map(rename.format, names))

    settled(node, "secret.set", runner="owner", name="token", value="very-secret")
    [odd] = start(node, leave(r"a\033[2J\t\342\200\256) Z", "$T"), PLACES[:1], bare=True, secret_env={"T": "token"})
    assert "2 processes that the command left running (a?[2J??) Z, ***);" in end(node, odd)[1]
    [many] = start(node, leave("a", *"abcdefgh"), PLACES[:1], bare=True)
    assert "9 processes that the command left running (a, b, c, d, e, …);" in end(node, many)[2]
    [busy] = start(node, "while :; do :; done &", PLACES[:1], bare=True)
    assert end(node, busy)[2] == NOTE.replace("sleep", "sh")


@on_both_stores
def test_status_notes_a_schedule_until_a_run_is_clean_or_it_has_wait_for(node, sandbox):
    def noted():
        result = node.other.call("cluster.attention")
        assert result["items"] == []
        return [note["subject"] for note in result.get("notes", []) if note["kind"] == "leftover_processes"]

    def run(*names):
        for job_id in [node.call("schedule.trigger", name=name) for name in names]:
            assert "success" in node.call("job.result", job_id=job_id)

    work = {"runner": "peer", "payload": f"test -e {sandbox.path}/clean && exit; {DAEMON}"}
    steps = {"first": {"payload": "true"}, "second": {"payload": DAEMON, "after": ["first"]}}
    node.call("template.set", name="t", runner="owner", steps=steps)
    node.call("schedule.create", name="steps", cron="@yearly", template="t")
    for name in "cleaned", "decided":
        node.call("schedule.create", name=name, cron="@yearly", job=work)
    run("cleaned", "decided", "steps")
    wait_for("the notes", lambda: noted() == ["cleaned", "decided", "steps"])
    shown = node.cli("status").stdout
    assert "note: Schedule cleaned leaves processes running" in shown and NOTE in shown

    node.call("schedule.update", name="decided", job=work | {"wait_for": "main"})
    steps["second"]["wait_for"] = "main"
    node.call("template.set", name="t", runner="owner", steps=steps)
    wait_for("one note", lambda: noted() == ["cleaned"])
    (sandbox.path / "clean").touch()
    run("cleaned")
    wait_for("no note", lambda: noted() == [])


@on_sqlite
def test_a_misread_redirection_gets_a_warning(node):
    warning = "sh reads &>> as &"
    assert warning in node.cli("run", "-r", "owner", "--no-strict", "true &>> log").stderr
    work = {"runner": "owner", "payload": "true &>> log", "strict": False}
    assert warning in str(node.call("schedule.create", name="misread", cron="@yearly", job=work)["warnings"])
    (node.sandbox.path / "strict.yaml").write_text("steps:\n  a: {command: 'true &>> log'}\n")
    assert warning not in node.cli("apply", "--check", "-f", "strict.yaml").stderr


def test_a_stored_job_goes_only_to_a_worker_that_can_wait(sandbox, store):
    runners = [{"name": "r", "workers": "remote", "concurrency": 2}]
    node = Node(sandbox, BINARY, "n1", {"store": store, "runners": runners}).start()
    submit(node, job("all", "r", wait_for="all"), job("main", "r", wait_for="main"))
    node.stop()
    node.start()
    for features, expected in ([], "main"), (["wait_for"], "all"):
        fetched = settled(node, "work.fetch", runner="r", worker="w", features=features, max=2, wait_seconds=20)
        assert [(item["job"]["id"], item["job"]["wait_for"]) for item in fetched] == [(expected, expected)]


def test_both_continue_through_a_restart_in_place(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"), size=1)
    s.begin("left", before=DAEMON)
    s.begin("left-in-gap", before=DAEMON)
    s.begin("unfinished", before=LEAVE)
    submit(
        s.node, job("awaited", "own", f"({AFTER_MAIN}; {s.payload('awaited', after='echo late')}) &", wait_for="all")
    )
    s.gates.wait_for_start("awaited")
    with s.gap():
        s.gates.open("left-in-gap", "unfinished")
        wait_for("the exit", lambda: not is_alive(s.pid("left-in-gap")))
    s.gates.open("left", "awaited")
    for name in "left", "left-in-gap":
        assert end(s.node, name) == ({"success": ""}, f"{WARNING}{NOTE}\n", NOTE)
    assert end(s.node, "unfinished")[0] == {"error": FAILURE}
    assert end(s.node, "awaited") == ({"success": "late\n"}, "", None)
