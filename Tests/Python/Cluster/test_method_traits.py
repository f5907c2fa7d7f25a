"""Every method admits exactly the keys that openrpc.json declares, and stale generated files are detected."""

import json
import shutil
import subprocess

import pytest
from live_nodes import BINARY, KEY, ROOT, Node, Sandbox

DOCUMENT = json.loads((ROOT / "openrpc.json").read_text())
TRAITS = {method["name"]: method["x-traits"] for method in DOCUMENT["methods"] if method["x-traits"]["scopes"]}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        yield Node(sandbox, BINARY, "n1", {"auth": {"admin_secrets": [KEY], "open_methods": True}}).start()


def admitted(node, key, **params):
    """Returns the methods that do not refuse the key."""

    def is_admitted(method):
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params | {"secret": key}}
        return json.loads(node.http("POST", "/", json.dumps(request), "")[1]).get("error", {}).get("code") != -32001

    return set(filter(is_admitted, TRAITS))


def declared(condition):
    return {name for name, traits in TRAITS.items() if condition(traits)}


def test_only_open_methods_need_no_key(node):
    assert admitted(node, "") == declared(lambda traits: traits.get("open"))


@pytest.mark.parametrize("scopes", ["user", "register", "read", "worker", "user register"])
def test_scopes(node, scopes):
    held = set(scopes.split())
    key = node.call("key.create", name=scopes.replace(" ", "-"), scopes=list(held))["key"]
    expected = declared(lambda traits: held & set(traits["scopes"]) and traits.get("also_scope") in {None, *held})
    assert admitted(node, key) == expected
    leased = declared(lambda traits: "lease_scopes" in traits)
    assert admitted(node, key, lease="") & leased == declared(lambda traits: held & set(traits.get("lease_scopes", [])))


def test_a_key_for_some_runners(node):
    key = node.call("key.create", name="limited", scopes=["read"], runners=["r"])["key"]
    assert admitted(node, key) == declared(lambda traits: "read" in traits["scopes"] and not traits.get("all_runners"))


def test_a_trigger_only_key(node):
    node.call("register_runner", name="r", queue="r")
    node.call("template.set", name="t", runner="r", steps={"s": {"payload": "true"}})
    key = node.call("key.create", name="trigger", templates=["t"])["key"]
    # A query must also name one of the key's templates or runs.
    assert admitted(node, key) == declared(lambda traits: traits.get("trigger")) - {"jobs.query"}


def test_a_new_description_reaches_every_table(tmp_path):
    def reference(*options):
        return subprocess.run([tmp_path / "scripts/reference", "--api", *options], capture_output=True, text=True)

    def describe(traits):
        method = DOCUMENT["methods"][0] | {"name": "a.method", "errors": ["NotFound"], "x-traits": traits}
        (tmp_path / "openrpc.json").write_text(json.dumps(DOCUMENT | {"methods": [method]}))

    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    describe({"scopes": ["user"], "repeatable": True})
    assert "'audit'" in reference().stderr

    describe({"scopes": ["user"], "repeatable": True, "audit": None})
    written = [tmp_path / line.removeprefix("wrote ") for line in reference().stdout.splitlines()]
    assert len(written) == 6 and all("a.method" in path.read_text() for path in written)
    errors = json.loads((tmp_path / "openrpc.json").read_text())["methods"][0]["errors"]
    assert errors == [DOCUMENT["components"]["errors"]["NotFound"]]
    assert reference("--check").returncode == 0

    for path in written:
        path.write_text(path.read_text() + "\n")
    check = reference("--check")
    assert check.returncode == 1 and check.stderr.count(" is stale") == len(written)
