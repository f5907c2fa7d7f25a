"""`jobs.confine` on nodes and workers that run as an unprivileged user."""

import ctypes
import json
import os
import shutil
import subprocess
import uuid

import pytest
from harness import members
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, Node, Sandbox, job, wait_for
from test_join import NOBODY, Machine
from volumes import MIB, Volume

ABI = ctypes.CDLL(None).syscall(444, 0, 0, 1)
pytestmark = pytest.mark.skipif(ABI < 2, reason="needs Landlock")


def own(path):
    if os.geteuid() == 0:
        os.chown(path, NOBODY, NOBODY)
    return path


def script(path, command):
    path.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    path.chmod(0o755)
    return path


def configure(machine, **sections):
    file = machine.data / "node.json"
    settings = json.loads(file.read_text())
    file.write_text(json.dumps(settings | {key: settings.get(key, {}) | sections[key] for key in sections}))


def run(node, payload, runner="n1", **fields):
    result = node.call("job.run", job=job(uuid.uuid4().hex, runner, payload, **fields))
    assert "success" in result, result
    return result["success"]


def succeeding(node, commands, **options):
    payload = "".join(f"({command}) >/dev/null && echo {number}\n" for number, command in enumerate(commands))
    return [commands[int(number)] for number in run(node, payload + "true", **options).split()]


@pytest.fixture(scope="module")
def nodes():
    """Three nodes, each with a runner of its name. n1 has a key outside its data directory, behind a link."""
    with Sandbox() as sandbox:
        for name in ("hero-supervisor", "hero-launcher"):
            shutil.copy(BINARY.parent / name, sandbox.path)
        become = f"setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups" if os.geteuid() == 0 else ""
        program = script(sandbox.path / "program", f"{become} {sandbox.path}/hero-supervisor")
        nodes = [Machine(sandbox, f"n{number}") for number in (1, 2, 3)]
        for directory in [sandbox.path / "etc", sandbox.path / "etc/real", *(node.data for node in nodes)]:
            directory.mkdir(0o700, parents=True)
            own(directory)
        key = sandbox.path / "etc/real/key"
        key.write_text("k" * 32)
        own(key).chmod(0o600)
        (sandbox.path / "etc/link").symlink_to("real")
        os.link(key, sandbox.path / "etc/twin")
        token = nodes[0].init("--confine")
        configure(nodes[0], auth={"user_secrets": [f"file:{sandbox.path}/etc/link/key"]})
        for node in nodes:
            if node is not nodes[0]:
                node.join(token)
            own(node.data.parent)
            configure(node, jobs={"private_paths": [str(other.data) for other in nodes if other is not node]})
            node.binary = program
            node.variables |= {"HOME": str(node.data), "PATH": "/usr/bin:/bin"}
            node.start()
            node.call("register_runner", name=node.name, queue=node.name)
            node.call("runner.move", name=node.name, node=node.name)
        wait_for("three members", lambda: list(members(nodes[0]).values()) == ["alive"] * 3)
        yield nodes


def test_no_job_opens_a_file_of_any_node(nodes):
    files = [path for node in nodes for path in node.data.iterdir() if path.is_file()]
    assert len(files) > 30
    for node in nodes:
        commands = [f"true {operator}{path}" for path in files for operator in ("<", ">>")]
        assert succeeding(node, [*commands, "cat /etc/passwd"], runner=node.name) == ["cat /etc/passwd"]


def test_a_node_in_the_same_directory_is_hidden_without_a_setting(nodes):
    first, other = nodes[0], Machine(nodes[0].sandbox, "beside")
    directory = first.data.parent / "second-node"
    directory.mkdir()
    (own(directory) / "note").touch()
    commands = [f"cat {directory}/{name}" for name in ("note", "admin.secret", "ca.key")]
    assert succeeding(first, commands) == commands[:1]
    other.run("cluster", "init", "--data-dir", str(directory), "--api", other.address, "--cluster", other.peers)
    assert succeeding(first, commands) == []


def test_there_is_no_way_round(nodes):
    node = nodes[0]
    key, etc, pid = node.data / "admin.secret", node.sandbox.path / "etc", node.process.pid
    commands = [
        *("cat ../../admin.secret", f"ln -s {key} s && cat s", f"ln {key} h", f"mv {key} m", f"rm {key}"),
        *(f"mv {node.data} {node.data}2", f"touch {node.data}/new", "mkdir ../new", f"cat /proc/self/root{key}"),
        *(f"cat /proc/{pid}/environ", f"true </proc/{pid}/mem", f"cat /proc/{pid}/root{key}"),
        *(f"cat {etc}/link/key", f"cat {etc}/real/key", f"cat {etc}/twin", f"rm {etc}/link"),
        *([f"kill -0 {pid}", "kill -0 $PPID"] if ABI >= 6 else []),
    ]
    assert succeeding(node, commands) == []


def test_jobs_do_not_see_each_other(nodes):
    node = nodes[0]
    node.call("runner.update", name="n1", concurrency=2)
    node.call("jobs.submit", jobs=[job("other", "n1", "echo private >mine; exec sleep 600")])
    (file,) = wait_for("its file", lambda: list(node.data.glob("work/*/mine")))
    assert succeeding(node, [f"cat {file}", f"cat {file.parent}.payload"]) == []
    node.call("job.stop", job_id="other")


def test_ordinary_programs_work(nodes):
    commands = [
        *("mkdir a b && touch a/f && ln a/f b/g", "mktemp", "mkdir ~/.cache", "ls /", "echo >/dev/stderr", 'cat "$0"'),
        *("cp /bin/true . && ./true", "sleep 9 & kill $!", "java -version"),
    ]
    assert succeeding(nodes[0], commands) == commands
    assert run(nodes[0], "import multiprocessing as m; m.Lock(); print(1)", executor="python") == "1\n"


