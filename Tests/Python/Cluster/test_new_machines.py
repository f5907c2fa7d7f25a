"""New machines take the names and places of those that are gone."""

import json
import shutil
import subprocess
import time

import pytest
from harness import Cluster, members, problems, settled, sql
from live_nodes import PATIENCE, wait_for
from test_changing_machines import later
from test_disks import gauge
from test_join import Machine, echo, store_flags

RESERVED = "hero-supervisor-member.invalid"


def successor(sandbox, name):
    """Another machine with the same name."""
    machine = Machine(sandbox, f"{name}-again")
    machine.name = name
    return machine


def test_a_name_is_reused_only_if_nothing_depends_on_it(sandbox, store):
    n1, n2, again = Machine(sandbox, "n1"), Machine(sandbox, "n2"), successor(sandbox, "n2")
    token = n1.init(*store_flags(store))
    n1.start()
    n2.join(token).start()
    assert "(alive)" in again.refusal(4, "join", token)
    settled(n1, "service.create", name="db", runner="default", payload="exec sleep 600", node="n2")
    n2.stop()
    wait_for("n2 to leave", lambda: members(n1)["n2"] == "left")
    if "sqlite" in store:
        assert "its jobs are on its disk" in again.refusal(4, "join", token)
        return
    assert "the service db is pinned" in again.refusal(4, "join", token)
    n1.call("service.update", name="db", node="n1")
    assert "the service db was pinned" in again.refusal(4, "join", token)
    n1.call("service.delete", name="db")
    settled(n1, "register_runner", name="gpu", queue="gpu")
    settled(n1, "runner.update", name="gpu", require=["node=n2"])
    assert "the runner gpu is pinned" in again.refusal(4, "join", token)
    settled(n1, "runner.update", name="gpu", require=[])
    url = store["postgres"]["url"]
    lease = "INSERT INTO hero_nodes (session, name, instance, writer, beat, length) VALUES (7, 'n2', 'x', 0, 1, 600)"
    sql(url, lease)
    assert "its lease has not expired" in again.refusal(4, "join", token)
    sql(url, "DELETE FROM hero_nodes WHERE session = 7")
    again.join(token).start()
    wait_for("the new n2", lambda: members(n1) == {"n1": "alive", "n2": "alive"})
    echo(again, "--require", "node=n2")


def test_a_member_is_recognised_at_any_address_and_no_other_certificate_is(sandbox):
    n1, n2, n3, impostor = (Machine(sandbox, name) for name in ("n1", "n2", "n3", "impostor"))
    port = n1.address.split(":")[1]
    token = n1.init("--api", f"0.0.0.0:{port}")
    authority = sandbox.path / "authority"
    authority.mkdir()
    for name in ("ca.pem", "ca.key"):
        shutil.copy(n1.data / name, authority)
    issue = ["cluster", "certs", "issue", "--authority", authority]
    for name in (RESERVED, RESERVED.upper()):
        assert "reserved" in n1.run(*issue, "web", "--dns", name, status=2)
    assert "cannot be used" in n2.refusal(2, "join", token, "--name", RESERVED)

    # As 0.4.0 issued it, a certificate lacks the reserved name. The node's start adds it.
    n1.run(*issue, "n1", "--dns", "n1", "--ip", "127.0.0.1")
    shutil.copy(authority / "n1.key", n1.data / "node.key")
    (n1.data / "node.pem").write_bytes((authority / "n1.pem").read_bytes() + n1.files()["ca.pem"])
    n1.start()
    n2.join(token, "--endpoint", f"127.0.0.9:{port}")

    # OpenSSL would match the common name of a certificate without DNS names.
    n1.run(*issue, RESERVED, "--ip", "127.0.0.8")
    server = ["openssl", "s_server", "-www", "-accept", impostor.address, "-cert_chain", authority / "ca.pem"]
    sandbox.spawn("server", [*server, "-cert", authority / f"{RESERVED}.pem", "-key", authority / f"{RESERVED}.key"])
    probe = ["openssl", "s_client", "-connect", impostor.address]
    wait_for("the server", lambda: subprocess.run(probe, input=b"", capture_output=True).returncode == 0)
    assert "and not for 127.0.0.1; the token was not sent" in n3.refusal(
        3, "join", token, "--endpoint", impostor.address
    )


