"""The 19 core methods on three nodes from `cluster init` and `cluster join`, and a failover.

These are the end-to-end tests of `make test`, so they need only pytest: no root, no PostgreSQL and no other package.
"""

import itertools
import json

import pytest
from harness import Gates, members, settled, wait_until_linked
from live_nodes import ROOT, RPCError, Sandbox, job, wait_for
from test_join import Machine

SEED = json.loads((ROOT / "Tests/SupervisorAPITests/Fixtures/openrpc.seed.json").read_text())
METHODS = [method["name"] for method in SEED["methods"]]
UNAUTHORIZED, NOT_FOUND, UNREACHABLE = -32001, -32002, -32005
CHECKS = {}


def start_cluster(sandbox):
    nodes = first, *others = [Machine(sandbox, f"n{number}") for number in (1, 2, 3)]
    for node in nodes:
        node.others = nodes
    token = first.init()
    first.start()
    for node in others:
        node.join(token).start()
    wait_until_linked(nodes)
    return nodes


def wait_until_equal(read, expected):
    wait_for(lambda: f"{expected!r} instead of {read()!r}", lambda: read() == expected)


class Scene:
    """A runner on n2. Calls have the seed's parameters, and go in turn to n1 and n3, which must forward them."""

    def __init__(self, nodes, gates, runner):
        self.gates, self.runner, self.owner, self.called = gates, runner, nodes[1], set()
        self.entries = itertools.cycle([nodes[0], nodes[2]])
        self.secret = (self.owner.data / "admin.secret").read_text().strip()
        self.call("register_runner", {"secret": self.secret, "name": runner, "queue": runner})
        settled(self.owner, "runner.move", name=runner, node=self.owner.name)
        self.called.clear()

    def call(self, method, *params):
        self.called.add(method)
        response = next(self.entries).respond(method, params)
        if "error" in response:
            raise RPCError(method, response["error"])
        return response["result"]

    def error(self, method, *params):
        with pytest.raises(RPCError) as raised:
            self.call(method, *params)
        return raised.value.code

    def job(self, name, payload, **fields):
        return {"secret": self.secret, "job": job(f"{self.runner}-{name}", self.runner, payload, **fields)}

    def reference(self, job_id):
        return {"secret": self.secret, "job_id": job_id}

    def start(self, name, payload):
        job_id = self.call("jobs.create", self.job(name, payload))
        self.call("job.start", self.reference(job_id))
        return job_id

    def hold(self, name):
        """Returns the id of a job that runs until its gate is opened."""
        job_id = self.start(name, self.gates.job("$HERO_JOB_ID", self.runner)["payload"])
        self.gates.wait_for_start(job_id)
        return job_id

    def status(self, job_id):
        return self.call("job.status", job_id)["status"]

    def state(self):
        return self.call("get_runner_status", self.runner)["state"]


def checks(method):
    def register(check):
        CHECKS[method] = check
        return check

    return register


@checks("rpc.discover")
def discover(s):
    document = s.call("rpc.discover")
    assert document["openrpc"] == SEED["openrpc"]
    assert set(METHODS) <= {method["name"] for method in document["methods"]}


@checks("register_runner")
def register_runner(s):
    runner = {"secret": s.secret, "name": "second", "queue": "another"}
    assert s.error("register_runner", runner | {"secret": "wrong"}) == UNAUTHORIZED
    assert s.error("get_runner_status", "second") == NOT_FOUND
    assert s.call("register_runner", runner) is None
    assert "second" in s.call("list_runners")
    assert s.call("get_runner_status", "second").items() >= {"queue": "another", "state": "running"}.items()


@checks("list_runners")
def list_runners(s):
    for _ in range(2):
        assert sorted(s.call("list_runners")) == sorted(["default", s.runner])


@checks("remove_runner")
def remove_runner(s):
    running = s.hold("running")
    assert s.call("remove_runner", s.runner) is None
    assert "error" in s.call("job.result", running)
    wait_until_equal(lambda: s.call("list_runners"), ["default"])
    assert s.error("remove_runner", s.runner) == NOT_FOUND


