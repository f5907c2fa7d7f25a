"""With PostgreSQL, nothing is lost with a node's data directory."""

import http.server
import json
import subprocess
import threading

import pytest
from harness import Cluster, error_code, members, settled, sql
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, Node, job, wait_for

PAYLOAD = "#" * 16384


def create_state(node):
    """Returns a valid and a revoked key."""
    keys = [node.call("key.create", name=name, scopes=["read"])["key"] for name in ("valid", "revoked")]
    node.call("key.revoke", name="revoked")
    node.call("register_runner", name="r", queue="r")
    node.call("runner.update", name="r", workers="remote")
    node.call("runner.pause", name="r")
    node.call("schedule.create", name="s", cron="@yearly", job={"runner": "r", "payload": PAYLOAD})
    return keys


def accepts(node, key):
    return "result" in node.respond("schedule.list", {}, key)


def check_state(node, keys):
    assert [accepts(node, key) for key in keys] == [True, False]
    assert node.call("schedule.get", name="s")["job"]["payload"] == PAYLOAD
    runner = settled(node, "runner.get", name="r")
    assert (runner["paused"], runner["workers"]) == (True, "remote")


def copy(source, target):
    options = dict(check=True, env=ENVIRONMENT, stdout=subprocess.PIPE)
    dump = subprocess.run(["pg_dump", source["postgres"]["url"]], **options).stdout
    subprocess.run(["psql", "-Xq", "-vON_ERROR_STOP=1", target["postgres"]["url"]], input=dump, **options)
    return target


def test_a_dump_restores_everything_on_a_new_node(sandbox, new_store):
    store = new_store("postgres")
    old = Node(sandbox, BINARY, "old", {"store": store}).start()
    cursor = old.call("events.list")["cursor"]
    keys = create_state(old)
    old.call("jobs.submit", jobs=[job("j", "r")])
    old.process.kill()
    old.process.wait()
    sql(store["postgres"]["url"], "DELETE FROM hero_nodes")  # Saves the wait for its lease.
    new = Node(sandbox, BINARY, "new", {"store": copy(store, new_store("postgres"))}).start()
    check_state(new, keys)
    page = new.call("events.list", after=cursor)
    assert ([event["event"] for event in page["events"]], page["gaps"]) == (["job.created", "job.queued"], [])
    assert new.call("events.list", after=page["cursor"])["events"] == []
    other = Node(sandbox, BINARY, "other", {"store": new_store("postgres")}).start()
    error = other.respond("events.list", {"after": page["cursor"]})["error"]
    assert error["code"] == -32003 and other.call("events.list", after=error["data"]["oldest"])["events"] == []


def test_a_node_waits_for_the_lease_of_its_wiped_predecessor_and_loses_no_firing(sandbox, new_store):
    store = new_store("postgres")
    store["postgres"]["lease_seconds"] = 600
    cluster = Cluster(sandbox, store, 1)
    [node] = cluster.nodes
    node.call("register_runner", name="r", queue="r")
    cluster.kill(node)
    cluster.wipe(node)
    cluster.start(node)
    node.call("schedule.create", name="s", every_seconds=1, job={"runner": "r", "payload": "true"})
    assert error_code(node, "runner.get", name="r") == -32005
    wait_for("a firing", lambda: node.jobs(status="queued"))


def test_a_records_file_is_imported(sandbox, new_store):
    node = Node(sandbox, BINARY, "old", {}).start()
    keys = create_state(node)
    node.stop()
    config = {"store": new_store("postgres"), "runners": [{"name": "r"}]}
    Node(sandbox, BINARY, "old", config).start().stop()
    check_state(Node(sandbox, BINARY, "new", config).start(), keys)


