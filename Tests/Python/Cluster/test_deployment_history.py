"""A runner's history, rollbacks of whole releases, their webhooks, and what a key may see and undo."""

import base64
import json
import subprocess
import time

import pytest
import test_alerts
from code_project import IDLE
from deployed_app import app_of_test, names, shared_cluster
from harness import error_code
from interception import intercepting
from live_nodes import KEY, wait_for

inbox = test_alerts.inbox
SINGLE = {"nodes": "one"}


@pytest.fixture(scope="module")
def cluster(new_store):
    with shared_cluster(new_store("sqlite"), 2) as cluster:
        yield cluster


@pytest.fixture
def app(cluster, request):
    with app_of_test(cluster, request) as app:
        yield app


def commit(app):
    app.git("add", "--all")
    app.git("-c", "user.name=Ada", "-c", "user.email=ada@example.com", "commit", "--message", "Change")
    return subprocess.check_output(["git", "-C", app.path, "rev-parse", "HEAD"], text=True).strip()


def column(app, name):
    return [entry["runners"][0][name] for entry in app.history()]


def test_the_history_says_who_deployed_what(app):
    app.git("init")
    first = commit(app.version(1))
    app.apply()
    second = commit(app.version(2, is_broken=True))
    app.begin(key=app.key("ci")).finish(succeeds=False)
    app.version(3).apply()
    app.node.cli("runner", "set", app.name, "--env", "A=1")
    app.node.cli("runner", "set", app.name, "--concurrency", "3")

    history = app.history()
    assert [(entry["kind"], entry["commit"], entry["outcome"]) for entry in history] == [
        ("apply", first, "succeeded"),
        ("apply", second, "failed"),
        ("apply", f"{second}+dirty", "succeeded"),
        ("set", None, "succeeded"),
    ]
    assert [f"ci-{app.name}" in entry["by"] for entry in history] == [False, True, False, False]
    assert (column(app, "number"), column(app, "parent")[1:]) == ([1, 2, 3, 4], [1, 1, 3])
    assert column(app, "release")[-1] == app.settings()["release"]
    assert {"kind": "schedule", "name": "nightly", "action": "update"} in history[2]["changes"]
    assert app.cluster.nodes[1].call("deployment.list", runner=app.name, limit=2) == [history[3], history[2]]

    def show(*arguments):
        return app.node.cli("runner", "history", app.name, *arguments).stdout

    heading, *rows = show().splitlines()
    assert heading.split() == ["NUMBER", "STARTED", "BY", "COMMIT", "RELEASE", "OUTCOME", "CHANGES"]
    (failed,) = [row for row in rows if row.split()[0] == "2"]
    assert len(rows) == 4 and all(word in failed for word in (f"ci-{app.name}", second[:7], "failed"))
    assert json.loads(show("--json")) == history[::-1]
    assert "the flaw of 2" in show("2") and "service web" in show("2")
    assert app.node.cli("runner", "history", app.name, "9", check=False).returncode


def test_failures_do_not_push_the_last_success_out_of_the_history(app):
    app.define(env={"A": "good"}).apply()
    app.define(env={"A": "faulty"}).apply()
    for number in range(12):
        app.define({"prepare": f"exit {number + 1}"}).refusal()
    wait_for(lambda: f"shorter {column(app, 'number')}", lambda: column(app, "number") == [1, 2, *range(5, 15)])
    app.roll_back()
    assert app.run("echo $A") == "good\n"


def test_a_rollback_restores_the_whole_release(app):
    def define(version, script, name):
        app.write({script: IDLE})
        rest = {
            "services": {name: app.service()},
            "schedules": {name: app.service("true", cron="@yearly")},
            "templates": {name: app.service("true")},
        }
        web = {"command": f"exec sh {script}"}
        return app.version(version, web=web, rest=rest, env={"V": str(version)}, concurrency=version)

    define(1, "serve.sh", "old").apply()
    (app.path / "serve.sh").unlink()
    define(2, "start.sh", "new").apply("--prune")
    printed = app.roll_back().stdout
    assert f"runner {app.name} runs release {column(app, 'release')[0]}" in printed
    app.check(1)
    assert app.node.call("service.get", name="web")["payload"] == "exec sh serve.sh"
    assert (app.run("echo $V"), app.settings()["concurrency"], app.serving("old")) == ("1\n", 1, [1])
    found = [names(app.node, kind) for kind in ("service", "schedule", "template")]
    assert found == [["old", "web"], ["nightly", "old"], ["old", "report"]]
    assert (app.latest()["kind"], column(app, "restores")) == ("rollback", [None, None, 1])
    assert (len(app.starts("migrate", 1)), app.starts("prepare", 1)) == (1, ["n1", "n2"])
    # The restored entries belong to the file again.
    (app.path / "start.sh").unlink()
    assert define(1, "serve.sh", "old").apply("--prune").stdout == "no changes\n"
    assert app.node.call("schedule.get", name="old")["owner"] == app.name


