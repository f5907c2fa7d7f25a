"""`jobs.confine: "auto"`: jobs are confined once a key that is not an admin's can submit."""

import json
import uuid

import pytest
from harness import Cluster, wait_until_linked
from live_nodes import BINARY, KEY, Node, RPCError, job, wait_for
from test_confinement import ABI, script

pytestmark = pytest.mark.skipif(ABI < 2, reason="needs Landlock")
USER_KEY = "user-key-for-tests-only"
RUNNERS = {"runners": [{"name": "default", "concurrency": 4}], "jobs": {"slots": 4}}
WRONG_STATE = -32003


def can_read(node, path, runner="default", key=KEY):
    payload = f"if cat {path} >/dev/null; then echo yes; else echo no; fi"
    result = node.respond("job.run", {"job": job(uuid.uuid4().hex, runner, payload)}, key)["result"]
    return {"yes\n": True, "no\n": False}[result["success"]]


def is_confined(node, runner="default"):
    return not can_read(node, node.config, runner)


def older_processes(node):
    notes = node.call("cluster.attention").get("notes", [])
    return "".join(note["detail"] for note in notes if note["kind"] == "unconfined_processes")


def refusal(node):
    with pytest.raises(RPCError) as caught:
        node.call("key.create", name="refused", scopes=["user"])
    assert caught.value.code == WRONG_STATE and "refused" not in str(node.call("key.list"))
    return str(caught.value)


def problem(node):
    def find():
        return [each for each in node.call("cluster.problems")["problems"] if each["kind"] == "jobs_unconfined"]

    return str(wait_for("the problem", find))


def reconfigure(node, **sections):
    node.stop()
    node.config.write_text(json.dumps(json.loads(node.config.read_text()) | sections))
    node.start()


def test_the_first_key_that_can_submit_starts_it(sandbox):
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"auth": {}}).start()
    secret = node.data / "admin.secret"
    admin = secret.read_text().strip()
    for number, scopes in enumerate([["read"], ["worker"], ["register"], ["admin", "user"]]):
        assert "notice" not in node.respond("key.create", {"name": f"k{number}", "scopes": scopes}, admin)["result"]
    assert can_read(node, secret, key=admin)
    done = node.cli("key", "create", "ci", "--scope=user", f"--secret-file={secret}")
    assert "sudo" in done.stderr and str(sandbox.path) in done.stderr
    assert not can_read(node, secret, key=done.stdout.strip())
    assert "notice" not in node.respond("key.create", {"name": "second", "scopes": ["user"]}, admin)["result"]
    # The schedules of a key outlast it.
    for name in "ci", "second":
        node.respond("key.revoke", {"name": name}, admin)
    reconfigure(node)
    assert not can_read(node, secret, key=admin)
    reconfigure(node, jobs={"confine": False})
    assert can_read(node, secret, key=admin)


def test_older_processes_continue_and_are_named(sandbox):
    node = Node(sandbox, BINARY, "n1", RUNNERS).start()

    def start(name):
        node.cli("service", "create", name, "--runner=default", "exec sleep 600")
        node.call("jobs.submit", jobs=[job(name, "default", "echo started; exec sleep 600")])
        wait_for("the job", lambda: "started" in str(node.call("job.logs", job_id=name)))
        wait_for("the service", lambda: node.call("service.get", name=name)["ready"] == 1)

    start("old")
    assert older_processes(node) == ""
    node.call("key.create", name="ci", scopes=["user"])
    start("new")
    assert ": job old, service old." in older_processes(node)
    node.cli("cluster", "restart", "n1")
    wait_for("the kept processes", lambda: ": job old, service old." in older_processes(node))
    assert "service old" in node.cli("status", check=False).stdout and is_confined(node)
    node.call("job.stop", job_id="old")
    node.call("service.restart", name="old")
    wait_for("their end", lambda: older_processes(node) == "")


