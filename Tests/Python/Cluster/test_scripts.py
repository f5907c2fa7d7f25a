"""Scripts and definitions that would otherwise succeed with a wrong result, or be refused needlessly."""

import json
import re
import shutil

import pytest
from harness import Cluster
from live_nodes import BINARY, ROOT, Node, Sandbox, job


@pytest.fixture(scope="module")
def node(new_store):
    with Sandbox() as sandbox:
        node = Cluster(sandbox, new_store("sqlite"), size=1, config={"secrets": {"keys": ["5e" * 32]}}).nodes[0]
        node.call("register_runner", name="default", queue="default")
        yield node


def write(node, text):
    (node.sandbox.path / "file").write_bytes(text.encode())
    return "file"


@pytest.mark.parametrize(
    "line", ["", "#!/bin/sh", "#!/bin/sh -u", "#!/bin/bash -", "#!/usr/bin/env bash", "#!/usr/bin/env -S bash -u"]
)
def test_strict_ends_a_script_inside_a_pipe(node, line):
    done = node.cli("job", "run", "--strict", "--arg", "a b", f'{line}\necho "$1"; false | cat; echo no', check=False)
    assert (done.returncode, done.stdout) == (1, "a b\n")


def test_strict_without_bash_is_an_error(node):
    result = node.call("job.run", job=job("bare", "default", "true", strict=True, env_vars={"PATH": "/absent"}))
    assert "strict needs bash" in result["error"]


@pytest.mark.parametrize(
    "text, message",
    [
        ("strict: maybe\nsteps: {a: {payload: x}}", "strict: expected true or false"),
        ("steps: {a: {payload: x, always: 1}}", "steps.a.always"),
        ("steps: {a: {payload: x, strict: yes, executor: python}}", 'needs the executor "shell"'),
        ("strict: true\nsteps: {a: {payload: '#!/usr/bin/perl'}}", "names perl"),
        ("steps: {a: {payload: x, always: true, on_failure: wait}}", "contradicts always"),
        ("steps: {a: {payload: x, always: true}, b: {payload: x, after: a}}", "runs last"),
        ("directory: srv\nsteps: {a: {payload: x}}", "file: directory: expected an absolute path"),
        ("env: [A]\nsteps: {a: {payload: x}}", "file: env: expected a mapping"),
        ("env: {}\nenv_vars: {}\nsteps: {a: {payload: x}}", "keep one of them"),
    ],
)
def test_contradictions_are_refused(node, text, message):
    done = node.cli("job", "run", "--pipeline", write(node, text), check=False)
    assert done.returncode == 2 and message in done.stderr, done.stderr


@pytest.mark.parametrize(
    "script, output, warning",
    [
        ("#!/bin/sh\recho a\recho b\r", "a\nb\n", ""),
        ("echo a\r\necho b\necho c\r\n", "a\nb\nc\n", ""),
        ("echo a\ntrue > out\r\n", "a\n", "line 2 has a carriage return"),
        ("\ufeff \n", "", "the script is empty"),
    ],
)
def test_an_untidy_script_runs_as_meant_or_gets_a_warning(node, script, output, warning):
    done = node.cli("job", "run", "--file", write(node, script))
    assert done.stdout == output and warning in done.stderr
    assert ("warning: file" in done.stderr) == bool(warning)


def equivalents(node, lines):
    notice = node.cli("job", "create", "--file", write(node, "\n".join(lines)), check=False).stderr
    return dict(re.findall(r"^  (.*)  ->  (.*)$", notice, re.M))


def test_the_slurm_notice_agrees_with_the_guide(node):
    rows = re.findall(r"^\| (`[-$].*) \| (.*) \|$", (ROOT / "docs/guides/slurm.md").read_text(), re.M)
    table = {name: text[0].lower() + text[1:] for names, text in rows for name in re.findall("`(.*?)`", names)}
    found = equivalents(node, [f"echo {name}" if name[0] == "$" else f"#SBATCH {name}" for name in table])
    assert len(found) > 30 and found == {name: text.replace("`", "") for name, text in table.items()}


