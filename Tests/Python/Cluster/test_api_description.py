"""openrpc.json declares what a generated client needs, and the node accepts the ordinary JSON of other languages."""

import base64
import hashlib
import json

import jsonschema
import pytest
from harness import Cluster
from live_nodes import ROOT, job, wait_for

DOCUMENT = json.loads((ROOT / "openrpc.json").read_text())
SCHEMAS = DOCUMENT["components"]["schemas"]
METHODS = {method["name"]: method for method in DOCUMENT["methods"]}
CORE = json.loads((ROOT / "Tests/SupervisorAPITests/Fixtures/openrpc.seed.json").read_text())["methods"]


def violations(schema, value):
    validator = jsonschema.Draft7Validator(schema | {"components": DOCUMENT["components"]})
    return [f"{list(error.absolute_path)}: {error.message}" for error in validator.iter_errors(value)]


def forms(schema):
    """Yields a schema, and those that it refers to or is composed of."""
    if isinstance(schema, dict):
        yield schema
        if "$ref" in schema:
            yield from forms(SCHEMAS[schema["$ref"].rpartition("/")[2]])
        for part in schema.get("allOf", []) + schema.get("anyOf", []) + schema.get("oneOf", []):
            yield from forms(part)


def nested(schema):
    """Yields a schema and all that are written inside it."""
    if isinstance(schema, dict):
        yield schema
        parts = [part for key in ("allOf", "anyOf", "oneOf") for part in schema.get(key, [])]
        parts += [schema.get("items"), schema.get("additionalProperties")]
        for inner in *parts, *schema.get("properties", {}).values():
            yield from nested(inner)


def undeclared(schemas, value, path):
    """Yields the paths of fields that are missing from an object's list of properties."""
    parts = [part for schema in schemas for part in forms(schema)]
    if isinstance(value, list):
        for element in value:
            yield from undeclared([part.get("items") for part in parts], element, f"{path}[]")
    elif isinstance(value, dict):
        for name, member in value.items():
            inner = [part.get("properties", {}).get(name) or part.get("additionalProperties") for part in parts]
            if any(inner):
                yield from undeclared(inner, member, f"{path}.{name}")
            elif any("properties" in part for part in parts):
                yield f"{path}.{name}"


def nulls(schema):
    """Returns null for each optional field."""
    fields = [(name, part) for part in forms(schema) for name in part.get("properties", {})]
    return {name: None for name, part in fields if name not in part.get("required", [])}


def test_every_default_is_allowed_by_its_schema():
    roots = [each["schema"] for method in METHODS.values() for each in (*method["params"], method["result"])]
    fields = [field for root in (*roots, *SCHEMAS.values()) for field in nested(root) if "default" in field]
    assert [field for field in fields if violations(field, field["default"])] == []


def test_optional_fields_of_named_schemas_have_defaults():
    """openrpcclientgenerator makes a field without a default required, whatever `required` says."""
    optional = [(name, field) for name, schema in SCHEMAS.items() for field in nulls(schema)]
    assert [(name, field) for name, field in optional if "default" not in SCHEMAS[name]["properties"][field]] == []


def test_submitters_and_workers_have_named_parameters():
    for name in "jobs.submit", *(name for name in METHODS if name.startswith("work.")):
        assert [list(parameter["schema"]) for parameter in METHODS[name]["params"]] == [["$ref"]], name


@pytest.fixture
def node(sandbox, store):
    runners = [{"name": "r"}, {"name": "remote", "workers": "remote", "lease_seconds": 600}]
    return Cluster(sandbox, store, size=1, config={"runners": runners, "secrets": {"keys": ["5e" * 32]}}).nodes[0]


