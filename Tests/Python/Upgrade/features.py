"""Files, secrets, groups of jobs, applied files, backups and page cursors while versions are mixed."""

import itertools
import json

from live_nodes import BINARY, job, wait_for

from .calls import expect

SECRET = "correct-horse"
APPLIED = """
name: upgrade
runners:
  - {name: applied, workers: cluster, concurrency: %d}
schedules:
  - {name: applied, cron: 0 3 29 2 *, job: {runner: applied, payload: echo $1 $S, args: [a], secret_env: {S: s}}}
"""
# Each kind of executing site passes a file on to the next.
PIPELINE = """
steps:
  a: {runner: applied, inputs: [tree], artifacts: [out], payload: cp -r tree out}
  b: {runner: cli-worker, input_from: [a], artifacts: [out], payload: cp -r a/artifacts/out .}
  c: {runner: load-n1, input_from: [b], artifacts: [out], payload: cp -r b/artifacts/out .}
  d: {runner: load-n3, input_from: [c], artifacts: [out], payload: cp -r c/artifacts/out .}
"""


class Features:
    def __init__(self, sandbox, nodes):
        self.path, self.nodes, self.numbers = sandbox.path, nodes, itertools.count(2)
        (self.path / "tree").mkdir()
        (self.path / "tree/link").symlink_to("data")
        (self.path / "steps.yaml").write_text(PIPELINE)
        first = nodes[0]
        self.apply(first, first.binary, 1)
        first.call("secret.set", runner="applied", name="s", value=SECRET)

        first.call("register_runner", name="held", queue="held")
        first.call("runner.update", name="held", workers="remote", concurrency=2, lease_seconds=3600)
        for number in range(8):
            first.cli("job", "submit", "--runner", "held", "--id", f"held-{number}", "true")
        self.leases = [first.call("work.fetch", runner="held", worker="w", max=1, wait_seconds=60)[0] for _ in range(2)]
        self.first_page = first.call("jobs.query", runner="held", limit=3)

    def apply(self, entry, binary, concurrency):
        (self.path / "hero.yaml").write_text(APPLIED % concurrency)
        entry.cli("apply", "-f", "hero.yaml", "--prune", binary=binary)

        def values():
            return {node.respond("runner.get", ["applied"]).get("result", {}).get("concurrency") for node in self.nodes}

        wait_for("the applied settings", lambda: values() == {concurrency})

    def use(self, entry, binary):
        """Uses each feature through the node `entry`, with the command line of `binary`."""

        def run(*arguments):
            return entry.cli(*arguments, binary=binary).stdout

        number = next(self.numbers)
        name = f"features-{number}"
        self.apply(entry, binary, number)
        partial = ["--allow-partial"] if binary == BINARY else []
        expect(run("job", "result", *partial, run("schedule", "trigger", "applied").strip()), "a ***\n")
        entry.call("secret.set", runner="applied", name=name, value="x" * 2000)
        array = ["--runner", "applied", "--array", "1-3", "--secret-env", f"S={name}", "echo $HERO_INDEX ${#S}"]
        expect(run("job", "run", *array), "1 2000\n2 2000\n3 2000\n")

        (self.path / "tree/data").write_text(name)
        run("job", "submit", "--id", name, "--pipeline", "steps.yaml")
        run("job", "wait", name)
        run("job", "artifacts", f"{name}.d", "--output", name)
        expect([(self.path / name / "out" / file).read_text() for file in ("data", "link")], [name, name])

        taken = entry.respond("jobs.create", {"job": job(f"{name}.d", "load-n1")})
        expect(taken["error"]["data"]["job"], f"{name}.d")
        assert json.dumps(f"{name}.d") in run("store", "export", "--cluster")
        expect(len(json.loads(run("cluster", "top", "--json"))), 3)

    def keep_metadata(self, entry, binary, step):
        """A pattern collects files, which keep their times and links."""
        payload = "touch -d @1000000000 a.x b.y; ln -s a.x c.x"
        entry.call("job.run", job=job(f"pattern-{step}", "applied", payload, artifacts=["*.x"]))
        entry.cli("job", "artifacts", f"pattern-{step}", "--output", step, binary=binary)
        expect(sorted(path.name for path in (self.path / step).iterdir()), ["a.x", "c.x"])
        expect(((self.path / step / "c.x").readlink().name, (self.path / step / "a.x").stat().st_mtime), ("a.x", 1e9))

    def page_through_all_nodes(self):
        listed, cursor = [], None
        for node in itertools.islice(itertools.cycle(self.nodes), 4):
            page = node.call("jobs.query", runner="held", limit=2, cursor=cursor)
            listed, cursor = listed + page["jobs"], page["next"]
        expect([found["id"] for found in listed], [f"held-{number}" for number in reversed(range(8))])

    def verify(self):
        """Checks the cursor and the leases from before the first step."""
        node = self.nodes[-1]
        rest = node.call("jobs.query", runner="held", cursor=self.first_page["next"])
        listed = [found["id"] for found in self.first_page["jobs"] + rest["jobs"]]
        expect(listed, [f"held-{number}" for number in reversed(range(8))])
        wait_for("two running jobs", lambda: node.call("get_runner_status", actor_id="held")["running"] == 2)
        for leased in self.leases:
            node.call("work.finish", lease=leased["lease"], success="")
        node.call("remove_runner", actor_id="held")