@checks("stop_runner")
def stop_runner(s):
    running = s.hold("running")
    assert s.call("stop_runner", s.runner, True) is None
    assert (s.state(), s.call("job.result", running)) == ("stopped", {"error": "stopped"})


@checks("start_runner")
def start_runner(s):
    s.call("stop_runner", s.runner, False)
    waiting = s.start("waiting", "echo resumed")
    assert (s.state(), s.status(waiting)) == ("stopped", "queued")
    assert s.call("start_runner", s.runner) is None
    assert (s.state(), s.call("job.result", waiting)) == ("running", {"success": "resumed\n"})


@checks("stop_all")
def stop_all(s):
    running = s.hold("running")
    assert dict(s.call("stop_all", True)) == {"default": "success", s.runner: "success"}
    assert s.call("job.result", running) == {"error": "stopped"}
    wait_until_equal(lambda: dict(s.call("get_all_status")), {"default": "stopped", s.runner: "stopped"})


@checks("start_all")
def start_all(s):
    s.call("stop_all", False)
    waiting = s.start("waiting", "echo resumed")
    assert s.status(waiting) == "queued"
    assert dict(s.call("start_all")) == {"default": "success", s.runner: "success"}
    assert s.call("job.result", waiting) == {"success": "resumed\n"}


@checks("get_runner_status")
def get_runner_status(s):
    s.hold("running")
    s.start("waiting", "true")
    expected = {"name": s.runner, "queue": s.runner, "state": "running", "node": "n2", "running": 1, "queued": 1}
    wait_until_equal(lambda: {key: s.call("get_runner_status", s.runner)[key] for key in expected}, expected)
    assert s.error("get_runner_status", "absent") == NOT_FOUND


@checks("get_all_runner_status")
def get_all_runner_status(s):
    def rows():
        return {row["name"]: (row["state"], row.get("running")) for row in s.call("get_all_runner_status")}

    s.hold("running")
    wait_until_equal(rows, {"default": ("running", 0), s.runner: ("running", 1)})


@checks("get_all_status")
def get_all_status(s):
    s.call("stop_runner", s.runner, False)
    wait_until_equal(lambda: dict(s.call("get_all_status")), {"default": "running", s.runner: "stopped"})


@checks("jobs.create")
def jobs_create(s):
    params = s.job("new", "echo unstarted")
    assert s.error("jobs.create", params | {"secret": "wrong"}) == UNAUTHORIZED
    assert s.call("jobs.create", params) == params["job"]["id"]
    # The runner has one slot, so a job that had been queued would have run before this one.
    s.call("job.run", s.job("later", "true"))
    assert s.status(params["job"]["id"]) == "created"


@checks("jobs.list")
def jobs_list(s):
    fields = {"caller_id": "me", "context_id": "build", "timeout": 600, "env_vars": {"A": "b"}}
    created = [s.job(name, f"echo {name}", **fields) for name in "ab"]
    for params in created:
        s.call("jobs.create", params)

    def without_times(jobs):
        return {each["id"]: each | {"created_at": "", "updated_at": ""} for each in jobs if each["runner"] == s.runner}

    wait_until_equal(lambda: without_times(s.call("jobs.list")), without_times(params["job"] for params in created))


@checks("job.run")
def job_run(s):
    script = s.job("ok", "echo $GREETING from $HERO_NODE", env_vars={"GREETING": "hello"})
    assert s.call("job.run", script) == {"success": "hello from n2\n"}
    assert s.call("job.run", s.job("bad", "echo why >&2; exit 3")) == {"error": "exit status 3: why"}


@checks("job.start")
def job_start(s):
    job_id = s.call("jobs.create", s.job("new", "echo $HERO_NODE"))
    assert s.call("job.start", s.reference(job_id)) is None
    assert s.call("job.result", job_id) == {"success": "n2\n"}
    assert s.error("job.start", s.reference("absent")) == NOT_FOUND


