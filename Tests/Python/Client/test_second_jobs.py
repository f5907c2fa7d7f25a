"""The second job of a call that completes needs no worker, slot or rate."""

import contextlib

import pytest
from cluster import Cluster, eventually
from database import Database

from hero_supervisor import App, Client

RUNNERS = "calls", "mail"


@pytest.fixture(scope="module", params=["sqlite", "postgres"])
def client(request):
    """Each runner has another owner. No worker runs, so a job that needs one stays queued."""
    with contextlib.ExitStack() as stack:
        settings = {}
        if request.param == "postgres":
            port = Database(stack.callback).port
            settings["store"] = {"postgres": {"url": f"postgresql://hero@127.0.0.1:{port}/hero"}}
        cluster = Cluster(2, **settings)
        stack.callback(cluster.stop)
        client = stack.enter_context(Client(cluster.endpoints, cluster.key, patience=60))
        for runner, node in zip(RUNNERS, cluster.nodes):
            client.register_runner(runner)
            eventually(lambda runner=runner, node=node: is_moved(client, runner, node.name), f"{runner} has its owner")
            client.update_runner(runner, workers="remote", concurrency=8)
        yield client


def is_moved(client, runner, node):
    if client.runner_status(runner).node == node:
        return True
    client.move_runner(runner, node)
    return False


def work(client, runner, **outcome):
    """Takes one job as a worker does, ends it, and returns its ID."""
    fetch = {"runner": runner, "worker": "test", "executors": ["task"], "max": 1, "wait_seconds": 1}
    (job,) = eventually(lambda: client.call("work.fetch", fetch), f"{runner} has a job")
    client.call("work.finish", {"lease": job["lease"], **outcome})
    return job["job"]["id"]


@pytest.mark.parametrize("runner", RUNNERS)
def test_only_a_failure_reaches_the_handlers_queue(client, runner):
    app = App("calls")
    app.client = client
    limit = {"key": runner, "rate": {"starts": 1, "seconds": 3600}}
    task = app.task(abs).options(on_final_failure=app.task(repr).options(runner=runner, limit=limit), max_attempts=1)
    for call in task.map([1, 2, 3]).calls:
        assert work(client, "calls", success="1") == call.id
        second = app.get(f"on-failure.{call.id}")
        assert (second.result(60), second.details().attempts) == (None, ())
    call = task.submit(4)
    assert work(client, "calls", error="declined") == call.id
    assert work(client, runner, success="null") == f"on-failure.{call.id}"
