"""The defaults for new runners, and the runner `default` of a node without `cluster init`."""

import math
import subprocess

import pytest
from harness import error_code
from hero_supervisor import Client
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, ROOT, Node, Sandbox, job

UNSET = {"workers": None, "concurrency": None}


@pytest.fixture(scope="module")
def shared_node():
    with Sandbox() as sandbox:
        yield Node(sandbox, BINARY, "n1", {"runners": [{"name": "configured", "concurrency": 2}]}).start()


@pytest.fixture
def node(shared_node):
    assert shared_node.call("runner.defaults") == UNSET
    yield shared_node
    shared_node.call("runner.set_defaults", reset=True)


def settings(node, name):
    found = node.call("runner.get", name=name)
    return found["workers"], found["concurrency"]


def register(node, name, **fields):
    node.call("register_runner", name=name, queue=name, **fields)
    return settings(node, name)


def apply(node, text, *flags, check=True):
    (node.sandbox.path / "hero.yaml").write_text(f"name: shop\n{text}")
    return node.cli("apply", "-f", "hero.yaml", *flags, check=check)


def test_only_new_runners_get_them_and_keep_them(node):
    assert register(node, "old") == ("local", 1)
    assert node.cli("runner", "defaults", "--workers", "cluster").stdout == "workers: cluster\nconcurrency: not set\n"
    assert register(node, "unbounded") == ("cluster", 10_000)
    node.cli("runner", "defaults", "--concurrency", "8")
    assert register(node, "new") == ("cluster", 8)
    assert register(node, "own", workers="remote") == ("remote", 8)
    assert register(node, "old") == ("local", 1)
    assert register(node, "configured") == ("local", 2)
    assert "concurrency=8" in (node.sandbox.path / "n1.log").read_text()

    node.cli("runner", "defaults", "--reset")
    node.call("runner.update", name="new", concurrency=2)
    assert settings(node, "new") == ("cluster", 2)
    node.call("runner.update", name="new", reset=True)
    assert settings(node, "new") == ("cluster", 8)
    node.call("remove_runner", actor_id="new")
    assert register(node, "new") == ("local", 1)


def test_the_jobs_of_a_file_are_checked_with_its_defaults(node):
    job = "runner: inheriting, command: x, timeout: 1, resources: {cpus: 1}"
    text = "runner_defaults: {workers: cluster}\nrunners: {inheriting: {}}\n"
    text += f"templates: {{t: {{{job}}}}}\nschedules: {{s: {{every: 7d, {job}}}}}"
    assert [apply(node, text, *flags).stderr for flags in (["--check"], [])] == ["", ""]
    apply(node, "", "--prune")


def test_bad_values_change_nothing(node):
    for fields in {"workers": "all"}, {"concurrency": 0}, {"concurrency": 10_001}, {"rate": None}:
        assert error_code(node, "runner.set_defaults", **{"workers": "cluster"} | fields) == -32602
    assert "--workers" in node.cli("runner", "defaults", "--workers", "all", check=False).stderr
    for text in "runner_defaults: [cluster]", "runner_defaults: {workers: all}", "runner_defaults: {rate: 1/s}":
        refused = apply(node, text, check=False)
        assert refused.returncode == 2 and "hero.yaml: runner_defaults" in refused.stderr
    key = node.call("key.create", name="no-admin", scopes=["user", "register"])["key"]
    params = {"name": "shop", "runner_defaults": {"workers": "cluster"}}
    assert node.respond("config.apply", params, key)["error"]["code"] == -32001
    assert node.call("runner.defaults") == UNSET


def test_apply_sets_and_prunes_them_and_its_runners_keep_them(node):
    runners = "runners: [{name: applied}]\n"
    text = f"runner_defaults: {{workers: cluster, concurrency: 4}}\n{runners}"
    assert apply(node, text, "--dry-run").stdout.count("+ concurrency: 4") == 2
    apply(node, text)
    assert node.call("runner.defaults") == {"workers": "cluster", "concurrency": 4, "owner": "shop"}
    assert apply(node, text).stdout == "no changes\n"
    # A client that does not know them cannot prune them.
    assert node.call("config.apply", name="shop", runners=[{"name": "applied"}], prune=True)["changes"] == []
    assert apply(node, runners, "--prune").stdout.startswith("delete runner_defaults cluster\n")
    assert (node.call("runner.defaults"), settings(node, "applied")) == (UNSET, ("cluster", 4))