@checks("job.status")
def job_status(s):
    running, waiting = s.hold("running"), s.start("waiting", "false")
    assert (s.status(running), s.status(waiting)) == ("running", "queued")
    s.gates.open(running)
    s.call("job.result", waiting)
    ended = s.call("job.status", running)
    assert (ended["job_id"], ended["status"], s.status(waiting)) == (running, "completed", "failed")
    assert ended["created_at"] <= ended["started_at"] <= ended["completed_at"]
    assert s.error("job.status", "absent") == NOT_FOUND


@checks("job.result")
def job_result(s):
    running, waiting = s.hold("running"), s.start("waiting", "echo why >&2; exit 3")
    s.gates.open(running)
    assert s.call("job.result", waiting) == {"error": "exit status 3: why"}
    assert s.call("job.result", running) == {"success": f"{running}\n"}
    assert s.error("job.result", "absent") == NOT_FOUND


@checks("job.stop")
def job_stop(s):
    running, waiting = s.hold("running"), s.start("waiting", "echo next")
    assert s.call("job.stop", s.reference(running)) is None
    assert s.call("job.result", running) == {"error": "stopped"}
    assert s.call("job.result", waiting) == {"success": "next\n"}


@checks("job.delete")
def job_delete(s):
    deleted, kept = s.start("deleted", "true"), s.start("kept", "true")
    s.call("job.result", kept)
    assert s.call("job.delete", s.reference(deleted)) is None
    assert (s.error("job.status", deleted), s.status(kept)) == (NOT_FOUND, "completed")


@pytest.fixture(scope="module")
def cluster():
    with Sandbox() as sandbox:
        yield start_cluster(sandbox), Gates(sandbox)


@pytest.fixture
def scene(cluster, method):
    scene = Scene(*cluster, runner=f"for-{method}")
    yield scene
    for name in set(settled(scene.owner, "list_runners")) - {"default"}:
        settled(scene.owner, "remove_runner", actor_id=name)
    settled(scene.owner, "start_all")


@pytest.mark.parametrize("method", METHODS)
def test_a_core_method_through_nodes_that_do_not_own_the_runner(scene, method):
    assert method in CHECKS, f"{method} is a core method, but has no check"
    CHECKS[method](scene)
    assert method in scene.called


def test_a_peer_takes_over_from_a_killed_owner_and_no_job_is_lost(sandbox, gates):
    nodes = n1, n2, n3 = start_cluster(sandbox)
    s = Scene(nodes, gates, "r")
    finished, running, waiting = s.start("finished", "echo $HERO_NODE"), s.hold("running"), s.start("waiting", "echo b")
    n2.process.kill()
    n2.process.wait()

    # The command needs no retries from its caller.
    assert n1.run("job", "run", "--runner", "r", "echo $HERO_NODE") in ("n1\n", "n3\n")
    for node in n1, n3:
        result = settled(node, "job.run", **s.job(f"through-{node.name}", "echo $HERO_NODE"))
        heir = settled(node, "get_runner_status", actor_id="r")["node"]
        assert heir != "n2" and result == {"success": f"{heir}\n"}
        # With SQLite, the jobs of the killed node are on its disk.
        error = node.respond("job.status", [finished])["error"]
        assert (error["code"], error["data"]["node"]) == (UNREACHABLE, "n2")
    wait_for("n2 to fail", lambda: members(n1)["n2"] == members(n3)["n2"] == "failed")

    wait_until_linked([n1, n2.start(), n3])
    gates.wait_for_start(running, times=2)
    gates.open(running)
    results = [settled(n1, "job.result", job_id=job_id) for job_id in (finished, running, waiting)]
    assert results == [{"success": "n2\n"}, {"success": f"{running}\n"}, {"success": "b\n"}]
    assert [settled(n3, "job.get", job_id=job_id)["attempt"] for job_id in (finished, running, waiting)] == [1, 2, 1]
    assert gates.starts() == [running] * 2
    wait_until_equal(lambda: {settled(node, "get_runner_status", actor_id="r")["node"] for node in nodes}, {heir})
