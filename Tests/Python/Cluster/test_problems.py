"""The cluster's list of problems."""

import json
import subprocess

from harness import Cluster
from live_nodes import KEY, job, wait_for
from test_join import Machine


def problems(node, key=KEY):
    listed = node.respond("cluster.problems", {}, key)["result"]["problems"]
    return {(problem["kind"], problem["subject"]): problem for problem in listed}


def expect(node, *expected):
    wait_for(lambda: f"{expected}, not {problems(node)}", lambda: set(problems(node)) == set(expected))
    return problems(node)


def test_problems_open_and_resolve(sandbox, new_store, receiver):
    cluster = Cluster(sandbox, new_store("sqlite"), config=receiver.config)
    n1, n2, n3 = cluster.nodes
    for name in ("far", "paused", "idle", "gone"):
        cluster.runner(name, n2, workers="remote")
    cluster.runner("near", n2)
    key = n1.call("key.create", name="far", scopes=["read"], runners=["far"])["key"]
    n1.call("runner.pause", name="paused")
    assert problems(n1) == {}

    n1.call("jobs.submit", jobs=[job(name, name, "false") for name in ("far", "paused", "near")])
    n1.call("schedule.create", name="nightly", every_seconds=86400, job={"runner": "gone", "payload": "true"})
    n1.call("remove_runner", actor_id="gone")
    cluster.kill(n3)
    unserved = ("queue_unserved", "far")
    found = expect(n1, unserved, ("schedule_failing", "nightly"), ("webhook_failing", "hook"), ("node_down", "n3"))
    assert found[unserved]["cause"] == "no worker is connected to runner far"
    assert found[unserved]["reported_by"] == ["n2"]
    assert problems(n1, key) == {unserved: found[unserved]}
    assert "start a worker for this runner" in n1.cli("cluster", "status").stdout
    key = n1.sandbox.path / "registrar.key"
    key.touch(0o600)
    key.write_text(n1.call("key.create", name="registrar", scopes=["register"])["key"])
    assert "may not list the problems" in n1.cli("cluster", "status", "--secret-file", key).stderr
    assert found[unserved] in json.loads(n1.cli("cluster", "status", "--json").stdout)["problems"]
    assert 'hero_problem{kind="queue_unserved",subject="far"} 1' in n2.http("GET", "/metrics")[1]

    receiver.is_up = True
    n1.call("work.fetch", runner="far", worker="w")
    n1.call("schedule.delete", name="nightly")
    cluster.start(n3)
    expect(n1)


def test_an_expiring_ca_is_a_problem(sandbox):
    node = Machine(sandbox, "n1")
    node.init()
    shorten = "openssl x509 -in ca.pem -key ca.key -days 10 -out ca.pem"
    subprocess.run(shorten.split(), cwd=node.data, check=True)
    found = expect(node.start(), ("certificate_expiring", "n1"))
    assert "cluster.tls.ca: the certificate expires in 9 days" in found["certificate_expiring", "n1"]["cause"]
