"""Commands that take an array by name say how many of its jobs are missing."""

import json

import pytest
from harness import Cluster
from live_nodes import Sandbox

READERS = ["job wait", "job result", "job logs", "job artifacts", "job retry"]
DEPENDENTS = ["job submit -r r true --after", "job submit -r r true --input-from"]


@pytest.fixture(scope="module")
def node(new_store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store("sqlite"), 0)
        # Their jobs look like members of other arrays.
        cluster.start(*(cluster.add(name) for name in ("rack.a.1", "rack.b.1")))
        cluster.runner("r", cluster.nodes[0], workers="cluster", concurrency=8)
        yield cluster.nodes[0]


def run(node, command, name, *flags):
    return node.cli(*command.split(), f"part={name}" if "--input-from" in command else name, *flags, check=False)


def test_every_command_fails_unless_a_part_is_allowed(node):
    # The largest size counts, and another job of the context is no member.
    for ranges in "1-2", "1-4":
        node.cli("job", "run", "-r", "r", "--id", "a", "--array", ranges, "true")
    node.cli("job", "run", "-r", "r", "--id", "a.merge", "--context", "a", "true")
    for command in READERS + DEPENDENTS:
        done = run(node, command, "a", "--must-exist")
        assert (done.returncode, "missing" in done.stderr) == (0, False), command
    node.cli("job", "delete", "a.2", "a.3")
    gap = '2 of the 4 jobs of "a" are missing'
    for command in READERS + DEPENDENTS:
        done, refused = run(node, command, "a", "--allow-partial"), run(node, command, "a", "--must-exist")
        failed = run(node, command, "a")
        assert failed.returncode == failed.stderr.count(gap) == 1 and "--allow-partial" in failed.stderr, command
        # A reader prints what there is, and a dependent is not submitted.
        assert failed.stdout == (done.stdout if command in READERS else ""), command
        assert (done.returncode, done.stderr.count(f"warning: {gap}")) == (0, 1), command
        assert (refused.returncode, refused.stdout, gap in refused.stderr) == (2, "", True), command
    for command in "job show", "job status":
        assert gap in run(node, command, "a").stderr


@pytest.mark.parametrize("kind", ["line", "file", "node", "pipeline", "template", "context"])
def test_every_kind_of_array_has_a_size(node, kind):
    steps = {"one": {"payload": "true"}, "part": {"payload": "true", "array": "1-2"}}
    files = {"items": "x\ny\n", "1.in": "", "2.in": "", "steps": json.dumps({"steps": steps})}
    for name, text in files.items():
        (node.sandbox.path / name).write_text(text)
    node.call("template.set", name="t", runner="r", steps=steps)
    flags, array, member = {
        "line": ("-r r --each-line items true", kind, "2"),
        "file": ("-r r --each-file *.in true", kind, "2"),
        "node": ("-r r --each-node true", kind, "rack.b.1"),
        "pipeline": ("-r r --pipeline steps", f"{kind}.part", "2"),
        "template": ("--template t", f"{kind}.part", "2"),
        "context": ("-r r --context own --array 1-2 true", kind, "2"),
    }[kind]
    node.cli("job", "run", "--id", kind, *flags.split())
    checks = [("job wait --context", "own" if kind == "context" else kind), (DEPENDENTS[1], array)]
    assert [run(node, *check, "--must-exist").returncode for check in checks] == [0, 0]
    node.cli("job", "delete", f"{array}.{member}")
    for check in checks:
        done = run(node, *check)
        assert done.returncode == 1 and f'1 of the 2 jobs of "{array}" is missing' in done.stderr
