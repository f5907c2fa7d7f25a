"""What needs attention: `cluster.attention`, `status` and `schedule show`."""

import itertools
import json
import re
import shlex
import time

import pytest
from database import outage
from harness import Cluster, exchange, members, paused, settled, submit
from live_nodes import KEY, job, wait_for

from hero_supervisor import Client

RARELY = "0 0 29 2 *"


@pytest.fixture
def node(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 1)
    cluster.runner("default", cluster.nodes[0], workers="cluster")
    return cluster.nodes[0]


def attention(node, key=KEY, **params):
    return node.respond("cluster.attention", params, key)["result"]


def texts(node, key=KEY, **params):
    return [item["text"] for item in attention(node, key, **params)["items"]]


def expect(node, *expected, key=KEY):
    wait_for(lambda: f"{expected}, not {texts(node, key)}", lambda: texts(node, key) == list(expected))


def new_key(node, name, scope="read", **fields):
    return node.call("key.create", name=name, scopes=[scope], **fields)["key"]


def trigger(node, name, payload, runner="default", **fields):
    node.call("schedule.create", name=name, cron=RARELY, job={"runner": runner, "payload": payload, **fields})
    run = node.call("schedule.trigger", name=name)
    node.respond("job.result", {"job_id": run})
    return run


def follow(node, output):
    """Runs the commands to which `status` points, and returns what they print."""
    commands = re.findall(r"^  see: hero-supervisor (.*)", output, re.M)
    runs = [node.cli(*shlex.split(command), check=False) for command in commands]
    for done in runs:
        # While a member is down, a command prints what there is and then fails.
        assert done.returncode == 0 or (done.returncode == 1 and "--allow-partial" in done.stderr), done
    return [done.stdout for done in runs]


def submit_unplaceable(node, prefix, *flags):
    """Runs `job submit`, and returns the id that it passed and the finished process.

    The command omits its warning if the lookup takes over five seconds, so a slow one without it is repeated.
    """
    numbers = itertools.count()

    def attempt():
        name, begun = f"{prefix}{next(numbers)}", time.monotonic()
        done = node.cli("job", "submit", f"--id={name}", *flags, "true")
        if done.stderr.startswith("warning: job") or time.monotonic() - begun < 5:
            return name, done
        node.call("jobs.stop", ids=done.stdout.splitlines())

    return wait_for("a timely lookup", attempt)


def test_status_lists_a_failed_run_until_it_is_repaired(node, tmp_path):
    done = node.cli("status")
    assert (done.stdout, done.stderr) == ("Nothing needs attention.\n", "")
    run = trigger(node, "backup", f"echo no tape; test -e {tmp_path}/tape")

    done = node.cli("status", check=False)
    assert (done.returncode, done.stderr) == (1, "")
    assert done.stdout.startswith("warning: The last run of backup failed (")
    shown, logs = follow(node, done.stdout)
    assert "exit status 1" in shown and logs == "no tape\n"
    done = node.cli("status", "--json", check=False)
    assert (done.returncode, json.loads(done.stdout)) == (1, attention(node))
    with Client(node.address, KEY) as client:
        assert [item["see"] for item in client.cluster_attention()["items"]] == [{"type": "job", "name": run}]
        assert client.cluster_attention(schedule="other")["items"] == []
    node.cli("cluster", "status")

    node.call("schedule.pause", name="backup")
    assert texts(node) == []
    node.call("schedule.resume", name="backup")
    assert texts(node) == ["The last run of backup failed"]
    (tmp_path / "tape").touch()
    node.call("job.retry", job_id=run)
    node.call("job.result", job_id=run)
    node.cli("status")


def test_status_refuses_a_name_and_keeps_the_usual_exit_codes(node, tmp_path):
    done = node.cli("status", "my web", check=False)
    assert (done.returncode, done.stdout) == (2, "")
    assert "hero-supervisor service show 'my web'\n  hero-supervisor schedule show 'my web'" in done.stderr
    assert node.cli("status", "--endpoint", f"unix:{tmp_path}/none", check=False).returncode == 3
    file = tmp_path / "key"
    file.touch(0o600)
    file.write_text(new_key(node, "worker", "worker"))
    assert node.cli("status", "--secret-file", file, check=False).returncode == 4
    file.write_text(new_key(node, "limited", runners=["default"]))
    assert node.cli("status", "--secret-file", file).stdout == "Nothing that this key can see needs attention.\n"


