"""`array: {from: STEP}`: members get a whole list or nothing, and those without an item stay out of sight."""

import json
import shlex

import pytest
import test_conditions
from harness import SHORTEST_DELAYS, Cluster, settled
from live_nodes import BINARY, Node, Sandbox, wait_for
from test_conditions import Run

shared = test_conditions.shared
ECHO = 'printf "%s=%s\\n" "$HERO_INDEX" "$HERO_ITEM"'
CONFIG = {"runners": [{"name": "default", "concurrency": 2}]}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = CONFIG | {"secrets": {"keys": ["5a" * 32]}, "jobs": {"max_output_bytes": 16384}}
        yield Node(sandbox, BINARY, "n1", config).start()


def fan_out(command, maximum=5, source=None, **member):
    return {
        "list": {"command": command, **(source or {})},
        "each": {"array": {"from": "list", "max": maximum}, "command": ECHO, **member},
        "merge": {"input_from": ["each"], "command": "cat each.*/stdout"},
    }


def printing(data):
    return "printf '" + "".join(f"\\{byte:03o}" for byte in data) + "'"


def merged(items):
    return "".join(f"{index}={item}\n" for index, item in enumerate(items, 1))


ODD = ["  two  words\t", "$(exit 3) `x` ${HOME} * ; 'a' \"b\" \\n", "-n", "a=b,c%20d item=x", "#", "{{ x }}"]
FOREIGN = ["Köln", "Ko\u0308ln", "日本語 🙂", "a\u2028b\u0085c"]
LISTS = {
    "blank lines": (b"\na\n\n \t\nb", ["a", "b"]),
    "CRLF and BOM": (b"\xef\xbb\xbfa\r\n\r\nb\r\n", ["a", "b"]),
    "repeated items, as many as max": (b"a\n" * 6 + b"\n", ["a"] * 6),
    "shell characters": ("\n".join(ODD).encode(), ODD),
    "not ASCII": ("\n".join(FOREIGN).encode(), FOREIGN),
    "the longest item": (b"x" * 4096 + b"\r\n", ["x" * 4096]),
}


@pytest.mark.parametrize("case", LISTS)
def test_each_line_is_an_item(shared, case):
    """The list and the members are on different nodes."""
    data, items = LISTS[case]
    run = Run(shared.node, fan_out(f"echo noise >&2; {printing(data)}", 6, runner="there"), runner="here")
    assert run.output("merge") == merged(items)
    assert [run.get(f"each.{index}").get("item") for index in range(1, 7)] == items + [None] * (6 - len(items))


@pytest.mark.parametrize("source", [{"command": "printf '\\n \\n'"}, {"if": "false"}], ids=["empty", "skipped"])
def test_no_items_skip_the_members_and_their_merge(node, source):
    run = Run(node, fan_out("echo a", 2, source))
    node.cli("job", "wait", run.id)
    assert run.states().items() >= {"each.1": "skipped", "each.2": "unused", "merge": "skipped"}.items()


BAD_LISTS = {
    "failed": ("echo a; exit 3", "did not complete"),
    "too long": ("seq 4", "has 4 lines, but the array's max is 3; raise it"),
    "beyond every max": ("seq 1001", "max can be at most 1000"),
    "NUL": (printing(b"a\n\nb\0c\n"), "NUL in line 3"),
    "a long item": ("echo a; printf %04097d 0", "more than 4096 bytes in line 2"),
    "not UTF-8": (printing("a\nKöln\n".encode("latin-1")), "not UTF-8"),
    "masked": ('echo a; echo "$TOKEN"', "contains a secret"),
    "truncated": ("echo a; printf '%20000s\\n' ''; echo b", "truncated"),
}


@pytest.mark.parametrize("case", BAD_LISTS)
def test_a_bad_list_fails_every_member(node, case):
    command, reason = BAD_LISTS[case]
    node.call("secret.set", runner="default", name="token", value="swordfish")
    run = Run(node, fan_out(command, 3, {"secret_env": {"TOKEN": "token"}}, on_failure="run", allow_failure=True))
    assert {state for name, state in run.ended().items() if name != "list"} == {"failed"}
    for member in map(run.get, ["each.1", "each.2", "each.3"]):
        assert member["attempt"] == 0 and reason in member["result"]["error"], member


def test_the_largest_array_has_room_for_a_clean_up(shared):
    steps = fan_out("seq 2", 1000, runner="there") | {"last": {"always": True, "command": "echo $HERO_RUN_STATUS"}}
    file = {"name": "largest", "templates": {"largest": {"runner": "here", "sequential": True, "steps": steps}}}
    (shared.node.sandbox.path / "largest").write_text(json.dumps(file))
    shared.node.cli("apply", "-f", "largest")
    assert shared.node.cli("run", "--template", "largest", "--id", "largest").stdout.endswith("1=1\n2=2\ncompleted\n")
    assert shared.call("job.result", job_id="largest.merge") == {"success": merged([1, 2])}
    assert [len(shared.node.jobs(context_id="largest", unused=unused)) for unused in (False, True)] == [5, 1003]


