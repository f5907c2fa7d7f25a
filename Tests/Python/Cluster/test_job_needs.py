"""Jobs with their own resources, labels and directory, and `--each-node`."""

import itertools
import json
import re
import time

import pytest
from harness import SHORT_DELAYS, Cluster, settled, submit
from live_nodes import BINARY, KEY, STORES, Node, Sandbox, job, wait_for

from hero_supervisor import Client, Job

GPUS = 'echo "[${CUDA_VISIBLE_DEVICES-unset}]"'
on_both_stores = pytest.mark.parametrize("shared", STORES, indirect=True)
on_sqlite = pytest.mark.parametrize("shared", ["sqlite"], indirect=True)


@pytest.fixture(scope="module")
def shared(request, new_store):
    with Sandbox() as sandbox:
        config = {"jobs": {"resources": {"cpus": 4, "memory": "4GiB", "gpus": 2}}}
        variables = SHORT_DELAYS | {"CUDA_VISIBLE_DEVICES": "4,5"}
        cluster = Cluster(sandbox, new_store(request.param), 0, config, variables)
        second = {"cluster": {"labels": ["fast"]}, "jobs": {"hide_unrequested_gpus": False}}
        cluster.start(cluster.add(), cluster.add(config=second))
        yield cluster


@pytest.fixture
def node(shared):
    node = shared.nodes[0]
    shared.runner("default", node, workers="cluster")
    yield node
    settled(node, "remove_runner", actor_id="default")
    wait_for("idle nodes", lambda: not any(row["used"] for row in node.call("cluster.slots")))


def output(node, job_id):
    return settled(node, "job.result", job_id=job_id)["success"].strip()


def wait_for_reason(node, job_id, text):
    def reason():
        return settled(node, "job.get", job_id=job_id).get("waiting") or ""

    wait_for(lambda: f"{text!r} in {reason()!r}", lambda: text in reason())


@on_both_stores
@pytest.mark.parametrize("site", ["n1", "n2"])
def test_all_sizes_have_one_order(node, gates, site):
    settled(node, "runner.pause", name="default")
    # No two of them fit together, and the first fits nowhere.
    for number, (cpus, priority) in enumerate([(5, 100), (4, -50), (3, 0), (4, 0), (2.5, 100), (3, 0)]):
        fields = {"resources": {"cpus": cpus}, "require": [f"node={site}"], "priority": priority}
        submit(node, gates.job(f"{site}-{number}", "default", held=False, **fields))
    settled(node, "runner.resume", name="default")
    output(node, f"{site}-1")
    assert gates.starts() == [f"{site}-{number}" for number in (4, 2, 3, 5, 1)]
    cause = "a job needs cpus=5, which no available node has (at most cpus=4)"
    wait_for_reason(node, f"{site}-0", cause)


@on_sqlite
@pytest.mark.parametrize("site", ["n1", "n2"])
def test_only_higher_priorities_pass_a_reservation(node, gates, site):
    def add(name, gpus, held=False, **fields):
        fields |= {"resources": {"gpus": gpus}, "require": [f"node={site}"]}
        submit(node, gates.job(f"{site}-{name}", "default", held, **fields))
        return f"{site}-{name}"

    def small_job_waits():
        small = add(f"small-{next(numbers)}", 1)
        time.sleep(0.5)
        output(node, add(f"urgent-{next(numbers)}", 1, priority=1))
        return small not in gates.starts() and small

    numbers = itertools.count()
    gates.wait_for_start(add("long", 1, held=True))
    large = add("large", 2)
    wait_for_reason(node, large, f"node {site} is reserved for this job")
    small = wait_for("the reservation to hold back a job", small_job_waits)
    settled(node, "job.stop", job_id=large)
    assert output(node, small) == small


@on_sqlite
@pytest.mark.parametrize("obstacle", ["concurrency", "limit key", "gpu job", "long job"])
def test_a_large_job_starts_before_the_small_ones_run_out(node, gates, obstacle):
    def named(name):
        return f"{obstacle.split()[0]}-{name}"

    common, large = {}, {"resources": {"cpus": 4}, "priority": 50}
    if obstacle == "concurrency":
        settled(node, "runner.update", name="default", concurrency=3)
        large["require"] = ["node=n2"]
    elif obstacle == "limit key":
        common["limit"] = {"key": "k", "concurrency": 3}
        large["require"] = ["node=n2"]
    else:
        size = {"gpus": 2} if obstacle == "gpu job" else {"cpus": 1}
        fields = {"resources": size, "require": ["node=n1"], "priority": 100}
        submit(node, gates.job(named("long"), "default", **fields))
        gates.wait_for_start(named("long"))
        if obstacle == "gpu job":
            submit(node, job(named("next"), "default", **fields))
    small = [job(named(n), "default", f"sleep 1.{n * 37 % 100:02}", **common) for n in range(500)]
    submit(node, *small)
    output(node, named(3))
    submit(node, gates.job(named("large"), "default", **large, **common))
    gates.wait_for_start(named("large"))
    assert settled(node, "job.get", job_id=small[-1]["id"])["status"] == "queued"