def test_a_key_sees_only_what_other_methods_show_it(node):
    for name in "mine", "theirs":
        node.call("register_runner", name=name, queue=name)
        trigger(node, name, "false", runner=name)
        node.call("runner.pause", name=name)
        submit(node, job(f"{name}-waits", name))
    node.call("register_runner", name="gone", queue="gone")
    node.call("schedule.create", name="orphan", cron=RARELY, job={"runner": "gone", "payload": "true"})
    node.call("remove_runner", actor_id="gone")

    wait_for("the problem", lambda: "Schedule orphan is failing" in texts(node))
    first, second, *runs = texts(node)
    assert (first, second) == ("Schedule orphan is failing", "2 paused runners with queued jobs")
    assert sorted(runs) == ["The last run of mine failed", "The last run of theirs failed"]
    assert texts(node, schedule="orphan") == [first]
    assert len(follow(node, node.cli("status", check=False).stdout)) == 6
    assert not attention(node, new_key(node, "reader"))["restricted"]

    limited = new_key(node, "limited", runners=["mine"])
    assert texts(node, limited) == ["1 paused runner with queued jobs", "The last run of mine failed"]
    assert "theirs" not in str(attention(node, limited))
    assert texts(node, limited, schedule="theirs") == texts(node, limited, schedule="orphan") == []
    registrar = new_key(node, "registrar", "register")
    assert texts(node, registrar) == [second]
    assert attention(node, registrar)["restricted"]


def test_the_list_is_bounded(node):
    node.call("register_runner", name="gone", queue="gone")
    work = {"runner": "gone", "payload": "true"}
    node.call("config.apply", name="all", schedules=[dict(name=f"s{n}", cron=RARELY, job=work) for n in range(260)])
    node.call("remove_runner", actor_id="gone")
    wait_for("all problems", lambda: attention(node)["omitted"] == 60)
    assert len(texts(node)) == 200
    assert node.cli("status", check=False).stdout.endswith("\nand 60 more\n")
    assert texts(node, schedule="s259") == ["Schedule s259 is failing"]


def test_a_job_that_no_node_can_run_is_named(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 2)
    n1, n2 = cluster.nodes
    for name in "default", "other":
        settled(n2, "register_runner", name=name, queue="shared")
        settled(n2, "runner.update", name=name, workers="cluster")
    cluster.move("default", n2)
    own, other = (new_key(n1, name, runners=[name]) for name in ("default", "other"))

    assert n1.cli("job", "submit", "--resource", "cpus=0.1", "true").stderr == ""
    awkward = '-big" cannot run: it'
    for prefix, flags, reason in (
        (awkward, ["--resource", "gpus=99"], "needs gpus=99"),
        ("far", ["--require", "node=n9"], "requires node=n9"),
    ):
        name, done = submit_unplaceable(n1, prefix, *flags)
        assert done.stdout == f"{name}\n"
        assert done.stderr.startswith(f"warning: job {name} cannot start yet: a job {reason}")
        expect(n1, f"Job {name} cannot run")
        expect(n1, f"Job {name} cannot run", key=own)
        [item] = attention(n1)["items"]
        assert (item["kind"], item["subject"], item["severity"]) == ("queue_unserved", "default", "warning")
        assert item["detail"].startswith(f"it {reason}")
        [shown] = follow(n1, n1.cli("status", check=False).stdout)
        assert reason in shown
        # Alerts carry the same cause.
        causes = [problem["cause"] for problem in n1.call("cluster.problems")["problems"]]
        assert any(cause.startswith(f'job "{name}" cannot run: it {reason}') for cause in causes)
        expect(n1, "A job in the queue of other cannot run", key=other)
        for method in "cluster.attention", "cluster.problems":
            assert json.dumps(name)[1:-1] not in json.dumps(n1.respond(method, {}, other))
        assert n1.cli("job", "run", "echo unhindered").stdout == "unhindered\n"
        n1.call("job.stop", job_id=name)
        expect(n1)

    _, done = submit_unplaceable(n1, "many", "--array", "1-50", "--resource", "gpus=99")
    assert re.findall(r"warning: job (\S+)", done.stderr) == [done.stdout.split()[0]]
    expect(n1, f"Job {done.stdout.split()[0]} cannot run")


