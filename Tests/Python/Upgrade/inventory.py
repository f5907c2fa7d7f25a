"""Checks that replacing a node changes nothing that the cluster has stored."""

import itertools
import re

from Compatibility.facts import values

# These describe the present, and are not stored.
CHANGING = ["next", "last", "last_run", "runs", "warnings", "waiting", "dependents", "copies", "ready", "desired"]
CHANGING += ["state", "reason", "problem", "delivered", "failed", "given_up", "missing_on", "unreachable"]
# A batch has one timeout, however many calls it has.
BATCH_SIZE = 25

# The new version prints these for work without its defaults. The old one prints the fields only where they are stated.
DECLINED = (".strict = false", '.wait_for = "main"')


def field(fact):
    return re.sub(r"\{.*?\}|\[\d+\]| = .*| has length \d+", "", fact)


def definitions(node):
    for runner in node.call("list_runners"):
        settings = node.call("runner.get", name=runner)
        if settings["default_timeout_seconds"] == 300:
            # The default of an old owner, and the only one that changes for stored work. No runner here states it.
            settings["default_timeout_seconds"] = 86400
        yield from values(f"runner {{{runner}}}", settings)
    for kind in ("schedule", "service", "key", "webhook"):
        for listed in node.call(f"{kind}.list"):
            yield from values(f"{kind} {{{listed['name']}}}", listed, [*CHANGING, "node"])
    for name in (listed["name"] for listed in node.call("template.list")["templates"]):
        yield from values(f"template {{{name}}}", node.call("template.get", name=name))
    yield from values("secrets", node.call("secret.list"))


def jobs(node, names):
    batches = [names[start : start + BATCH_SIZE] for start in range(0, len(names), BATCH_SIZE)]
    for method, batch in itertools.product(("job.get", "job.history", "job.logs", "job.artifacts"), batches):
        for name, response in zip(batch, node.batch([(method, {"job_id": name}) for name in batch]), strict=True):
            assert "result" in response, f"{method} of {name}: {response}"
            if method == "job.get":
                # With PostgreSQL, this is the runner's present owner. The history has the executing node.
                del response["result"]["node"]
            yield from values(f"{method} {{{name}}}", response["result"], ["waiting", "dependents"])


class Inventory:
    def __init__(self, old_binary):
        self.old_binary, self.old_fields, self.finished, self.facts = old_binary, set(), [], set()

    def read(self, node):
        facts = {*definitions(node), *jobs(node, self.finished)}
        if node.binary == self.old_binary:
            self.old_fields |= set(map(field, facts))
        return facts

    def take(self, node):
        """Of the load, it takes each runner's newest jobs; the workload checks them all at its end."""
        pages = [
            node.call("jobs.query", runner=runner, status=status, limit=5, fields=["status"])
            for runner in node.call("list_runners")
            for status in ("completed", "failed")
        ]
        self.finished = sorted({*self.finished, *(found["id"] for page in pages for found in page["jobs"])})
        self.facts = self.read(node)

    def compare(self, node):
        """An old node need not report the fields that only the new version has."""
        lost = self.facts - self.read(node)
        if node.binary == self.old_binary:
            lost = {fact for fact in lost if field(fact) in self.old_fields and not fact.endswith(DECLINED)}
        assert not lost, "\n  ".join([f"no longer true at {node.name}:", *sorted(lost)[:40]])
        return len(self.facts)
