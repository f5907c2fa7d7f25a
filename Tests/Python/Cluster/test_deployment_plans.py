"""The cluster finishes or undoes a deployment by itself, one at a time, and judges it by what it has changed."""

import pytest
from code_project import IDLE
from deployed_app import app_of_test, forget_trees, shared_cluster
from harness import SHORT_DELAYS, Cluster, problems, settled
from live_nodes import STORES, wait_for
from service_probes import wait_for_state

on_sqlite = pytest.mark.parametrize("cluster", ["sqlite"], indirect=True)
on_both_stores = pytest.mark.parametrize("cluster", STORES, indirect=True)


@pytest.fixture(scope="module")
def cluster(request, new_store):
    with shared_cluster(new_store(request.param), 3, SHORT_DELAYS) as cluster:
        yield cluster


@pytest.fixture
def app(cluster, request):
    with app_of_test(cluster, request) as app:
        yield app


def wait_for_copies(app):
    """A service is `running` even while a node prepares its code."""
    wait_for("a copy on each node", lambda: wait_for_state(app.node, "web")["ready"] == 3)


def pids(app, service):
    return {copy["pid"] for copy in app.node.call("service.get", name=service)["copies"]}


@on_sqlite
@pytest.mark.parametrize(("mark", "step"), [("prepare", "preparing"), ("migrate", "migrating"), ("serve", "updating")])
def test_a_good_release_is_finished_without_its_command(app, mark, step):
    app.version(1).apply()
    with app.holding(mark, 2):
        app.version(2).reach(mark, 2).kill()
        running, runner = app.latest(), app.settings()
        assert (running["step"], running["outcome"], running["ended_at"]) == (step, None, None)
        assert (runner["deployment_id"], runner["next_release"]) == (running["id"], running["runners"][0]["release"])
        assert (app.run("cat version"), app.definitions()) == ("1", [1, 1])
    assert app.wait_for_end()["outcome"] == "succeeded"
    app.check(2)
    assert (app.starts("prepare", 2), len(app.starts("migrate", 2))) == (["n1", "n2", "n3"], 1)
    assert "no changes" in app.apply().stdout


@on_sqlite
def test_a_bad_release_is_undone_without_its_command(app):
    app.version(1).apply()
    before = pids(app, "web")
    with app.holding("serve", 2):
        app.version(2, is_broken=True).reach("serve", 2).kill()
    ended = app.wait_for_end()
    assert ended["outcome"] == "failed" and "the flaw of 2" in ended["error"]
    app.check(1)
    assert len(pids(app, "web") & before) == 2
    assert app.node.call("service.get", name="web")["state"] == "running"


@on_sqlite
def test_the_progress_names_each_node(app):
    app.version(1, code={"prepare": f"[ $HERO_NODE = n1 ] || {{ {app.step('prepare')}; }}"})
    app.cluster.stop(app.cluster.nodes[2])
    with app.holding("prepare", 1):
        apply = app.reach("prepare", 1)
        apply.wait_for("the progress", lambda: "is ready on n1; preparing on n2; left for later: n3" in apply.printed)
        states = {row["node"]: row["state"] for row in app.latest()["runners"][0]["nodes"]}
        assert states == {"n1": "ready", "n2": "preparing", "n3": "absent"}
    assert f"runner {app.name} runs release {app.latest()['runners'][0]['release']}" in apply.finish()
    app.check(1)


@on_both_stores
@pytest.mark.parametrize(("mark", "is_broken"), [("prepare", False), ("serve", False), ("serve", True)])
def test_a_new_owner_continues(app, cluster, mark, is_broken):
    owner = cluster.nodes[2]
    app.version(1).apply()
    cluster.move(app.name, owner)
    with app.holding(mark, 2):
        apply = app.version(2, is_broken).reach(mark, 2)
        cluster.kill(owner)
    apply.finish(succeeds=not is_broken)
    assert app.outcomes() == ["succeeded", "failed" if is_broken else "succeeded"]
    version = 1 if is_broken else 2
    app.check(version)
    cluster.start(owner)
    wait_for_copies(app)
    app.check(version)
    assert len(app.starts("migrate", 2)) == 1