def test_a_restart_in_place_can_add_a_configured_key(sandbox):
    node = Node(sandbox, BINARY, "n1", RUNNERS).start()
    node.call("jobs.submit", jobs=[job("old", "default", "echo started; exec sleep 600")])
    wait_for("the job", lambda: "started" in str(node.call("job.logs", job_id="old")))
    auth = {"admin_secrets": [KEY], "user_secrets": [USER_KEY]}
    node.config.write_text(json.dumps(json.loads(node.config.read_text()) | {"auth": auth}))
    node.cli("cluster", "restart", "n1")
    wait_for("the kept job", lambda: "job old" in older_processes(node))
    assert not can_read(node, node.config, key=USER_KEY)


def test_all_members_confine_when_the_key_is_returned(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 2)
    first, second = cluster.nodes
    cluster.runner("there", second)
    assert not is_confined(second, "there")
    created = first.call("key.create", name="ci", scopes=["user"])
    assert "on n1, n2 are now confined" in created["notice"] and is_confined(second, "there")


def test_a_key_in_one_configuration_confines_all_members(sandbox, store):
    cluster = Cluster(sandbox, store, 1)
    (first,) = cluster.nodes
    cluster.runner("here", first)
    cluster.start(cluster.add(config={"auth": {"admin_secrets": [KEY], "user_secrets": [USER_KEY]}}))
    wait_for("the confinement", lambda: is_confined(first, "here"))


def test_a_member_without_landlock(sandbox, new_store):
    call = "landlock_create_ruleset"
    old = script(sandbox.path / "old", f"strace -Dfo/dev/null -etrace={call} -einject={call}:error=ENOSYS {BINARY}")
    cluster = Cluster(sandbox, new_store("sqlite"), 0)
    first, weak = cluster.add(), cluster.add(binary=old)
    cluster.start(first, weak)
    wait_until_linked(cluster.nodes)
    cluster.runner("here", first)
    message = refusal(first)
    assert "n2 cannot confine" in message and "Linux 5.19" in message and "jobs.confine to false" in message
    assert not is_confined(first, "here")
    reconfigure(weak, auth={"admin_secrets": [KEY], "user_secrets": [USER_KEY]})
    assert "Linux 5.19" in problem(weak)


def test_the_default_cluster_key_is_hidden_from_confined_jobs(sandbox):
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"cluster": {"listen": "127.0.0.1:0"}})
    node.variables["XDG_CONFIG_HOME"] = str(sandbox.path / "settings")
    read = ["run", "-r", RUNNERS["runners"][0]["name"], f"cat {sandbox.path}/settings/hero-supervisor/cluster.key"]
    node.start().cli(*read)
    node.call("key.create", name="ci", scopes=["user"])
    assert "Permission denied" in node.cli(*read, check=False).stderr


def test_settings_that_leave_a_way_round_are_named(sandbox):
    settings = {"executors": {"sudo": {"command": ["/bin/sh"], "allow_new_privileges": True}}}
    fix = "executors.sudo has"
    node = Node(sandbox, BINARY, "n1", RUNNERS | settings).start()
    assert fix in refusal(node)
    reconfigure(node, auth={"admin_secrets": [KEY], "user_secrets": [USER_KEY]})
    assert fix in problem(node) and is_confined(node)
    reconfigure(node, jobs={"confine": False})
    assert "can become an admin" in node.call("key.create", name="trusted", scopes=["user"])["warning"]


def test_a_worker_confines_if_its_key_exceeds_the_scope_worker(sandbox):
    node = Node(sandbox, BINARY, "n1", {}).start()
    cases = [(["worker"], [], True), (["worker", "read"], [], False), (["admin"], [], False)]
    for number, (scopes, flags, is_readable) in enumerate([*cases, (["admin"], ["--no-confine"], True)]):
        name, file = f"w{number}", sandbox.path / f"w{number}.key"
        node.call("register_runner", name=name, queue=name, workers="remote")
        file.touch(0o600)
        file.write_text(node.call("key.create", name=name, scopes=scopes)["key"])
        sandbox.spawn(name, [BINARY, "worker", "-r", name, "--endpoint", node.address, "--secret-file", file, *flags])
        assert can_read(node, file, name) == is_readable