def test_two_runs_share_two_slots(node, gates):
    """Both lists hold a slot before either ends."""
    runs = [Run(node, fan_out(gates.job("$HERO_JOB_ID", "")["payload"] + " >/dev/null; seq 3")) for _ in range(2)]
    for run in runs:
        gates.wait_for_start(f"{run.id}.list")
    gates.open(*(f"{run.id}.list" for run in runs))
    assert [run.output("merge") for run in runs] == [merged([1, 2, 3])] * 2


def test_a_retry_keeps_the_items_and_only_a_resume_changes_them(shared, sandbox):
    items, fixed = sandbox.path / "items", sandbox.path / "fixed"
    items.write_text("a\nb\n")
    retried = {"retries": 1, "backoff": "1ms", "runner": "there"}
    steps = fan_out(f"cat {items}", **retried)
    steps["each"]["command"] = f"{ECHO}; test $HERO_INDEX = 1 || test -e {fixed}"
    run = Run(shared.node, steps, runner="here")
    assert run.ended()["each.2"] == "failed"
    items.write_text("x\ny\nz\n")
    fixed.touch()

    done = shared.node.cli("job", "retry", f"{run.id}.list", check=False)
    assert done.returncode != 0 and "--resume --from list" in done.stderr
    assert "--resume --from list" in shared.other.respond("job.retry", {"job_id": f"{run.id}.list"})["error"]["message"]
    shared.node.cli("job", "retry", run.id)
    assert run.output("merge") == merged("ab")
    assert [run.get(name)["attempt"] for name in ("list", "each.1", "each.2")] == [1, 1, 3]
    run.resume("--from", "list")
    assert run.output("merge") == merged("xyz")


def test_a_skipped_source_provides_nothing_of_an_earlier_attempt(shared, sandbox):
    """A completed run is retried as a whole, and its list has become shorter."""
    items = sandbox.path / "items"
    items.write_text("a\nb\n")
    steps = {
        "list": {"payload": f"cat {items}"},
        "each": {"array": {"from": "list", "max": 3}, "payload": "echo $HERO_ITEM | tee out", "artifacts": ["out"]},
        "maybe": {"if": f"grep -q b {items}", "payload": "echo maybe | tee out", "artifacts": ["out"]},
        "merge": {"input_from": ["each", "maybe"], "payload": "echo */ $(cat */artifacts/out)", "runner": "here"},
    }
    shared.call("template.set", name="shrinking", runner="there", steps=steps)
    shared.call("template.run", name="shrinking", id="shrinking")
    assert "success" in shared.end("shrinking")
    assert shared.end("shrinking.merge") == {"success": "each.1/ each.2/ maybe/ a b maybe\n"}
    items.write_text("x\n")
    shared.node.cli("job", "retry", "shrinking", "--yes")
    assert "success" in shared.end("shrinking")
    assert shared.end("shrinking.merge") == {"success": "each.1/ x\n"}
    assert shared.get("shrinking.each.2")["unused"] and "item" not in shared.get("shrinking.each.2")


def test_a_key_cannot_read_another_runner_s_list_or_condition(shared):
    s = shared
    for job in {"id": "private", "payload": "echo hidden", "is_list": True}, {"id": "asked", "is_condition": True}:
        s.call("jobs.submit", jobs=[{"runner": "there", "payload": "true", **job}])
        assert "success" in s.end(job["id"])
    source = {"item_from": {"job": "private", "index": 1, "max": 1}}
    for number, (runners, fields) in enumerate(
        [(["here"], source), (["here"], {"if_job": "asked"}), (["here", "there"], source)]
    ):
        key = s.call("key.create", name=f"reader{number}", scopes=["user"], runners=runners)["key"]
        job = {"id": f"reader{number}", "runner": "here", "payload": ECHO.replace("$HERO_INDEX", "1"), **fields}
        assert s.node.respond("jobs.submit", {"jobs": [job]}, key)["result"] == [{"id": job["id"]}]
        result = s.end(job["id"])
        if "there" in runners:
            assert result == {"success": merged(["hidden"])}
        else:
            assert "no access" in result["error"] and "hidden" not in json.dumps(s.get(job["id"]))


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_the_members_outlive_their_owner(sandbox, store, gates, end):
    """One array has its items when the owner ends, and the other still waits for a step beside its list."""
    cluster = Cluster(sandbox, store, size=2)
    other, owner = cluster.nodes
    cluster.runner("here", other, concurrency=2)
    cluster.runner("there", owner, concurrency=1)
    settled(owner, "runner.pause", name="there")
    held = {"command": gates.job("held", "")["payload"]}
    early = Run(other, fan_out("seq 3", runner="there"), runner="here")
    late = Run(other, {"held": held} | fan_out("seq 4", runner="there", after=["held"]), runner="here")
    late.output("list")
    wait_for("the unused members", lambda: list(early.states().values()).count("unused") == 2)

    getattr(cluster, end)(owner)
    gates.open("held")
    # With PostgreSQL, the other node takes over.
    if "sqlite" in store:
        cluster.start(owner)
    settled(other, "runner.resume", name="there")
    for run, count in (early, 3), (late, 4):
        assert settled(other, "job.result", job_id=f"{run.id}.merge") == {"success": merged(range(1, count + 1))}
        assert run.get("list")["attempt"] == 1