@on_sqlite
def test_a_second_apply_waits_and_the_history_has_both(app):
    app.version(1).apply()
    ada, bob = app.key("ada"), app.key("bob")
    with app.holding("serve", 2):
        first = app.version(2).reach("serve", 2, key=ada)
        running = app.latest()
        second = app.version(3).begin(key=bob)
        line = f"waiting for deployment 2 of runner {app.name} by {running['by']}"
        second.wait_for("its notice", lambda: line in second.printed)
        file = {"name": app.name, "runners": [{"name": app.name, "env_vars": {"A": "1"}}], "prune": False}
        for params in file, file | {"deploy": {"id": f"third-{app.name}"}}:
            error = app.node.respond("config.apply", params)["error"]
            assert error["code"] == -32004
            assert (error["data"]["runner"], error["data"]["by"]) == (app.name, running["by"])
        assert (app.latest()["id"], app.starts("prepare", 3)) == (running["id"], [])
    first.finish()
    second.finish()
    app.check(3)
    _, earlier, later = app.history()
    assert "ada" in earlier["by"] and "bob" in later["by"]
    assert app.outcomes() == ["succeeded"] * 3 and earlier["ended_at"] <= later["started_at"]


@on_sqlite
def test_a_file_without_code_is_undone(app):
    def define(command, cron):
        rest = {"services": {"web": app.service(command)}, "schedules": {"nightly": app.service("true", cron=cron)}}
        return app.define(False, rest)

    define(IDLE, "@yearly").apply()
    done = define("exit 3", "@daily").apply(check=False)
    assert done.returncode == 1
    assert "restored: service web" in done.stderr and "not applied: schedule nightly" in done.stderr
    assert app.node.call("service.get", name="web").items() >= {"payload": IDLE, "state": "running"}.items()
    assert app.node.call("schedule.get", name="nightly")["cron"] == "@yearly"
    assert app.outcomes() == ["succeeded", "failed"]


@on_sqlite
def test_without_waiting_a_file_without_code_is_written_and_stays(app):
    app.define(False, {"services": {"web": app.service()}}).apply()
    app.define(False, {"services": {"web": app.service("exit 3")}}).apply("--no-wait")
    assert wait_for_state(app.node, "web", "halted")["payload"] == "exit 3"
    assert [entry["kind"] for entry in app.history()] == ["apply", "set"]


@on_sqlite
def test_without_waiting_code_is_still_deployed(app):
    app.version(1).apply()
    with app.holding("prepare", 2):
        app.version(2).apply("--no-wait")
        assert app.settings()["deployment_id"] == app.latest()["id"]
    assert app.wait_for_end()["outcome"] == "succeeded"
    app.check(2)


@on_sqlite
@pytest.mark.parametrize("ending", ["bad", "good", "rollback"])
def test_a_halted_deployment_is_inherited(app, ending):
    app.version(1).apply()
    extra = {"services": {"extra": app.service(directory="/")}}
    refusal = app.version(2, is_broken=True, rest=extra, concurrency=2).refusal("--keep-on-failure")
    assert f"halted; apply the file again, or undo it with `hero-supervisor runner rollback {app.name}`" in refusal
    assert (app.latest()["outcome"], app.node.call("service.get", name="web")["state"]) == ("halted", "halted")
    assert (app.run("cat version"), app.definitions(), app.settings()["concurrency"]) == ("1", [1, 1], 2)

    other = app.path.with_name("other.yaml")
    other.write_text(f"name: other\nservices: {{guest: {{runner: {app.name}, command: {IDLE}}}}}")
    refused = app.node.cli("apply", "-f", other, check=False)
    assert refused.returncode and "runner rollback" in refused.stderr

    if ending == "good":
        app.version(3, rest=extra, concurrency=2).apply()
        app.check(3)
    if ending == "bad":
        assert "the flaw of 3" in app.version(3, is_broken=True, rest=extra, concurrency=2).refusal()
    else:
        app.roll_back()
    # Each way leads to what was there before the halted deployment.
    app.check(1)
    assert [service["name"] for service in app.node.call("service.list")] == ["web"]
    assert app.version(1).apply("--dry-run").stdout == "no changes\n"


@on_sqlite
def test_an_unchanged_service_that_is_down_undoes_nothing(app, cluster):
    redis = {"services": {"redis": app.service(directory="/", node="n3")}}
    app.version(1, rest=redis).apply()
    cluster.stop(cluster.nodes[2])
    done = app.version(2, rest=redis).apply(check=False)
    assert done.returncode == 1 and "redis" in done.stderr and "restored" not in done.stderr
    assert app.outcomes() == ["succeeded"] * 2
    app.check(2)


