"""A worker service is ready when it works, and its end costs its jobs as little as possible."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from code_project import Project
from harness import WITH_CLIENT, Cluster, Gates, problems, settled, submit
from live_nodes import BINARY, STORES, Sandbox, job, wait_for
from service_probes import wait_for_state

APP = """
import asyncio, os, pathlib, time
from hero_supervisor import App

app = App("r")

@app.on_process_start
def connect():
    if os.environ.get("BROKEN"):
        time.sleep(2)
        raise OSError("no route to the database")

@app.task
def hold():
    try:
        with open("starts", "a") as log:
            print("start", file=log)
        time.sleep(600)
    finally:
        pathlib.Path("cleaned").touch()

@app.task
async def linger():
    try:
        with open("starts", "a") as log:
            print("start", file=log)
        await asyncio.sleep(600)
    finally:
        pathlib.Path("cleaned").touch()
        await asyncio.sleep(600)
"""
PYTHON = "/usr/bin/python3 -m hero_supervisor worker shop:app -c 1"
CLI = f"{BINARY} worker --runner r"
# It fetches one job, and neither reports it nor reacts to the stop signal.
DEAF = """trap '' TERM
exec /usr/bin/python3 -c '
import time, hero_supervisor
client = hero_supervisor.Client()
while not client.call("work.fetch", {"runner": "r", "worker": "deaf", "wait_seconds": 1}): pass
time.sleep(600)'"""


@pytest.fixture(scope="module", params=STORES)
def shared(request, new_store):
    with Sandbox() as sandbox:
        config = {"jobs": {"drain_seconds": 1, "kill_grace_seconds": 3}}
        cluster = Cluster(sandbox, new_store(request.param), 2, config)
        cluster.gates = Gates(sandbox)
        yield cluster


@pytest.fixture
def node(shared):
    """The owner of `r`, whose leases outlast every wait. Workers are pinned to its peer."""
    node = shared.nodes[0]
    shared.runner("r", node, workers="remote", lease_seconds=3600, max_attempts=2)
    yield node
    shared.start(*set(shared.nodes) - set(shared.running))
    for service in node.call("service.list"):
        node.call("service.delete", name=service["name"])
    settled(node, "stop_runner", actor_id="r", force=True)
    settled(node, "remove_runner", actor_id="r")


def create(node, payload, /, **fields):
    node.call("service.create", name="w", runner="r", worker=True, payload=payload, env_vars=WITH_CLIENT, **fields)
    wait_for_state(node, "w")
    wait_for("a fetch", lambda: node.call("worker.list", runner="r")["workers"])


def wait_for_job(node, job_id, status, attempt=None):
    def reached():
        found = node.call("job.get", job_id=job_id)
        return found["status"] == status and attempt in (None, found["attempt"]) and found

    return wait_for(lambda: f"{status}: {node.call('job.get', job_id=job_id)}", reached)


@pytest.fixture
def app(tmp_path):
    (tmp_path / "shop.py").write_text(APP)
    return tmp_path


@pytest.mark.parametrize("shared", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("workers", "env", "error"),
    [("both", {"BROKEN": "1"}, "no route to the database"), ("cluster", {}, "remote workers are not enabled")],
    ids=["crash", "refusal"],
)
def test_a_first_deployment_fails_with_its_worker(node, workers, env, error):
    project = Project(node, f"first-{workers}")
    project.write({"shop.py": APP.replace('App("r")', f'App("{project.name}")')})

    def define(workers, env):
        service = project.service(f"sleep 1.5; {PYTHON}", worker=True, env=WITH_CLIENT | env)
        return project.define(rest={"services": {"w": service}}, workers=workers)

    assert error in define(workers, env).refusal()
    define("both", {}).apply()
    assert node.call("worker.list", runner=project.name)["workers"]


