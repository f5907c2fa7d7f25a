"""Defining templates, checking their parameters, and replicating large ones."""

import json

import pytest
from harness import Cluster, error_code
from live_nodes import KEY, Sandbox, wait_for

from hero_supervisor import Client

JOB = {"payload": "true"}
PLAIN = {"name": "t", "runner": "r", "job": JOB}
# 256 KiB, which JSON doubles.
LARGE = '"\n' * 131_072


@pytest.fixture(scope="module")
def node(new_store):
    with Sandbox() as sandbox:
        node = Cluster(sandbox, new_store("sqlite"), size=1, config={"api": {"max_response_bytes": 1 << 20}}).nodes[0]
        for name in "rs":
            node.call("register_runner", name=name, queue=name)
        yield node


def steps(**named):
    return {"job": None, "steps": {name: JOB | fields for name, fields in named.items()}}


INVALID = [
    ("name", {"name": "a:b"}),
    ("job", {"job": None}),
    ("job", {"steps": {"a": JOB}}),
    ("job", {"job": {"payload": LARGE + "x"}}),
    ("job.payload", {"job": {}}),
    ("job.file", {"job": {"file": "a.sh"}}),
    ("job.after", {"job": JOB | {"after": ["x"]}}),
    ("job.runner", {"job": JOB | {"runner": "s"}}),
    ("job.env_vars.A", {"params": {"A": {}}, "job": JOB | {"env_vars": {"A": "1"}}}),
    ("steps.a.secret_env.A", {"params": {"A": {}}} | steps(a={"secret_env": {"A": "s"}})),
    ("steps.a.inputs", steps(a={"inputs": ["x"]})),
    ("steps.a.stdin", steps(a={"stdin": "x"})),
    ("steps.b.timeout", steps(a={}, b={"timeout": -1})),
    ("steps.a", steps(a={"after": ["b"]})),
    ("steps.a", steps(a={"array": "1-100", "payload": "x" * 200_000})),
    *[(f"params.{name}", {"params": {name: {}}}) for name in ("HERO_ITEM", "a-b", "1A", "PWD", "PATH", "LD_PRELOAD")],
    ("params.A", {"params": {"A": "pdf"}}),
    ("params.A.type", {"params": {"A": {"type": "int"}}}),
    ("params.A.default", {"params": {"A": {"default": 1}}}),
    ("params.A.default", {"params": {"A": {"default": "c", "choices": ["a"]}}}),
    ("params.A.choices", {"params": {"A": {"choices": []}}}),
    *[("params.A.pattern", {"params": {"A": {"pattern": pattern}}}) for pattern in ("[a", "a)|(b", r"(a)\1", "a\0")],
    ("params", {"params": {"A": {"description": "x" * 17_000}}}),
]


@pytest.mark.parametrize(("field", "changes"), INVALID)
def test_an_invalid_field_is_named(node, field, changes):
    error = node.respond("template.set", PLAIN | changes)["error"]
    assert (error["code"], error["data"]["field"]) == (-32602, f"params.{field}")


@pytest.mark.parametrize(
    ("declaration", "valid", "invalid"),
    [
        ({}, ["", "a\n'\"$(b)", "x" * 32_768], [None, 1, True, "\0", "x" * 32_769]),
        ({"pattern": "a|ab|c"}, ["a", "ab"], ["", "ac", "xc", "a\n", "x\na"]),
        ({"pattern": r"^\d+$", "default": ""}, ["007", "", None], ["1\n", "\u0661"]),
        ({"choices": ["no", "\xe9"]}, ["no", "\xe9"], ["No", "e\u0301"]),
        # Unbounded, these would take years.
        ({"pattern": "(a+)+"}, ["a" * 30_000], ["a" * 80 + "!"]),
        ({"pattern": ".*.*.*.*[a-z]+[01]"}, ["a1"], ["a" * 30_000]),
    ],
)
def test_values_are_checked_whole(node, declaration, valid, invalid):
    node.call("template.set", **PLAIN, params={"A": declaration})
    codes = [error_code(node, "template.run", name="t", params={"A": value}, dry_run=True) for value in valid + invalid]
    assert codes == [None] * len(valid) + [-32602] * len(invalid)
    assert error_code(node, "template.run", name="t", params={"A": valid[0], "B": ""}) == -32602
    node.call("template.delete", name="t")