def test_responses_have_only_declared_fields(node):
    faults = set()

    def call(method, /, **params):
        result, schema = node.call(method, **params), METHODS[method]["result"]["schema"]
        faults.update(f"{method} {text}" for text in violations(schema, result))
        # The results of the core methods cannot be declared any further.
        if method not in [each["name"] for each in CORE]:
            faults.update(undeclared([schema], result, method))
        return result

    digest = hashlib.sha256(b"in").hexdigest()
    call("files.put", runner="remote", chunks=[base64.b64encode(b"in").decode()])
    upload = call("files.commit", runner="remote", files=[{"path": "in", "size": 2, "chunks": [digest]}])["id"]
    call("secret.set", runner="remote", name="s", value="a secret value")
    options = {
        "priority": 1,
        "run_at": "2020-01-01T00:00:00Z",
        "start_before": "2999-01-01T00:00:00Z",
        "after": ["first"],
        "on_failure": "run",
        "strict": True,
        "always": True,
        "allow_failure": True,
        "unique": {"key": "k", "for": 1},
        "limit": {"key": "k", "rate": {"starts": 9, "seconds": 1}},
        "max_attempts": 2,
        "retry_on": ["failed", 3],
        "backoff": {"seconds": 1},
        "traceparent": f"00-{'a' * 32}-{'b' * 16}-01",
        "args": ["x"],
        "stdin": upload,
        "inputs": upload,
        "artifacts": ["out"],
        "input_from": {"from": "first"},
        "directory": "/",
        "secret_env": {"S": "s"},
        "array_size": 1,
        "wait_for": "main",
    }
    sizes = {"resources": {"cpus": 1}, "require": ["absent"]}
    condition, source = {"is_condition": True}, {"is_list": True}
    branches = {"if_job": "if", "skip_with": ["list"], "item_from": {"job": "list", "index": 1, "max": 2}}
    assert set(options | sizes | condition | source | branches) == set(SCHEMAS["JobOptions"]["properties"])
    call("register_runner", name="sized", queue="sized")
    call("runner.update", name="sized", workers="cluster", max_resources={"cpus": 1})
    jobs = [job("first", "r", "echo 1"), job("failed", "r", "exit 3"), job("not-run", "r", after=["failed"])]
    jobs += [job("leased", "remote", **options), job("sized", "sized", **sizes)]
    jobs += [job("if", "r", "true", **condition), job("list", "r", "echo item", **source)]
    jobs += [job("member", "r", **branches), job("unused", "r", item_from={"job": "list", "index": 2, "max": 2})]
    assert call("jobs.submit", jobs=jobs) == [{"id": each["id"]} for each in jobs]
    features = ["args", "files", "secrets", "directory", "strict"]
    [leased] = call("work.fetch", runner="remote", worker="w", features=features, wait_seconds=60)
    assert leased["job"]["timeout"] > 0 and {"args", "input_from"} <= set(leased["job"])
    call("work.inputs", lease=leased["lease"])
    call("work.renew", leases=[leased["lease"]])
    call("worker.list")
    call("work.finish", lease=leased["lease"], error="no", retry=False, masked={"result": 1})
    for job_id in "not-run", "member", "unused":
        call("job.result", job_id=job_id)
    for each in jobs:
        for method in "job.get", "job.history", "job.logs":
            call(method, job_id=each["id"])
    call("job.artifacts", job_id="first")

    call("template.set", name="t", runner="r", params={"WHO": {"default": ""}}, steps={"s": {"payload": "true"}})
    call("template.run", name="t", scheduled_at="2024-01-01T00:00:00+01:00")
    call("schedule.create", name="s", cron="@yearly", job={"runner": "r", "payload": "true"})
    call("schedule.trigger", name="s")
    for dry_run in True, False:
        call("schedule.backfill", name="s", dry_run=dry_run, **{"from": "2024-01-01", "to": "2024-01-01"})
    call("service.create", name="v", runner="r", payload="sleep 1000")
    wait_for("the service", lambda: call("service.get", name="v")["ready"])
    call("key.create", name="k", scopes=["read"])
    call("jobs.query", view="full")
    call("jobs.query", fields=["array_size", "skipped", "unused"], unused=True)
    for method in "template.get", "template.runs":
        call(method, name="t")
    call("schedule.get", name="s")
    call("runner.get", name="sized")
    call("node.status", node="n1")
    for method in (
        "jobs.count jobs.overview events.list template.list schedule.list service.list key.list key.current "
        "secret.list runner.defaults cluster.status cluster.members cluster.problems node.features node.history "
        "cluster.attention"
    ).split():
        call(method)
    assert sorted(faults) == []


