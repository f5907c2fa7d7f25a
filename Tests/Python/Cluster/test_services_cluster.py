"""Where the copies of services run, and how a change reaches them."""

import os
import random
import signal

import pytest
from harness import QUICK_DETECTION, Cluster, settled, with_lease
from live_nodes import wait_for
from service_probes import Probe, wait_for_state


def test_a_bad_change_halts_through_a_failover_and_a_good_one_rolls(sandbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"))
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1)
    good = "trap 'echo down; exit' TERM; echo up; sleep 9999 & wait"
    n2.call("service.create", name="web", runner="r", nodes="all", payload=good)
    n2.call("service.create", name="solo", runner="r", payload=good)
    for name in ("web", "solo"):
        wait_for_state(n3, name)
        n3.call("service.update", name=name, payload="echo broken >&2; exit 1")
    for name in ("web", "solo"):
        assert "broken" in wait_for_state(n3, name, "halted")["reason"]

    cluster.kill(n1)
    wait_for("the failover", lambda: [c["state"] for c in n3.call("service.get", name="solo")["copies"]] == ["healthy"])
    assert [copy["revision"] for copy in wait_for_state(n3, "web", "halted")["copies"]] == [1, 1]
    wait_for("the problem", lambda: 'kind="service_halted",subject="web"' in n3.http("GET", "/metrics")[1])

    cursor = n3.call("service.logs", name="web")["cursor"]
    n3.call("service.update", name="web", payload=good)
    wait_for_state(n3, "web", nodes=["n2", "n3"])
    lines = n3.call("service.logs", name="web", cursor=cursor)["lines"]
    output = [f"{line['node']} {line['text']}" for line in lines if line["stream"] == "stdout"]
    assert output == ["n2 down", "n2 up", "n3 down", "n3 up"]
    assert 'hero_service_state{service="web",node="n3",replica="0",state="healthy"} 1' in n3.http("GET", "/metrics")[1]

    # The owner of a cluster runner need not have its labels.
    cluster.move("r", n2)
    n2.call("runner.update", name="r", workers="cluster", require=["node=n3"])
    wait_for_state(n2, "web", nodes=["n3"])
    wait_for_state(n2, "solo", "halted", nodes=["n3"])
    cluster.stop(n3)
    assert "labels" in wait_for_state(n2, "web", "waiting")["reason"]


def test_a_node_that_missed_a_deletion_does_not_show_the_old_log(sandbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), size=2)
    n1, n2 = cluster.nodes

    def output():
        lines = n1.call("service.logs", name="web", node="n2")["lines"]
        return [line["text"] for line in lines if line["stream"] == "stdout"]

    for runner in ("ours", "theirs"):
        cluster.runner(runner, n1)
    n1.call("service.create", name="web", runner="ours", nodes="all", payload="echo old; sleep 9999")
    wait_for("the old output", output)
    cluster.stop(n2)
    n1.call("service.delete", name="web")
    n1.call("service.create", name="web", runner="theirs", nodes="all", payload="echo new; sleep 9999")
    cluster.start(n2)
    wait_for("the new output", lambda: "new" in output())
    assert output() == ["new"]


def test_a_node_that_lacks_its_records_keeps_its_logs(sandbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), size=2)
    n1, n2 = cluster.nodes

    def starts():
        return [line["text"] for line in n1.call("service.logs", name="web", node="n2")["lines"]].count("up")

    cluster.runner("r", n1)
    n1.call("service.create", name="web", runner="r", nodes="all", payload="echo up; exec sleep 9999")
    wait_for("the output", starts)
    cluster.stop(n2, n1)
    (n2.data / "records").unlink()
    abandoned = n2.data / f"services/gone-1/{0:016}.log"
    abandoned.parent.mkdir()
    abandoned.touch()
    os.utime(abandoned, (0, 0))
    cluster.start(n2)
    wait_for("the removal of an abandoned log", lambda: not abandoned.exists())
    cluster.stop(n2)
    cluster.start(n1, n2)
    wait_for("the output of both starts", lambda: starts() >= 2)


@pytest.mark.timing
def test_chaos_never_runs_a_single_service_twice(sandbox, new_store):
    """Each round has every fault once, in a seeded order. HERO_SERVICE_ROUNDS sets their number."""
    store = with_lease(new_store("postgres"), 3)
    cluster, probe = Cluster(sandbox, store, config=QUICK_DETECTION), Probe(sandbox, "solo")
    nodes = {node.name: node for node in cluster.nodes}
    cluster.runner("r", nodes["n1"])
    settled(nodes["n1"], "service.create", name="solo", runner="r", payload=probe.payload)
    settled(nodes["n1"], "service.create", name="web", runner="r", nodes="all", payload="sleep 9999")
    wait_for_state(nodes["n1"], "web")
    wait_for("the first start", probe.starts)

    chance, faults = random.Random(os.environ.get("HERO_SEED", "1")), ["kill", "stop", "move", "stall"]
    for _ in range(int(os.environ.get("HERO_SERVICE_ROUNDS", "1"))):
        for fault in chance.sample(faults, len(faults)):
            host = nodes[probe.starts()[-1]]
            if fault == "move":
                cluster.move("r", chance.choice([node for node in cluster.nodes if node is not host]))
            elif fault == "stall":
                host.process.send_signal(signal.SIGSTOP)
            else:
                getattr(cluster, fault)(host)
            wait_for(f"a start after the {fault}", lambda old=host.name: probe.starts()[-1] != old)
            host.process.send_signal(signal.SIGCONT)
            cluster.start(*set(cluster.nodes) - set(cluster.running))
            wait_for("its lease", host.is_ready)
            assert "overlap" not in probe.starts(), fault
            # A lost lease does not end the copies of an `all` service.
            assert not any(copy["restarts"] for copy in host.call("service.get", name="web")["copies"]), fault
    wait_for_state(host, "web", nodes=list(nodes))
    settled(host, "service.delete", name="solo")
    wait_for("the last copy to end", lambda: not probe.is_running())