def test_a_key_needs_every_runner_before_and_after(node):
    secret = node.call("key.create", name="only-r", scopes=["user"], runners=["r"])["key"]
    both = PLAIN | steps(a={}, b={"runner": "s"})

    def codes(template):
        applied = error_code(node, "config.apply", secret=secret, name="f", templates=[template])
        return {applied, error_code(node, "template.set", secret=secret, **template)}

    assert (codes(PLAIN), codes(both)) == ({None}, {-32001})
    node.call("template.set", **both)
    assert codes(PLAIN) == {-32004}
    assert error_code(node, "config.apply", secret=secret, name="f", templates=[], prune=True) == -32001
    assert {error_code(node, f"template.{verb}", secret=secret, name="t") for verb in ("get", "delete")} == {-32002}
    assert node.call("template.list", secret=secret) == {"templates": []}
    node.call("template.delete", name="t")


def test_the_python_client(node):
    with Client(node.address, KEY) as client:
        stored = client.set_template("t", runner="s", steps={"a": JOB | {"runner": "r"}}, params={"B": {}, "A": {}})
        assert (stored["runners"], list(stored["params"])) == (["r", "s"], ["B", "A"])
        assert client.template("t") == stored
        del stored["steps"]
        assert client.templates() == [stored]
        assert client.apply_config("py", templates=[PLAIN])["changes"][0]["action"] == "adopt"
        assert client.export_config("py")["definitions"] == {"templates": [PLAIN | {"params": {}}]}
        client.delete_template("t")
        assert client.templates() == []


SHOP = r"""
name: shop
runners: [{name: shop}]
templates:
  - name: 010
    runner: shop
    params:
      timeout: {default: 007}
      worker: {default: no, choices: [yes, no]}
      count: {default: 1.10, pattern: 1.10}
      steps: {default: "null"}
      TEXT:
    job:
      timeout: 1m
      payload: printf '%s|' "$timeout" "$worker" "$count" "$steps" "$TEXT"
"""


def test_apply_keeps_text_and_prunes(node):
    def apply(text):
        (node.sandbox.path / "hero.yaml").write_text(text)
        return node.cli("apply", "-f", "hero.yaml", "--prune").stdout

    assert "create template 010" in apply(SHOP)
    assert apply(SHOP) == "no changes\n"
    text = "a='b'\n\"$(c)\""
    assert node.cli("job", "run", "--template", "010", "--param", f"TEXT={text}").stdout == f"007|no|1.10|null|{text}|"
    assert "[steps] TEXT" in node.cli("template", "list").stdout
    shown = node.cli("template", "show", "010").stdout
    assert "parameter TEXT (required)" in shown and "owner        shop" in shown
    # An older client knows no templates, so it prunes neither them nor their runner.
    assert node.call("config.apply", name="shop", runners=[{"name": "shop"}], prune=True)["changes"] == []
    assert error_code(node, "config.apply", name="shop", prune=True) == -32004
    assert "delete template 010" in apply("name: shop")
    assert "template list" in node.cli("template", "delete", "010", check=False).stderr


def test_a_diff_that_exceeds_the_response_is_abridged(node):
    large = [PLAIN | {"name": name, "job": {"payload": LARGE}} for name in "ab"]
    result = node.call("config.apply", name="large", templates=[*large, PLAIN], dry_run=True)
    assert [change.get("abridged") for change in result["changes"]] == [True, None, None] and result["warnings"]


def test_the_largest_template_is_replicated_and_restored(sandbox, store, new_store):
    def has_it(member):
        return member.respond("template.get", ["t"]).get("result") == stored

    cluster = Cluster(sandbox, store, size=1)
    first = cluster.nodes[0]
    first.call("config.apply", name="f", runners=[{"name": "r"}], templates=[PLAIN | {"job": {"payload": LARGE}}])
    stored = first.call("template.get", name="t")
    assert (stored["job"]["payload"], stored["owner"]) == (LARGE, "f")
    assert len(json.dumps(first.call("template.list"))) < 200
    cluster.start(second := cluster.add())
    wait_for("the template at the new member", lambda: has_it(second))
    second.cli("store", "export", "--cluster", "--output", "backup")
    other = Cluster(sandbox, new_store("postgres" if "postgres" in store else "sqlite"), size=0)
    restored = other.add("restored")
    restored.cli("store", "import", "backup")
    other.start(restored)
    assert has_it(restored)
