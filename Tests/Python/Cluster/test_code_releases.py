"""A runner's variables and code reach its jobs and services, on every node."""

import contextlib
import re
import sqlite3
import time

import pytest
from code_project import IDLE, Project, trees
from harness import SHORTEST_DELAYS, Cluster, error_code, problems, settled, sql, submit
from interception import intercepting, refusal
from live_nodes import STORES, Sandbox, job, wait_for
from service_probes import wait_for_state

on_sqlite = pytest.mark.parametrize("cluster", ["sqlite"], indirect=True)
on_both_stores = pytest.mark.parametrize("cluster", STORES, indirect=True)


@pytest.fixture(scope="module")
def cluster(request, new_store):
    with Sandbox() as sandbox:
        config = {"secrets": {"keys": ["5a" * 32]}, "jobs": {"slots": 16, "upload_seconds": 6}}
        cluster = Cluster(sandbox, new_store(request.param), 0, config, SHORTEST_DELAYS)
        cluster.start(cluster.add(), cluster.add(config={"cluster": {"labels": ["second"]}}))
        yield cluster


@pytest.fixture
def project(cluster, request):
    project = Project(cluster.nodes[0], re.sub(r"\W+", "-", request.node.name)[5:60].strip("-"))
    yield project
    if project.name in project.node.call("list_runners"):
        settled(project.node, "stop_runner", actor_id=project.name, force=True)
        settled(project.node, "remove_runner", actor_id=project.name)


def set_secret(project, name, value):
    project.node.call("secret.set", name=name, runner=project.name, value=value)


def stored_sets(cluster):
    if postgres := cluster.config["store"].get("postgres"):
        return set(sql(postgres["url"], "SELECT id FROM hero_file_sets").split())
    with contextlib.closing(sqlite3.connect(f"file:{cluster.nodes[0].data}/jobs.db?mode=ro", uri=True)) as database:
        return {row[0] for row in database.execute("SELECT id FROM file_sets")}


def read(path):
    return path.read_text().split() if path.exists() else []


@on_both_stores
def test_variables_reach_jobs_and_services(project):
    node, log = project.node, project.path.parent / "variables"
    services = {"services": {"shown": project.service(f'echo "$A-$B-$S" >>{log}; {IDLE}', env={"B": "own"})}}
    project.define(False).apply()
    project.define(False, services, env={"A": "1", "B": "2"}, secret_env={"S": "password"})
    assert f"secret set password --runner {project.name}" in project.refusal()
    set_secret(project, "password", "correct-horse")
    project.apply()
    assert project.run("--env=B=own", "--allow-partial", 'echo "$A $B $S ${#S} $HERO_CODE"') == "1 own *** 13 \n"
    assert project.run("--env=S=plain", "echo $S") == "plain\n"
    node.cli("runner", "set", project.name, "--env", "A=3", "--unset", "secret-env.S")
    node.cli("runner", "rollback", project.name)
    assert read(log) == ["1-own-correct-horse", "3-own-", "1-own-correct-horse"]


@on_sqlite
def test_a_first_deployment_names_its_secrets(project):
    project.define({"prepare": 'echo "${#T} $S" >seen', "secret_env": {"T": "token"}}, secret_env={"S": "password"})
    assert '"password", "token"' in project.refusal()
    set_secret(project, "password", "correct-horse")
    set_secret(project, "token", "battery-staple")
    project.apply()
    assert project.run('cat seen; echo "${#S} $T"') == "14 \n13 \n"


@on_both_stores
def test_a_job_gets_the_release_of_its_start(project):
    node, migrations = project.node, project.path.parent / "migrations"
    code = {"before_update": f"cat version >>{migrations}; echo >>{migrations}"}
    project.define(code, workers="cluster").apply()
    waiting = job(f"{project.name}-later", project.name, "cat version; echo $HERO_NODE", require=["second"])
    submit(node, waiting, start=False)
    project.write(version="2")
    project.apply()
    project.define(code, workers="cluster", env={"A": "1"}).apply()
    node.call("job.start", job_id=waiting["id"])
    assert node.call("job.result", job_id=waiting["id"]) == {"success": "2n2\n"}
    release = project.settings()["release"]
    assert release in node.cli("job", "show", waiting["id"]).stdout
    assert release in node.cli("runner", "show", project.name).stdout
    assert read(migrations) == ["1", "2", "2"]


@on_sqlite
def test_a_new_migration_runs_although_the_files_are_the_same(project):
    migrations = project.path.parent / "changed-migrations"
    project.define().apply()
    for word in "added", "added", "corrected":
        project.define({"before_update": f"echo {word} >>{migrations}"}).apply()
    assert read(migrations) == ["added", "corrected"]


