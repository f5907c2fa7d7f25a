"""What job commands do by default: on Ctrl-C and a hang-up, with ignored input, and after a clean-up."""

import contextlib
import json
import signal
import subprocess

import pytest
from interception import intercepting, refusal
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, Node, Sandbox, wait_for

WAIT = "exec sleep 600"
STEPS = {"a": {"payload": WAIT}, "b": {"payload": "true", "after": ["a"]}}
FORMS = {
    "job": [WAIT],
    "array": ["--array", "1-2", WAIT],
    "file": ["--pipeline", "steps.json"],
    "template": ["--template", "steps"],
    "single-template": ["--template", "single"],
}
# A shell's background commands inherit an ignored SIGINT.
INTERRUPTIBLE = ["env", "--default-signal=INT,HUP", BINARY]


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = {"runners": [{"name": "default", "concurrency": 16}], "jobs": {"slots": 16, "drain_seconds": 0}}
        node = Node(sandbox, BINARY, "n1", config).start()
        (sandbox.path / "steps.json").write_text(json.dumps({"steps": STEPS}))
        node.call("template.set", name="steps", runner="default", steps=STEPS)
        node.call("template.set", name="single", runner="default", job={"payload": WAIT})
        yield node


def statuses(node, name):
    return {job["id"]: job["status"] for job in node.jobs() if job["id"].partition(".")[0] == name}


def catches(process, number):
    with open(f"/proc/{process.pid}/status") as file:
        mask = next(line for line in file if line.startswith("SigCgt:")).split()[1]
    return int(mask, 16) >> (number - 1) & 1


def interrupt(node, name, *words, number=signal.SIGINT, jobs=1, through=None):
    """Signals a run once it waits for its jobs, and returns their statuses after its exit."""
    command = [*INTERRUPTIBLE, "run", "--id", name, *words]
    process = node.sandbox.spawn(name, command, HERO_ENDPOINTS=through or node.address, HERO_SECRET=KEY)
    wait_for("the jobs", lambda: list(statuses(node, name).values()).count("running") >= jobs)
    wait_for("the handler", lambda: catches(process, signal.SIGINT))
    process.send_signal(number)
    assert process.wait(PATIENCE) in (128 + number, -number)
    return statuses(node, name)


@pytest.mark.parametrize("form", FORMS)
def test_ctrl_c_stops_only_the_jobs_that_the_command_has_created(node, form):
    words = FORMS[form]
    interrupt(node, form, *words)
    wait_for("the stop", lambda: set(statuses(node, form).values()) == {"failed"})

    kept = f"{form}-kept"
    assert "failed" not in interrupt(node, kept, *words, number=signal.SIGHUP).values()
    # This command finds the jobs of the last one.
    assert "failed" not in interrupt(node, kept, *words).values()
    assert "failed" not in interrupt(node, f"{form}-left", "--no-stop-on-interrupt", *words).values()
    interrupt(node, kept, "--stop-on-interrupt", *words)
    wait_for("the stop", lambda: set(statuses(node, kept).values()) == {"failed"})
    node.cli("job", "stop", f"{form}-left")


def test_ctrl_c_spares_the_earlier_members_of_an_extended_array(node):
    node.cli("job", "submit", "--id", "grown", "--array", "1-1", WAIT)
    assert interrupt(node, "grown", "--array", "1-2", WAIT, jobs=2) == {"grown.1": "running", "grown.2": "failed"}
    node.cli("job", "stop", "grown")


@contextlib.contextmanager
def without_lookups(node):
    """Yields the address of a proxy that fails the first lookup of jobs."""
    failures = [(-32603, "internal error")]

    def respond(call, forward):
        is_lookup = isinstance(call, dict) and call["method"] in ("job.status", "jobs.query")
        return refusal(call, *failures.pop()) if failures and is_lookup else forward()

    with intercepting(node, respond) as proxy:
        yield proxy
    assert not failures


@pytest.mark.parametrize("form", FORMS)
def test_ctrl_c_spares_jobs_whose_origin_is_unknown(node, form):
    name = f"{form}-unknown"
    node.cli("job", "submit", "--id", name, *FORMS[form])
    with without_lookups(node) as proxy:
        assert "failed" not in interrupt(node, name, *FORMS[form], through=proxy).values()
    assert "the job continues" in (log := (node.sandbox.path / f"{name}.log").read_text()) or "jobs continue" in log
    node.cli("job", "stop", name)