def test_a_restart_while_a_member_runs_keeps_its_item(sandbox, store, gates):
    node = Node(sandbox, BINARY, "n1", CONFIG | {"store": store}).start()
    steps = fan_out("printf '%s\\n' a b c")
    steps["each"]["command"] = gates.job("$HERO_ITEM", "")["payload"]
    run = Run(node, steps)
    wait_for("two members", lambda: len(gates.starts()) == 2)
    node.process.kill()
    node.process.wait()
    gates.open(*"abc")
    node.start()
    assert settled(node, "job.result", job_id=f"{run.id}.merge") == {"success": "a\nb\nc\n"}


def counts(node):
    """The number of completed jobs, wherever it is reported."""
    [runner] = json.loads(node.cli("runner", "status", "--json").stdout)
    return {
        "jobs.query": len(node.jobs()),
        "jobs.list": len(node.call("jobs.list")),
        "job list": len(json.loads(node.cli("job", "list", "--json").stdout)),
        "job count": json.loads(node.cli("job", "count", "--json").stdout)["counts"]["completed"],
        "runner status": runner["completed"],
    }


def wait_for_counts(node, number):
    wait_for(lambda: f"{number} jobs: {counts(node)}", lambda: set(counts(node).values()) == {number})


def test_unused_members_stay_out_of_sight(sandbox, store, receiver):
    receiver.is_up = True
    receiver.config["webhooks"][0]["events"] = ["job.completed"]
    node = Node(sandbox, BINARY, "n1", CONFIG | receiver.config | {"store": store, "retention": {"max_jobs": 9}})
    node.variables |= SHORTEST_DELAYS
    node.start()
    old = {"id": "old", "runner": "default", "payload": "true"}
    node.call("jobs.submit", jobs=[old])
    node.call("job.result", job_id="old")
    used = Run(node, fan_out("seq 2", 20))
    used.ended()
    empty = Run(node, fan_out("true", 20))
    empty.ended()
    visible = {job["id"] for job in node.jobs()}
    assert visible == {"old", f"{used.id}.each.2"} | {
        f"{run.id}.{name}" for run in (used, empty) for name in ("list", "each.1", "merge")
    }
    assert node.call("jobs.query")["omits_unused"]
    wait_for_counts(node, 8)
    wait_for("the webhooks", lambda: receiver.accepted.keys() >= visible)
    assert receiver.accepted.keys() == visible
    marked = {job for job, (_, message) in receiver.accepted.items() if message["data"].get("skipped")}
    assert marked == {f"{empty.id}.each.1", f"{empty.id}.merge"}
    node.stop()
    node.start()
    wait_for_counts(node, 8)

    # The tenth job that counts displaces the oldest one, and no other.
    node.call("jobs.submit", jobs=[old | {"id": "ninth"}, old | {"id": "tenth"}])
    wait_for("retention", lambda: "error" in node.respond("job.get", {"job_id": "old"}))
    wait_for_counts(node, 9)
    assert len(node.jobs(unused=True)) == 2 + 2 * 22

    node.cli("job", "delete", "--context", used.id, "--all")
    assert (used.states(), len(empty.states())) == ({}, 22)
    wait_for_counts(node, 5)


@pytest.mark.parametrize("source, target", [("sqlite", "postgres"), ("postgres", "sqlite")])
def test_an_import_keeps_items_decisions_and_unused_members(sandbox, new_store, source, target):
    first = Node(sandbox, BINARY, "n1", CONFIG | {"store": new_store(source)}).start()
    fixed = sandbox.path / "fixed"
    steps = fan_out(f"echo {shlex.quote(ODD[3])}; echo b") | {"off": {"if": "false"}}
    steps["each"]["command"] += f"; test $HERO_INDEX = 1 || test -e {fixed}"
    run = Run(first, steps)
    states = run.ended()
    first.cli("store", "export", "--output", "backup")
    first.stop()

    run.node = second = Node(sandbox, BINARY, "n2", CONFIG | {"store": new_store(target)})
    second.cli("store", "import", "backup")
    second.start()
    assert run.states() == states and list(states.values()).count("unused") == 3
    assert (len(second.jobs()), run.get("each.1")["item"]) == (6, ODD[3])
    fixed.touch()
    second.cli("job", "retry", run.id)
    assert run.output("merge") == merged([ODD[3], "b"])