@pytest.mark.parametrize("shared", ["sqlite"], indirect=True)
def test_a_restart_in_place_does_not_end_the_wait_for_a_first_fetch(node, gates):
    project = Project(node, "first-restarted")
    command = f"{gates.job('copy', project.name)['payload']}; sleep 3; echo no route to the database; exit 1"
    project.define(rest={"services": {"w": project.service(command, worker=True, node="n2")}}, workers="both")
    with ThreadPoolExecutor() as pool:
        refusal = pool.submit(project.refusal)
        gates.wait_for_start("copy")
        node.cli("cluster", "restart", "n2")
        gates.open("copy")
        assert "no route to the database" in refusal.result()


def test_an_update_halts_at_a_worker_that_fails_before_it_fetches(node, app):
    create(node, PYTHON, count=2, node="n2", directory=str(app), check={"command": "test ! -e new", "interval": 0.2})
    wait_for("both workers", lambda: len(node.call("worker.list", runner="r")["workers"]) == 2)
    old = node.call("service.get", name="w")["copies"][1]["pid"]
    done = node.cli("service", "update", "w", "--env", "BROKEN=1", check=False)
    assert done.returncode == 1 and "no route to the database" in done.stderr and "to ask for jobs" in done.stderr

    # The old copy's check now fails, as one that imports the new files would.
    (app / "new").touch()

    def failed_checks():
        lines = node.call("service.logs", name="w", replica=1)["lines"]
        return sum("the check failed" in line["text"] for line in lines)

    wait_for("more failures than a restart takes", lambda: failed_checks() > 5)
    assert node.call("service.get", name="w")["copies"][1]["pid"] == old


@pytest.mark.parametrize("shared", ["sqlite"], indirect=True)
@pytest.mark.parametrize("restart", ["full", "in-place"])
def test_an_update_halts_at_a_broken_worker_although_a_restart_has_hidden_the_old_fetches(shared, node, restart):
    fetch = """import hero_supervisor; hero_supervisor.Client().call("work.fetch", {"runner": "r", "worker": "w"})"""
    mark = shared.gates.path / f"fetched-before-{restart}"
    create(node, f"mkdir {mark} && /usr/bin/python3 -c '{fetch}'; exec sleep 600", node="n2")
    if restart == "full":
        shared.stop(shared.nodes[1])
        shared.start(shared.nodes[1])
        wait_for_state(node, "w")
    else:
        node.cli("cluster", "restart", "n2")
    done = node.cli("service", "update", "w", "sleep 4; echo no route to the database; exit 1", check=False)
    assert done.returncode == 1 and "no route to the database" in done.stderr


@pytest.mark.parametrize(
    ("task", "payload"),
    [("hold", f"cd .; {PYTHON}; exit"), ("linger", f"{PYTHON} --async-concurrency 4")],
    ids=["below-a-shell", "slow-async-cleanup"],
)
def test_a_deployment_interrupts_a_python_task_without_using_an_attempt(node, app, task, payload):
    create(node, payload, node="n2", directory=str(app), stop_grace=0.5)
    submit(node, job(task, "r", f'{{"task": "shop.{task}"}}', executor="task"))
    starts = app / "starts"
    for count in 1, 2, 3:
        wait_for(f"start {count}", lambda count=count: starts.exists() and len(starts.read_text().split()) == count)
        if count < 3:
            node.cli("service", "restart", "w")
    wait_for_job(node, task, "running", 1)
    assert (app / "cleaned").exists()


@pytest.mark.parametrize("how", ["restart", "drain", "signal"])
def test_a_job_of_a_stopped_worker_returns_to_its_queue(shared, node, how):
    gates, name = shared.gates, f"held-{how}"
    create(node, CLI, node="n2", stop_grace=600 if how == "signal" else 0.2)
    submit(node, gates.job(name, "r"))
    gates.wait_for_start(name)
    if how == "restart":
        node.cli("service", "restart", "w")
        gates.wait_for_start(name, 2)
        wait_for_job(node, name, "running", 1)
    elif how == "drain":
        node.cli("cluster", "drain", "n2", "--wait")
        wait_for_job(node, name, "queued", 0)
        node.cli("cluster", "drain", "n2", "--undo")
    else:
        shared.stop(shared.nodes[1])
        wait_for_job(node, name, "queued", 0)
    gates.open(name)