@on_sqlite
def test_a_worker_service_that_only_submits_is_deployed(project):
    project.define(rest={"services": {"submitter": project.service(worker=True)}})
    for version in "12":
        project.write(version=version)
        assert "has not asked for jobs" not in project.apply().stderr


@on_sqlite
def test_a_paused_restore_prepares_no_code(project, sandbox, new_store):
    prepared = sandbox.path / "prepared"
    project.define({"prepare": f"touch {prepared}"}).apply()
    project.node.cli("store", "export", "--cluster", "--output", sandbox.path / "backup")
    prepared.unlink()
    trial = Cluster(sandbox, new_store("sqlite"), size=0)
    trial.add().cli("store", "import", "--paused", "backup")
    trial.start(*trial.nodes)
    # The node looks for code to prepare every two seconds.
    time.sleep(3)
    assert not prepared.exists()
    trial.nodes[0].call("store.resume")
    wait_for("the preparation", prepared.exists)


@on_sqlite
def test_inputs_and_artifacts_are_in_the_workspace(project):
    project.define().apply()
    (project.node.sandbox.path / "in").write_text("a")
    project.run("--input=in", "--artifact=out", 'cat "$HERO_WORKSPACE/in" version >"$HERO_WORKSPACE/out"')
    assert (project.node.sandbox.path / "out").read_text() == "a1"


@on_sqlite
def test_new_code_restarts_only_the_services_that_run_it(project):
    node = project.node
    services = {"database": project.service(directory="/"), "web": project.service()}
    project.define(rest={"services": services}).apply()
    node.cli("service", "create", "other", "--runner", project.name, IDLE)
    before = {name: project.pid(name) for name in [*services, "other"]}
    project.write(version="2")
    project.apply()
    assert [name for name, pid in before.items() if project.pid(name) == pid] == ["database"]
    node.cli("service", "rollback", "web")
    assert "Service web has another release" in node.cli("status", check=False).stdout
    project.apply()
    assert "another release" not in node.cli("status", check=False).stdout


@on_sqlite
@pytest.mark.parametrize(
    ("step", "command", "shown"),
    [
        ("prepare", "echo no $T; false\ntrue", "no ***"),
        ("prepare", "echo slow; sleep 600", "slow"),
        ("before_update", "echo no table; false\ntrue", "no table"),
        ("service", "exit 3", "status 3"),
    ],
    ids=["prepare", "timeout", "migration", "service"],
)
def test_a_failure_changes_nothing(project, step, command, shown):
    def define(version, **commands):
        web = project.service(commands.pop("service", IDLE), count=2)
        rest = {"services": {"web": web}, "templates": {"t": project.service(f"echo {version}")}}
        code = {"secret_env": {"T": "token"}, "timeout": 3 if commands and "sleep" in command else 600}
        project.write(version=version)
        return project.define(code | commands, rest, concurrency=int(version))

    project.define(False).apply()
    set_secret(project, "token", "battery-staple")
    define("1").apply()
    before = project.settings(), project.node.call("template.get", name="t")
    assert shown in define("2", **{step: command}).refusal()
    assert (project.settings(), project.node.call("template.get", name="t")) == before
    assert wait_for_state(project.node, "web")["release"] == before[0]["release"]
    assert project.run("cat version") == "1"
    project.node.call("template.delete", name="t")


@on_both_stores
def test_unused_trees_are_deleted_and_needed_files_stay(project, cluster):
    node, gate = project.node, project.path.parent / "gate"
    wait_for("the trees of other tests to go", lambda: not any(map(trees, cluster.nodes)))
    outside = project.path.parent / "outside"
    outside.mkdir()
    (outside / "file").touch()
    services = {"services": {"idle": project.service()}}
    project.define({"prepare": f"ln -s {outside} link"}, services, concurrency=2).apply()
    submit(
        node, job(project.name, project.name, f"touch {gate}.in; until [ -e {gate} ]; do sleep 0.1; done; cat version")
    )
    wait_for("the job", gate.with_suffix(".in").exists)
    sets = [project.settings()["code"]["id"]]
    for version in "234":
        project.write(version=version)
        project.apply()
        sets.append(project.settings()["code"]["id"])
    wait_for("three trees and two", lambda: sorted(len(trees(each)) for each in cluster.nodes) == [2, 3])
    gate.touch()
    assert node.call("job.result", job_id=project.name) == {"success": "1"}
    wait_for("two trees", lambda: [len(trees(each)) for each in cluster.nodes] == [2, 2])
    assert (outside / "file").exists() and (outside / "file").stat().st_mode & 0o200
    # The history keeps ten deployments, and the oldest of them still names the second version.
    for version in range(5, 13):
        project.write(version=str(version))
        project.apply()
        sets.append(project.settings()["code"]["id"])
    wait_for("the sweep of the first version", lambda: stored_sets(cluster) & {*sets} == {*sets[1:]})
    for each in cluster.nodes:
        for marker in each.data.glob("code/*.ready"):
            marker.unlink()
    node.cli("runner", "rollback", project.name)
    assert project.run("cat version") == "11"
    node.cli("runner", "rollback", project.name, "--to", "3")
    assert project.run("cat version") == "3"


