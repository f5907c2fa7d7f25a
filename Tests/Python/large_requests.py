"""Large, valid-looking requests for every method of openrpc.json, for a test and a benchmark.

Each request is a method's example in which one field, named by its schema, has grown to about the given size.
"""

import json
import random
from pathlib import Path

DOCUMENT = json.loads((Path(__file__).resolve().parents[2] / "openrpc.json").read_text())
METHODS = {method["name"]: method for method in DOCUMENT["methods"]}
# Separators that parsers split at, and text that is slow to compare, to split into characters or to escape.
TEXTS = ["a", "7", " ", "\n", "a/", "1,", "a.", "*", "ab01", "\u0301\u0316", "\U0001f1e9", "é", "\x01"]
JOB = {"runner": "demo", "payload": "true", "executor": "echo"}
# An entry of a list or a mapping takes about this many bytes. With fewer, the parser refuses the whole request.
ENTRY_BYTES = 20
MOST_ENTRIES = 240_000


def encode(method, params):
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}, ensure_ascii=False).encode()


def ordinary(size):
    """Returns a request of about this size that is expensive only because it is long."""
    count = min(size // 80, 10_000)
    jobs = [JOB | {"id": f"ordinary-{n}", "payload": "x" * (size // count - 75)} for n in range(count)]
    return encode("jobs.submit", {"jobs": jobs, "dry_run": True})


def fields(method):
    """Returns the schema of a method's parameters as one object."""
    params = METHODS[method]["params"]
    if [param["name"] for param in params] == ["params"]:
        return params[0]["schema"]
    return {"properties": {param["name"]: param["schema"] for param in params}}


def type_of(schema):
    """Returns a schema's type other than null, or None if it has several."""
    types = schema.get("type")
    if isinstance(types, list):
        others = [name for name in types if name != "null"]
        return others[0] if len(others) == 1 else None
    return types


def entries(method):
    return {"items": fields(method)}


STEP_FIELDS = {"after": {"items": {}}, "array": {"anyOf": [{}, {"items": {}}]}, "input_from": {"type": "object"}}
STEP = {"allOf": [{"$ref": "#/components/schemas/ScheduledJob"}, {"properties": STEP_FIELDS}]}
# Fields that openrpc.json describes only as objects: their schema, and a valid value.
OPEN_FIELDS = {
    "template.set.job": ({"$ref": "#/components/schemas/ScheduledJob"}, JOB),
    "template.set.steps": ({"additionalProperties": STEP}, {"a": JOB}),
    "config.apply.runners": (entries("runner.update"), [{"name": "demo"}]),
    "config.apply.schedules": (entries("schedule.create"), [{"name": "demo", "cron": "@yearly", "job": JOB}]),
    "config.apply.services": (entries("service.create"), [{"name": "demo", "runner": "demo", "payload": "true"}]),
    "config.apply.templates": (entries("template.set"), [{"name": "demo", "job": JOB}]),
    "config.apply.webhooks": (entries("webhook.create"), [{"name": "demo", "url": ""}]),
}


class LargeRequests:
    """Creates what the requests refer to. `call(method, params)` returns a result, and `url` belongs to the caller.

    `texts` is the number of kinds of text that each string field is tried with."""

    def __init__(self, call, url, size, seed, texts=1):
        self.size, self.random, self.texts = size, random.Random(seed), texts
        self.count = min(size // ENTRY_BYTES, MOST_ENTRIES)
        for runner in "demo", "remote":
            call("register_runner", {"name": runner, "queue": runner})
        call("runner.update", {"name": "remote", "workers": "remote", "lease_seconds": 3600})
        call("jobs.submit", {"jobs": [JOB | {"id": "demo"}, JOB | {"id": "leased", "runner": "remote"}]})
        lease = call("work.fetch", {"runner": "remote", "worker": "w", "wait_seconds": 60})[0]["lease"]
        call("schedule.create", {"name": "demo", "cron": "@yearly", "job": JOB})
        call("service.create", {"name": "demo", "runner": "demo", "payload": "true", "count": 0})
        call("webhook.create", {"name": "demo", "url": url, "allow_private": True})
        call("template.set", {"name": "demo", "params": {"WHO": {"default": ""}}, "job": JOB})
        flags = {"WHO": {"pattern": r"(?:\X*+x|.)*"}}
        call("template.set", {"name": "flags", "params": flags, "job": JOB})
        call("template.set", {"name": "wide", "runner": "demo", "params": {"WHO": {}}, "steps": arrays(2, 999)})
        # These replace the examples' values, so that a call gets far, starts no process and contacts nobody else.
        self.known = dict.fromkeys(["name", "runner", "actor_id", "queue", "job_id"], "demo")
        self.known |= {"node": "absent", "url": url, "lease": lease, "count": 0, "wait_seconds": 0, "executor": "echo"}
        self.known["postgres"] = url.replace("http", "postgresql", 1)

    def __iter__(self):
        """Yields a label and a body. Calls that delete something come last."""
        yield from self.combinations()
        for name in sorted(METHODS, key=lambda name: any(word in name for word in ("delete", "remove", "finish"))):
            example = {param["name"]: param["value"] for param in METHODS[name]["examples"][0]["params"]}
            example = self.localized(example["params"] if list(example) == ["params"] else example)
            example.pop("secret", None)
            # Jobs that run in the background would add to the cost of later requests.
            if name in ("jobs.submit", "config.apply"):
                example["dry_run"] = True
            for label, params in self.grown(fields(name), example, name):
                yield label, encode(name, params)

    def localized(self, value):
        if isinstance(value, list):
            return [self.localized(element) for element in value]
        if isinstance(value, dict):
            return {key: self.known.get(key, self.localized(member)) for key, member in value.items()}
        return value

    def localized_field(self, label):
        return label in OPEN_FIELDS and (OPEN_FIELDS[label][0], self.localized(OPEN_FIELDS[label][1]))

    def long_texts(self, label):
        for unit in self.random.sample(TEXTS, self.texts):
            yield f"{label}: {unit!a}", unit * (self.size // (len(json.dumps(unit, ensure_ascii=False).encode()) - 2))

    def grown(self, schema, value, label):
        """Yields labelled copies of `value`, which may be missing, with one part enlarged."""
        if "$ref" in schema:
            schema = DOCUMENT["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
        parts = [part for key in ("allOf", "anyOf", "oneOf") for part in schema.get(key, [])]
        for part in parts:
            yield from self.grown(part, value, label)
        if "properties" in schema:
            yield from self.grown_fields(schema, value if isinstance(value, dict) else self.least(schema), label)
        elif "items" in schema:
            yield from self.grown_list(schema, value[0] if isinstance(value, list) and value else None, label)
        elif "additionalProperties" in schema or schema.get("type") == "object":
            inner = schema.get("additionalProperties")
            first = next(iter(value.values()), None) if isinstance(value, dict) else None
            yield from self.grown_mapping(inner if isinstance(inner, dict) else {}, first, label)
        elif not parts and type_of(schema) not in ("boolean", "null"):
            # Many numbers may also be given as durations.
            yield from self.long_texts(label)

    def grown_fields(self, schema, value, label):
        yield f"{label}: many fields", value | {f"field{n:07}": 0 for n in range(self.count)}
        for text_label, text in self.long_texts(f"{label}.<name>"):
            yield text_label, value | {text: 0}
        for name, inner in schema["properties"].items():
            if name == "secret":
                continue
            inner, example = self.localized_field(f"{label}.{name}") or (inner, value.get(name))
            # A template has a job or steps.
            others = {key: member for key, member in value.items() if {key, name} != {"job", "steps"}}
            for inner_label, member in self.grown(inner, example, f"{label}.{name}"):
                yield inner_label, others | {name: member}

    def grown_list(self, schema, element, label):
        items = schema["items"]
        element = self.least(items) if element is None else element
        count = min(self.count, self.size // (len(json.dumps(element)) + 12))
        for length in sorted({count, min(count, schema.get("maxItems", 1000))}):
            yield f"{label}: {length} items", [numbered(element, n, items) for n in range(length)]
        for inner_label, value in self.grown(items, element, f"{label}[]"):
            yield inner_label, [value]

    def grown_mapping(self, schema, member, label):
        member = self.least(schema) if member is None else member
        count = min(self.count, self.size // (len(json.dumps(member)) + 14))
        for length in sorted({count, min(count, 1000)}):
            yield f"{label}: {length} members", {f"k{n:07}": member for n in range(length)}
        for text_label, text in self.long_texts(f"{label}.<name>"):
            yield text_label, {text: member}
        for inner_label, value in self.grown(schema, member, f"{label}.*"):
            yield inner_label, {"WHO": value}

    def least(self, schema):
        """Returns a small value that the schema allows."""
        if "$ref" in schema:
            return self.least(DOCUMENT["components"]["schemas"][schema["$ref"].rpartition("/")[2]])
        if "enum" in schema:
            return schema["enum"][0]
        if "properties" in schema:
            required = [name for name in schema.get("required", []) if name != "secret"]
            return {name: self.known.get(name, self.least(schema["properties"][name])) for name in required}
        if parts := schema.get("allOf") or schema.get("anyOf") or schema.get("oneOf"):
            return self.least(parts[0])
        values = {"integer": 1, "number": 1, "boolean": False, "array": [], "object": {}}
        return values.get(type_of(schema), "x")

    def combinations(self):
        """Yields requests whose cost is the product of two sizes."""
        names = [f"{self.random.getrandbits(256):064x}" for _ in range(1000)]
        steps = {name: {"payload": ""} for name in names[:-1]}
        after = names[-2:-1] * min(1000, self.size // 100_000)
        calls = [
            ("a long unknown step", "template.set", {"steps": steps | {"z": {"payload": "", "after": "s" * 20_000}}}),
            ("an unknown step", "template.set", {"steps": steps | {"z": {"payload": "", "after": names[-1]}}}),
            ("many dependencies", "template.set", {"steps": dict.fromkeys(steps, {"payload": "", "after": after})}),
            ("many arrays", "template.set", {"steps": arrays(1000, 1000)}),
            ("a long directory", "template.set", {"steps": arrays(1, 999) | gathering("d" * min(self.size, 500_000))}),
            ("flags", "template.run", {"name": "flags", "params": {"WHO": "\U0001f1e9" * 8000}}),
            ("a value for many jobs", "template.run", {"name": "wide", "params": {"WHO": "\x01" * 32_000}}),
        ]
        for pattern in r"(?:(?<!.{30000}).)*", r"(?:\X{2}x|.)*", r"(*sr:.*).x":
            declared = {"WHO": {"pattern": pattern, "default": "\u0301" * 7900}}
            calls.append((pattern, "template.set", {"params": declared, "job": JOB}))
        for label, method, params in calls:
            yield f"{method}: {label}", encode(method, {"name": "large"} | params)


def numbered(element, number, schema):
    """Makes the elements of a list differ, where they must."""
    if isinstance(element, dict):
        return element | {key: f"n{number:07}" for key in ("id", "name", "path") if key in element}
    return f"n{number:07}" if isinstance(element, str) and "enum" not in schema else element


def arrays(steps, jobs):
    return {f"s{n}": {"payload": "", "executor": "echo", "array": f"1-{jobs}"} for n in range(steps)}


def gathering(directory):
    return {"gather": {"payload": "", "input_from": {directory: "s0"}}}