def test_the_slurm_notice_reads_other_spellings(node):
    lines = ["#SBATCH -c4 -t 90 # -p x", "##SBATCH -p off", '#SBATCH --mem 500 -D "/a b" --exclusive -t 5:30']
    assert list(equivalents(node, lines).values()) == [
        "--resource cpus=4",
        "--timeout 90m",
        "--resource memory=500MiB",
        "--directory '/a b'",
        "no equivalent",
        "--timeout 5m30s",
    ]


def test_the_slurm_notice_adds_up_memory_and_knows_modules(node):
    lines = ["#SBATCH --mem-per-cpu=500", "#SBATCH -c 3", "module load gcc"]
    found = equivalents(node, lines)
    assert found["--mem-per-cpu=500"] == "--resource memory=1500MiB, for 3 CPUs" and "bash -l" in found["module"]
    assert "module" not in equivalents(node, ["#!/bin/bash -l", *lines])


def test_after_takes_what_submit_prints(node):
    ids = node.cli("job", "submit", "--array", "1-2", "true").stdout.strip()
    node.cli("job", "run", "--id", "follower", "--after", ids, "true")
    assert node.call("job.get", job_id="follower")["after"] == ids.split()


def test_the_largest_array_has_a_set_up_and_a_clean_up(node):
    steps = {
        "up": {"payload": "true"},
        "work": {"payload": "", "executor": "echo", "array": "1-1000", "after": "up"},
        "down": {"payload": "echo $HERO_RUN_STATUS", "always": True},
    }
    node.cli("job", "submit", "--id", "full", "--pipeline", write(node, json.dumps({"steps": steps})))
    assert node.call("job.result", job_id="full.down") == {"success": "completed\n"}
    assert "always waits" in node.respond("template.set", {"name": "full", "steps": steps})["error"]["message"]


@pytest.mark.parametrize(
    "text, warning",
    [
        ("steps: {a: {payload: x, env: {DEBUG}}}", 'the key "DEBUG" has no value'),
        ("directory: ~\nsteps: {a: {payload: x}}", "~ means null"),
        ("x-a: {params: {A, B}}\nenv: {directory: ~}\nsteps: {a: {payload: 'a, b', timeout: , priority: ~}}", ""),
    ],
)
def test_text_that_yaml_drops_gets_a_warning(node, text, warning):
    errors = node.cli("job", "submit", "--pipeline", write(node, text), check=False).stderr
    assert warning in errors and errors.count("warning:") == bool(warning), errors


@pytest.mark.parametrize(
    "flags, fields, script, warning",
    [
        (
            ["--directory", "/usr", "--artifact", "out"],
            {"directory": "/usr", "artifacts": ["out"]},
            "test -e out",
            "write $HERO_WORKSPACE/out",
        ),
    ],
)
def test_an_option_that_changes_a_script_gets_a_warning_everywhere(node, flags, fields, script, warning):
    work, name = {"payload": script, **fields}, flags[0][2:]
    for command, content in [
        (["job", "create", *flags, script], None),
        (["schedule", "create", name, "--cron", "@yearly", *flags, script], None),
        (["job", "submit", *flags, "--pipeline"], {"steps": {"a": {"payload": script}}}),
        (["apply", "-n", "-f"], {"name": "w", "templates": [{"name": "w", "steps": {"a": work}}]}),
        (["apply", "-n", "-f"], {"name": "w", "schedules": [{"name": "w", "cron": "@yearly", "job": work}]}),
    ]:
        file = [write(node, json.dumps(content))] if content else []
        assert node.cli(*command, *file).stderr.count(warning) == 1, command


def test_a_sent_file_is_not_in_the_directory(node):
    command = ["job", "submit", "--directory", "/usr", "--each-file", write(node, "text")]
    assert "write $HERO_WORKSPACE/$HERO_ITEM" in node.cli(*command, 'cat "$HERO_ITEM"').stderr
    assert "warning" not in node.cli(*command, 'cat "$HERO_WORKSPACE/$HERO_ITEM"').stderr


