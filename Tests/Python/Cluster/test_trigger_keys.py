"""A trigger-only key against every method and route. Its calls enter at a node that must forward them."""

import asyncio
import json
import pathlib

import pytest
import websockets
from harness import Cluster
from hero_supervisor import Client
from live_nodes import KEY, PATIENCE, STORES, Sandbox, job, wait_for

REFUSED, NOT_FOUND, INVALID = -32001, -32002, -32602
METHODS = [
    each["name"] for each in json.loads((pathlib.Path(__file__).parents[3] / "openrpc.json").read_text())["methods"]
]
READS = ["job.status", "job.get", "job.history", "job.result", "job.logs", "job.artifacts"]
# The tests below check the limits of these. `cluster.join` takes a token instead of a key.
ALLOWED = {*READS, "job.stop", "job.subscribe", "job.unsubscribe", "files.get", "jobs.query", "template.run"}
ALLOWED |= {"template.runs", "key.current", "node.features", "rpc.discover", "cluster.join"}
STEPS = {
    "build": {"payload": 'echo "built $V" | tee out', "artifacts": ["out"]},
    "ship": {"payload": '[ "$V" != 0 ] || sleep 600; echo shipped', "after": ["build"]},
}


class Trigger:
    def __init__(self, node, key):
        self.node, self.key = node, key

    def call(self, method, /, **params):
        response = self.node.respond(method, params, self.key)
        assert "error" not in response
        return response["result"]

    def code(self, method, /, **params):
        return self.node.respond(method, params, self.key).get("error", {}).get("code")

    def over_websocket(self, request):
        async def exchange():
            async with websockets.connect(f"ws://{self.node.address}/ws", open_timeout=PATIENCE) as socket:
                await socket.send(json.dumps(request))
                return json.loads(await asyncio.wait_for(socket.recv(), PATIENCE))

        return asyncio.run(exchange())


def request_for(method, **params):
    return {"jsonrpc": "2.0", "id": method, "method": method, "params": params}


@pytest.fixture(scope="module", params=STORES)
def ci(request, new_store):
    with Sandbox() as sandbox:
        # An open method must not take the key for no key.
        auth = {"admin_secrets": [KEY], "open_methods": True}
        cluster = Cluster(sandbox, new_store(request.param), size=2, config={"auth": auth})
        owner, entry = cluster.nodes
        cluster.runner("r", owner)
        for name in "a", "a-b":
            owner.call("template.set", name=name, runner="r", params={"V": {"pattern": "[0-9]+"}}, steps=STEPS)
        ci = Trigger(entry, owner.cli("key", "create", "ci", "--template", "a").stdout.strip())
        wait_for("the key and the template", lambda: not ci.code("template.run", name="a", id="a:1", params={"V": "1"}))
        owner.call("template.run", name="a-b", id="a:other", params={"V": "2"})
        fields = {"context_id": "a:1", "artifacts": ["out"], "run": {"template": "a", "id": "a:1", "role": "step"}}
        owner.call("job.run", job=job("a:1.forged", "r", "echo private >out", **fields))
        owner.call("job.run", job=job("a:forged", "r", "true", context_id="template:a"))
        for run in "a:1", "a:other":
            assert "success" in owner.call("job.result", job_id=run)
        yield ci


def test_every_other_method_is_refused_alone_in_a_batch_and_over_websocket(ci):
    assert ALLOWED <= set(METHODS)
    others = [method for method in METHODS if method not in ALLOWED]
    batch = [request_for(method, secret=ci.key) for method in others]
    alone = [ci.node.respond(method, {}, ci.key) | {"id": method} for method in others]
    for responses in alone, json.loads(ci.node.http("POST", "/rpc", json.dumps(batch))[1]), ci.over_websocket(batch):
        assert {each["id"]: each.get("error", {}).get("code") for each in responses} == dict.fromkeys(others, REFUSED)
    for method in "files.get", "files.put", "files.commit":
        assert ci.code(method, lease="any") == REFUSED
    assert ci.code("cluster.join", token_secret=ci.key, node="n3", claim="c" * 32)


def test_a_notification_is_refused_too(ci):
    call = {"jsonrpc": "2.0", "method": "job.run", "params": {"job": job("a:silent", "r", "true")}}
    ci.node.http("POST", "/", json.dumps(call), ci.key)
    assert ci.node.respond("job.status", ["a:silent"])["error"]["code"] == NOT_FOUND


def test_routes(ci):
    for route in "GET /metrics", "HEAD /metrics", "POST /dashboard/login", "POST /dashboard/logout":
        assert ci.node.http(*route.split(), key=ci.key)[0] == 401, route
    for path in "/", "/health", "/ready", "/openrpc.json", "/dashboard/app.js", "/ws":
        assert ci.node.http("GET", path, key=ci.key) == ci.node.http("GET", path, key=""), path
    assert json.loads(ci.node.http("POST", "/dashboard/resume", key=ci.key)[1]) == {"token": None}
    assert ci.node.http("GET", "/artifacts?job=a:1.build&path=out", key=ci.key) == (200, "built 1\n")
    assert ci.node.http("GET", "/artifacts?job=a:1.forged&path=out", key=ci.key)[0] == 404


