"""Retention, record quotas and other background work in a cluster that has aged."""

import time

from harness import SHORTEST_DELAYS, Cluster, problems, sql, submit
from live_nodes import job, wait_for
from volumes import Volume

SQLITE = {"sqlite": {}}
RUN_NOTE, SCHEDULE_PROBLEM, QUOTA = 64, 17, 32768


def add_tombstones(url, kind, count):
    yesterday = int(time.time() - 86400) * 1000
    sql(
        url,
        f"""UPDATE hero_store SET revision = revision + 1;
        INSERT INTO hero_records (kind, name, version, author, is_removed, body, revision)
        SELECT {kind}, md5(n::text)::bytea, {yesterday} + n, 'n1', true, '', revision
        FROM hero_store, generate_series(1, {count}) AS n""",
    )


def test_retention_that_keeps_failing_is_a_problem(sandbox, new_store):
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 1, {"retention": {"max_bytes": 1}}, SHORTEST_DELAYS)
    [node], url = cluster.nodes, store["postgres"]["url"]
    sql(url, "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'legal hold'; END$$")
    sql(url, "CREATE TRIGGER hold BEFORE DELETE ON hero_jobs EXECUTE FUNCTION refuse()")
    cluster.runner("r", node)
    submit(node, job("j", "r", "true"))
    [found] = wait_for("the problem", lambda: problems(node, "retention_failing"))
    assert found["subject"] == "database" and "legal hold" in found["cause"]
    sql(url, "DROP TRIGGER hold ON hero_jobs")
    wait_for("the recovery", lambda: not node.jobs() and not problems(node, "retention_failing"))


def test_retention_that_waits_for_a_member_is_a_problem(sandbox):
    cluster = Cluster(sandbox, SQLITE, 2, {"retention": {"max_jobs": 10}}, SHORTEST_DELAYS)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    cluster.kill(n2)
    # So many ends make a pass due.
    submit(n1, *[job(f"j{n}", "r", executor="echo") for n in range(1000)])
    [found] = wait_for("the problem", lambda: problems(n1, "retention_failing"))
    assert found["cause"].startswith("cannot delete old jobs: jobs on n2 may need them")
    wait_for("the removal", lambda: n1.cli("cluster", "forget", "n2", check=False).returncode == 0)
    wait_for("the recovery", lambda: not problems(n1, "retention_failing"))
    assert len(n1.jobs()) == 10


def test_an_audit_file_that_cannot_be_written_is_a_problem(sandbox):
    volume = Volume(sandbox, sandbox.path / "logs", 1)
    [node] = Cluster(sandbox, SQLITE, 1, {"log": {"audit_file": str(volume.path / "audit")}}, SHORTEST_DELAYS).nodes
    volume.fill()
    node.call("register_runner", name="a", queue="a")
    [found] = wait_for("the problem", lambda: problems(node, "housekeeping_failing"))
    assert found["cause"].lower() == "cannot write the audit file: no space left on device"
    volume.free()
    node.call("register_runner", name="b", queue="b")
    wait_for("the recovery", lambda: not problems(node, "housekeeping_failing"))


def test_old_run_notes_make_room_and_another_full_quota_is_a_problem(sandbox, new_store, gates):
    store = new_store("postgres")
    cluster = Cluster(sandbox, store, 1, {"jobs": {"kill_grace_seconds": 3}}, SHORTEST_DELAYS)
    [node], url = cluster.nodes, store["postgres"]["url"]
    cluster.runner("r", node)
    add_tombstones(url, RUN_NOTE, QUOTA)

    def notes(condition="true"):
        return int(sql(url, f"SELECT count(*) FROM hero_records WHERE kind = {RUN_NOTE} AND {condition}"))

    wait_for("room", lambda: notes() <= QUOTA // 2)
    submit(node, job("slow", "r", f"trap '' TERM; echo slow >>{gates.log}; sleep 600"))
    gates.wait_for_start("slow")
    now = int(time.time() * 1000)
    node.call("job.stop", job_id="slow")
    assert notes(f"version >= {now}") == 1

    add_tombstones(url, SCHEDULE_PROBLEM, 30000)
    [found] = wait_for("the problem", lambda: problems(node, "record_quota"))
    assert found["subject"] == "records of kind 17" and found["cause"].startswith("30000 of 32768")