def test_a_revocation_takes_effect_during_an_outage_and_is_saved_later(sandbox, new_store):
    store = new_store("postgres")
    url = store["postgres"]["url"]
    server, name = url.rsplit("/", 1)
    n1, n2 = Cluster(sandbox, store, 2).nodes
    key = n1.call("key.create", name="k", scopes=["read"])["key"]
    sql(f"{server}/hero", f"ALTER DATABASE {name} ALLOW_CONNECTIONS false")
    sql(f"{server}/hero", f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = '{name}'")
    assert error_code(n1, "key.create", name="late", scopes=["read"]) == -32009
    assert "in effect" in n1.respond("key.revoke", {"name": "k"})["error"]["message"]
    assert not accepts(n1, key)
    wait_for("the revocation at the peer", lambda: not accepts(n2, key))
    n1.process.kill()
    sql(f"{server}/hero", f"ALTER DATABASE {name} ALLOW_CONNECTIONS true")
    wait_for("the upload", lambda: sql(url, "SELECT is_removed FROM hero_records WHERE kind = 2") == "t")


def test_a_node_with_another_store_is_refused_and_no_keys_cross_over(sandbox, new_store):
    store, foreign = new_store("postgres"), new_store("postgres")
    other = Node(sandbox, BINARY, "other", {"store": foreign}).start()
    other.call("key.create", name="theirs", scopes=["read"])
    cluster = Cluster(sandbox, store, 2)
    n1, n2 = cluster.nodes
    n2.call("key.create", name="ours", scopes=["read"])
    n1.stop()
    url, right = store["postgres"]["url"], n1.config.read_text()
    sql(url, "CREATE SCHEMA empty")
    empty = {"postgres": {"url": f"{url}?options=-csearch_path%3Dempty"}}
    for count, wrong in enumerate([empty, foreign, copy(store, new_store("postgres")), new_store("sqlite")], 1):
        n1.config.write_text(json.dumps(json.loads(right) | {"store": wrong}))
        assert sandbox.spawn("refused", [BINARY, "node"], **n1.variables).wait(PATIENCE) == 1
        log = (sandbox.path / "refused.log").read_text()
        assert sum("fatal" in line and "the store of n2" in line for line in log.splitlines()) == count
        assert "node ready" not in log
    n1.config.write_text(right)
    cluster.start(n1)
    names = [[key["name"] for key in node.call("key.list")] for node in (n1, n2, other)]
    assert names == [["ours"], ["ours"], ["theirs"]]


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message, status = json.loads(self.rfile.read(int(self.headers["content-length"]))), self.server.status
        self.server.messages[status].append((message["data"]["job"], self.headers["webhook-id"]))
        self.send_response(status)
        self.end_headers()


@pytest.mark.parametrize("end", [Cluster.kill, Cluster.stop])
def test_a_peer_delivers_the_webhooks_and_events_of_a_forgotten_node(sandbox, new_store, end):
    receiver = sandbox.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
    receiver.status, receiver.messages = 204, {204: [], 500: []}
    threading.Thread(target=receiver.serve_forever, args=[0.05]).start()
    sandbox.callback(receiver.shutdown)
    hook = dict(name="h", url=f"http://127.0.0.1:{receiver.server_port}/", secret="s" * 32, allow_private=True)
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 3, {"webhooks": [hook]})
    n1, n2, _ = cluster.nodes

    def is_saved():
        query = "SELECT count(*) FROM hero_webhooks JOIN hero_log USING (node) WHERE seq > position"
        return sql(store["postgres"]["url"], query) == "0"

    cluster.runner("r", n1)
    n1.call("job.run", job=job("before", "r"))
    wait_for("the checkpoint", is_saved)
    cursor = n2.call("events.list")["cursor"]
    receiver.status = 500
    n1.call("job.run", job=job("pending", "r"))
    wait_for("a failed delivery", lambda: receiver.messages[500])
    end(cluster, n1)
    receiver.status = 204
    wait_for("n1 to be gone", lambda: members(n2)["n1"] in ("failed", "left"))
    n2.call("cluster.forget", node="n1")
    page = n2.call("events.list", after=cursor, kinds=["job.completed"])
    assert ([event["job"] for event in page["events"]], page["gaps"]) == (["pending"], [])
    wait_for("the delivery", is_saved)
    assert receiver.messages[204][1:] == receiver.messages[500][:1]
    assert sum(status["delivered"] for status in n2.call("webhook.list")) == 1
