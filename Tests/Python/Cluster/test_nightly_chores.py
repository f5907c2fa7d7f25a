"""The manual's schedules for a backup and a restart, on confined nodes from `cluster init` and `cluster join`."""

import os
import subprocess
import time

import pytest
from harness import wait_until_linked
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, ROOT, Node, Sandbox, wait_for
from manual import blocks
from test_confinement import ABI
from test_join import Machine

pytestmark = pytest.mark.skipif(ABI < 2, reason="needs Landlock")
PATH = f"{BINARY.parent}:/usr/bin:/bin"
DAY = 86400


@pytest.fixture(scope="module")
def nodes():
    with Sandbox() as sandbox:
        n1, n2 = nodes = [Machine(sandbox, name) for name in ("n1", "n2")]
        for node in nodes:
            node.variables["PATH"] = PATH
        token = n1.init("--confine")
        n1.start()
        n2.join(token).start()
        wait_until_linked(nodes)
        yield nodes


def follow(node, recipe, schedule):
    """Runs a recipe as the node's administrator, and keeps its schedule from firing by the clock."""
    command = ["bash", "-e", "-o", "pipefail", "-c", recipe]
    subprocess.run(command, env=ENVIRONMENT | node.variables, stdin=subprocess.DEVNULL, check=True, timeout=PATIENCE)
    node.run("schedule", "pause", schedule)


def fire(node, schedule, status=0):
    job_id = node.run("schedule", "trigger", schedule).strip()
    return node.run("job", "result", job_id, status=status)


def replace_key(node, secret, runner, *rights):
    key = node.run("key", "create", f"{secret}-{len(node.call('key.list'))}", *rights)
    node.run("secret", "set", secret, "--runner", runner, stdin=key)


def test_the_nightly_backup_restores(nodes, sandbox):
    n1, n2 = nodes
    directory = sandbox.path / "backups"
    directory.mkdir()
    for name, days in ("old.jsonl", 16), ("recent.jsonl", 13):
        (directory / name).touch()
        os.utime(directory / name, (time.time() - days * DAY,) * 2)
    for node in nodes:
        node.run("runner", "register", node.name, "--require", f"node={node.name}")
        node.run("run", "--runner", node.name, "--id", f"on-{node.name}", "echo $HERO_NODE")
    [recipe] = blocks("operations/backup.md", "Back up every night")
    follow(n2, recipe.replace("/var/backups/hero", str(directory)), "backup")
    assert "denied" in n1.run("run", "--runner", "backups", f"cat {n1.data}/admin.secret", status=1)

    fire(n2, "backup")
    backup, kept = sorted(directory.iterdir())
    assert kept.name == "recent.jsonl" and backup.stat().st_mode & 0o777 == 0o600
    restored = Node(sandbox, BINARY, "restored", {})
    restored.cli("store", "import", "--paused", backup)
    restored.start()
    assert [restored.cli("job", "result", f"on-{node.name}").stdout for node in nodes] == ["n1\n", "n2\n"]
    assert restored.call("schedule.get", name="backup")["cron"] == "0 2 * * *"

    # No lesser key will do, and a failed export deletes no backup.
    backup.unlink()
    os.utime(kept, (0, 0))
    replace_key(n1, "backup-key", "backups", *(f"--scope={scope}" for scope in ("read", "worker", "user", "register")))
    assert "-32001" in fire(n1, "backup", status=1)
    assert list(directory.iterdir()) == [kept]


def test_the_nightly_restart_replaces_the_copy(nodes, sandbox):
    n1, n2 = nodes
    starts = sandbox.path / "starts"
    n1.run("service", "create", "web", f"echo started >>{starts}; exec sleep 600")
    [recipe] = blocks("guides/schedules.md", "Restart a service every night")
    follow(n2, recipe, "restart-web")
    for count, node in enumerate(nodes, 2):
        n1.run("runner", "move", "restarts", node.name)
        fire(n1, "restart-web")
        wait_for("the new copy", lambda count=count: starts.read_text().count("started") == count)

    for scope in "user", "register":
        replace_key(n1, "restart-key", "restarts", "--scope", scope, "--runner", "default")
        assert "-32001" in fire(n1, "restart-web", status=1)
    assert starts.read_text().count("started") == 3


def test_python_in_a_job_reaches_its_node_only_with_a_key(nodes):
    n1, _ = nodes
    n1.run("runner", "register", "scripts")
    replace_key(n1, "read-key", "scripts", "--scope", "read")
    run = ["run", "--runner", "scripts", "--env", f"PYTHONPATH={ROOT}/clients/python"]
    assert "HERO_NODE_" not in n1.run(*run, "env")
    script = "from hero_supervisor import Client; print(Client().call('list_runners'))"
    run += ["--secret-env", "HERO_SECRET=read-key"]
    assert "scripts" in n1.run(*run, "--", "python3", "-B", "-c", script)
    assert "PRIVATE KEY" not in n1.run(*run, "--allow-partial", "env")
