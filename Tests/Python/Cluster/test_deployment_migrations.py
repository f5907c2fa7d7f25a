"""`before_update` runs once, on the right node, waits for no job, and is waited for."""

import subprocess

import pytest
from deployed_app import Command, app_of_test, shared_cluster
from harness import is_locked, submit
from live_nodes import PATIENCE, job, wait_for
from service_probes import wait_for_state

PINNED = {"nodes": "one", "node": "n2"}


@pytest.fixture(scope="module")
def cluster(new_store):
    with shared_cluster(new_store("sqlite"), 3) as cluster:
        yield cluster


@pytest.fixture
def app(cluster, request):
    with app_of_test(cluster, request) as app:
        yield app


def locking(app):
    """Returns a lock, and a migration that holds it, fails if another does, and notes its end."""
    lock = app.marks / "lock"
    lock.touch()
    return lock, {"before_update": f"exec 9<{lock}; flock -n 9; {app.step('migrate')}; {app.step('migrated')}"}


def test_it_runs_on_the_node_of_the_pinned_service_with_code(app, cluster):
    cluster.runner(app.name, cluster.nodes[0])
    code = {"before_update": f"{app.step('migrate')}; echo created the table"}
    # This one comes first by name and in the file, but has no code.
    rest = {"services": {"cache": app.service(directory="/", node="n3"), "site": app.service(node="n2")}}
    printed = app.version(1, web=False, code=code, rest=rest).apply().stderr
    assert app.starts("migrate", 1) == ["n2"] and "created the table" in printed
    migration = app.latest()["runners"][0]["migration"]
    assert (migration["node"], migration["state"]) == ("n2", "succeeded") and "created the table" in migration["output"]
    assert "created the table" in app.node.cli("runner", "history", app.name, "1").stdout
    assert app.node.jobs(runner=app.name) == []


def test_without_a_pinned_service_it_runs_on_the_owner(app, cluster):
    cluster.runner(app.name, cluster.nodes[2])
    with app.holding("migrate", 1):
        apply = app.version(1).reach("migrate", 1)
        apply.wait_for("its progress", lambda: f"{app.name}: running before_update on n3" in apply.printed)
    apply.finish()
    assert app.starts("migrate", 1) == ["n3"]


def test_a_service_without_code_is_updated_before_it(app):
    def define(version):
        database = app.service(f"echo {version} >{app.marks}/database; exec sleep 600", directory="/")
        code = {"before_update": f"cat {app.marks}/database >>{app.marks}/seen"}
        return app.version(version, web=False, code=code, rest={"services": {"database": database}})

    define(1).apply()
    define(2).apply()
    assert app.lines("seen") == ["1", "2"]


def test_it_does_not_wait_for_a_running_job(app):
    app.version(1, web=False, concurrency=1).apply()
    with app.holding("job", 1):
        submit(app.node, job(app.name, app.name, f"{app.step('job')}; cat version"))
        wait_for("the job", lambda: app.starts("job", 1))
        app.version(2, web=False, concurrency=1).apply()
        assert len(app.starts("migrate", 2)) == 1
        assert app.node.call("job.get", job_id=app.name)["status"] == "running"
    assert app.node.call("job.result", job_id=app.name) == {"success": "1"}


def test_it_runs_although_only_workers_take_the_jobs(app):
    app.version(1, web=False, workers="remote").apply()
    assert len(app.starts("migrate", 1)) == 1


def test_it_runs_when_only_a_variable_changes(app):
    code = {"before_update": f"echo $DATABASE >>{app.marks}/databases"}
    for database, concurrency in ("old", 1), ("new", 1), ("new", 2):
        app.version(1, web=False, code=code, env={"DATABASE": database}, concurrency=concurrency).apply()
    assert app.lines("databases") == ["old", "new"]
    assert app.starts("prepare", 1) == ["n1", "n2", "n3"]


@pytest.mark.parametrize("owner", [0, 1], ids=["of-a-peer", "of-the-owner"])
def test_the_loss_of_its_node_fails_the_deployment(app, cluster, owner):
    (lock, code), victim = locking(app), cluster.nodes[1]
    app.version(1, web=PINNED, code=code).apply()
    cluster.move(app.name, cluster.nodes[owner])
    with app.holding("migrate", 2):
        apply = app.version(2, web=PINNED, code=code).reach("migrate", 2)
        cluster.kill(victim)
        assert "n2" in apply.finish(succeeds=False)
        assert apply.process.returncode == 1 and not is_locked(lock)
        cluster.start(victim)
        wait_for_state(app.node, "web")
    ended = app.latest()
    assert (ended["outcome"], ended["runners"][0]["migration"]["state"]) == ("failed", "failed")
    app.check(1, copies=1)
    assert (app.starts("migrate", 2), app.starts("migrated", 2)) == (["n2"], [])
    app.apply()
    app.check(2, copies=1)
    assert app.starts("migrated", 2) == ["n2"]


def test_it_outlives_an_owner_that_does_not_run_it(app, cluster):
    _, code = locking(app)
    app.version(1, web=PINNED, code=code).apply()
    cluster.move(app.name, cluster.nodes[2])
    with app.holding("migrate", 2):
        apply = app.version(2, web=PINNED, code=code).reach("migrate", 2)
        cluster.kill(cluster.nodes[2])
        assert app.run("cat version") == "1"
    apply.finish()
    app.check(2, copies=1)
    assert app.starts("migrate", 2) == app.starts("migrated", 2) == ["n2"]


@pytest.mark.parametrize("how", ["stop", "restart"])
def test_its_node_waits_for_it(app, cluster, how):
    (lock, code), owner = locking(app), cluster.nodes[1]
    app.version(1, code=code).apply()
    cluster.move(app.name, owner)
    with app.holding("migrate", 2):
        apply = app.version(2, code=code).reach("migrate", 2)
        if how == "stop":
            (waiting := owner.process).terminate()
        else:
            waiting = Command(app.node, "cluster", "restart", owner.name).process
        with pytest.raises(subprocess.TimeoutExpired):
            waiting.wait(3)
        assert is_locked(lock)
    assert waiting.wait(PATIENCE) == 0
    apply.finish()
    app.check(2)
    assert app.starts("migrate", 2) == app.starts("migrated", 2) == ["n2"]


def test_the_runner_stays_locked_until_it_ends(app):
    lock, code = locking(app)
    app.version(1, web=False, code=code).apply()
    with app.holding("migrate", 2):
        first = app.version(2, web=False, code=code).reach("migrate", 2)
        app.node.call("runner.rollback", name=app.name)
        second = app.version(3, web=False, code=code).begin()
        second.wait_for("its turn", lambda: "waiting for deployment 2" in second.printed or not is_locked(lock))
    first.finish(succeeds=False)
    # Its migration would fail if the other still ran.
    second.finish()
    assert app.outcomes() == ["succeeded", "failed", "succeeded"]
    app.check(3, copies=0)