def test_a_node_that_came_first_replaces_a_member_that_leaves_but_none_that_fails(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("postgres"))
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1)
    n1.call("service.create", name="web", runner="r", payload="exec sleep 600")
    # By its clock, it starts a minute and a half after the others.
    n4 = cluster.add().start(later(0.001))
    wait_for("all members", cluster.is_connected)
    cluster.kill(n3)
    wait_for("the report", lambda: problems(n4, "node_down"))
    cluster.stop(n2)
    assert wait_for("the replacement", lambda: n1.call("cluster.status")["replaced"]) == ["n2"]
    assert "n3 is down" in n1.cli("status", check=False).stdout
    cluster.start(n3)
    wait_for("no report", lambda: not problems(n1, "node_down") and not n1.call("cluster.status")["unreachable"])
    for command in (["service", "list"], ["service", "logs", "web"], ["webhook", "list"], ["cluster", "status"]):
        assert n1.cli(*command).stderr == "", command
    assert "unreachable" not in n1.call("node.history")
    assert n1.call("cluster.attention") == {"items": [], "omitted": 0, "restricted": False}

    cluster.kill(n3)
    assert [problem["subject"] for problem in wait_for("the report", lambda: problems(n4, "node_down"))] == ["n3"]
    assert n1.call("cluster.status")["unreachable"] == ["n3"]
    assert [item["subject"] for item in n1.call("cluster.attention")["items"] if item["kind"] == "node_down"] == ["n3"]

    # A machine with the name of a replaced member is new too.
    cluster.wipe(n2)
    n2.start()
    wait_for("the second replacement", lambda: n1.call("cluster.status")["replaced"] == ["n3"])


def test_a_signal_does_not_cut_the_stop_of_a_decommissioned_node_short(sandbox, new_store):
    store = new_store("postgres")
    n1, n2 = Cluster(sandbox, store, 2).nodes
    wait_for("the decommissioning", lambda: n1.call("node.decommission", node="n2")["state"] == "decommissioned")
    deadline = time.monotonic() + PATIENCE
    # The pauses of `wait_for` grow, and could miss a short phase of the stop.
    while n2.process.poll() is None and time.monotonic() < deadline:
        n2.process.terminate()
        time.sleep(0.0005)
    assert n2.process.returncode == 0
    assert sql(store["postgres"]["url"], "SELECT name FROM hero_nodes WHERE NOT is_over") == "n1"


@pytest.mark.parametrize("method", ["node.decommission", "cluster.forget"])
def test_the_last_node_misses_nobody_even_if_it_dies_right_after_the_removal(sandbox, new_store, method):
    cluster = Cluster(sandbox, new_store("postgres"), 2)
    n1, n2 = cluster.nodes
    if method == "cluster.forget":
        cluster.kill(n1)
        wait_for("its failure", lambda: members(n2)["n1"] == "failed")
        n2.call(method, node="n1")
    else:
        wait_for("the decommissioning", lambda: n2.call(method, node="n1")["state"] == "decommissioned")
    cluster.kill(n2)
    n1.process.wait(PATIENCE)
    cluster.start(n2)
    wait_for("a failed search for its seed", lambda: n2.call("cluster.status")["alone"])
    assert gauge(n2, "hero_cluster_alone") == 0


def test_all_members_that_are_gone_are_forgotten(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"))
    n1, n2, n3 = cluster.nodes
    cluster.stop(n2)
    cluster.kill(n3)
    wait_for("their end", lambda: members(n1) == {"n1": "alive", "n2": "left", "n3": "failed"})
    for flags in ([], ["n2", "--gone"]):
        assert n1.cli("cluster", "forget", *flags, check=False).returncode == 2
    assert json.loads(n1.cli("cluster", "forget", "--gone", "--dry-run", "--json").stdout) == ["n2", "n3"]
    done = n1.cli("cluster", "forget", "--gone")
    assert done.stdout == "forgot n2\nforgot n3\n" and "forgetting n3 loses" in done.stderr
    assert members(n1) == {"n1": "alive"}
    assert n1.cli("cluster", "forget", "--gone").stderr == "no member has failed or left\n"