def test_a_rollback_reaches_any_successful_deployment(app):
    for version in 1, 2, 3:
        app.version(version, web=SINGLE).apply()
    app.version(4, is_broken=True, web=SINGLE).refusal()
    for number in "4", "9":
        assert app.roll_back("--to", number, check=False).returncode == 4
    app.check(3, copies=1)
    for version in 1, 3:
        app.roll_back("--to", str(version))
        app.check(version, copies=1)
    assert column(app, "restores")[4:] == [1, 3] and len(app.lines("migrate")) == 4


def test_a_running_rollback_is_undone_only_by_its_number(app):
    for version in 1, 2, 3:
        app.version(version, web=SINGLE).apply()

    def begin():
        begun = app.node.call("runner.rollback", name=app.name)["deployment"]
        wait_for("the rollout", lambda: app.node.call("deployment.get", id=begun["id"])["step"] == "updating")
        return begun

    with app.holding("serve", 2):
        begun = begin()
        for target in {}, {"to": 2}:
            second = app.cluster.nodes[1].call("runner.rollback", name=app.name, **target)
            assert (second["deployment"]["id"], second["undoes"]) == (begun["id"], False)
    assert app.wait_for_end(begun)["outcome"] == "succeeded"
    with app.holding("serve", 1):
        begin()
        assert "nothing was changed" in app.roll_back("--undo", "4", check=False).stderr
        assert error_code(app.node, "runner.rollback", name=app.name, undo=5, to=1) == -32602
        app.roll_back("--undo", "5")
    assert app.outcomes()[3:] == ["succeeded", "failed"]
    app.check(2, copies=1)


def test_a_repeated_rollback_goes_further_back(app):
    for version in 1, 2, 3:
        app.version(version, web=False).apply()
    for version in 2, 1:
        app.roll_back()
        app.check(version, copies=0)
    app.version(4, web=False).apply()
    app.roll_back()
    app.check(1, copies=0)


def test_the_loser_of_two_simultaneous_rollbacks_goes_no_further_back(app):
    for version in 1, 2, 3:
        app.version(version, web=False).apply()
    winners = []

    def respond(call, forward):
        response = forward()
        if call["method"] == "runner.rollback" and not winners:
            # The winner had the same plan, and has ended before the loser repeats its call.
            winners.append(app.wait_for_end(response["result"]["deployment"]))
            response["result"]["deployment"] |= {"step": "ended", "outcome": "withdrawn"}
        return response

    with intercepting(app.node, respond) as proxy:
        app.roll_back(f"--endpoint={proxy}")
    assert winners[0]["outcome"] == "succeeded"
    app.check(2, copies=0)
    app.roll_back()
    app.check(1, copies=0)


def test_a_repeated_call_with_an_id_rolls_back_once(app):
    for version in 1, 2, 3:
        app.version(version, web=False).apply()
    for _ in range(2):
        begun = app.node.call("runner.rollback", name=app.name, id=app.name)["deployment"]
        assert app.wait_for_end(begun)["id"] == app.name
    app.check(2, copies=0)


@pytest.mark.parametrize("step", ["prepare", "serve"])
def test_a_rollback_during_a_deployment_undoes_that_one(app, step):
    app.version(1).apply()
    app.version(2).apply()
    with app.holding(step, 3):
        apply = app.version(3).reach(step, 3)
        app.roll_back()
        app.check(2)
        apply.finish(succeeds=False)
    assert app.outcomes() == ["succeeded", "succeeded", "failed"]


def test_a_rollback_that_fails_is_undone(app):
    web = {"command": f"test ! -e {app.marks}/refuse-$(cat version); {IDLE}"}
    app.version(1, web=web).apply()
    app.version(2, web=web).apply()
    (app.marks / "refuse-1").touch()
    assert app.roll_back(check=False).returncode == 1
    assert app.outcomes() == ["succeeded", "succeeded", "failed"]
    app.check(2)


