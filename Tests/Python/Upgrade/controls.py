"""Step rules, job needs, runner defaults, pins, log times and longer retries while versions are mixed."""

import json

from live_nodes import job, wait_for

from .calls import expect

STEPS = {
    "check": {"allow_failure": True, "payload": "exit 3"},
    "dump": {"after": ["check"], "payload": "false | cat"},
    "teardown": {"always": True, "payload": "echo $HERO_RUN_STATUS $HERO_FAILED_STEPS"},
}


def use_defaults(nodes, entry, runner):
    """Registers `runner` with the defaults, at another node than the one that has set them."""
    other = nodes[nodes.index(entry) - 1]
    entry.call("runner.set_defaults", workers="cluster", concurrency=5)
    wait_for("the defaults", lambda: other.call("runner.defaults")["concurrency"] == 5)
    other.call("register_runner", name=runner, queue=runner)
    other.call("runner.update", name=runner, max_resources={"cpus": 2})
    entry.call("runner.set_defaults", reset=True)
    for node in nodes:
        wait_for("the reset", lambda node=node: node.call("runner.defaults")["concurrency"] is None)
        wait_for("the maximum", lambda node=node: "cpus" in json.dumps(node.respond("runner.get", [runner])))
        settings = node.call("runner.get", name=runner)
        expect([settings[name] for name in ("workers", "concurrency", "max_resources")], ["cluster", 5, {"cpus": 2}])


def use_needs(nodes, entry, runner):
    payload = "echo $HERO_NODE $HERO_CPUS; sleep 1.5; pwd"
    needs = {"resources": {"cpus": 2}, "directory": "/usr"}
    jobs = [job(f"{runner}-{node.name}", runner, payload, require=[f"node={node.name}"], **needs) for node in nodes]
    expect(entry.call("jobs.submit", jobs=jobs), [{"id": each["id"]} for each in jobs])
    for node, each in zip(nodes, jobs, strict=True):
        expect(entry.call("job.result", job_id=each["id"]), {"success": f"{node.name} 2\n/usr\n"})
        assert entry.call("job.logs", job_id=each["id"], times=True)["times"], f"{each['id']} has no times"


def use_rules(entry, runner):
    entry.call("template.set", name=runner, runner=runner, strict=True, steps=STEPS)
    entry.call("schedule.create", name=runner, cron="0 3 29 2 *", warn_after_seconds=600, template=runner)
    run = entry.call("schedule.trigger", name=runner)
    assert "error" in entry.call("job.result", job_id=run)
    expect(entry.call("job.result", job_id=f"{run}.teardown"), {"success": "failed dump\n"})
    expect(entry.call("job.get", job_id=run)["failed_step"]["id"], f"{run}.dump")

    entry.call("job.run", job=job(f"{runner}-longer", runner, "exit 3", timeout=60))
    entry.call("job.retry", job_id=f"{runner}-longer", timeout=120)
    expect(entry.call("job.result", job_id=f"{runner}-longer"), {"error": "exit status 3"})
    expect(entry.call("job.get", job_id=f"{runner}-longer")["timeout"], 120)


def use_pins(nodes, entry, runner):
    def copies(name):
        return [(copy["node"], copy["state"]) for copy in entry.call("service.get", name=name)["copies"]]

    settings = {"runner": runner, "stop_target": "main", "healthy_after": 1, "payload": "exec sleep 6000"}
    settings |= {"worker": True, "worker_runners": ["gate"]}
    pins = {f"{runner}-{node.name}": node.name for node in nodes}
    for name, pin in pins.items():
        entry.call("service.create", name=name, node=pin, **settings)
    for name, pin in pins.items():
        wait_for(f"{name} to run on {pin}", lambda name=name, pin=pin: copies(name) == [(pin, "healthy")])
        expect([copy["node"] for copy in entry.call("service.signal", name=name, signal="WINCH")["signalled"]], [pin])
        entry.call("service.delete", name=name)


def use(nodes, entry, step):
    """Each feature raises the lowest protocol version that may join, which the previous release must still meet."""
    runner = f"controls-{step}"
    use_defaults(nodes, entry, runner)
    use_needs(nodes, entry, runner)
    use_rules(entry, runner)
    use_pins(nodes, entry, runner)
