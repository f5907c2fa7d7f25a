"""A run keeps the release of its submission, and a new copy's tasks wait for a new worker."""

import contextlib
import json

import pytest
from code_project import IDLE
from deployed_app import app_of_test, forget_trees, shared_cluster
from harness import WITH_CLIENT, settled, submit
from live_nodes import KEY, PATIENCE, STORES, job, wait_for

on_sqlite = pytest.mark.parametrize("cluster", ["sqlite"], indirect=True)
on_both_stores = pytest.mark.parametrize("cluster", STORES, indirect=True)
of_both_kinds = pytest.mark.parametrize("kind", ["file", "template"])

TASKS = """
import os
from hero_supervisor import App

app = App("{runner}", endpoint=os.environ.get("API"), key=os.environ.get("API_KEY"))

@app.task
def mail({parameters}):
    return int(open("version").read())
"""
SUBMITTER = """
from shop import mail

for number in range(3):
    mail.options(id=f"{runner}-new-{{number}}").submit("ada", language="en")
"""


@pytest.fixture(scope="module")
def cluster(request, new_store):
    with shared_cluster(new_store(request.param), 2) as cluster:
        yield cluster


@pytest.fixture
def app(cluster, request):
    with app_of_test(cluster, request) as app:
        yield app


def versions_on(node):
    # A tree may be deleted meanwhile.
    with contextlib.suppress(FileNotFoundError):
        return {path.read_text() for path in node.data.glob("code/*/code/version")}


class Run:
    """One run of these steps, from a pipeline file or a template. Its id is the runner's name."""

    def __init__(self, app, kind, steps):
        self.app, self.id = app, app.name
        self.steps = {name: {"runner": app.name} | step for name, step in steps.items()}
        file = app.marks / "pipeline.yaml"
        file.write_text(json.dumps({"steps": self.steps}))
        self.source = ["--pipeline", file] if kind == "file" else ["--template", "run"]

    def deploy(self, version, **env):
        self.app.write(version=str(version))
        self.app.define(rest={"templates": {"run": {"steps": self.steps}}}, workers="cluster", env=env).apply()
        return self.app.settings()["release"]

    def start(self):
        self.app.node.cli("run", *self.source, "--id", self.id, "--detach")

    def resume(self, *flags):
        return self.app.node.cli("run", *self.source, "--resume", self.id, *flags, check=False)

    def step(self, name):
        return self.app.node.call("job.get", job_id=f"{self.id}.{name}")

    def result(self, name):
        return settled(self.app.node, "job.result", job_id=f"{self.id}.{name}")

    def wait_for_failure(self):
        assert self.app.node.cli("job", "wait", self.id, check=False).returncode == 1


@on_both_stores
@of_both_kinds
def test_a_run_that_spans_deployments_keeps_its_release(app, cluster, kind):
    write = {"command": f"{app.step('write')}; cat version", "require": ["node=n1"]}
    read = {"command": 'echo "$(cat version) $UNIT $HERO_RELEASE"', "require": ["node=n2"]}
    run = Run(app, kind, {"write": write, "read": read})
    release = run.deploy(1, UNIT="cents")
    with app.holding("write", 1):
        run.start()
        wait_for("the first step", lambda: app.starts("write", 1))
        # After two more, the release is not even the previous one.
        for version in 2, 3, 4:
            run.deploy(version, UNIT="euros")
        assert app.run("cat version") == "4"
        wait_for("only the unused tree to go", lambda: versions_on(cluster.nodes[1]) == {"1", "3", "4"}, patience=30)
        forget_trees(cluster.nodes[1])
    assert (run.result("write"), run.result("read")) == ({"success": "1"}, {"success": f"1 cents {release}\n"})
    assert (run.step("read")["release"], run.step("read")["attempt"]) == (release, 1)


@on_sqlite
@of_both_kinds
def test_submitting_a_run_again_after_a_deployment_is_no_conflict(app, kind):
    run = Run(app, kind, {"only": {"command": "cat version"}})
    run.deploy(1)
    run.start()
    run.deploy(2)
    run.start()
    assert run.result("only") == {"success": "1"}


@on_both_stores
@of_both_kinds
def test_an_automatic_retry_keeps_the_release_and_a_manual_one_does_not(app, kind):
    command = f"{app.step('attempt')}; test $(cat version) = 2"
    run = Run(app, kind, {"flaky": {"command": command, "retries": 1, "backoff": 0.1}})
    run.deploy(1)
    with app.holding("attempt", 1):
        run.start()
        wait_for("the first attempt", lambda: app.starts("attempt", 1))
        run.deploy(2)
    run.wait_for_failure()
    app.node.cli("job", "retry", run.id)
    assert run.result("flaky") == {"success": ""}
    assert [line.split()[0] for line in app.lines("attempt")] == ["1", "1", "2"]
    assert not run.step("flaky").get("release")