def test_the_python_client(node):
    with Client(f"http://{node.address}", key=KEY) as client:
        assert client.set_runner_defaults(workers="cluster", concurrency=3)["concurrency"] == 3
        client.set_runner_defaults(concurrency=None)
        assert client.runner_defaults() == {"workers": "cluster", "concurrency": None}
        [change] = client.apply_config("app", runner_defaults={"concurrency": 2}, dry_run=True)["changes"]
        assert change["after"] == {"concurrency": 2}


def test_a_backup_has_them(sandbox):
    first, second = (Node(sandbox, BINARY, name, {}) for name in ("n1", "n2"))
    first.start().call("runner.set_defaults", concurrency=6)
    first.stop()
    first.cli("store", "export", "--output", "backup.jsonl")
    second.cli("store", "import", "backup.jsonl")
    assert register(second.start(), "r") == ("local", 6)


def test_the_error_about_a_missing_default_runner_has_the_command(node):
    (node.sandbox.path / "steps.yaml").write_text("steps: {a: {payload: 'true'}}")
    command = "runner register default --workers cluster"
    for words in "job run true", "job run --runner default true", "job submit --pipeline steps.yaml":
        assert f"`hero-supervisor {command}`" in node.cli(*words.split(), check=False).stderr, words
    node.cli(*command.split())
    assert node.cli("job", "run", "echo hello").stdout == "hello\n"


def test_make_run_registers_the_default_runner_of_cluster_init(sandbox):
    node = Node(sandbox, BINARY, "n1", {})
    variables = ENVIRONMENT | {"HERO_DATA_DIR": str(node.data), "HERO_API_LISTEN": node.address, "HERO_NODE_NAME": "n1"}
    command = [ROOT / "scripts/run", BINARY]
    subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, check=True, timeout=PATIENCE)
    assert settings(node.start(), "default") == ("cluster", 10_000)


def test_a_job_without_a_timeout_may_run_for_a_day(node):
    for name, fields, seconds in ("daylong", {}, 86_400), ("brief", {"default_timeout_seconds": 300}, 300):
        register(node, name, workers="remote", **fields)
        node.call("jobs.submit", jobs=[job(name, name, "sleep 310")])
        [work] = node.call("work.fetch", runner=name, worker="w")
        assert work["job"]["timeout"] == node.call("runner.get", name=name)["default_timeout_seconds"] == seconds
    assert node.call("runner.get", name="configured")["default_timeout_seconds"] == 86_400


def test_a_concurrency_that_the_nodes_cannot_reach_is_named(node):
    cpus = node.call("cluster.slots")[0]["resources"]["cpus"]["total"]
    warning = f"has concurrency 999, but only {math.ceil(cpus)} of its jobs can run at a time; raise jobs.slots"
    assert warning in node.cli("runner", "register", "wide", "--workers=cluster", "--concurrency=999").stderr
    assert "warning" not in node.cli("runner", "set", "wide", "--workers=local").stderr
    done = node.cli("runner", "set", "wide", "--workers=cluster")
    assert warning in done.stderr and "warning" not in done.stdout
    assert warning in node.call("runner.update", name="wide", concurrency=999)["warnings"][0]
    assert "warning" not in node.cli("runner", "set", "wide", "--concurrency=1").stderr
    file = node.sandbox.path / "wide.yaml"
    text = "name: wide\nrunners: {wider: {workers: cluster, concurrency: 999}, open: {workers: cluster}}"
    file.write_text(text)
    for flags in ["--dry-run"], []:
        assert node.cli("apply", "-f", file.name, *flags).stderr.count(warning) == 1
    assert warning not in node.cli("apply", "-f", file.name).stderr
