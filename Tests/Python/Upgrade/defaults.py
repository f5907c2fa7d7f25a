"""New work gets the defaults of 0.7.0 once no old member remains, and earlier work never does."""

import json

from live_nodes import BINARY, KEY, job, wait_for

from .calls import expect
from .cluster import DIRECTIONS, NEW_RELEASE, OLD_BINARY, PREVIOUS_RELEASE, expect_oldest_release

# Strict bash fails its first pipeline.
SCRIPT = "false | cat; sleep 600 & echo lenient"
LENIENT = {"success": "lenient\n"}
STRICT_FAILURE = "failed with status 1 | 0"
NEVER = "2090-01-01T00:00:00Z"
WRONG_STATE = -32003


def everywhere(nodes, entry, name, payload, **fields):
    """Submits a job for each node, and returns their ids."""
    jobs = [job(f"{name}-{node.name}", "anywhere", payload, require=[f"node={node.name}"], **fields) for node in nodes]
    expect(entry.call("jobs.submit", jobs=jobs), [{"id": each["id"]} for each in jobs])
    return [each["id"] for each in jobs]


def outdated(node):
    problems = node.call("cluster.problems")["problems"]
    return {problem["subject"] for problem in problems if problem["kind"] == "member_outdated"}


def expect_outdated(nodes):
    old = {node.name for node in nodes if node.binary == OLD_BINARY}
    for node in (node for node in nodes if node.binary == BINARY):
        wait_for(lambda node=node: f"outdated {old}, not {outdated(node)}", lambda node=node: outdated(node) == old)
        status = node.cli("status", "--json", check=False)
        items = json.loads(status.stdout)["items"]
        expect({item["subject"] for item in items if item["kind"] == "member_outdated"}, old)
        expect(status.returncode, 1 if items else 0)


class Definitions:
    """A schedule, a template, a service and waiting jobs that state no options."""

    def __init__(self, nodes, entry, name):
        self.name = name
        self.waiting = everywhere(nodes, entry, f"waiting-{name}", SCRIPT, run_at=NEVER)
        entry.call("schedule.create", name=name, cron="0 3 29 2 *", job={"runner": "anywhere", "payload": SCRIPT})
        entry.call("template.set", name=name, runner="anywhere", job={"payload": SCRIPT})
        payload = "if false | cat; then echo lenient $$; else echo strict $$; fi; exec sleep 6000"
        entry.call("service.create", name=name, runner="anywhere", directory="/usr", count=0, payload=payload)

    def run(self, entry):
        """Returns the results of the jobs, and the service's shell and `failover`."""

        def shell():
            pids = [copy.get("pid") for copy in entry.call("service.get", name=self.name)["copies"]]
            lines = [line["text"].split() for line in entry.call("service.logs", name=self.name)["lines"]]
            return next((words[0] for words in lines if pids and words[1:] == [str(pids[0])]), None)

        entry.call("service.update", name=self.name, count=1)
        for name in self.waiting:
            entry.call("job.start", job_id=name, now=True)
        runs = [entry.call("schedule.trigger", name=self.name), entry.call("template.run", name=self.name)["id"]]
        results = [entry.call("job.result", job_id=name) for name in self.waiting + runs]
        service = wait_for("the service's output", shell), entry.call("service.get", name=self.name).get("failover")
        entry.call("service.delete", name=self.name)
        return results, service

    def expect_as_before(self, entry):
        results, service = self.run(entry)
        expect(results, [LENIENT] * len(results))
        expect(service, ("lenient", True if entry.binary == BINARY else None))


class Defaults:
    def __init__(self, sandbox, nodes):
        self.sandbox, self.nodes, self.earlier = sandbox, nodes, []
        nodes[0].call("register_runner", name="anywhere", queue="anywhere", workers="cluster", concurrency=8)
        nodes[0].call("register_runner", name="old-worker", queue="old-worker", workers="remote")

    def use_beside_old_member(self, entry, step):
        """A new node takes the calls, if there is one."""
        entry = next((node for node in [entry, *self.nodes] if node.binary == BINARY), entry)
        for name in everywhere(self.nodes, entry, f"plain-{step}", SCRIPT):
            expect(entry.call("job.result", job_id=name), LENIENT)
        self.earlier.append(Definitions(self.nodes, entry, f"plain-{step}"))
        if entry.binary == BINARY:
            expect(entry.cli("job", "run", "--runner", "anywhere", SCRIPT).stdout, LENIENT["success"])
            expect(entry.call("service.get", name=f"plain-{step}")["failover"], True)
            staying = {"name": "staying", "runner": "anywhere", "directory": "/usr", "payload": "exec sleep 6000"}
            refusal = entry.respond("service.create", staying | {"failover": False})["error"]
            assert refusal["code"] == WRONG_STATE and f"({PREVIOUS_RELEASE})" in refusal["message"], refusal
            expect_outdated(self.nodes)
        expect_oldest_release(self.nodes, PREVIOUS_RELEASE)

    def use_when_upgraded(self, entry):
        abandoning = everywhere(self.nodes, entry, "abandoning", "sleep 600 &")
        for name in everywhere(self.nodes, entry, "late", "(sleep 0.5; echo late) &"):
            expect(entry.call("job.result", job_id=name), {"success": "late\n"})
        expect_oldest_release(self.nodes, NEW_RELEASE)
        results, service = Definitions(self.nodes, entry, "strict").run(entry)
        assert all(STRICT_FAILURE in result.get("error", "") for result in results), results
        expect(service, ("strict", None))
        for definitions in self.earlier:
            definitions.expect_as_before(entry)
        self.use_old_worker(entry)
        expect_outdated(self.nodes)
        for name in abandoning:
            result = entry.call("job.result", job_id=name)
            assert "still running 10 s after the command ended" in result.get("error", ""), result

    def use_old_worker(self, entry):
        """It does not know the defaults, but it knows `strict`."""
        entry.call("jobs.submit", jobs=[job("at-old-worker", "old-worker", "false | cat")])
        [leased] = entry.call("work.fetch", runner="old-worker", worker="w", wait_seconds=60)
        expect(leased["job"]["strict"], True)
        entry.call("work.release", lease=leased["lease"])
        variables = {"HERO_ENDPOINTS": entry.address, "HERO_SECRET": KEY, "HERO_DATA_DIR": f"{self.sandbox.path}/w"}
        self.sandbox.spawn("old-worker", [OLD_BINARY, "worker", "--runner", "old-worker"], **variables)
        expect(entry.call("job.result", job_id="at-old-worker"), {"error": "exit status 1"})
        expect(entry.call("job.run", job=job("bare-at-old-worker", "old-worker", SCRIPT)), LENIENT)
        # Only the new command line asks for the defaults.
        for (_, binary), status in zip(DIRECTIONS, (1, 0), strict=True):
            done = entry.cli("job", "run", "--runner", "old-worker", "false | cat", binary=binary, check=False)
            expect(done.returncode, status)
