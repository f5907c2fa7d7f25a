"""Dashboard logins start at one node and are used at another, as behind a load balancer."""

import hashlib
import json

import pytest
from harness import Cluster
from live_nodes import KEY, Sandbox, wait_for
from logins import Login, post


@pytest.fixture(scope="module")
def nodes():
    with Sandbox() as sandbox:
        yield Cluster(sandbox, sandbox.store("sqlite"), size=2).nodes


def test_a_logout_ends_one_login_everywhere(nodes):
    first, second = nodes
    login, other = Login(first), Login(first)
    assert wait_for("the login", lambda: login.resume(second)) == login.token
    assert login.holder(second) == first.call("key.current")
    assert "Max-Age=0" in login.end(second)
    wait_for("the logout", lambda: not any(login.resume(node) or login.holder(node) for node in nodes))
    assert other.holder(first)


def test_a_login_has_the_limits_of_its_key_and_ends_with_it(nodes):
    first, second = nodes
    login = Login(first, first.call("key.create", name="viewer", scopes=["read"], runners=["a"])["key"])
    assert wait_for("the login", lambda: login.holder(second)) == dict(name="viewer", scopes=["read"], runners=["a"])
    second.call("key.revoke", name="viewer")
    assert not login.resume(second) and not login.holder(second)
    second.call("key.create", name="viewer", scopes=["admin"])
    assert not login.resume(second) and not login.holder(second)


def test_neither_cookie_nor_proof_grants_access_alone(nodes):
    node, login = nodes[0], Login(nodes[0])
    name, value = login.cookie.split("=")
    for changes in {"Cookie": ""}, {"Cookie": f"{name}=wrong"}, {"Hero-Proof": ""}, {"Hero-Proof": Login(node).proof}:
        assert login.resume(node, changes) is None
    for secret in value, login.proof:
        assert node.respond("key.current", {}, secret)["error"]["code"] == -32001
    call = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "key.current"})
    assert post(node, "/rpc", login.headers | {"Content-Type": "application/json"}, call)[0]["error"]["code"] == -32001


def test_only_a_key_starts_a_login(nodes):
    for secret in "", "wrong", Login(nodes[0]).token:
        assert nodes[0].http("POST", "/dashboard/login", key=secret)[0] == 401
    assert nodes[0].http("GET", "/dashboard/login")[0] == 405


def test_secrets_are_hidden_from_scripts_and_the_disk(nodes):
    login = Login(nodes[0], Origin="https://hero.example")
    assert {"HttpOnly", "SameSite=Strict", "Secure"} <= set(login.attributes)
    assert "Secure" not in Login(nodes[0]).attributes
    records = (nodes[0].data / "records").read_bytes()
    assert b"admin key" in records
    for secret in KEY.encode(), hashlib.sha256(KEY.encode()).digest(), login.token.encode(), login.proof.encode():
        assert secret not in records


def test_a_login_ends_when_its_key_leaves_the_configuration(sandbox):
    [node] = Cluster(sandbox, sandbox.store("sqlite"), size=1).nodes
    login = Login(node)
    node.stop()
    node.config.write_text(node.config.read_text().replace(KEY, KEY.upper()))
    assert not login.holder(node.start())
