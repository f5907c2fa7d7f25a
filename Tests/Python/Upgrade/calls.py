"""Calls that must work between nodes of different versions, and from old clients."""

import json

import hero_supervisor
from live_nodes import KEY, job, wait_for


def expect(actual, expected):
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def forwarded(entry, owner, name):
    """Moves a new runner with a waiting job to `owner`, and then uses it only through `entry`."""
    call = entry.call
    cursor = call("events.list")["cursor"]
    call("register_runner", name=name, queue=name)
    options = {"run_at": "2090-01-01T00:00:00Z", "unique": {"key": "u"}, "priority": 7}
    expect(call("jobs.submit", jobs=[job(name, name, 'echo "$HERO_NODE"', **options)]), [{"id": name}])
    call("runner.move", name=name, node=owner.name)
    expect(call("get_runner_status", actor_id=name)["node"], owner.name)
    duplicate = entry.respond("jobs.create", {"job": job(f"{name}-duplicate", name, **options)})
    expect(duplicate["error"]["data"]["job"], name)
    expect(call("job.get", job_id=name)["priority"], 7)
    call("job.stop", job_id=name)
    expect(call("jobs.retry", filter={"runner": name})["ids"], [name])
    call("job.start", job_id=name, now=True)
    expect(call("job.result", job_id=name), {"success": f"{owner.name}\n"})
    expect(call("job.logs", job_id=name)["data"], f"{owner.name}\n")
    expect(call("job.history", job_id=name)[-1]["node"], owner.name)
    expect([found["id"] for found in entry.jobs(runner=name)], [name])
    wait_for("the event", lambda: call("events.list", after=cursor, job=name, kinds=["job.completed"])["events"])
    expect(call("job.run", job=job(f"{name}-run", name, "exit 3", after=[name])), {"error": "exit status 3"})
    call("job.delete", job_id=name)
    expect(owner.respond("job.status", [name])["error"]["code"], -32002)

    call("runner.update", name=name, workers="remote")
    wait_for("the runner's settings", lambda: owner.call("runner.get", name=name)["workers"] == "remote")
    call("schedule.create", name=name, cron="0 3 29 2 *", job={"runner": name, "payload": "remote"})
    wait_for("the schedule", lambda: "result" in owner.respond("schedule.get", [name]))
    triggered = call("schedule.trigger", name=name)
    call("work.release", lease=call("work.fetch", runner=name, worker="w", wait_seconds=60)[0]["lease"])
    lease = call("work.fetch", runner=name, worker="w", wait_seconds=60)[0]["lease"]
    expect(call("work.renew", leases=[lease])[0]["state"], "active")
    expect(call("work.output", lease=lease, stderr="progress"), True)
    call("work.finish", lease=lease, success="done")
    expect(call("job.result", job_id=triggered), {"success": "done"})
    # The previous release lacks the method.
    if entry.respond("work.exchange", {"reports": []}).get("error", {}).get("code") != -32601:
        first = f"{name}-listed"
        call("jobs.submit", jobs=[job(first, name)])
        report = {"lease": call("work.fetch", runner=name, worker="w", wait_seconds=60)[0]["lease"], "success": "done"}
        request = {"runner": name, "worker": "w", "window": 8}
        expect(call("work.exchange", reports=[report], next=request)["refused"], [])
        expect(call("job.result", job_id=first), {"success": "done"})
    call("schedule.delete", name=name)
    call("remove_runner", actor_id=name)

    key = call("key.create", name=name, scopes=["read"])["key"]
    wait_for("the key", lambda: "result" in owner.respond("key.current", {}, key))


def old_cli(node, binary, step):
    def run(*arguments):
        return node.cli(*arguments, binary=binary).stdout

    name = f"cli-{step}"
    run("runner", "register", name, "--concurrency", "2")
    expect(run("job", "run", "--runner", name, "--id", name, "echo hello"), "hello\n")
    expect(run("job", "logs", "--follow", name), "hello\n")
    expect(run("job", "list", "--runner", name, "--quiet"), f"{name}\n")
    expect(json.loads(run("job", "show", name, "--json"))["status"], "completed")
    expect(node.cli("job", "run", "--runner", name, "exit 3", binary=binary, check=False).returncode, 1)
    expect(node.cli("job", "status", "missing", binary=binary, check=False).returncode, 4)
    run("schedule", "update", "tick", "--catch-up", "all")
    for command, text in {
        f"job show {name}": "completed",
        f"job retry {name}": name,
        f"events --job {name}": name,
        "runner list": name,
        "schedule list": "tick",
        "schedule show tick": "tick",
        "key list": "read",
        "cluster members": "n3",
        "cluster status": node.name,
    }.items():
        assert text in run(*command.split()), f"the output of `{command}` lacks {text}"


def old_python(node, step):
    name = f"python-{step}"
    with hero_supervisor.Client(node.address, key=KEY) as client:
        cursor = client.list_events().cursor
        client.register_runner(name)
        expect(client.run(hero_supervisor.Job(name, "echo hello", id=name)), "hello\n")
        expect(b"".join(client.logs(name, follow=True)), b"hello\n")
        expect(client.get(name).status, "completed")
        expect([found.id for found in client.jobs(runner=name)], [name])
        expect(client.history(name)[-1].job, name)
        wait_for("an event", lambda: client.list_events(after=cursor, job=name).events)
        expect(client.runner_status(name).state, "running")
        expect(client.schedule("tick")["every_seconds"], 1)
        expect([member.state for member in client.members()], ["alive"] * 3)
        expect(client.cluster_status().node, node.name)