def test_webhooks_report_deployments(app, inbox):
    events = ["deployment.succeeded", "deployment.failed"]
    app.node.call("webhook.create", **inbox.hook("all", runner=app.name, events=events))
    app.node.call("webhook.create", **inbox.hook("default", runner=app.name))

    def received(hook):
        unique = {message["id"]: message for message in inbox.accepted[hook]}
        messages = [message for message in unique.values() if message["type"].startswith("deployment.")]
        return sorted(messages, key=lambda message: message["data"]["number"])

    app.git("init")
    head = commit(app.version(1))
    app.apply()
    app.version(2, is_broken=True).refusal()
    wait_for("the messages", lambda: len(received("all")) >= 2 and received("default"))
    assert [message["type"] for message in received("all")] == events
    for message, entry in zip(received("all"), app.history(), strict=True):
        expected = {"runner": app.name, "deployment": entry["id"], "by": entry["by"], "commit": entry["commit"]}
        expected |= {field: entry["runners"][0][field] for field in ("number", "release")}
        assert message["data"].items() >= expected.items() and entry["commit"].startswith(head)
    (failed,) = received("default")
    assert failed["type"] == "deployment.failed" and "web" in failed["data"]["reason"]
    assert failed["data"]["reason"] == app.latest()["error"].splitlines()[0]

    # A node that learns of a webhook and of an end in the same round of a second reports that end.
    time.sleep(3)
    app.node.call("webhook.create", **inbox.hook("late", runner=app.name, events=events))
    app.version(3).apply()
    wait_for("the next message", lambda: 3 in [message["data"]["number"] for message in received("late")])
    assert len(received("late")) == 1


def two_runners(app, value, command=IDLE):
    """Writes a file whose other runner has the service `private`."""
    private = {"runner": "hidden", "command": command}
    runners = {name: {"env": {"A": value}} for name in (app.name, "hidden")}
    return app.define(False, {"runners": runners, "services": {"web": app.service(), "private": private}})


def test_a_key_sees_only_its_runners(app):
    node = app.node
    two_runners(app, "1").apply()
    two_runners(app, "2", "echo confidential >&2; exit 3").refusal()
    reader, stranger = app.key("reader", ["read"]), app.key("stranger", runners=["elsewhere"])
    assert "confidential" in app.latest()["error"]
    for entry in app.history():
        assert {runner["name"] for runner in entry["runners"]} == {app.name, "hidden"}
        seen = node.respond("deployment.get", {"id": entry["id"]}, reader)["result"]
        assert [runner["name"] for runner in seen["runners"]] == [app.name]
        assert {change["name"] for change in seen["changes"]} == {app.name, "web"}
        assert node.respond("deployment.get", {"id": entry["id"]}, stranger)["error"]["code"] == -32002
        for shown in seen, node.respond("deployment.list", {}, reader)["result"]:
            assert [word for word in ("hidden", "private", "confidential") if word in json.dumps(shown)] == []
    assert node.respond("deployment.list", {}, stranger)["result"] == []
    assert not node.respond("deployment.list", {"runner": "hidden"}, reader).get("result")
    worker = app.key("worker", ["worker"])
    assert node.respond("deployment.list", {}, worker)["error"]["code"] == -32001


@pytest.mark.parametrize("kind", ["service", "template"])
def test_a_key_cannot_restore_what_it_could_not_write(app, kind):
    def define(value, entry):
        return app.define(False, {f"{kind}s": {"wide": entry}}, env={"A": value})

    app.cluster.runner("hidden", app.node)
    wide = {
        "service": app.service(worker=True, worker_runners=["hidden"], count=0),
        "template": {"steps": {"own": app.service("true"), "other": {"runner": "hidden", "command": "true"}}},
    }
    define("1", wide[kind]).apply()
    define("2", app.service()).apply()
    before = app.settings(), app.history(), app.node.call(f"{kind}.get", name="wide").get("revision")
    refused = app.node.respond("runner.rollback", {"name": app.name}, app.key("narrow"))
    assert refused["error"]["code"] == -32001
    assert (app.settings(), app.history(), app.node.call(f"{kind}.get", name="wide").get("revision")) == before
    assert "hidden" not in json.dumps(app.node.call(f"{kind}.get", name="wide"))

    allowed = app.node.respond("runner.rollback", {"name": app.name}, app.key("wide", runners=[app.name, "hidden"]))
    assert app.wait_for_end(allowed["result"]["deployment"])["outcome"] == "succeeded"
    assert "hidden" in json.dumps(app.node.call(f"{kind}.get", name="wide"))


