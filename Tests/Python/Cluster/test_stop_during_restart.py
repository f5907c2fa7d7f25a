"""A stop or a wait that another node has forwarded outlasts a restart in place of the job's owner."""

import time
from concurrent.futures import ThreadPoolExecutor

from harness import LONGEST_STALL, members, paused
from live_nodes import PATIENCE, wait_for
from test_in_place import Scene, is_alive


def test_a_forwarded_stop_succeeds(sandbox, store):
    s, pool, stops = Scene(sandbox, store), ThreadPoolExecutor(2), {}
    for name in ("during", "after"):
        signalled = s.gates.path / f"{name}.term"
        s.begin(name, before=f"trap 'touch {signalled}' TERM")
        stops[name] = pool.submit(s.other.respond, "job.stop", {"job_id": name})
        wait_for("the signal", signalled.exists)
    pool.shutdown(wait=False)

    with s.gap():
        s.gates.open("during")
        wait_for("the exit", lambda: not is_alive(s.pid("during")))
    assert "error" not in stops["during"].result()
    assert not stops["after"].done()
    s.gates.open("after")
    assert "error" not in stops["after"].result()
    assert [s.result(name) for name in stops] == [{"error": "stopped"}] * 2


def test_a_replacing_trigger_succeeds(sandbox, store):
    s, pool = Scene(sandbox, store), ThreadPoolExecutor(1)
    signalled = s.gates.path / "term"
    payload = s.payload("swap", before=f"trap 'touch {signalled}' TERM")
    s.call("schedule.create", name="swap", cron="@yearly", overlap="replace", job={"runner": "own", "payload": payload})
    first = s.call("schedule.trigger", name="swap")
    s.gates.wait_for_start("swap")
    wait_for("the next second", lambda: f"swap@{time.strftime('%FT%TZ', time.gmtime())}" != first)
    trigger = pool.submit(s.other.call, "schedule.trigger", name="swap")
    pool.shutdown(wait=False)
    wait_for("the signal", signalled.exists)

    with s.gap():
        s.gates.open("swap")
    assert [s.result(run) for run in (first, trigger.result())] == [{"error": "stopped"}, {"success": ""}]


def test_a_node_that_is_stopped_in_its_restart_stays_a_member_while_its_jobs_run(sandbox, new_store):
    s = Scene(sandbox, new_store("postgres"))
    s.begin("kept")
    s.configure({"jobs": {"drain_seconds": 600}})
    s.installed.script("os.kill(os.getpid(), 15)")
    s.call("node.restart", node="n1")
    wait_for("the runner to move", lambda: s.call("get_runner_status", actor_id="own")["node"] == "n2")
    assert members(s.other)["n1"] == "alive" and is_alive(s.pid("kept"))
    s.gates.open("kept")
    assert s.node.process.wait(PATIENCE) == 0
    assert s.result("kept") == {"success": ""} and s.gates.starts() == ["kept"]


def test_a_node_that_joins_during_a_restart_is_told_of_it(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    n3 = s.cluster.add(config={"cluster": {"seeds": s.cluster.seeds[1:], "join_timeout_seconds": 1}})
    with s.gap():
        n3.launch()
        wait_for("the announcement", lambda: "member restarting in place" in (sandbox.path / "n3.log").read_text())
    s.cluster.start()
    assert n3.call("get_runner_status", actor_id="own")["node"] == "n1"
    assert "member failed" not in (sandbox.path / "n3.log").read_text()


def test_a_waiting_reader_gets_the_events_after_the_restart(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    # The wait is shorter than one poll of a peer, which the restart cuts off.
    wait = 29
    for name in "first", "second", "third":
        cursor, begun, pool = s.other.call("events.list")["cursor"], time.monotonic(), ThreadPoolExecutor(1)
        page = pool.submit(s.other.call, "events.list", after=cursor, kinds=["job.completed"], wait_seconds=wait)
        pool.shutdown(wait=False)
        s.begin(name)
        s.restart()
        s.gates.open(name)
        s.result(name)
        # An empty page proves nothing if the job ended too late for the wait.
        was_timely = time.monotonic() - begun < wait - LONGEST_STALL
        if page.result()["events"] or was_timely:
            break
    assert [event["job"] for event in page.result()["events"]] == [name]


def test_an_announcement_that_arrives_after_the_restart_holds_no_calls(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    s.configure({"cluster": {"join_timeout_seconds": 1}})
    with paused(s.other.process):
        s.restart()
    # Otherwise n2 holds its calls until a time limit, which is 45 s if it has already heard of the new process.
    wait_for("n1's denial", lambda: "the announced restart is over" in (sandbox.path / "n2.log").read_text())
    assert s.other.call("node.status", node="n1")["restart"]["state"] == "done"
