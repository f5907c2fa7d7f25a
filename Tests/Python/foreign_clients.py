#!/usr/bin/env python3
"""A node as JSON-RPC and OpenRPC clients of others see it, as they come from PyPI.

    foreign_clients.py CASE http://HOST:PORT/ KEY

The tests of the node start it (ForeignClientTests), by the Python of scripts/pypi.
"""

import asyncio
import pathlib
import re
import sys
import tempfile

case, url, key = sys.argv[1:]


def job(name, payload="echo hello"):
    fields = {"id": name, "caller_id": "c", "context_id": "x", "payload": payload, "runner": "demo"}
    return {**fields, "executor": "shell", "timeout": 20, "env_vars": {}, "created_at": "", "updated_at": ""}


def jsonrpclib_pelix():
    """Sends application/json-rpc; raises on an answer without content whose status is not 200."""
    import jsonrpclib

    node = jsonrpclib.ServerProxy(url, headers={"Authorization": f"Bearer {key}"})
    node._notify.register_runner(secret=key, name="demo", queue="demo")
    assert node.list_runners() == ["demo"]
    assert node.job.run(secret=key, job=job("j1")) == {"success": "hello\n"}
    assert node.job.status("j1")["status"] == "completed"
    assert node.job.logs("j1")["data"] == "hello\n"
    batch = jsonrpclib.MultiCall(node)
    batch.list_runners()
    batch.job.result("j1")
    assert list(batch()) == [["demo"], {"success": "hello\n"}]


def jsonrpc_requests():
    """Expects 200 for a notification. It gives up on one parameter by position since Python 3.10."""
    from jsonrpc_requests import Server

    node = Server(url, headers={"Authorization": f"Bearer {key}"})
    node.register_runner(secret=key, name="demo", queue="demo", _notification=True)
    assert node.list_runners() == ["demo"]
    assert node.job.run(secret=key, job=job("j1")) == {"success": "hello\n"}


def openrpcclientgenerator():
    """Writes a client for our document, with a model for each of its schemas, and checks by them what the node answers."""
    import httpx
    from openrpc import OpenRPC
    from openrpcclientgenerator import Language, generate

    with tempfile.TemporaryDirectory() as folder:
        document = httpx.get(f"{url}openrpc.json").text
        name = generate(OpenRPC.model_validate_json(document), Language.PYTHON, url, pathlib.Path(folder))
        package = pathlib.Path(folder, "python", name, name.replace("-", "_"))
        # It writes the title's "OpenRPC" in two ways, and looks for its models under the other one.
        imported = re.search(r"^from (\w+)\.models import", (package / "client.py").read_text(), re.MULTILINE)[1]
        package.rename(package.with_name(imported))
        sys.path.insert(0, str(package.parent))
        package = __import__(f"{imported}.client")
    node = package.client.HeroSupervisorOpenRPCAPIClient({"Authorization": f"Bearer {key}"})
    asyncio.run(generated(node, package.models))


async def typed_worker(node, models):
    """The models send every optional field, most of them as null."""
    await node.runner.update({"secret": key, "name": "demo", "workers": "remote"})
    submitted = models.SubmittedJob(id="typed", runner="demo", payload="true", args=["a"], unique={"key": "k"})
    assert await node.jobs.submit(models.JobsSubmitParams(jobs=[submitted])) == [{"id": "typed"}]
    request = models.WorkFetchParams(runner="demo", worker="w", features=["args"], wait_seconds=60)
    [leased] = await node.work.fetch(request)
    assert leased.job.args == ["a"] and leased.job.timeout > 0
    assert (await node.work.renew(models.WorkRenewParams(leases=[leased.lease])))[0]["state"] == "active"
    assert await node.work.output(models.WorkOutputParams(lease=leased.lease, stdout="line"))
    await node.work.finish(models.WorkFinishParams(lease=leased.lease, success="done"))
    assert await node.job.result("typed") == {"success": "done"}


async def generated(node, models):
    assert (await node.rpc.discover())["openrpc"] == "1.3.2"
    await node.register_runner({"secret": key, "name": "demo", "queue": "demo"})
    assert await node.list_runners() == ["demo"]
    assert await node.job.run({"secret": key, "job": job("j1")}) == {"success": "hello\n"}
    assert await node.jobs.create({"secret": key, "job": job("j2", "sleep 60")}) == "j2"
    await node.job.start({"secret": key, "job_id": "j2"})
    assert (await node.job.status("j2"))["status"] in ("queued", "running")
    await node.job.stop({"secret": key, "job_id": "j2"})
    assert await node.job.result("j2") == {"error": "stopped"}
    assert {item.id for item in await node.jobs.list()} == {"j1", "j2"}
    await node.job.delete({"secret": key, "job_id": "j2"})
    await node.stop_runner("demo", True)
    assert (await node.get_runner_status("demo"))["state"] == "stopped"
    assert await node.get_all_status() == [["demo", "stopped"]]
    await node.start_runner("demo")
    assert [runner["state"] for runner in await node.get_all_runner_status()] == ["running"]
    assert await node.stop_all(False) == [["demo", "success"]]
    assert await node.start_all() == [["demo", "success"]]

    details = await node.job.get("j1")
    assert (details.id, details.status, details.attempt) == ("j1", "completed", 1)
    assert [event.event for event in await node.job.history("j1")][0] == "job.created"
    assert (await node.job.logs({"job_id": "j1"}))["data"] == "hello\n"
    assert (await node.get_runner_logs("demo"))[0]["message"] == "hello"
    assert (await node.jobs.query({"runner": "demo"}))["jobs"][0]["id"] == "j1"
    assert await node.jobs.submit({"secret": key, "jobs": [job("j3")]}) == [{"id": "j3"}]
    assert (await node.events.list())["events"]
    assert [member.state for member in await node.cluster.members()] == ["alive"]
    assert (await node.cluster.status()).runners["total"] == 1
    changed = await node.runner.update({"secret": key, "name": "demo", "concurrency": 2, "backoff": {"seconds": 3}})
    assert (changed.concurrency, changed.backoff.seconds) == (2, 3)
    assert (await node.runner.get("demo")).rate is None
    plan = {"name": "s", "every_seconds": 600, "job": {"runner": "demo", "payload": "true"}}
    assert (await node.schedule.create({"secret": key, **plan})).job.executor == "shell"
    assert [schedule.name for schedule in await node.schedule.list()] == ["s"]
    made = await node.key.create({"secret": key, "name": "k", "scopes": ["user"]})
    assert len(made["key"]) == 64 and made["runners"] is None
    assert await node.job.result("j3") == {"success": "hello\n"}
    await typed_worker(node, models)
    await node.remove_runner("demo")
    assert await node.list_runners() == []


{check.__name__: check for check in (jsonrpclib_pelix, jsonrpc_requests, openrpcclientgenerator)}[case]()
print("ok")