def test_a_key_cannot_undo_or_inherit_a_deployment_of_other_runners(app):
    two_runners(app, "1").apply()
    two_runners(app, "2", "exit 3").refusal("--keep-on-failure")
    key, before = app.key("narrow"), app.history()
    own = {"name": app.name, "runners": [{"name": app.name, "env_vars": {"A": "3"}}], "prune": False}
    for call in ("runner.rollback", {"name": app.name}), ("config.apply", own | {"deploy": {"id": app.name}}):
        assert app.node.respond(*call, key)["error"]["code"] == -32001
    assert app.history() == before and app.node.call("service.get", name="private")["payload"] == "exit 3"
    app.roll_back()
    assert app.node.call("service.get", name="private")["payload"] == IDLE


def test_a_repeated_id_attaches_only_for_the_same_key(app):
    app.define(False).apply()
    ada, bob = app.key("ada"), app.key("bob")
    runner = {"name": app.name, "code": {"prepare": f"until [ -e {app.marks}/open ]; do sleep 0.1; done"}}
    params = {"name": app.name, "runners": [runner], "deploy": {"id": app.name}}

    def repeat():
        assert app.cluster.nodes[1].respond("config.apply", params, ada)["result"]["deployment"]["id"] == app.name
        assert app.node.respond("config.apply", params, bob)["error"]["code"] == -32004

    try:
        assert app.node.respond("config.apply", params, ada)["result"]["deployment"]["outcome"] is None
        repeat()
    finally:
        (app.marks / "open").touch()
    assert app.wait_for_end(params["deploy"])["outcome"] == "succeeded"
    repeat()
    assert app.node.respond("runner.rollback", {"name": app.name, "id": app.name}, bob)["error"]["code"] == -32004
    (entry,) = app.history()
    assert "ada" in entry["by"]


def test_new_code_needs_a_deployment_with_a_valid_id(app):
    params = {"name": app.name, "runners": [{"name": app.name, "code": {"prepare": "true"}}]}
    assert error_code(app.node, "config.apply", **params) == -32003
    for invalid in "", "a/b", "a" * 65:
        assert error_code(app.node, "config.apply", **params, deploy={"id": invalid}) == -32602
    assert error_code(app.node, "deployment.get", id="unknown") == -32002


def test_a_deployment_stores_no_secret_in_the_clear(app, inbox):
    node, password, signing = app.node, "correct-horse-battery", "signing-key-" * 3
    hook = inbox.hook("token-in-the-url", signing_secret=signing) | {"name": "chat"}
    app.define(False).apply()
    node.call("secret.set", runner=app.name, name="password", value=password)
    key = node.call("key.create", name=app.name, scopes=["admin"])["key"]
    for status in 0, 1:
        code = {"before_update": f'echo "logged in with $PASSWORD"; exit {status}'}
        runner = {"name": app.name, "code": code, "secret_env": {"PASSWORD": "password"}}
        deploy = {"id": f"{app.name}-{status}", "commit": f"public-commit-{status}"}
        hooks = [hook | {"url": f"{hook['url']}-{status}"}]
        node.call("config.apply", secret=key, name=app.name, runners=[runner], webhooks=hooks, deploy=deploy)
        assert "logged in with ***" in app.wait_for_end(deploy)["runners"][0]["migration"]["output"]
    assert app.outcomes() == ["succeeded", "failed"]

    export = app.marks / "export"
    node.cli("store", "export", "--cluster", "--output", export)
    lines = [json.loads(line) for line in export.read_text().splitlines()]
    bodies = [base64.b64decode(line["record"].get("body") or "") for line in lines if "record" in line]
    stored = b"\n".join([export.read_bytes(), *bodies]).decode(errors="replace")
    shown = json.dumps([node.call("deployment.get", id=entry["id"]) for entry in app.history()])
    for text in stored, shown:
        assert "public-commit-0" in text and "public-commit-1" in text
        assert [secret for secret in (password, signing, "token-in-the-url", key, KEY) if secret in text] == []
