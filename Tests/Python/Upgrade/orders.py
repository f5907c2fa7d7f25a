"""Planned stops and retries, service rollbacks, exports and `status` while versions are mixed."""

import json

from live_nodes import job, wait_for

from .calls import expect
from .cluster import DIRECTIONS


def use_plans(planner, executor, runner):
    """One node carries out the plan of another."""
    name = f"{runner}-{planner.name}"
    expect(planner.call("jobs.submit", jobs=[job(name, runner, run_at="2090-01-01T00:00:00Z")]), [{"id": name}])
    for method, status in {"jobs.stop": "failed", "jobs.retry": "queued"}.items():
        plan = planner.call(method, ids=[name], dry_run=True)["plan"]
        expect(executor.call(method, plan=plan)["ids"], [name])
        expect(planner.call("job.status", job_id=name)["status"], status)
    executor.call("job.delete", job_id=name)


def use_rollback(entry, other, name):
    def wait_for_program(node, payload):
        def is_running():
            service = node.respond("service.get", {"name": name}).get("result", {})
            return (service.get("payload"), service.get("state")) == (payload, "running")

        wait_for(f"{name} to run {payload!r}", is_running)

    first, second = "exec sleep 6000", "exec sleep 6001"
    entry.call("service.create", name=name, runner=name, healthy_after=1, payload=first)
    wait_for_program(entry, first)
    entry.call("service.update", name=name, payload=second)
    wait_for_program(other, second)
    other.call("service.rollback", name=name)
    wait_for_program(entry, first)
    entry.call("service.delete", name=name)


def use(nodes, entry, step):
    """The next node has the other version, unless all have the same."""
    runner, other = f"orders-{step}", nodes[(nodes.index(entry) + 1) % len(nodes)]
    entry.call("config.apply", name=runner, runners=[{"name": runner, "concurrency": 3}])
    wait_for("the runner", lambda: "result" in other.respond("get_runner_status", [runner]))
    use_plans(entry, other, runner)
    use_plans(other, entry, runner)
    use_rollback(entry, other, runner)
    for _, binary in DIRECTIONS:
        assert "concurrency: 3" in entry.cli("export", "--name", runner, binary=binary).stdout
        status = entry.cli("status", "--json", binary=binary, check=False)
        expect(status.returncode, 1 if json.loads(status.stdout)["items"] else 0)