@on_sqlite
def test_a_wait_names_what_holds_the_resources(shared, node, gates):
    def starving():
        return [row["cause"] for row in node.call("cluster.problems")["problems"] if row["kind"] == "job_starving"]

    on_peer = {"require": ["node=n2"]}
    shared.runner("other", node, workers="cluster")
    submit(node, gates.job("holder", "other", resources={"cpus": 1}, **on_peer))
    gates.wait_for_start("holder")
    submit(node, job("whole", "default", resources={"cpus": 4}, **on_peer))
    wait_for_reason(node, "whole", "node n2 is reserved for this job; node n2 lacks cpus=1, held by job holder")
    key = node.call("key.create", name="restricted", scopes=["user"], runners=["default"])["key"]
    with Client(node.address, key) as client:
        wait_for("the reason", lambda: client.get("whole").waiting.endswith("held by another job or service"))

    submit(node, job("passed", "other", **on_peer), job("behind", "default", **on_peer))
    wait_for_reason(node, "passed", "node n2 keeps cpus=4 for a waiting job of runner default")
    wait_for("the problem", lambda: re.match("job whole .* held by job holder", "".join(starving())))
    gates.open("holder")
    output(node, "passed")
    wait_for("the problem to end", lambda: not starving())
    settled(node, "remove_runner", actor_id="other")


@on_sqlite
def test_a_job_sees_only_its_gpus(node):
    def seen(*flags):
        return node.cli("job", "run", *flags, GPUS).stdout

    assert seen("--resource", "gpus=2") == "[4,5]\n"
    assert seen("--resource", "cpus=1", "--require", "!fast") == "[]\n"
    assert seen("--resource", "cpus=1", "--require", "fast") == "[unset]\n"


@on_sqlite
def test_a_job_stays_within_its_runner(node):
    settled(node, "runner.update", name="default", workers="local", resources={"cpus": 2})
    command = ["job", "run", "--resource", "cpus=1", "--resource", "memory=1G", "echo $HERO_CPUS $HERO_MEMORY"]
    remedy = node.cli(*command, check=False).stderr.split("`")[1]
    assert remedy == "hero-supervisor runner set default --workers cluster --max-resource memory=1GiB"
    node.cli(*remedy.split()[1:], "--require", "fast")
    assert node.cli(*command).stdout == f"2 {1 << 30}\n"

    settled(node, "runner.pause", name="default")
    submit(node, job("outside", "default", require=["node=n1"]), job("over", "default", resources={"memory": "1G"}))
    node.cli("runner", "set", "default", "--max-resource", "memory=512MiB")
    settled(node, "runner.resume", name="default")
    assert node.cli("job", "run", "echo $HERO_NODE").stdout == "n2\n"
    wait_for_reason(node, "over", "must be at most memory=512.0 MiB")
    node.cli("runner", "set", "default", "--max-resource", "memory=2G")
    assert output(node, "over") == ""
    wait_for("the problem", lambda: '"outside" cannot run: it requires node=n1' in str(node.call("cluster.problems")))

    for bad in {"resources": {"cpu": 1}}, {"require": "a"}, {"directory": "a"}, {"directory": "/\0"}:
        error = node.respond("jobs.create", {"job": job("bad", "default", **bad)})["error"]
        assert error["code"] == -32602 and next(iter(bad)) in error["message"]


@on_sqlite
def test_directory(node):
    home = node.sandbox.path / "a priority=9 %20"
    home.mkdir()
    (node.sandbox.path / "in").write_text("text")
    script = 'pwd; cp "$HERO_WORKSPACE/in" "$HERO_WORKSPACE/out"'
    command = ["job", "run", "--directory", str(home), "--input", "in", "--artifact", "out", script]
    assert node.cli(*command, "--require", "fast").stdout == f"{home}\n"
    assert (node.sandbox.path / "out").read_text() == "text"
    for flags in [], ["--require", "fast"]:
        failed = node.cli("job", "run", "--directory", f"{home}/missing", *flags, "true", check=False)
        assert f"cannot enter the directory {home}/missing" in failed.stderr

    settled(node, "runner.update", name="default", workers="remote")
    submit(node, job("remote", "default", "pwd", directory=str(home)))
    assert settled(node, "work.fetch", runner="default", worker="old", features=["args", "files", "secrets"]) == []
    node.call("service.create", name="w", runner="default", worker=True, payload=f"{BINARY} worker --runner default")
    assert output(node, "remote") == str(home)


