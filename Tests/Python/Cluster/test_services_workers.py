"""Services with `worker: true`, and what the runner methods do with services."""

import json
import shutil
from pathlib import Path

import pytest
from harness import error_code
from hero_supervisor import Client
from live_nodes import BINARY, ROOT, Node, job, read_each, wait_for
from test_confinement import ABI, configure
from test_join import Machine

UNAUTHORIZED = -32001
APP = """
import subprocess
from hero_supervisor import App

app = App("shop")

@app.task
def hold():
    subprocess.run("touch started; until [ -e open ]; do sleep 0.1; done", shell=True, check=True)

@app.task
def delegate():
    return hold.submit().id
"""


def respond(node, key, method, /, **params):
    return node.respond(method, params | {"secret": key})


def is_refused(*arguments, **params):
    return respond(*arguments, **params).get("error", {}).get("code") == UNAUTHORIZED


def log(node, name):
    return "\n".join(line["text"] for line in node.call("service.logs", name=name)["lines"])


def contents(path):
    return wait_for(f"a line in {path.name}", lambda: path.exists() and path.read_text().strip())


def states(node):
    return {row["name"]: row["state"] for row in node.call("get_runner_status", actor_id="shop")["services"]}


@pytest.fixture
def work(sandbox):
    """It exists before a confined node starts."""
    path = sandbox.path / "work"
    path.mkdir()
    return path


def test_one_apply_deploys_tasks_on_a_confined_cluster(sandbox, work):
    first, second = Machine(sandbox, "n1"), Machine(sandbox, "n2")
    token = first.init(*["--confine"] * (ABI >= 2))
    first.start()
    second.join(token).start()
    shutil.copytree(ROOT / "clients/python/hero_supervisor", work / "hero_supervisor")
    (work / "shop.py").write_text(APP)
    payload = 'echo "$HERO_SECRET" | tee $HERO_NODE.key; /usr/bin/python3 -m hero_supervisor worker shop:app -c 1'
    service = dict(name="tasks", runner="shop", nodes="all", worker=True, directory=str(work), stop_grace=600)
    runners = [{"name": "shop", "workers": "remote"}, {"name": "other"}]
    file = {"name": "shop", "runners": runners, "services": [service | {"payload": payload}]}
    first.run("apply", "-f", "-", stdin=json.dumps(file))
    wait_for("both workers", lambda: len(first.call("worker.list")["workers"]) == 2)

    key = contents(work / "n1.key")
    assert "***" in log(second, "tasks") and key not in log(second, "tasks")
    stored = read_each(filter(Path.is_file, first.data.rglob("*")), Path.read_bytes)
    assert [path for path, content in stored.items() if key.encode() in content] == []
    assert first.call("key.list") == []
    assert respond(first, key, "list_runners")["result"] == ["shop"]
    assert is_refused(second, key, "list_runners")
    assert is_refused(first, key, "jobs.create", job=job("foreign", "other", "true"))
    assert is_refused(first, key, "schedule.create", name="s", cron="@daily", job={"runner": "shop", "payload": "true"})
    assert is_refused(first, key, "config.apply", name="s", schedules=[])
    assert is_refused(first, key, "service.stop", name="tasks")
    for verb in ("stop", "retry", "delete"):
        assert is_refused(first, key, f"job.{verb}", job_id="any")
        assert is_refused(first, key, f"jobs.{verb}", filter={"runner": "shop"})

    module = {"__name__": "shop"}
    exec(APP, module)
    with Client(f"https://{first.address}", key, ca_file=str(first.data / "ca.pem")) as client:
        held = json.loads(client.run(module["delegate"].job()))
    wait_for("the subtask", (work / "started").exists)
    first.call("service.scale", name="tasks", count=0)
    wait_for("the stop signals", lambda: log(first, "tasks").count("worker stopping") == 2)
    (work / "open").touch()
    wait_for("the stop", lambda: states(first) == {"tasks": "stopped"})
    details = first.call("job.get", job_id=held)
    assert (details["status"], details["attempt"]) == ("completed", 1)
    assert is_refused(first, key, "list_runners")


def test_a_worker_gets_a_client_certificate_where_the_api_needs_one(sandbox, work):
    node = Machine(sandbox, "n1")
    node.init()
    tls = json.loads((node.data / "node.json").read_text())["api"]["tls"]
    configure(node, api={"tls": tls | {"client_ca": str(node.data / "ca.pem")}})
    node.launch()
    wait_for("the node", lambda: "node ready" in node.log)
    payload = f"""
        {BINARY} runner list >with
        env -u HERO_TLS_CERTIFICATE -u HERO_TLS_KEY {BINARY} runner list || echo $? >without
        exec sleep 600"""
    node.run("service", "create", "w", "-r", "default", "--worker", "--no-wait", "--directory", str(work), payload)
    assert contents(work / "without") != "0"
    assert "default" in (work / "with").read_text()


def test_runner_methods_act_on_services(sandbox, work):
    node = Node(sandbox, BINARY, "n1", {}).start()
    node.call("register_runner", name="shop", queue="shop")
    payload = "trap 'echo $HERO_SERVICE >>stops; exit' TERM; echo $$ >$HERO_SERVICE; sleep 600 & wait"
    for name in "a", "b":
        node.call("service.create", name=name, runner="shop", directory=str(work), payload=payload)
        contents(work / name)
    node.call("service.stop", name="b")
    key = node.call("key.create", name="operator", scopes=["register"])["key"]

    for suffix, params in ("runner", {"actor_id": "shop"}), ("all", {}):
        for force in False, True:
            (work / "stops").write_text("")
            node.call(f"stop_{suffix}", secret=key, force=force, **params)
            assert states(node) == {"a": "stopped", "b": "stopped"}
            assert (work / "stops").read_text() == ("" if force else "a\n")
            (work / "a").unlink()
            node.call(f"start_{suffix}", secret=key, **params)
            contents(work / "a")
            assert states(node)["b"] == "stopped"
    assert "service b: stopped" in node.cli("runner", "status", "shop").stdout

    assert is_refused(node, key, "remove_runner", actor_id="shop")
    assert len(states(node)) == 2
    assert error_code(node, "remove_runner", actor_id="shop") is None
    assert node.call("service.list") == [] and (work / "stops").read_text() == "a\n"