def test_members_that_are_silent_drained_stopped_or_down(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    with paused(n2.process):
        result, header = exchange(n1, "cluster.attention")
    assert (result["unreachable"], header) == (["n2"], "n2")
    assert "n2 is not responding" in [item["text"] for item in result["items"]]

    settled(n1, "node.drain", node="n2")
    expect(n1, "n2 is drained", "1 runner moved to n1")
    expect(n1, key=new_key(n1, "limited", runners=["r"]))
    settled(n1, "node.drain", node="n2", undo=True)
    expect(n1)
    n2.stop()
    wait_for("n2 to leave", lambda: members(n1)["n2"] == "left")
    expect(n1, "n2 is stopped", "1 runner moved to n1")

    cluster.start(n2)
    cluster.runner("pinned", n2, require=["node=n2"])
    cluster.kill(n2)
    wait_for("the failure", lambda: texts(n1)[:1] == ["n2 is down"])
    assert [item["kind"] for item in attention(n1)["items"]].count("node_down") == 1
    assert "failed" in follow(n1, n1.cli("status", check=False).stdout)[0]


@pytest.mark.parametrize("verb", ["show", "status"])
def test_schedule_show_is_a_table(node, verb):
    def shown(name):
        done = node.cli("schedule", verb, name)
        assert done.stderr == ""
        return re.sub(" +", " ", done.stdout)

    run = trigger(node, "nightly", "exit 3\n\x1b[2J", env_vars={"TOKEN": "hush"}, priority=5, timeout=60)
    text = shown("nightly")
    for row in "state active", f"cron {RARELY}", "payload exit 3 (and 1 more line)", "timeout 60 s", "priority 5":
        assert f"\n{row}\n" in text
    assert "\nenv vars TOKEN\n" in text and "hush" not in text
    assert re.search(rf"\nnext \d+-02-29T.*\nSCHEDULED FOR OUTCOME TOOK JOB\n\S+ failed \S+ {run}\n$", text, re.S)
    whole = node.call("schedule.get", name="nightly", runs=20)
    assert json.loads(node.cli("schedule", verb, "nightly", "--json").stdout) == whole

    for _ in range(2):
        node.respond("job.result", {"job_id": node.call("schedule.trigger", name="nightly")})
    wait_for("the problem", lambda: "critical: The runs of nightly keep failing" in shown("nightly"))
    assert texts(node) == ["The runs of nightly keep failing"]

    template = dict(name="report", runner="default", params={"WHO": {}}, job={"payload": "true"})
    schedule = dict(name="hourly", every_seconds=3600, template="report", params={"WHO": "me"})
    node.call("config.apply", name="shop", templates=[template], schedules=[schedule])
    node.call("schedule.pause", name="hourly")
    text = shown("hourly")
    assert text.endswith("\nno runs yet\n")
    for row in "state paused", "every 3600 s", "template report", "parameter WHO=me", "applied from shop":
        assert f"\n{row}\n" in text
    assert node.cli("schedule", verb, "missing", check=False).returncode == 4


def test_status_responds_while_the_database_is_down(sandbox, new_store):
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 1)
    [node] = cluster.nodes
    cluster.runner("default", node)
    trigger(node, "backup", "false")
    node.call("runner.pause", name="default")
    assert texts(node) == ["The last run of backup failed"]
    with outage(store):
        wait_for("the problem", lambda: "The database is unavailable to n1" in texts(node))
        done = node.cli("status", check=False)
        assert done.returncode == 1 and "critical: The database is unavailable" in done.stdout