def test_the_rules_follow_changed_files(nodes):
    directory = nodes[0].sandbox.path / "etc/real"
    for _ in range(3):
        (directory / "next").write_text("k" * 32)
        assert run(nodes[0], f"cat {directory}/next") == "k" * 32
        (directory / "next").rename(directory / "key")
        assert succeeding(nodes[0], [f"cat {directory}/key"]) == []


def test_a_worker_confines_its_jobs(nodes):
    node = nodes[0]
    node.call("register_runner", name="far", queue="far")
    node.call("runner.update", name="far", workers="remote")
    key = node.sandbox.path / "worker.key"
    key.write_text(node.call("key.create", name="worker", scopes=["worker"])["key"])
    own(key).chmod(0o600)
    flags = ["--endpoint", f"https://{node.address}", "--ca-file", node.data / "ca.pem", "--secret-file", key]
    worker = node.sandbox.spawn("worker", [node.binary, "worker", "-r", "far", "--confine", *flags], **node.variables)
    commands = [f"cat {key}", f"cat /proc/{worker.pid}/environ", f"cat {node.data}/admin.secret", "mktemp"]
    assert succeeding(node, commands, runner="far") == ["mktemp"]
    worker.terminate()


def test_weaker_members_are_named(nodes):
    first, weak = nodes[0], Machine(nodes[0].sandbox, "n4")
    assert "warning" not in first.call("key.create", name="before", scopes=["user"])
    flags = ["--name", "n4", "--api", weak.address, "--cluster", weak.peers, "--no-confine", "--sqlite"]
    shortfall = "n4 isolates shell jobs less than n1 (unconfined instead of confined)"
    assert shortfall in weak.cli("cluster", "join", first.call("token.create")["token"], *flags).stderr
    weak.start()
    wait_for("the report", lambda: shortfall in weak.run("cluster", "status"))
    assert "can read the keys of n4;" in weak.call("key.create", name="after", scopes=["user"])["warning"]
    assert "warning" not in weak.call("key.create", name="reader", scopes=["read"])


def test_a_recovered_cluster_stays_confined(nodes):
    nodes[1].run("cluster", "recovery-file")
    for number, (source, flags) in enumerate([(nodes[0], []), (nodes[1], []), (nodes[0], ["--no-confine"])]):
        new = Machine(source.sandbox, f"recovered{number}")
        addresses = ["--api", new.address, "--cluster", new.peers]
        new.run("cluster", "init", "--recover", source.data / "recovery.json", *addresses, *flags)
        assert json.loads((new.data / "node.json").read_text())["jobs"]["confine"] == (not flags)


def test_an_exempt_executor_is_reported_and_open_methods_close(sandbox):
    config = {"auth": {}, "jobs": {"confine": True}, "executors": {"shell": {"confine": False}}}
    node = Machine(sandbox, "n1")
    plain = Node(sandbox, BINARY, "n1", config | {"runners": [{"name": "default"}]}).start()
    node.variables = plain.variables
    assert node.run("job", "run", "-r", "default", "wc -l <../../admin.secret") == "1\n"
    assert "n1 does not confine shell jobs" in node.run("cluster", "status")
    request = ["-HContent-Type: application/json", "-d", '{"jsonrpc":"2.0","id":1,"method":"list_runners"}']
    refusal = subprocess.check_output(["curl", "-s", "--noproxy", "*", *request, plain.address], text=True)
    assert "jobs.confine" in refusal and "auth.open_methods" in refusal


def test_without_landlock(sandbox):
    call = "landlock_create_ruleset"
    old = script(sandbox.path / "old", f"strace -fo/dev/null -etrace={call} -einject={call}:error=ENOSYS {BINARY}")
    node = Machine(sandbox, "n1")
    flags = ["--confine", "--json", "--api", node.address, "--cluster", node.peers]
    done = node.cli("cluster", "init", *flags, binary=old)
    assert "will not be confined" in done.stderr and json.loads(done.stdout)["confine"] is False
    configure(node, jobs={"confine": True})
    assert node.run("config", "check") == "ok\n"
    done = subprocess.run([old, "node"], env=ENVIRONMENT | node.variables, capture_output=True, timeout=PATIENCE)
    assert done.returncode == 2 and b"Linux 5.19" in done.stderr


def test_the_remedy_for_a_full_disk_frees_a_deleted_file_that_a_service_could_read(sandbox):
    volume = Volume(sandbox, sandbox.path / "disk", 64)
    volume.filler.touch()
    node = Node(sandbox, BINARY, "n1", {"executors": {"shell": {"confine": True}}, "runners": [{"name": "r"}]})
    node.variables["HERO_DATA_DIR"] = str(volume.path / "data")
    node.start().cli("service", "create", "idle", "--runner=r", "exec sleep 600")
    volume.filler.write_bytes(bytes(48 * MIB))
    volume.free()
    wait_for("the remedy", lambda: "`service restart` for idle" in str(node.call("cluster.problems")))
    assert volume.free_bytes < 16 * MIB
    node.call("service.restart", name="idle")
    wait_for("the space", lambda: volume.free_bytes > 48 * MIB)

    wait_for("the node to notice", node.is_ready)
    node.call("service.stop", name="idle")
    # The rules that a launcher keeps for its next job hold nothing for long.
    volume.filler.write_bytes(bytes(16 * MIB))
    run(node, f"test -s {volume.filler}", runner="r")
    volume.free()
    wait_for("the space", lambda: volume.free_bytes > 48 * MIB)
