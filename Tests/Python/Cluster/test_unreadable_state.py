"""State that cannot be read is a problem, and never a deletion."""

import re

import pytest
from harness import error_code, patient, sql
from live_nodes import BINARY, Node, job, wait_for
from sealed_exports import damaged, rewrite
from service_probes import Probe, wait_for_state

RUNNERS = {"runners": [{"name": "r"}]}


def unreadable(node):
    return {each["subject"] for each in node.call("cluster.problems")["problems"] if each["kind"] == "state_unreadable"}


@pytest.mark.parametrize("contents", ["", '{"hook": "x"}'])
def test_waiting_messages_survive_damaged_checkpoints(sandbox, receiver, contents):
    node = Node(sandbox, BINARY, "n1", receiver.config | RUNNERS).start()
    for name in "abc":
        node.call("job.run", job=job(name, "r", "true"))
    wait_for("the attempts", lambda: receiver.refused)
    node.stop()
    (node.data / "webhooks.json").write_text(contents)
    receiver.is_up = True
    node.start()
    wait_for("the messages", lambda: set(receiver.accepted) == set("abc"))
    wait_for("the problem", lambda: unreadable(node) == {"n1"})
    assert (node.data / "webhooks.json.damaged").read_text() == contents
    (node.data / "webhooks.json.damaged").unlink()
    wait_for("its end", lambda: not unreadable(node))


def test_damaged_addresses_of_peers_are_logged(sandbox):
    node = Node(sandbox, BINARY, "n1", {"cluster": {"listen": f"127.0.0.1:{sandbox.port()}", "keys": ["ab" * 32]}})
    for _ in range(2):
        node.start().stop()
    assert "cannot read" not in (sandbox.path / "n1.log").read_text()
    (node.data / "cluster.peers").write_text("")
    node.start()
    assert re.search("cannot read .*cluster.peers", (sandbox.path / "n1.log").read_text())


def test_damaged_definitions_are_reported_and_lose_nothing(sandbox, new_store, receiver):
    # Only a shared store lets an import change the records of a running node.
    store = new_store("postgres")
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"store": store, "secrets": {"keys": ["ab" * 32]}})
    probe, hook = Probe(sandbox, "web"), receiver.config["webhooks"][0]
    node.start().call("service.create", name="web", runner="r", payload=probe.payload)
    node.call("register_runner", name="tuned", queue="tuned", concurrency=3)
    node.call("template.set", name="t", runner="r", job={"payload": "true"})
    node.call("schedule.create", name="s", cron="@yearly", job={"runner": "r", "payload": "true"})
    node.call("key.create", name="k", scopes=["user"])
    node.call("webhook.create", name="hook", url=hook["url"], allow_private=True, events=["job.failed"])
    node.call("job.run", job=job("waits", "r", "false"))
    wait_for_state(node, "web")
    node.cli("store", "export", "--output", "backup")
    rewrite(sandbox.path / "backup", lambda each: damaged(each) if each["kind"] in (2, 4, 5, 45, 47, 51) else None)
    node.cli("store", "import", "backup")

    subjects = {"key k", "runner tuned", "schedule s", "webhook hook", "service web", "template t"}
    wait_for(lambda: f"the problems: {unreadable(node)}", lambda: unreadable(node) == subjects)
    assert probe.is_running() and probe.starts() == ["n1"]
    assert node.call("runner.get", name="tuned")["paused"]
    other = node.call("key.create", name="other", scopes=["user"], runners=["r"])["key"]
    assert error_code(node, "template.set", secret=other, name="t", runner="r", job={"payload": "id"}) == -32004
    assert error_code(node, "schedule.delete", secret=other, name="s") == -32002

    node.stop()
    receiver.is_up = True
    node.start().call("webhook.create", name="hook", url=hook["url"], allow_private=True, events=["job.failed"])
    wait_for("the message", lambda: "waits" in receiver.accepted)
    for method, name in ("key.revoke", "k"), ("runner.resume", "tuned"), ("schedule.delete", "s"):
        node.call(method, name=name)
    wait_for("the remaining problems", lambda: unreadable(node) == {"service web", "template t"})
    node.call("service.delete", name="web")
    node.call("template.delete", name="t")
    wait_for("their end", lambda: not unreadable(node))


def test_a_node_starts_again_without_access_to_the_list_of_sessions(sandbox, new_store):
    url = new_store("postgres")["postgres"]["url"]
    sql(url, "CREATE ROLE blind LOGIN; GRANT ALL ON SCHEMA public TO blind; REVOKE ALL ON pg_stat_activity FROM PUBLIC")
    store = patient({"postgres": {"url": url.replace("//hero@", "//blind@")}})
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"store": store})
    node.start().stop()
    assert node.start().call("job.run", job=job("a", "r", "echo ok")) == {"success": "ok\n"}