def start(node, *words, stdin):
    environment = ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY, "P": str(BINARY)}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    return subprocess.Popen(words, env=environment, cwd=node.sandbox.path, stdin=stdin, text=True, **pipes)


def shell(node, script):
    process = start(node, "bash", "-c", script, stdin=subprocess.DEVNULL)
    output, errors = process.communicate(timeout=PATIENCE)
    return process.returncode, output, errors


# The command starts only when the pipe has its data.
PIPED = "rm -f written; (echo row; touch written) | (until [ -e written ]; do sleep 0.02; done; exec {})"


@pytest.mark.parametrize("command", ["run", "run -d", "job submit", "job create", "run --array 1-2"])
def test_ignored_input_is_refused(node, command):
    words = f'"$P" {command} --id ignored "wc -l"'
    for script in PIPED.format(words), f"echo row >rows; {words} <rows; exit":
        status, output, errors = shell(node, script)
        assert (status, output, "--stdin -" in errors) == (2, "", True), script
    assert not statuses(node, "ignored")


def test_input_that_is_read_or_belongs_to_a_loop_is_not_refused(node):
    for script, expected in {
        PIPED.format('"$P" run --stdin - "wc -l"'): "1\n",
        PIPED.format("\"$P\" run --each-line - 'echo $HERO_ITEM'"): "row\n",
        'printf "a\\nb\\n" | while read -r line; do "$P" run "echo $line"; done': "a\nb\n",
        'echo row >rows; { "$P" run "echo first"; cat; } <rows': "first\nrow\n",
        'echo row >rows; "$P" run --stdin /dev/stdin cat <rows; exit': "row\n",
    }.items():
        assert shell(node, script)[:2] == (0, expected), script


def test_input_that_arrives_after_the_submission_fails_a_run(node):
    gate = node.sandbox.path / "gate"
    payload = f"until [ -e {gate} ]; do sleep 0.02; done; echo done"
    process = start(node, BINARY, "run", "--id", "late", payload, stdin=subprocess.PIPE)
    wait_for("the job", lambda: statuses(node, "late"))
    process.stdin.write("row\n")
    process.stdin.flush()
    gate.touch()
    output, errors = process.communicate(timeout=PATIENCE)
    assert (process.returncode, output, "the job ran without" in errors) == (1, "done\n", True)


def test_the_shell_defaults_reach_every_way_to_create_a_job(node):
    script = "false | cat"
    assert node.cli("run", script, check=False).returncode == 1
    assert node.cli("run", "--strict", script, check=False).returncode == 1
    node.cli("run", "--no-strict", script)
    node.cli("run", "--wait-for", "main", "sleep 600 &")
    for flags, status in ([], 1), (["--no-strict"], 0):
        name = node.cli("job", "create", *flags, script).stdout.strip()
        node.cli("job", "start", name)
        assert node.cli("job", "wait", name, check=False).returncode == status


@pytest.mark.parametrize("form", ["pipeline", "template"])
def test_a_retry_asks_before_it_relies_on_a_step_that_a_clean_up_may_have_undone(node, form):
    name = f"undone-{form}"
    steps = {
        "mount": {"payload": "true"},
        "dump": {"payload": f"! mkdir {node.sandbox.path}/{name}.tried", "after": ["mount"]},
        "unmount": {"payload": "true", "always": True},
    }
    (node.sandbox.path / name).write_text(json.dumps({"steps": steps}))
    node.call("template.set", name=name, runner="default", steps=steps)
    assert node.cli("run", "--id", name, f"--{form}", name, check=False).returncode == 1
    refused = node.cli("job", "retry", name, check=False)
    assert (refused.returncode, f"{name}.mount" in refused.stderr, "--yes" in refused.stderr) == (2, True, True)
    assert statuses(node, name)[f"{name}.dump"] == "failed"
    node.cli("job", "retry", name, "--yes")
    node.cli("job", "wait", name)