@on_sqlite
def test_a_node_that_cannot_prepare_takes_no_jobs_and_says_so(project, cluster):
    first, second = cluster.nodes
    obstacle = project.path.parent / "obstacle"
    prepare = f"[ $HERO_NODE = n1 ] || [ ! -e {obstacle} ] || {{ echo no compiler; false; }}"
    project.define({"prepare": prepare}).apply()
    cluster.move(project.name, second)
    obstacle.touch()
    for marker in second.data.glob("code/*.ready"):
        marker.unlink()
    (problem,) = wait_for("the problem", lambda: problems(first, "code_failing"))
    assert "no compiler" in str(problem) and "n2" in str(problem)
    assert project.run("echo $HERO_NODE") == "n1\n"
    obstacle.unlink()
    wait_for("the repair", lambda: not problems(first, "code_failing"))


@on_sqlite
@pytest.mark.parametrize("code", [False, None], ids=["plain", "code"])
@pytest.mark.parametrize("flag", ["--prune", "--disown"])
def test_apply_does_not_wait_for_a_service_that_leaves_the_file(project, code, flag):
    leaving = project.service("exit 1", directory="/")
    project.define(code, {"services": {"leaving": leaving | {"count": 0}}}).apply()
    project.node.call("service.update", name="leaving", count=1)
    project.write(version="2")
    assert "service leaving" in project.define(code).apply(flag).stdout


@on_sqlite
def test_a_release_needs_both_scopes(project):
    node = project.node
    project.define(env={"A": "1"}).apply()
    calls = [
        ("runner.update", {"name": project.name, "env_vars": {"LD_PRELOAD": "x"}}),
        ("runner.update", {"name": project.name, "reset": True}),
        ("runner.rollback", {"name": project.name}),
        ("config.apply", {"name": project.name, "runners": [{"name": project.name}], "deploy": {"id": "scopes"}}),
        ("config.apply", {"name": project.name, "runners": [{"name": project.name}]}),
    ]
    before = project.settings()
    for number, limits in enumerate([{"scopes": ["register"]}, {"scopes": ["register", "user"], "runners": ["other"]}]):
        key = node.call("key.create", name=f"limited{number}", **limits)["key"]
        assert [node.respond(*call, key=key)["error"]["code"] for call in calls] == [-32001] * len(calls)
    assert project.settings() == before
    key = node.call("key.create", name="own", scopes=["register", "user"], runners=[project.name])["key"]
    assert "result" in node.respond(*calls[0], key=key)


@on_sqlite
def test_a_refused_update_changes_no_variable(project):
    project.define(env={"A": "1"}, executors=["shell"]).apply()
    before = project.settings()
    # These settings exceed their record only together.
    project.node.call("runner.update", name=project.name, prefer=[f"a{n}{'x' * 61}" for n in range(8)])
    large = {"require": [f"b{n}{'x' * 61}" for n in range(8)], "env_vars": {"A": "2"}}
    assert "1 KiB" in str(project.node.respond("runner.update", {"name": project.name} | large)["error"])
    assert project.settings()["release"] == before["release"]


@on_sqlite
def test_apply_outlasts_an_owner_that_is_not_yet_known_to_have_failed(project):
    """A proxy refuses the first call of each step, as a node does between its peer's death and the takeover."""
    node, refused, steps, gates = project.node, set(), ["locking"], project.path.parent
    waits = {"prepare": "preparing", "before_update": "migrating"}
    code = {command: f"until [ -e {gates / step} ]; do sleep 0.1; done" for command, step in waits.items()}

    def respond(call, forward):
        step = call["method"] == "deployment.get" and steps[-1]
        if step and step not in refused:
            refused.add(step)
            (gates / step).touch()
            return refusal(call, -32005, "Cannot reach n2")
        response = forward()
        steps.extend([response["result"]["step"]] if step else [])
        return response

    with intercepting(node, respond) as proxy:
        project.define(code).apply(f"--endpoint={proxy}")
    assert refused >= {"preparing", "migrating"} and project.run("cat version") == "1"