def test_only_the_mark_gives_access_to_a_job(ci):
    foreign = dict.fromkeys(["a:1.forged", "a:forged", "a:other", "a:other.build"], NOT_FOUND)
    for job_id, code in ({"a:1": None, "a:1.build": None} | foreign).items():
        assert {method: ci.code(method, job_id=job_id) for method in READS} == dict.fromkeys(READS, code)
        response = ci.over_websocket(request_for("job.subscribe", secret=ci.key, job_id=job_id))
        assert response.get("error", {}).get("code") == code
    for job_id in foreign:
        assert ci.code("job.stop", job_id=job_id) == ci.code("job.result", job_id=job_id, wait_seconds=0) == NOT_FOUND
    [file] = ci.node.call("job.artifacts", job_id="a:1.forged")["files"]
    for job_id in "a:1.forged", "a:1.build":
        assert ci.code("files.get", job_id=job_id, chunks=file["chunks"])


def test_lists_hold_only_its_runs(ci):
    for view in {}, {"fields": ["status"]}, {"search": "a:1"}, {"ran_on": "n1"}:
        assert {each["id"] for each in ci.call("jobs.query", context_id="a:1", **view)["jobs"]} == {
            "a:1.build",
            "a:1.ship",
        }
        assert ci.call("jobs.query", context_id="a:other", **view)["jobs"] == []
    assert ci.code("jobs.query") == ci.code("jobs.query", context_id="a-b:1") == REFUSED
    runs = {run["id"] for run in ci.call("template.runs", name="a")["runs"]}
    assert runs & {"a:1", "a:other", "a:forged"} == {"a:1"}
    assert ci.code("template.runs", name="a-b") == ci.code("template.runs", name="absent") == REFUSED


def test_it_lists_the_steps_of_its_scheduled_runs(ci):
    for name in "a", "a-b":
        ci.node.call("schedule.create", name=name, cron="@yearly", template=name, params={"V": "3"})
    own, other = (ci.node.call("schedule.trigger", name=name) for name in ("a", "a-b"))
    assert {each["id"] for each in ci.call("jobs.query", context_id=own)["jobs"]} == {f"{own}.build", f"{own}.ship"}
    assert ci.code("jobs.query", context_id=other) == REFUSED


def test_it_chooses_only_parameters_and_an_id_in_its_namespace(ci):
    def start(**changes):
        return ci.code("template.run", **{"name": "a", "params": {"V": "1"}} | changes)

    before = len(ci.node.jobs())
    for run in "a", "a.b", "a.b:1", "a-b:1", "b:a:1", "a:nightly@2030-01-01T00:00:00Z":
        assert start(id=run) == REFUSED, run
    for changes in {"name": "a-b"}, {"name": "absent"}, {"caller_id": "x"}, {"dry_run": True}, {"resume": True}:
        assert start(id="a:1", **changes) == REFUSED, changes
    assert start(scheduled_at="2024-01-01T00:00:00Z") == REFUSED
    for changes in {"payload": "id"}, {"inputs": []}, {"params": {"V": "1; id"}}, {"params": {"V": "1", "PATH": "."}}:
        assert start(**changes) == INVALID, changes
    assert start(id="a:other") == start(id="a:forged") == -32004
    assert start(id="a:1") is None
    assert len(ci.node.jobs()) == before
    assert ci.node.respond("template.set", {"name": "a:b", "runner": "r", "steps": STEPS})["error"]["code"] == INVALID


def test_it_stops_a_run_but_cannot_resume_it(ci):
    run = ci.call("template.run", name="a", params={"V": "0"})["id"]
    wait_for("the step", lambda: ci.call("job.status", job_id=f"{run}.ship")["status"] == "running")
    ci.call("job.stop", job_id=run)
    assert "error" in ci.call("job.result", job_id=run) and "error" in ci.call("job.result", job_id=f"{run}.ship")
    ci.node.call("job.delete", job_id=f"{run}.ship")
    ci.code("template.run", name="a", id=run, params={"V": "0"})
    assert ci.code("job.status", job_id=f"{run}.ship") == NOT_FOUND


def test_job_run_prints_the_output_and_downloads_the_artifacts(ci):
    file = ci.node.sandbox.path / "ci.key"
    file.touch(0o600)
    file.write_text(ci.key)
    done = ci.node.cli("job", "run", "--secret-file", file, "--template", "a", "--param", "V=7")
    assert done.stdout == "built 7\nshipped\n"
    assert (file.parent / "build/out").read_text() == "built 7\n"
    newest = ci.call("template.runs", name="a")["runs"][0]["id"]
    assert ci.call("job.history", job_id=f"{newest}.build")[0]["by"] == 'key "ci"'


def test_creating_and_revoking(ci):
    for changes in {"scopes": ["read"]}, {"runners": ["r"]}, {"templates": []}, {"templates": None}:
        assert ci.node.respond("key.create", {"name": "k", "templates": ["a"]} | changes)["error"]["code"] == INVALID
    assert ci.node.respond("key.create", {"name": "k", "templates": ["absent"]})["error"]["code"] == NOT_FOUND
    with Client(f"http://{ci.node.address}", key=KEY) as client:
        key = client.create_key("both", templates=["a-b", "a"], caller_id="team")
    assert (key.scopes, key.runners, key.templates) == ((), (), ("a", "a-b"))
    both = Trigger(ci.node, key.key)
    assert both.code("template.run", name="a-b", params={"V": "1"}, caller_id="other") == REFUSED
    run = both.call("template.run", name="a-b", params={"V": "1"})["id"]
    assert both.call("job.get", job_id=run)["caller_id"] == "team"
    ci.node.call("key.revoke", name="both")
    assert both.code("job.status", job_id=run) == REFUSED