@on_sqlite
@of_both_kinds
@pytest.mark.parametrize(
    ("flags", "rows"), [(["--keep-completed"], "staging"), (["--from", "extract"], "production")], ids=["keep", "from"]
)
def test_resuming_under_another_release_needs_a_decision(app, kind, flags, rows):
    load = f'test -e {app.marks}/fixed; echo "$(cat "$HERO_WORKSPACE/extract/stdout") to $SOURCE"'
    extract = {"command": f"echo $SOURCE | tee -a {app.marks}/extracts"}
    run = Run(app, kind, {"extract": extract, "load": {"command": load, "input_from": ["extract"]}})
    run.deploy(1, SOURCE="staging")
    run.start()
    run.wait_for_failure()
    # Under the same release there is nothing to decide.
    assert run.resume().returncode == 1
    run.deploy(1, SOURCE="production")
    (app.marks / "fixed").touch()
    for unrelated in [], ["--yes"]:
        refused = run.resume(*unrelated)
        assert refused.returncode == 2, refused
        assert all(word in refused.stderr for word in ("extract", "--keep-completed", "--from"))
    assert (run.step("load")["status"], app.lines("extracts")) == ("failed", ["staging"])
    done = run.resume(*flags)
    assert done.returncode == 0, done.stderr
    assert run.result("load") == {"success": f"{rows} to production\n"}
    assert app.lines("extracts") == list(dict.fromkeys(["staging", rows]))


def submit_with_header(node, release, entry):
    request = {"jsonrpc": "2.0", "id": 1, "method": "jobs.submit", "params": {"jobs": [entry]}}
    headers = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json", "Hero-Release": release}
    with contextlib.closing(node.connect(node.address, timeout=PATIENCE)) as connection:
        connection.request("POST", "/", json.dumps(request), headers)
        (outcome,) = json.load(connection.getresponse())["result"]
    assert "error" not in outcome


@on_sqlite
def test_a_caller_cannot_choose_a_release(app):
    app.define().apply()
    old = app.settings()["release"]
    app.write(version="2")
    app.apply()
    submit_with_header(app.node, old, job(f"{app.name}-header", app.name, "cat version"))
    assert app.node.call("job.result", job_id=f"{app.name}-header") == {"success": "2"}
    for name, env in ("job", {}), ("step", {"HERO_STEP": "a"}):
        chosen = job(f"{app.name}-{name}", app.name, "cat version", release=old, env_vars=env)
        response = app.node.respond("job.run", {"job": chosen})
        assert response.get("result") == {"success": "2"} or response["error"]["code"] == -32602


def define_mail(app, version, web=None, worker="exec /usr/bin/python3 -m hero_supervisor worker shop:app -c 1"):
    """Version 2 adds a parameter, which its web service passes. One old worker remains while `work` is held."""
    parameters = "user" if version == 1 else "user, language='de'"
    app.write({"shop.py": TASKS.format(runner=app.name, parameters=parameters)}, version=str(version))
    app.write({"web.py": "" if version == 1 else SUBMITTER.format(runner=app.name)})
    services = {"workers": app.service(f"{app.step('work')}; {worker}", worker=True, count=2, stop_grace=1)}
    return app.define(rest={"services": services | ({"web": web} if web else {})}, workers="remote", env=WITH_CLIENT)


def task(app, name):
    return job(f"{app.name}-{name}", app.name, json.dumps({"task": "shop.mail", "args": ["ada"]}), executor="task")


def version_of(app, name):
    """The version of the worker that has run a task."""
    result = app.node.call("job.result", job_id=f"{app.name}-{name}")
    assert "success" in result, result
    return int(result["success"])


def deploy_workers(app, web=None):
    define_mail(app, 1, web).apply()
    wait_for("both workers", lambda: len(app.node.call("worker.list", runner=app.name)["workers"]) == 2)


@on_both_stores
@pytest.mark.parametrize("key", ["of-the-copy", "its-own"])
def test_the_tasks_of_a_new_copy_never_reach_an_old_worker(app, key):
    node = app.node
    if key == "its-own":
        app.define(False, workers="remote").apply()
        node.call("secret.set", runner=app.name, name="key", value=app.key("web", ["user"]))
        fields = {"env": {"API": app.cluster.nodes[1].address}, "secret_env": {"API_KEY": "key"}}
        web = app.service(f"/usr/bin/python3 web.py; {IDLE}", **fields)
    else:
        # Without the variable, the client sends no header.
        web = app.service(f"env -u HERO_RELEASE /usr/bin/python3 web.py; {IDLE}", worker=True, check="true")
    deploy_workers(app, web)
    with app.holding("work", 2):
        apply = define_mail(app, 2, web).reach("work", 2)
        apply.wait_for("the new tasks", lambda: len(node.jobs(runner=app.name)) == 3)
        # This one is behind them in the queue.
        submit(node, task(app, "later"))
        assert version_of(app, "later") == 1
        assert len(node.jobs(runner=app.name, status="queued")) == 3
    apply.finish()
    assert [version_of(app, f"new-{number}") for number in range(3)] == [2] * 3
    assert {node.call("job.get", job_id=f"{app.name}-new-{number}")["attempt"] for number in range(3)} == {1}


@on_sqlite
def test_the_header_withholds_a_task_only_while_that_release_is_deployed(app):
    deploy_workers(app)
    with app.holding("work", 2):
        apply = define_mail(app, 2, worker="exit 3").reach("work", 2)
        release = app.settings()["next_release"]
        submit_with_header(app.node, release, task(app, "withheld"))
        for name, other in {"unknown": "0" * 12, "old": app.settings()["release"], "malformed": "../ x"}.items():
            submit_with_header(app.node, other, task(app, name))
            assert version_of(app, name) == 1
        assert app.node.call("job.get", job_id=f"{app.name}-withheld")["status"] == "queued"
    apply.finish(succeeds=False)
    submit_with_header(app.node, release, task(app, "afterwards"))
    assert (version_of(app, "withheld"), version_of(app, "afterwards")) == (1, 1)
