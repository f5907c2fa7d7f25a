"""Nodes beside pg_dump, PgBouncer, and a copy of the database that lacks its sequences."""

import secrets
import subprocess

import pytest
from harness import Cluster, patient, settled, sql
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, ROOT, Node, job, wait_for
from test_problems import expect

CONFIG = {"runners": [{"name": "r"}]}


def echo(node, job_id, payload="x"):
    assert node.call("job.run", job=job(job_id, "r", payload, executor="echo")) == {"success": payload}


def test_a_migration_waits_for_a_dump_without_blocking_others(sandbox, new_store):
    store = new_store("postgres")
    url = store["postgres"]["url"]
    cluster = Cluster(sandbox, store, 1, CONFIG)
    n1, n2 = cluster.nodes[0], cluster.add()
    echo(n1, "larger-than-a-pipe", secrets.token_hex(100_000))
    # The next migration adds columns to hero_jobs.
    sql(url, "UPDATE hero_schema SET version = 20")
    with subprocess.Popen(["pg_dump", url], env=ENVIRONMENT, stdout=subprocess.PIPE) as dump:
        assert dump.stdout.read(1)
        n2.process = sandbox.spawn("n2", [BINARY, "node"], **n2.variables)
        wait_for("the blocker's name", lambda: "pg_dump (pid" in (sandbox.path / "n2.log").read_text())
        echo(n1, "during")
        assert not n2.is_ready()
        dump.stdout.read()
    wait_for("the migration", n2.is_ready)


def test_an_outage_is_a_problem_and_sequences_catch_up_with_the_rows(sandbox):
    store = patient(sandbox.store("postgres"))
    url = store["postgres"]["url"]
    node = Node(sandbox, BINARY, "n1", CONFIG | {"store": store}).start()
    [server] = sandbox.path.glob("postgres-*")

    def restart_server():
        script, options = ROOT / "scripts/postgres", dict(check=True, cwd=sandbox.path, env=ENVIRONMENT)
        subprocess.run([script, "stop", server], **options)
        expect(node, ("database_unavailable", "database"))
        subprocess.run([script, "start", server, server.name.split("-")[1], "fsync=off"], **options)
        expect(node)

    sql(url, "SELECT setval('hero_order', 5000), setval('hero_log_order', 5000)")
    echo(node, "a")
    for job_id, steps in [("b", [node.stop, node.start]), ("c", [restart_server])]:
        sql(url, "ALTER SEQUENCE hero_order RESTART; ALTER SEQUENCE hero_log_order RESTART")
        for step in steps:
            step()
        settled(node, "jobs.submit", jobs=[job(job_id, "r", executor="echo")])
        settled(node, "job.result", job_id=job_id)
    assert sql(url, "SELECT id FROM hero_jobs ORDER BY seq").split() == list("abc")
    assert sql(url, "SELECT job FROM hero_log GROUP BY job ORDER BY min(seq)").split() == list("abc")


@pytest.mark.parametrize(
    "is_pooled, option, message",
    [(True, "search_path", "ALTER ROLE"), (False, "serach_path", "unrecognized configuration parameter")],
)
def test_a_refused_option_ends_the_start(sandbox, new_store, is_pooled, option, message):
    url = new_store("postgres")["postgres"]["url"]
    if is_pooled:
        script, home = ROOT / "scripts/pgbouncer", sandbox.path / "pooler"
        port, server = str(sandbox.port()), sql(url, "SHOW port")
        sandbox.callback(subprocess.run, [script, "stop", home])
        started = subprocess.run([script, "start", home, port, server, "session"], cwd=sandbox.path)
        assert started.returncode == 0, "PgBouncer did not start. If it is missing, run `make test-integration`."
        url = url.replace(f":{server}/", f":{port}/")
    node = Node(sandbox, BINARY, "n1", {"store": {"postgres": {"url": f"{url}?options=-c{option}%3Dhero"}}})
    assert sandbox.spawn("n1", [BINARY, "node"], **node.variables).wait(PATIENCE) == 1
    assert message in (sandbox.path / "n1.log").read_text()