def test_the_node_ends_the_leases_of_a_worker_that_cannot(node):
    create(node, DEAF, node="n2", stop_grace=0)
    submit(node, job("twice", "r"))
    wait_for_job(node, "twice", "running", 1)
    node.call("service.stop", name="w")
    wait_for_job(node, "twice", "queued", 0)

    node.call("service.start", name="w")
    for attempt in 1, 2:
        wait_for_job(node, "twice", "running", attempt)
        os.kill(wait_for_state(node, "w")["copies"][0]["pid"], signal.SIGKILL)
    assert "was lost" in wait_for_job(node, "twice", "failed")["result"]["error"]

    submit(node, job("once", "r", max_attempts=1))
    wait_for_job(node, "once", "running")
    node.call("service.stop", name="w")
    assert wait_for_job(node, "once", "failed")["result"] == {"error": "the worker was stopped"}


def test_a_requeued_job_starts_after_its_runner_has_left_and_returned(shared, node):
    gates = shared.gates
    node.call("runner.update", name="r", concurrency=2)
    create(node, CLI, count=2, stop_grace=0)
    submit(node, gates.job("first", "r"), gates.job("second", "r"))
    wait_for("both jobs", lambda: {"first", "second"} <= set(gates.starts()))
    node.call("service.update", name="w", node=node.name)
    for owner in reversed(shared.nodes):
        shared.move("r", owner)
    node.call("service.scale", name="w", count=1)
    wait_for("a requeued job", lambda: node.jobs(runner="r", status="queued"))
    node.call("service.scale", name="w", count=2)
    wait_for("its next start", lambda: sum(map(gates.starts().count, ("first", "second"))) == 3)
    gates.open("first", "second")


def test_jobs_that_wait_for_the_next_copy_are_no_problem(node, tmp_path):
    create(node, f"test -e {tmp_path}/slow && sleep 600; exec {CLI}", stop_grace=0)
    (tmp_path / "slow").touch()
    node.call("service.restart", name="w")
    wait_for("the new copy", lambda: "to ask for jobs" in (node.call("service.get", name="w")["reason"] or ""))
    submit(node, job("patient", "r"))
    assert_only_a_later_queue_is_unserved(node, "idle")


def test_jobs_that_wait_for_a_busy_worker_are_no_problem_after_a_move(shared, node):
    create(node, DEAF, node="n2", stop_grace=0)
    submit(node, job("long", "r"), job("behind", "r"))
    wait_for_job(node, "long", "running")
    shared.move("r", shared.nodes[1])
    assert_only_a_later_queue_is_unserved(node, "other")


def assert_only_a_later_queue_is_unserved(node, name):
    settled(node, "register_runner", name=name, queue=name)
    settled(node, "runner.update", name=name, workers="remote")
    submit(node, job(f"unserved-{name}", name))
    assert [row["subject"] for row in wait_for("a problem", lambda: problems(node, "queue_unserved"))] == [name]
    settled(node, "stop_runner", actor_id=name, force=True)
    settled(node, "remove_runner", actor_id=name)
    wait_for("its end", lambda: not problems(node, "queue_unserved"))


def test_the_leases_of_a_dead_worker_end_once_their_node_is_back(shared, node):
    create(node, DEAF, node="n2", stop_grace=0)
    submit(node, job("stranded", "r"))
    wait_for_job(node, "stranded", "running", 1)
    pid = wait_for_state(node, "w")["copies"][0]["pid"]
    shared.kill(node)
    os.kill(pid, signal.SIGKILL)
    wait_for("the first try", lambda: "left 1 unfinished job" in str(shared.nodes[1].call("service.logs", name="w")))
    shared.start(node)
    wait_for_job(node, "stranded", "running", 2)


def test_an_update_to_a_program_that_only_submits_continues_with_a_warning(sandbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), 1, variables={"HERO_TEST_DELAY_SECONDS": "2"})
    (node,) = cluster.nodes
    cluster.runner("r", node, workers="remote")
    create(node, CLI, stop_grace=0)
    assert "has not asked for jobs" in node.cli("service", "update", "w", "exec sleep 600").stderr
    assert "ask" not in node.cli("service", "update", "w", "exec sleep 601").stderr