@on_sqlite
def test_the_audit_log_has_the_calls_but_not_the_polls(project):
    project.define({"prepare": "sleep 2"}).apply()
    log = (project.node.sandbox.path / "n1.log").read_text().splitlines()
    calls = [line for line in log if "method=config.apply" in line and project.name in line and "action=" not in line]
    # The first call finds the code missing.
    assert len(calls) == 2 and f"deployment={project.node.call('deployment.list')[0]['id']}" in calls[1]
    assert not [line for line in log if "method=deployment." in line]


@on_sqlite
def test_a_shared_queue_has_no_release(project):
    node = project.node
    project.define(False, env={"A": "1"}).apply()
    refusal = node.respond("register_runner", {"name": "guest", "queue": project.name})["error"]
    assert "share its queue" in refusal["message"]
    project.define(False).apply()
    node.call("register_runner", name="guest", queue=project.name)
    assert "share its queue" in project.define().refusal()
    assert error_code(node, "runner.update", name="guest", env_vars={"A": "1"}) == -32004
    settled(node, "stop_runner", actor_id="guest", force=True)
    settled(node, "remove_runner", actor_id="guest")


@on_sqlite
def test_a_remote_worker_gets_variables_but_no_commands_of_code(project):
    node = project.node
    project.define(False, env={"A": "1"}, workers="remote").apply()
    submit(node, job(project.name, project.name, "true"))
    fetch = {"runner": project.name, "worker": "w", "executors": ["shell"], "wait_seconds": 5}
    (leased,) = node.call("work.fetch", **fetch)
    assert leased["job"]["env_vars"] == {"A": "1"}
    node.call("work.finish", lease=leased["lease"], success="")
    project.define(env={"A": "1"}, workers="remote").apply()
    assert "only nodes run its commands" in node.respond("work.fetch", fetch)["error"]["message"]


@on_sqlite
@pytest.mark.parametrize(("halt", "resume"), [("pause", "resume"), ("stop", "start")])
def test_a_runner_that_takes_no_jobs_can_migrate(project, halt, resume):
    migrations = project.path.parent / f"migrations-{halt}"
    project.define().apply()
    project.node.cli("runner", halt, project.name)
    project.write(version="2")
    project.define({"before_update": f"cat version >>{migrations}"}).apply()
    assert read(migrations) == ["2"] and "next_release" not in project.settings()
    project.node.cli("runner", resume, project.name)
    assert project.run("cat version") == "2"


@on_sqlite
def test_an_unfinished_deployment_is_a_note_and_then_a_problem(project):
    project.define().apply()
    project.define({"prepare": "false"}).refusal("--keep-on-failure")
    assert f"A deployment of {project.name} is unfinished" in project.node.cli("status", check=False).stdout
    assert not problems(project.node, "deployment_unfinished")
    project.define({"prepare": "false", "timeout": 1}).refusal("--keep-on-failure")
    wait_for("the problem", lambda: problems(project.node, "deployment_unfinished"))
    release = project.settings()["release"]
    project.node.cli("runner", "rollback", project.name)
    wait_for("its end", lambda: not problems(project.node, "deployment_unfinished"))
    assert project.settings()["release"] == release


@on_sqlite
def test_a_new_runner_does_not_inherit_the_code_of_a_removed_one(project):
    node = project.node
    project.define(env={"A": "1"}).apply()
    settled(node, "stop_runner", actor_id=project.name, force=True)
    settled(node, "remove_runner", actor_id=project.name)
    settled(node, "register_runner", name=project.name, queue=project.name)
    assert project.run('echo "$A$HERO_CODE"') == "\n"
    assert error_code(node, "runner.rollback", name=project.name) == -32003
    assert node.call("deployment.list", runner=project.name) == []


def test_a_set_that_the_statistics_lack_is_not_scanned_for_each_batch(sandbox, new_store):
    store = new_store("postgres")
    url, [node] = store["postgres"]["url"], Cluster(sandbox, store, 1).nodes
    project, count = Project(node, "large"), 1000
    project.write({f"{number}.txt": f"{number:016000}" for number in range(count)})
    sql(url, "ALTER TABLE hero_file_uses SET (autovacuum_enabled = off)")
    project.define().apply()
    sql(url, "ANALYZE hero_file_uses, hero_file_chunks")
    project.write(version="2")
    project.apply()
    node.stop()
    # A session reports its statistics when it ends, at the latest.
    sessions = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()"
    wait_for("the sessions to end", lambda: sql(url, sessions) == "1")
    read = int(sql(url, "SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = 'hero_file_uses'"))
    assert 2 * count < read < 15 * count
