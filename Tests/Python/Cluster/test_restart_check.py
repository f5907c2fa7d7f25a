"""A restart in place succeeds, or its check fails and nothing changes."""

import contextlib
import json
import re
import socket
import sqlite3

import pytest
from harness import LONGEST_STALL, SAFE_LEASE, Cluster, merged, sql, with_lease
from live_nodes import BINARY, PATIENCE, Node, wait_for
from sealed_exports import rewrite
from test_in_place import Scene


def restart(node):
    done = node.cli("cluster", "restart", "--local", check=False)
    return f"{done.returncode} {done.stderr}"


def change_schema(s, store, by):
    if "postgres" in store:
        version = f"version + {by}"
        sql(store["postgres"]["url"], f"UPDATE hero_schema SET version = {version}, oldest_writer = {version}")
        return
    with contextlib.closing(sqlite3.connect(s.node.data / "jobs.db", timeout=PATIENCE)) as database:
        [[version]] = database.execute("PRAGMA user_version")
        database.execute(f"PRAGMA user_version = {version + by}")


def test_what_would_end_the_next_program_fails_the_check(sandbox, store):
    s = Scene(sandbox, store)
    s.begin("kept")
    original = s.node.config.read_text()
    s.configure({"cluster": {"labels": [f"label{number}-{'x' * 40}" for number in range(30)]}})
    assert re.match("1 .*cluster.labels", restart(s.node))
    s.node.config.write_text(original)
    s.configure({"cluster": {"keys": ["cd" * 32]}})
    assert re.match("1 .*cluster.keys has none of the keys in use", restart(s.node))
    s.node.config.write_text(original)
    change_schema(s, store, -1)
    refusal = restart(s.node)
    # The Debian package would take these words as its cue.
    assert re.match("1 .*must be migrated", refusal) and "needs a full restart" not in refusal
    change_schema(s, store, 2)
    assert re.match("1 .*start the newer program", restart(s.node))
    change_schema(s, store, -1)
    assert "restart" not in s.call("node.status", node="n1")
    s.gates.open("kept")
    assert s.result("kept") == {"success": ""} and s.gates.starts() == ["kept"]


def test_a_slow_check_changes_nothing(sandbox, new_store):
    s = Scene(sandbox, with_lease(new_store("postgres"), SAFE_LEASE), size=1)
    s.installed.script(check="time.sleep(7)")
    assert re.match("1 .*must end within 13 s", restart(s.node))
    assert "restart" not in s.call("node.status", node="n1")


def test_a_node_that_has_lost_its_peers_in_the_restart_says_so(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"))
    changed = merged(
        json.loads(s.node.config.read_text()), {"cluster": {"keys": ["cd" * 32], "join_timeout_seconds": 1}}
    )
    s.installed.script(start=f"with open({str(s.node.config)!r}, 'w') as file: file.write({json.dumps(changed)!r})")
    assert re.match("1 .*has restarted, but it reaches none of its peers", restart(s.node))


def test_the_database_host_that_worked_last_is_tried_first(sandbox, new_store):
    store = new_store("postgres")
    # It completes the TCP handshake, and then stays silent.
    silent = sandbox.enter_context(socket.create_server(("127.0.0.1", 0)))
    url = store["postgres"]["url"].replace("@", f"@127.0.0.1:{silent.getsockname()[1]},")
    # The timeout also applies to the real server, which must not be given up because of a stall.
    url += f"?connect_timeout={LONGEST_STALL}"
    s = Scene(sandbox, merged(store, {"postgres": {"url": url}}), size=1)
    s.begin("kept")
    assert restart(s.node) == "0 "
    s.gates.open("kept")
    assert s.result("kept") == {"success": ""}
    silent.setblocking(False)
    silent.accept()[0].close()
    with pytest.raises(BlockingIOError):
        silent.accept()


def test_a_node_refuses_data_that_needs_a_newer_release(sandbox, store):
    cluster = Cluster(sandbox, store, 1)
    [node] = cluster.nodes
    assert node.call("cluster.status")["oldest_release"] == "0.6.0"
    assert re.search("data +for 0.6.0 or later", node.cli("cluster", "status").stdout)

    node.cli("store", "export", "--output", "backup")
    rewrite(sandbox.path / "backup", lambda record: record | {"name": "200"} if record["kind"] == 8 else None)
    reason = "uses a feature of a newer release: it needs protocol 200"
    if "postgres" in store:
        node.cli("store", "import", "backup")
        wait_for("the floor to arrive", lambda: b"200" in (node.data / "records").read_bytes())
        assert re.match(f"1 .*{reason}", restart(node))
        node.stop()
        (node.data / "records").unlink()
    else:
        node.stop()
        node.cli("store", "import", "backup")
    node.launch()
    assert node.process.wait(PATIENCE) == 2 and reason in (sandbox.path / "n1.log").read_text().splitlines()[-2]


def test_a_node_without_a_cluster_promises_no_way_back_that_it_cannot_know(sandbox):
    assert Node(sandbox, BINARY, "n1", {}).start().call("cluster.status")["oldest_release"] == "0.6.0"
