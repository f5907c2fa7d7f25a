"""A key's right belongs to a template or runner, and not to its name."""

import pytest
from harness import Cluster, error_code, settled
from live_nodes import BINARY, Node, Sandbox, job, wait_for
from sealed_exports import rewrite

REFUSED, NOT_FOUND = -32001, -32002


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        yield Node(sandbox, BINARY, "alone", {"runners": [{"name": "r"}]}).start()


def define(node, name, payload="echo one", runner="r"):
    settled(node, "template.set", name=name, runner=runner, job={"payload": payload})


def key(node, name, **limits):
    return settled(node, "key.create", name=name, **limits)["key"]


def start(node, secret, name, **fields):
    return error_code(node, "template.run", secret=secret, name=name, **fields)


def listed(node, name):
    return next(each for each in node.call("key.list") if each["name"] == name)


def test_an_edit_keeps_the_keys_and_a_deletion_names_them(node):
    define(node, "deploy")
    define(node, "other")
    only, both = key(node, "only", templates=["deploy"]), key(node, "both", templates=["deploy", "other"])
    define(node, "deploy", "echo edited")
    assert start(node, only, "deploy", id="deploy:old") is None
    warnings = node.cli("template", "delete", "deploy").stderr

    define(node, "deploy", "echo private")
    node.call("template.run", name="deploy", id="deploy:new")
    for secret in only, both:
        assert (
            start(node, secret, "deploy") == error_code(node, "template.runs", secret=secret, name="deploy") == REFUSED
        )
        for method in "job.result", "job.logs", "job.stop":
            assert error_code(node, method, secret=secret, job_id="deploy:new") in (REFUSED, NOT_FOUND)
    assert start(node, both, "other") is None
    assert "the key both" in warnings and "the key only" in warnings
    states = [
        (each["state"], each["templates"], each["deleted"]) for each in (listed(node, "only"), listed(node, "both"))
    ]
    assert states == [("revoked", [], ["deploy"]), ("valid", ["other"], ["deploy"])]
    assert start(node, key(node, "only", templates=["deploy"]), "deploy") is None


def test_pruning_ends_the_rights_and_says_so_beforehand(node):
    definition = {"name": "pruned", "runner": "r", "job": {"payload": "true"}}
    node.call("config.apply", name="file", templates=[definition])
    secret = key(node, "of-pruned", templates=["pruned"])
    node.call("config.apply", name="file", templates=[definition | {"description": "edited"}])
    warnings = node.call("config.apply", name="file", templates=[], prune=True, dry_run=True)["warnings"]
    assert start(node, secret, "pruned") is None
    node.call("config.apply", name="file", templates=[], prune=True)
    node.call("config.apply", name="another", templates=[definition])
    assert start(node, secret, "pruned") == REFUSED
    assert warnings == ["these keys lose their access to template pruned: of-pruned"]


@pytest.mark.parametrize("prunes", [False, True])
def test_a_new_runner_does_not_accept_the_keys_of_a_removed_one(node, prunes):
    name = f"team-{prunes}"
    node.call("config.apply", name=name, runners=[{"name": name}])
    define(node, name, runner=name)
    user, trigger = key(node, name, scopes=["user"], runners=[name, "r"]), key(node, f"{name}-ci", templates=[name])
    if prunes:
        # A template keeps its runner from being pruned.
        define(node, name)
        warnings = str(node.call("config.apply", name=name, prune=True)["warnings"])
    else:
        warnings = node.cli("runner", "remove", name).stderr
    successor = key(node, f"{name}-next", scopes=["user", "register"], runners=[name])
    node.call("register_runner", secret=successor, name=name, queue=name)
    node.call("job.run", secret=successor, job=job(name, name, "echo private"))

    assert error_code(node, "job.run", secret=user, job=job(f"{name}-2", name, "true")) == REFUSED
    assert error_code(node, "job.result", secret=user, job_id=name) == NOT_FOUND
    assert error_code(node, "job.run", secret=user, job=job(f"{name}-3", "r", "true")) is None
    assert start(node, trigger, name) == (None if prunes else REFUSED)
    assert name in warnings and (f"{name}-ci" in warnings) != prunes