@on_sqlite
def test_definitions_and_the_client_take_the_fields(node):
    fields = {"resources": {"cpus": 3}, "require": ["fast"], "directory": "/usr"}
    fields |= {"payload": "echo $HERO_CPUS $HERO_NODE $PWD", "runner": "default"}
    file = {
        "name": "needs",
        "schedules": [{"name": "yearly", "cron": "@yearly", "job": fields}],
        "templates": [{"name": "sized", "steps": {"a": fields}}],
    }
    (node.sandbox.path / "hero.yaml").write_text(json.dumps(file))
    (node.sandbox.path / "steps.yaml").write_text(json.dumps({"steps": {"a": fields}}))
    node.cli("apply", "-f", "hero.yaml")
    for source in ["--template", "sized"], ["--pipeline", "steps.yaml"]:
        assert node.cli("job", "run", *source).stdout == "3 n2 /usr\n"
    assert output(node, node.cli("schedule", "trigger", "yearly").stdout.strip()) == "3 n2 /usr"
    with Client(node.address, KEY) as client:
        client.run(Job(id="python", **fields))
        assert client.get("python").resources == {"cpus": 3}
    assert output(node, "python") == "3 n2 /usr"


@on_sqlite
def test_each_node(shared, node):
    def run(*words):
        return node.cli("job", "run", "--each-node", *words, check=False)

    wait_for("both nodes", lambda: run("echo $HERO_NODE; printf x").stdout == "n1: n1\nn1: x\nn2: n2\nn2: x\n")
    done = run("--require", "!fast", "--json", "exit 3")
    assert done.returncode == 1 and json.loads(done.stdout)["node"] == "n1" and "skipping node n2" in done.stderr
    done = run("--resource", "gpus=3", "true")
    assert done.returncode == 1 and "n1: it has less than gpus=3" in done.stderr
    shared.stop(shared.nodes[1])
    wait_for("the notice", lambda: "node n2 got no job: it is down" in run("true").stderr)
    for flags, status in ([], 1), (["--allow-partial"], 0), (["--require", "!fast"], 0):
        done = run(*flags, "echo ran")
        assert (done.returncode, done.stdout) == (status, "n1: ran\n"), flags
    assert run("--detach", "true").returncode == 1
    shared.start(shared.nodes[1])


def test_a_lone_node_finds_a_small_job_behind_a_page_of_large_ones(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r", "workers": "cluster"}]})
    node.start()
    node.call("runner.pause", name="r")
    submit(node, *[job(f"large-{number}", "r", resources={"gpus": 1 + number % 3}) for number in range(1000)])
    submit(node, job("small", "r", "pwd", resources={"cpus": 0.5}, directory="/usr"))
    node.stop()
    node.start()
    node.call("runner.resume", name="r")
    assert output(node, "small") == "/usr"


@on_sqlite
@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_top_level_defaults_reach_the_steps(node, kind):
    show = 'echo "$HERO_NODE $PWD $timeout $B"'
    own = {"require": ["node=n1"], "directory": "/etc", "env_vars": {"B": "own"}}
    file = {"require": "node=n2", "directory": "/usr", "env": {"timeout": "5m", "B": "top"}}
    file["steps"] = {"a": {"payload": show}, "b": {"payload": show, **own}}
    path = node.sandbox.path / kind
    path.write_text(json.dumps(file if kind == "pipeline" else {"name": "t", "templates": [{"name": kind, **file}]}))
    if kind == "template":
        node.cli("apply", "-f", kind)
    assert node.cli("job", "run", f"--{kind}", kind).stdout == "n2 /usr 5m top\nn1 /etc 5m own\n"
    if kind == "template":
        node.cli("template", "delete", kind)
    else:
        flags = ["--require", "node=n1", "--directory", "/", "--env", "B=flag"]
        assert node.cli("job", "run", "--pipeline", kind, *flags).stdout == "n1 / 5m flag\nn1 /etc 5m own\n"


@on_sqlite
def test_a_step_that_fails_away_from_its_dependency_gets_a_hint(node):
    steps = {
        "a": {"payload": "true"},
        "beside": {"payload": "false", "after": ["a"]},
        "reader": {"payload": "false", "input_from": ["a"], "require": ["node=n2"]},
        "away": {"payload": "false", "after": ["a"], "require": ["node=n2"]},
    }
    (node.sandbox.path / "split").write_text(json.dumps({"require": ["node=n1"], "sequential": False, "steps": steps}))
    done = node.cli("job", "run", "--pipeline", "split", "--id", "split", check=False)
    for text in done.stderr, node.cli("job", "show", "split.away").stderr:
        assert all(part in text for part in ("split.away ran on n2, but split.a on n1", "input_from", "[node=n1]"))
    assert [node.cli("job", "show", f"split.{step}").stderr for step in ("beside", "reader")] == ["", ""]
    single = node.cli("job", "run", "--after", "split.a", "--require", "node=n2", "false", check=False)
    assert "--require node=n1" in single.stderr
