"""A worker that half-closes its connection, at the runner's owner and through another node."""

import contextlib
import http.client
import json
import socket
import uuid

import pytest
from harness import Cluster
from live_nodes import KEY, PATIENCE, Sandbox, job, wait_for


@pytest.fixture(scope="module")
def cluster(new_store):
    with Sandbox() as sandbox:
        yield Cluster(sandbox, new_store("sqlite"), size=2)


def begin_fetch(node, runner):
    connection = http.client.HTTPConnection(node.address, timeout=PATIENCE)
    params = {"secret": KEY, "runner": runner, "worker": "w", "wait_seconds": 60}
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "work.fetch", "params": params})
    connection.request("POST", "/", body, {"Content-Type": "application/json"})
    return connection


def hang_up(connection):
    """Returns None if the node was so busy that the grace period of a half-closed connection ran out."""
    with connection.sock, contextlib.suppress(ConnectionError):
        connection.sock.shutdown(socket.SHUT_WR)
        return json.load(connection.getresponse())["result"]


@pytest.mark.parametrize("index", [0, 1], ids=["owner", "peer"])
def test_it_stops_waiting_but_gets_ready_jobs(cluster, index):
    owner, node, runner = cluster.nodes[0], cluster.nodes[index], f"r{index}"
    cluster.runner(runner, owner, workers="remote", concurrency=100)

    def states():
        return [worker["state"] for worker in owner.call("worker.list", runner=runner)["workers"]]

    def stops_waiting():
        waiting = begin_fetch(node, runner)
        wait_for("the worker", lambda: states() == ["idle"])
        return hang_up(waiting) == []

    def gets_a_ready_job():
        node.call("jobs.submit", jobs=[job(uuid.uuid4().hex, runner)])
        return hang_up(begin_fetch(node, runner))

    wait_for("an empty response", stops_waiting)
    assert node is not owner or states() == ["gone"]
    assert len(wait_for("a job", gets_a_ready_job)) == 1
