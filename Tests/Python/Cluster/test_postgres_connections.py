"""How many database connections a node holds, and what it does when there are none."""

import subprocess

from harness import SHORT_DELAYS, patient, settled, sql
from live_nodes import BINARY, ENVIRONMENT, Node, job, wait_for

RUNNERS = {"runners": [{"name": "r"}]}


def sessions(url, application):
    ours = f"datname = current_database() AND application_name LIKE '{application}%'"
    return int(sql(url, f"SELECT count(*) FROM pg_stat_activity WHERE {ours}"))


def test_an_idle_node_holds_two_connections_and_lists_on_a_third(sandbox, new_store):
    store = new_store("postgres")
    url, node = store["postgres"]["url"], Node(sandbox, BINARY, "n1", RUNNERS | {"store": store}).start()
    assert settled(node, "job.run", job=job("j", "r", "echo ok")) == {"success": "ok\n"}
    wait_for("the readers to close", lambda: sessions(url, "hero-supervisor") == 2)
    wait_for("a reader", lambda: node.jobs() and sessions(url, "hero-supervisor") > 2)
    wait_for("it to close", lambda: sessions(url, "hero-supervisor") == 2)


def test_a_node_waits_for_a_free_connection_and_reports_the_shortage(sandbox):
    admin = sandbox.store("postgres", "max_connections=13", "autovacuum=off")["postgres"]["url"]
    sql(admin, "CREATE ROLE plain LOGIN; GRANT ALL ON SCHEMA public TO plain")
    url, others = admin.replace("//hero@", "//plain@"), []

    def release(count):
        for _ in range(count):
            others.pop().communicate()

    sandbox.callback(lambda: release(len(others)))
    # Three connections are reserved for superusers, whose sessions also count against the other ten.
    while len(others) < 10:
        other = subprocess.Popen(
            ["psql", "-XqAt", url], env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        others.append(other)
        print("SELECT 1;", file=other.stdin, flush=True)
        assert other.stdout.readline() == "1\n"

    node = Node(sandbox, BINARY, "n1", RUNNERS | {"store": patient({"postgres": {"url": url}})})
    node.variables |= SHORT_DELAYS
    node.launch()
    wait_for("the remedy", lambda: "max_connections" in (sandbox.path / "n1.log").read_text())
    release(2)
    wait_for("the node", node.is_ready)
    assert settled(node, "job.run", job=job("j", "r", "echo ok")) == {"success": "ok\n"}
    assert [row["id"] for row in settled(node, "jobs.query")["jobs"]] == ["j"]

    def shortages():
        return [row for row in node.call("cluster.problems")["problems"] if row["kind"] == "connections_low"]

    [problem] = wait_for("the problem", shortages)
    assert "of the server's 10 connections" in problem["cause"]
    release(8)
    wait_for("its end", lambda: not shortages())
