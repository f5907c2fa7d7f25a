"""A worker service whose key serves further runners."""

from harness import Cluster, error_code, settled
from live_nodes import BINARY, Node, job, wait_for

UNAUTHORIZED, NOT_FOUND, CONFLICT, INVALID = -32001, -32002, -32004, -32602
RUNNERS = {"runners": [{"name": name, "workers": "remote", "concurrency": 2} for name in ("a", "b", "c")]}
SERVICE = {"name": "w", "runner": "a", "worker": True, "worker_runners": ["b"], "payload": "exec sleep 600"}


def key(node, *runners):
    return settled(node, "key.create", name="".join(runners), scopes=["register", "user"], runners=list(runners))["key"]


def test_its_key_takes_the_jobs_of_the_named_runners_only(sandbox, store):
    # The stop would wait for the fetched jobs, which nobody finishes.
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"store": store, "jobs": {"drain_seconds": 0}}).start()
    path = sandbox.path / "key"
    command = f"echo $HERO_SECRET >{path}; exec sleep 600"
    node.cli("service", "create", "w", "-r", "a", "--worker", "--worker-runner", "b", "--no-wait", command)
    for round_ in "first", "after a restart":
        secret = wait_for("the key", lambda: path.exists() and path.read_text().strip())
        for runner in "ab":
            node.call("jobs.submit", secret=secret, jobs=[job(f"{runner} {round_}", runner)])
            assert len(node.call("work.fetch", secret=secret, runner=runner, worker="w", wait_seconds=10)) == 1
        assert error_code(node, "work.fetch", secret=secret, runner="c", worker="w") == UNAUTHORIZED
        assert error_code(node, "schedule.delete", secret=secret, name="any") == UNAUTHORIZED
        if round_ == "first":
            node.stop()
            path.unlink()
            node.start()


def test_every_change_needs_all_of_its_runners(sandbox):
    node = Node(sandbox, BINARY, "n1", RUNNERS).start()
    narrow, wide = key(node, "a"), key(node, "a", "b")
    assert error_code(node, "service.create", secret=narrow, **SERVICE) == UNAUTHORIZED
    assert error_code(node, "config.apply", secret=narrow, name="f", services=[SERVICE]) == UNAUTHORIZED
    assert node.call("service.create", secret=wide, **SERVICE)["worker_runners"] == ["b"]
    for change in {"payload": "env"}, {"worker_runners": None}:
        assert error_code(node, "service.update", secret=narrow, name="w", **change) == UNAUTHORIZED
    for action in "restart", "stop", "start", "delete":
        assert error_code(node, f"service.{action}", secret=narrow, name="w") == UNAUTHORIZED
    without = SERVICE | {"worker_runners": []}
    assert error_code(node, "config.apply", secret=narrow, name="f", services=[without]) in (UNAUTHORIZED, CONFLICT)
    assert error_code(node, "service.update", secret=wide, name="w", worker_runners=["c"]) == UNAUTHORIZED
    assert error_code(node, "service.update", name="w", worker_runners=["absent"]) == NOT_FOUND
    assert error_code(node, "service.update", name="w", worker=False) == INVALID
    assert node.call("service.get", name="w")["worker_runners"] == ["b"]


def test_a_served_runner_stays(sandbox):
    node = Cluster(sandbox, sandbox.store("sqlite"), size=1).running[0]
    for name in "ab":
        settled(node, "register_runner", name=name, queue=name)
    node.call("config.apply", name="f", services=[SERVICE | {"count": 0}])
    assert error_code(node, "remove_runner", actor_id="b") == CONFLICT
    node.cli("service", "update", "w", "--unset", "worker_runners", "--no-wait")
    node.call("remove_runner", actor_id="b")
