"""What the CLI prints about templates, their runs and their schedules."""

import pytest
from harness import Cluster
from live_nodes import Sandbox


@pytest.fixture(scope="module")
def node(new_store):
    with Sandbox() as sandbox:
        node = Cluster(sandbox, new_store("sqlite"), size=1).nodes[0]
        node.call("register_runner", name="default", queue="default")
        steps = {"a": {"payload": "echo one"}, "b": {"payload": "echo two; exit $STATUS", "after": ["a"]}}
        node.call("template.set", name="t", runner="default", params={"STATUS": {"default": "0"}}, steps=steps)
        yield node


@pytest.mark.parametrize("status", [0, 1])
def test_a_run_has_the_output_of_its_steps(node, status):
    run = node.call("template.run", name="t", params={"STATUS": str(status)})["id"]
    assert node.cli("job", "logs", run, "--follow").stdout == "one\ntwo\n"
    result = node.cli("job", "result", run, check=False)
    assert (result.stdout, result.returncode) == ("one\ntwo\n", status)
    assert node.cli("job", "logs", run).stdout == "one\ntwo\n"
    shown = node.cli("job", "show", run).stdout
    assert f"STATUS={status}" in shown
    assert "timeout" not in shown

    node.call("job.delete", job_id=f"{run}.a")
    partial = node.cli("job", "logs", run, check=False)
    assert (partial.stdout, partial.returncode) == ("two\n", 1)
    assert f"{run}.a was deleted" in partial.stderr


def test_the_diff_shows_a_parameter_without_rules(node, tmp_path):
    def apply(params):
        (tmp_path / "f.yaml").write_text(f"name: f\ntemplates: [{{name: u, params: {params}, job: {{payload: x}}}}]")
        return node.cli("apply", "-f", tmp_path / "f.yaml").stdout.splitlines()[1:-1]

    assert "  + params.A: {}" in apply("{A: {}}")
    assert apply("{B: {}}") == ["  - params.A: {}", "  + params.B: {}"]


def test_a_new_schedule_says_where_its_template_runs(node, tmp_path):
    assert "note" not in node.cli("schedule", "create", "anywhere", "--every", "1d", "--template", "t").stderr
    node.call("register_runner", name="pinned", queue="pinned", require=["node=n1"])
    node.call("template.set", name="pinned", runner="pinned", job={"payload": "true"})
    note = "schedules of runner pinned run only on n1"
    assert note in node.cli("schedule", "create", "s", "--every", "1d", "--template", "pinned").stderr
    (tmp_path / "g.yaml").write_text("name: g\nschedules: [{name: g, every_seconds: 86400, template: pinned}]")
    assert note in node.cli("apply", "-f", tmp_path / "g.yaml").stderr