def test_null_selects_the_default_of_every_optional_field(node):
    def call(method, /, **params):
        [parameter] = METHODS[method]["params"]
        return node.call(method, **nulls(parameter["schema"]) | params)

    submitted = nulls(SCHEMAS["SubmittedJob"]) | {"id": "j", "runner": "remote", "payload": ""}
    assert call("jobs.submit", jobs=[submitted]) == [{"id": "j"}]
    [leased] = call("work.fetch", runner="remote", worker="w", wait_seconds=60)
    assert (leased["job"]["executor"], leased["job"]["env_vars"]) == ("shell", {})
    call("work.release", lease=leased["lease"])
    [leased] = call("work.fetch", runner="remote", worker="w", wait_seconds=60)
    call("work.output", lease=leased["lease"])
    call("work.finish", lease=leased["lease"], success="done")
    assert node.call("job.result", job_id="j") == {"success": "done"}

    scheduled = nulls(SCHEMAS["ScheduledJob"]) | {"runner": "r", "payload": "true"}
    call("schedule.create", name="s", cron="@yearly", job=scheduled)
    call("schedule.backfill", name="s", **{"from": "2024-01-01", "to": "2024-01-01"})
    parameters = {"WHO": nulls(SCHEMAS["TemplateParameter"])}
    call("template.set", name="t", job={"runner": "r", "payload": "true"}, params=parameters)
    call("template.run", name="t", params={"WHO": "me"})
    call("template.runs", name="t")
    call("service.create", name="v", runner="r", payload="sleep 1000")
    call("key.create", name="k", scopes=["read"])
    call("job.logs", job_id="j")
    for method in "jobs.query", "jobs.count", "events.list":
        call(method)


@pytest.mark.parametrize("store", [{"sqlite": {}}], ids=["sqlite"])
def test_null_and_an_empty_array_mean_no_variables(node):
    for name, none in ("go", None), ("php", []):
        plain = job(name, "r", "echo ok", **nulls(SCHEMAS["JobOptions"])) | {"env_vars": none}
        assert node.call("job.run", job=plain) == {"success": "ok\n"}
        node.call("jobs.create", job=plain | {"id": f"{name}-created"})
        assert node.call("jobs.submit", jobs=[plain | {"id": f"{name}-submitted"}]) == [{"id": f"{name}-submitted"}]
        node.call("schedule.create", name=name, cron="@yearly", job={"runner": "r", "payload": "", "env_vars": none})
        node.call("service.create", name=name, runner="r", payload="true", count=0, env_vars=none)
    assert [each["env_vars"] for each in node.call("jobs.list")] == [{}] * 6
    assert node.respond("job.run", {"job": job("j", "r") | {"env_vars": ["A=1"]}})["error"]["code"] == -32602


@pytest.mark.parametrize("store", [{"sqlite": {}}], ids=["sqlite"])
def test_templates_accept_null_and_an_empty_array(node):
    optional = {name: None for name in nulls(SCHEMAS["ScheduledJob"]) if name not in ("caller_id", "context_id")}
    for name, none in ("go", None), ("php", []):
        plain = optional | {"runner": "r", "payload": "true", "env_vars": none}
        step = plain | dict.fromkeys(["caller_id", "after", "array", "input_from"])
        node.call("template.set", name=f"{name}-job", job=plain)
        node.call("template.set", name=f"{name}-steps", steps={"a": step})
        for template in f"{name}-job", f"{name}-steps":
            node.call("template.run", name=template)