def test_a_runner_keeps_its_keys_if_one_of_them_brings_it_back(node):
    owner, user = (key(node, f"own-{scope}", scopes=[scope], runners=["own"]) for scope in ("register", "user"))
    for number in range(2):
        node.call("register_runner", secret=owner, name="own", queue="own")
        node.call("job.run", secret=user, job=job(f"own-{number}", "own", "true"))
        node.call("remove_runner", secret=owner, actor_id="own")
    node.call("register_runner", name="own", queue="own")
    assert error_code(node, "runner.get", secret=owner, name="own") == REFUSED


def test_rights_hold_on_a_node_that_was_down_and_after_a_restore(sandbox, store, new_store):
    cluster = Cluster(sandbox, store, size=2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    steps = {"a": {"payload": "true"}}
    n1.call("template.set", name="deploy", runner="r", steps=steps)
    wait_for("the template", lambda: not error_code(n2, "template.get", name="deploy"))
    old = key(n2, "old", templates=["deploy"])
    wait_for("the old key", lambda: n1.call("key.list"))
    n1.call("job.result", job_id=n1.call("template.run", name="deploy", id="deploy:old")["id"])
    cluster.stop(n2)
    n1.call("template.delete", name="deploy")
    n1.call("template.set", name="deploy", runner="r", steps=steps)
    new = key(n1, "new", templates=["deploy"])
    n1.call("job.result", job_id=n1.call("template.run", secret=new, name="deploy", id="deploy:new")["id"])

    def check(node):
        wait_for("the new key", lambda: not error_code(node, "job.get", secret=new, job_id="deploy:new"))
        assert start(node, old, "deploy") == REFUSED
        assert [run["id"] for run in node.call("template.runs", secret=new, name="deploy")["runs"]] == ["deploy:new"]
        assert node.call("jobs.query", secret=new, context_id="deploy:old")["jobs"] == []
        for job_id in "deploy:old", "deploy:old.a":
            assert error_code(node, "job.logs", secret=new, job_id=job_id) == NOT_FOUND

    cluster.start(n2)
    check(n2)
    n2.cli("store", "export", "--cluster", "--output", "backup")
    cluster.stop(n1, n2)
    copy = Node(sandbox, BINARY, "copy", {"store": new_store("sqlite")})
    copy.cli("store", "import", "backup")
    check(copy.start())


def test_a_key_without_a_tenure_works_until_its_template_is_deleted(sandbox):
    """Version 0.3.0 stored a template and its key with no other record."""
    first, second = (Node(sandbox, BINARY, name, {"runners": [{"name": "r"}]}) for name in ("first", "second"))
    define(first.start(), "deploy")
    secret = key(first, "ci", templates=["deploy"])
    first.cli("store", "export", "--output", "backup")
    rewrite(sandbox.path / "backup", lambda record: None if record["kind"] == 59 else record)
    second.cli("store", "import", "backup")
    define(second.start(), "deploy", "echo edited")
    assert start(second, secret, "deploy") is None
    result = second.call("template.delete", name="deploy")
    define(second, "deploy")
    assert start(second, secret, "deploy") == REFUSED
    assert result == {"keys": ["ci"]}


def test_a_trigger_key_chooses_no_id_that_a_script_would_misread(node):
    define(node, "ids")
    secret = key(node, "ids", templates=["ids"])
    hazards = ["x/../../keep", "..", "x/..", "a b", "a\u00a0b", *(f"a{sign}b" for sign in "$`;&|<>()*?[]{}'\"\\!")]
    hazards += ["#1", "~x"]
    assert {text: start(node, secret, "ids", id=f"ids:{text}") for text in hazards} == dict.fromkeys(hazards, REFUSED)
    for text in "feature/x", "1.4.0+build_7", "a..b", "pr=7,eu:50%", "pr#12", "1.0~rc1", "größe":
        assert start(node, secret, "ids", id=f"ids:{text}") is None, text
    assert error_code(node, "template.run", name="ids", id="any text/..") is None