def test_variables_outside_the_payload_get_a_warning(node):
    steps = 'steps: {a: {payload: echo $X, args: [$X], env_vars: {Y: "${X}/data"}}, b: {payload: x, args: [$XY]}}'
    applied = node.cli("apply", "-f", write(node, "name: v\ntemplates: [{name: v, params: {X: {}}, " + steps + "}]"))
    submitted = node.cli("job", "submit", "--env", "X=1", "--pipeline", write(node, steps))
    for done in applied, submitted:
        assert re.findall(r"(\S+): \$X\w* is not expanded", done.stderr) == ["steps.a.args", "steps.a.env_vars"]


def test_an_array_has_logs_and_a_result(node):
    node.cli("job", "submit", "--id", "parts", "--array", "9-11", "echo $HERO_INDEX")
    assert node.cli("job", "result", "parts").stdout == node.cli("job", "logs", "parts").stdout == "9\n10\n11\n"
    assert len(node.cli("job", "result", "parts", "--json").stdout.splitlines()) == 3


def test_a_template_takes_a_time_dependencies_and_a_priority(node):
    node.call(
        "template.set", name="t", steps={"a": {"payload": "echo one"}, "b": {"payload": "echo two", "after": "a"}}
    )
    node.cli("job", "run", "--id", "before", "--array", "1-2", "true")
    command = ["job", "submit", "--template", "t", "--id", "late"]
    for _ in range(2):
        node.cli(*command, "--after", "before", "--run-at", "+1h", "--priority", "-5")
    first, second = (node.call("job.get", job_id=f"late.{step}") for step in "ab")
    assert (first["status"], first["after"], second["priority"]) == ("queued", ["before.1", "before.2"], -5)
    node.cli("job", "start", "late.a", "--now")
    assert node.cli("job", "result", "late").stdout == "one\ntwo\n"
    assert node.cli(*command, "--resume", "--dry-run").stdout == "keep: a, b\n"
    assert "part of this run" in node.cli(*command, "--after", "late.b", check=False).stderr


def test_schedules_services_and_secrets_have_the_default_runner(node):
    schedule = "schedules: [{name: d, cron: '@yearly', job: {payload: x, strict: true}}]"
    node.cli("apply", "-f", write(node, f"name: d\n{schedule}\nservices: [{{name: d, payload: x, count: 0}}]"))
    assert node.call("schedule.get", name="d")["job"].items() >= {"runner": "default", "strict": True}.items()
    node.cli("schedule", "update", "d", "--no-strict")
    assert node.call("schedule.get", name="d")["job"]["strict"] is False
    assert node.call("service.get", name="d")["runner"] == "default"
    node.call("secret.set", name="d", value="a long value")
    assert [secret["runner"] for secret in node.call("secret.list")] == ["default"]
    node.cli("secret", "delete", "d")
    assert node.call("secret.list") == []


def test_a_script_ends_if_its_sourced_pipelines_cannot_be_checked(sandbox):
    program = shutil.copytree(BINARY.parent, sandbox.path / "bin", ignore=all_but_programs) / BINARY.name
    node = Node(sandbox, program, "n1", {"runners": [{"name": "default"}]}).start()
    program.unlink()

    def run(library, before=""):
        script = f"echo '{library}' >lib.sh; {before} if . ./lib.sh; then echo yes; else echo no; fi"
        return node.cli("run", script, binary=BINARY, check=False)

    refused = run("seq 1000000 | grep -q 1")
    assert (refused.returncode, refused.stdout) == (1, "") and "write `set +o pipefail`" in refused.stderr
    assert run("seq 1000000 | grep -q 1", "set +o pipefail;").stdout == run("false || true").stdout == "yes\n"
    # An upgrade puts another file at that path.
    shutil.copy(BINARY, program)
    assert run("seq 1000000 | grep -q 1").stdout == "yes\n"


def all_but_programs(directory, names):
    return set(names) - {BINARY.name, "hero-launcher"}