@on_sqlite
def test_a_changed_service_that_never_worked_undoes_nothing(app):
    app.version(1, rest={"services": {"sick": app.service("exit 3", count=0)}}).apply()
    app.node.call("service.scale", name="sick", count=1)
    wait_for_state(app.node, "sick", "failing")
    done = app.version(2, rest={"services": {"sick": app.service("exit 3", count=1)}}).apply(check=False)
    assert done.returncode == 1 and "sick" in done.stderr
    assert app.latest()["outcome"] == "succeeded"
    app.check(2)


@on_sqlite
@pytest.mark.parametrize("cause", ["new", "rebuilding"])
def test_a_node_that_still_prepares_is_a_problem_and_blocks_no_rollback(app, cluster, cause):
    late = cluster.nodes[2]
    if cause == "new":
        cluster.stop(late)
    app.version(1).apply()
    app.version(2).apply()
    if cause == "rebuilding":
        cluster.stop(late)
        forget_trees(late)
    with app.holding("prepare", 1), app.holding("prepare", 2):
        cluster.start(late)
        (problem,) = wait_for("the problem", lambda: problems(app.node, "service_unplaced"))
        assert problem["subject"] == "web" and "n3" in str(problem)
        assert app.node.cli("status", check=False).returncode == 1
        app.roll_back()
        app.check(1, copies=2)
    wait_for_copies(app)
    app.check(1)
    wait_for("the end of the problem", lambda: not problems(app.node, "service_unplaced"))


@on_sqlite
def test_apply_restarts_the_services_with_an_outdated_secret(app):
    def set_secret(value):
        app.node.call("secret.set", runner=app.name, name="token", value=value)

    def notes():
        return app.node.cli("status", check=False).stdout

    command = f'echo "${{#TOKEN}}" >>{app.marks}/lengths; {IDLE}'
    services = {"web": app.service(command, count=2, secret_env={"TOKEN": "token"}), "plain": app.service()}
    app.define(False).apply()
    set_secret("a" * 11)
    app.define(False, {"services": services}).apply()
    plain = app.pid("plain")
    assert "outdated secret" not in notes()
    set_secret("b" * 12)
    wait_for("the note", lambda: "Service web runs with an outdated secret" in notes())
    assert "would restart service web" in app.apply("--dry-run").stderr
    assert "no changes" not in app.apply().stdout
    assert (app.lines("lengths"), app.pid("plain")) == (["11", "11", "12", "12"], plain)
    assert "outdated secret" not in notes()
    assert app.apply().stdout == "no changes\n"


@on_sqlite
def test_an_omitted_count_keeps_the_scale(app):
    def apply(command=IDLE, **fields):
        printed = app.define(False, {"services": {"web": app.service(command, **fields)}}).apply().stdout
        return len(pids(app, "web")), printed

    assert apply()[0] == 1
    app.node.cli("service", "scale", "web", "3")
    assert apply() == (3, "no changes\n")
    assert apply("exec sleep 601")[0] == 3
    assert "2 of 2 ready" in apply("exec sleep 601", count=2)[1]
    assert settled(app.node, "service.get", name="web")["count"] == 2


def test_the_first_copy_of_a_change_is_on_trial(sandbox, new_store):
    """The trial outlasts every wait, so whatever succeeds here has had none."""
    (node,) = Cluster(sandbox, new_store("sqlite"), 1, variables={"HERO_TEST_TRIAL_SECONDS": "600"}).nodes
    file, crashing = sandbox.path / "hero.yaml", "sleep 3; exit 3"

    def apply(fields, *flags):
        file.write_text(f"name: shop\nrunners: {{r: {{}}}}\nservices: {{web: {{runner: r, count: 2, {fields}}}}}")
        return node.cli("apply", "-f", file, *flags, check=False)

    def copies():
        return {copy["pid"] for copy in wait_for_state(node, "web")["copies"]}

    assert apply("command: exec sleep 601", "--no-wait").returncode == 0
    assert apply(f"command: {IDLE}, healthy_after: 1").returncode == 0
    before = copies()
    done = apply(f"command: {crashing}")
    assert done.returncode == 1 and "status 3" in done.stderr and "restored: service web" in done.stderr
    assert len(copies() & before) == 1 and node.call("service.get", name="web")["payload"] == IDLE

    node.cli("runner", "rollback", "r")
    assert wait_for_state(node, "web")["payload"] == "exec sleep 601"
    for command in ["update", "web"], ["create", "new", "-r", "r"]:
        done = node.cli("service", *command, crashing, check=False)
        assert done.returncode == 1 and "status 3" in done.stderr
