"""The methods for deployments, and the header that names the caller's release."""

import json
from dataclasses import fields
from datetime import datetime, timezone

import pytest
from both import CLIENTS
from cluster import ROOT
from fake import FakeNode

from hero_supervisor import Deployment, DeploymentRunner, JobDetails

CONTRACT = json.loads((ROOT / "openrpc.json").read_text(encoding="utf-8"))
RUNNING = {
    "id": "build-42",
    "kind": "apply",
    "name": "shop",
    "by": "ci",
    "commit": "9fceb02+dirty",
    "started_at": "2026-11-24T09:30:00.000Z",
    "ended_at": None,
    "step": "preparing",
    "outcome": None,
    "notes": [],
    "runners": [{"name": "shop", "number": 7, "nodes": [{"node": "n1", "state": "ready"}], "migration": None}],
    "changes": [{"kind": "service", "name": "web", "action": "update"}],
    "services": [],
    "of_a_newer_node": True,
}


@pytest.fixture
def node():
    methods = {
        "config.apply": lambda params: {"changes": [], "deployment": RUNNING},
        "runner.rollback": lambda params: {"name": "shop", "deployment": RUNNING},
        "deployment.get": lambda params: RUNNING,
        "deployment.list": lambda params: [RUNNING],
    }
    with FakeNode(methods) as node:
        yield node


@pytest.fixture(params=CLIENTS)
def client(request, node):
    with CLIENTS[request.param](node.endpoint, "key") as client:
        yield client


def test_apply_config_begins_a_deployment(node, client):
    deploy = {"id": "build-42", "commit": "9fceb02", "keep_on_failure": True}
    assert client.apply_config("shop", deploy=deploy)["deployment"] == RUNNING
    assert node.calls[0][1]["deploy"] == deploy


def test_a_rollback_sends_only_what_is_given(node, client):
    options = [{}, {"to": 0}, {"to": 6, "id": "back-1"}, {"undo": 7}]
    for given in options:
        assert client.rollback_runner("shop", **given)["deployment"] == RUNNING
    assert node.calls == [("runner.rollback", {"name": "shop", **given}) for given in options]


def test_deployments_are_read(node, client):
    deployment = client.deployment("build-42")
    assert (deployment.step, deployment.outcome, deployment.ended_at) == ("preparing", None, None)
    assert deployment.started_at == datetime(2026, 11, 24, 9, 30, tzinfo=timezone.utc)
    assert deployment.runners == (DeploymentRunner("shop", 7, nodes=({"node": "n1", "state": "ready"},)),)
    assert {*client.deployments(), *client.deployments("shop", limit=3)} == {deployment}
    assert node.calls == [
        ("deployment.get", {"id": "build-42"}),
        ("deployment.list", {"limit": 10}),
        ("deployment.list", {"runner": "shop", "limit": 3}),
    ]


@pytest.mark.parametrize("record", [Deployment, DeploymentRunner])
def test_the_types_have_the_fields_of_the_contract(record):
    schema = CONTRACT["components"]["schemas"][record.__name__]
    assert {column.name for column in fields(record)} == set(schema["properties"])


def test_a_step_names_its_release():
    assert JobDetails.read({"id": "etl.load", "release": "3fa9c01b77de"}).release == "3fa9c01b77de"


def test_each_call_names_the_release(node, client, monkeypatch):
    client.deployments()
    monkeypatch.setenv("HERO_RELEASE", "3fa9c01b77de")
    client.deployments()
    client.rollback_runner("shop")
    assert node.releases == [None, "3fa9c01b77de", "3fa9c01b77de"]


def test_a_release_that_is_no_token_is_not_sent(node, client, monkeypatch):
    values = ["", "two words", "3fa9\n", "3fa9\r\nAccept: text/plain", "été", "\udcff", "a" * 129]
    for value in values:
        monkeypatch.setenv("HERO_RELEASE", value)
        client.deployments()
    assert node.releases == [None] * len(values)
