"""Arrays and pipelines, through a node that does not own the runner."""

import json
import os
import pty
import re
import select
import signal
import subprocess

import pytest
from harness import Cluster
from live_nodes import ENVIRONMENT, KEY, PATIENCE, STORES, Sandbox, wait_for


@pytest.fixture(scope="module", params=STORES)
def node(request, new_store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store(request.param), size=2, config={"secrets": {"keys": ["5a" * 32]}})
        cluster.runner("r", cluster.nodes[0], concurrency=4)
        yield cluster.nodes[1]


def run(node, *arguments, check=True):
    return node.cli("job", "run", "-r", "r", *arguments, check=check)


def test_outputs_are_in_order_and_only_failed_members_are_retried(node):
    fixed = node.sandbox.path / "fixed"
    script = f"echo $HERO_INDEX; echo note $HERO_ITEM >&2; [ $HERO_INDEX != 7 ] || [ -e {fixed} ]"
    done = run(node, "--array", "1-30,40-60:10", script, check=False)
    assert (done.returncode, done.stdout.split()) == (1, [str(n) for n in [*range(1, 31), 40, 50, 60]])
    assert "1 of 33 jobs failed" in done.stderr and len(re.findall(r"^note \d+$", done.stderr, re.M)) == 33
    context = done.stderr.split()[1]
    assert node.cli("job", "wait", context, check=False).returncode == 1
    fixed.touch()
    assert node.cli("job", "retry", context).stdout == f"queued {context}.7\n"
    assert node.cli("job", "wait", context).stdout.count("completed") == 33


def test_lines_stay_text_and_each_member_has_a_directory(node):
    path = node.sandbox.path
    (path / "items").write_bytes("\ufeff $(id) é\r\n\r\n# 010".encode())
    script = 'printf %s "$HERO_ITEM"; cmp items - && echo "$1$HERO_INDEX" >out'
    files = ["--input", "items", "--stdin", "items", "--artifact", "out", "--arg", "n"]
    lines = run(node, "--each-line", "items", "--json", *files, script).stdout.splitlines()
    assert [json.loads(line)["success"] for line in lines] == [" $(id) é", "# 010"]
    assert [(path / index / "out").read_text() for index in "13"] == ["n1\n", "n3\n"]


def test_stopping(node):
    array = ["-r", "r", "--array", "1-3", "--after", "absent", "true"]
    for _ in range(2):
        assert node.cli("job", "submit", "--id", "a", *array).stdout == "a.1\na.2\na.3\n"
    assert node.cli("job", "stop", "a").stdout.count("stopped") == 3
    node.cli("job", "submit", "--context", "shared", *array)
    assert node.cli("job", "stop", "shared", check=False).returncode == 4

    command = [node.binary, "job", "run", "--id", "b", "--stop-on-interrupt", *array]
    client = node.sandbox.spawn("client", command, HERO_ENDPOINTS=node.address, HERO_SECRET=KEY)
    wait_for("the jobs", lambda: node.call("jobs.query", context_id="b")["jobs"])
    client.terminate()
    assert client.wait(PATIENCE) == 128 + signal.SIGTERM
    assert [job["status"] for job in node.call("jobs.query", context_id="b")["jobs"]] == ["failed"] * 3


def test_a_repeat_keeps_relative_times(node):
    (node.sandbox.path / "later.yaml").write_text(
        "steps: {a: {payload: x, run_at: '2090-01-01T00:00:00Z'}, b: {payload: x}}"
    )
    for context, arguments in [("later-a", ["--array", "1-2", "x"]), ("later-p", ["--pipeline", "later.yaml"])]:
        command = ["--detach", "--id", context, *arguments, "--run-at"]
        assert [run(node, *command, delay, check=False).returncode for delay in ["+1h", "+1h", "+9h"]] == [0, 0, 4]


def test_commands_for_one_job_recognise_a_context(node):
    run(node, "--id", "several", "--array", "1-2", "true")
    for verb in ["show", "status"]:
        done = node.cli("job", verb, "several", check=False)
        assert done.returncode == 4 and "job list --context several" in done.stderr


def test_a_terminal_shows_why_nothing_starts(node, sandbox):
    screen, terminal = pty.openpty()
    sandbox.callback(os.close, screen)
    sandbox.callback(os.close, terminal)
    for arguments in [["--after", "typo1"], ["--input-from", "in=typo2", "--array", "1-2"]]:
        client = subprocess.Popen(
            [node.binary, "job", "run", "-r", "r", *arguments, "true"],
            env=ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY, "TERM": "xterm"},
            stdin=subprocess.DEVNULL,
            stderr=terminal,
        )
        sandbox.callback(client.wait)
        sandbox.callback(client.kill)
    shown = bytearray()

    def explained():
        if select.select([screen], [], [], 0)[0]:
            shown.extend(os.read(screen, 65536))
        return all(b'"typo%d", which does not exist' % number in shown for number in (1, 2))

    wait_for(lambda: f"both reasons in {shown[-300:]}", explained)


def test_a_pipeline_passes_files_results_and_secrets(node):
    folder = node.sandbox.path / "project"
    folder.mkdir()
    (folder / "data").write_text("data\n")
    (folder / "first.sh").write_text('cat data - >out; echo "$@" $timeout $FLAG ${#TOKEN}')
    (folder / "steps.yaml").write_text("""
sequential: false
steps:
  last: {after: timeout, payload: echo $HERO_STEP}
  timeout: {input_from: {in: first}, payload: cat in/stdout in/artifacts/out, timeout: 5m}
  first:
    file: first.sh
    inputs: [data]
    stdin: data
    args: [no, 010, null]
    env_vars:
      timeout: 12:30
    secret_env: {TOKEN: token}
    artifacts: [out]
""")
    node.call("secret.set", runner="r", name="token", value="swordfish")
    output = run(node, "--pipeline", "project/steps.yaml", "--env", "FLAG=f").stdout
    assert output == "no 010 null 12:30 f 9\n" * 2 + "data\ndata\nlast\n"
    assert (node.sandbox.path / "first/out").read_text() == "data\ndata\n"


def test_invalid_input_submits_nothing(node):
    for step, message in [
        ("b: {payload: x, after: [b]}", "cycle blocks b"),
        ("b: {payload: x, after: [nothing]}", 'unknown step "nothing"'),
        ("b: {payload: x, array: [x]}\n  b.1: {payload: x}", 'also has a job named "b.1"'),
        ("b: {payload: x, array: 1-1000}\n  c: {payload: x, input_from: [a, b]}", "limit of 1000 dependencies"),
        ("b: {paylod: x}", 'did you mean "command"'),
        ("../b: {payload: x}", "a name has"),
        ("b: {payload: x, priority: 500}", "bad.yaml: steps.b.priority"),
        ("b: {payload: x, secret_env: {id: bad name}}", "bad.yaml: steps.b.secret_env.id: expected"),
        ("b: {payload: x, runner: nobody}", "nobody"),
    ]:
        (node.sandbox.path / "bad.yaml").write_text(f"steps:\n  a: {{payload: x}}\n  {step}\n")
        done = run(node, "--id", "bad", "--pipeline", "bad.yaml", check=False)
        assert done.returncode and message in done.stderr
    for ranges in ["5-1", "1-3,2", "1-9:0", "1-100001", "1:5"]:
        assert run(node, "--id", "bad", "--array", ranges, "x", check=False).returncode == 2
    assert node.call("jobs.query", context_id="bad")["jobs"] == []


def test_submit_needs_three_fields(node):
    jobs = [{"id": "short", "runner": "r", "payload": "echo hi", "priority": 3}, {"id": "none", "runner": "r"}]
    assert ["error" in outcome for outcome in node.call("jobs.submit", jobs=jobs)] == [False, True]
    assert node.call("job.result", job_id="short") == {"success": "hi\n"}
    assert node.call("job.get", job_id="short")["priority"] == 3


def test_outputs_are_collected_across_a_restart(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=1)
    [node] = cluster.nodes
    cluster.runner("r", node)
    array = ["-r", "r", "--id", "a", "--array", "1-20", "-e", "echo", "x" * 9000]
    node.cli("job", "run", *array)
    environment = ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    with subprocess.Popen([node.binary, "job", "run", *array], env=environment, stdout=subprocess.PIPE) as client:
        # The full pipe holds the client within its first 16 outputs.
        output = client.stdout.read(1)
        node.stop()
        output += client.stdout.read(16 * 9000 - 1)
        node.start()
        output += client.stdout.read()
    assert (client.returncode, len(output)) == (0, 20 * 9000)


def test_incomplete_listings_are_reported_and_new_ids_need_no_warning(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=2)
    owner, other = cluster.nodes
    cluster.runner("r", owner)
    owner.call("jobs.submit", jobs=members("wide", range(2001)) + members("few", [1]), start=False)
    assert "more than 2000 jobs" in run(owner, "--after", "wide", "true", check=False).stderr
    cluster.runner("far", other)
    other.cli("job", "run", "-r", "far", "--id", "hidden", "--array", "1-2", "true")
    strict = ["--detach", "--must-exist", "true", "--after"]
    assert "hidden: 2 jobs" in run(owner, *strict, "hidden").stderr
    assert run(owner, *strict, "future", check=False).returncode == 2
    cluster.kill(other)
    refused = run(owner, *strict, "hidden", check=False)
    assert refused.returncode != 0 and "n2" in refused.stderr and not refused.stdout
    assert "cannot list all jobs" in run(owner, "--after", "few", "true", check=False).stderr
    run(owner, "--detach", "--after", "future", "true")
    for arguments in [[], ["--detach"], ["--array", "1-2"]]:
        assert run(owner, *arguments, "true").stderr.count("n2") == 0


def test_a_download_continues_after_a_member_and_its_hint_works(node):
    files = [node.sandbox.path / f"{index}/saved" for index in (1, 2, 3)]
    run(node, "--array", "1-3", "--context", "saved", "--artifact", "saved", "echo $HERO_INDEX >saved")
    files[1].write_text("x\n")
    files[0].unlink()
    files[2].unlink()
    done = node.cli("job", "artifacts", "saved", check=False)
    assert done.returncode == 1 and [file.read_text() for file in files] == ["1\n", "x\n", "3\n"]
    node.cli(*re.search("`hero-supervisor (.* --force)`", done.stderr)[1].split())
    assert files[1].read_text() == "2\n"
    assert sorted(node.cli("job", "artifacts", "saved").stdout.split()) == ["1/saved", "2/saved", "3/saved"]


def test_an_array_can_be_extended_but_not_edited(node):
    def repeat(items):
        (node.sandbox.path / "edited").write_text("\n".join(items))
        return run(node, "--id", "edited", "--each-line", "edited", "printf $HERO_ITEM", check=False)

    assert repeat("ab").stdout == "ab"
    assert "choose a new one" in repeat("zab").stderr
    assert repeat("abc").stdout == "abc"
    assert "pass it alone" in node.cli("job", "wait", "edited", "edited.1", check=False).stderr


def test_a_conflict_in_a_later_batch_reports_the_submitted_jobs(node):
    run(node, "--id", "overlap", "--array", "4", "true")
    # Three of these payloads fill a batch.
    errors = run(node, "--id", "overlap", "--array", "1-4", "#" * 100_000, check=False).stderr
    assert "3 of 4 jobs were submitted" in errors and "choose a new one" in errors and "repeat" not in errors


def test_a_named_array_may_exceed_the_limit_on_waiting_jobs(sandbox, store):
    cluster = Cluster(sandbox, store, size=1, config={"jobs": {"max_waiting_per_caller": 3}})
    cluster.runner("r", cluster.nodes[0])
    assert run(cluster.nodes[0], "--id", "many", "--array", "1-4", "printf $HERO_INDEX").stdout == "1234"


def test_each_return_value_of_a_task_is_a_line(node):
    node.call("register_runner", name="tasks", queue="tasks", workers="remote")
    arguments = ["-r", "tasks", "--executor", "task", "--id", "values", "--array", "1-2", "{}"]
    node.cli("job", "submit", *arguments)
    for _ in range(2):
        [leased] = node.call("work.fetch", runner="tasks", worker="w", wait_seconds=60)
        node.call("work.finish", lease=leased["lease"], success="7")
    assert node.cli("job", "run", *arguments).stdout == "7\n7\n"


def each_line(node, content, *flags):
    (node.sandbox.path / "list").write_bytes(content)
    return run(node, "--each-line", "list", *flags, 'printf "$HERO_INDEX[%s]" "$HERO_ITEM"', check=False)


def test_items_that_end_with_nul(node):
    for content in [b".\0./a\0", b"a\0b\0", b"dir/a\0"]:
        assert "pass --null" in each_line(node, content).stderr
    assert each_line(node, b".\0a\nb\0 \0", "--null").stdout == "1[.]2[a\nb]3[ ]"
    assert "omit --null" in each_line(node, b"a\nb\n", "--null").stderr
    assert each_line(node, "a\0é".encode("utf-16"), "--null").stdout == "1[a]2[é]"
    for encoding in ["utf-16-le", "utf-16-be"]:
        assert each_line(node, "\ufeffa\r\n\r\né".encode(encoding)).stdout == "1[a]3[é]"


def test_an_empty_list(node):
    assert "pass --allow-empty" in each_line(node, b"\n").stderr
    for flags in [[], ["--detach"]]:
        done = each_line(node, b"", "--allow-empty", *flags)
        assert (done.returncode, done.stdout) == (0, "")


def test_a_list_is_refused_at_the_first_line_over_a_limit(node):
    assert "line 100001 exceeds the limit" in each_line(node, b"a\n" * 100_001 + b"b" * 140_000).stderr
    assert "line 2 is longer" in each_line(node, b"a\n" + b"b" * 140_000 + b"\na" * 100_001).stderr
    assert "exceeds the limit of 64 MiB" in run(node, "--each-line", "/dev/zero", "true", check=False).stderr


class Steps:
    """A pipeline file or a template whose steps log each execution."""

    def __init__(self, node, kind):
        self.node, self.kind, self.log = node, kind, node.sandbox.path / f"{kind}.log"
        self.steps = {}

    def set(self, name, script="", **fields):
        self.steps[name] = {"payload": f"echo $HERO_STEP$HERO_INDEX >>{self.log}; {script}", **fields}

    def run(self, *flags):
        """Returns the finished command and the steps that it executed."""
        self.log.write_text("")
        if self.kind == "template":
            self.node.call("template.set", name="steps", runner="r", steps=self.steps, params={"P": {"default": "d"}})
        else:
            (self.node.sandbox.path / "steps").write_text(json.dumps({"runner": "r", "steps": self.steps}))
        done = self.node.cli("job", "run", f"--{self.kind}", "steps", *flags, check=False)
        return done, sorted(self.log.read_text().split())


@pytest.mark.parametrize("kind", ["pipeline", "template"])
def test_fix_and_resume(node, kind):
    steps, gate = Steps(node, kind), node.sandbox.path / f"{kind}.gate"
    steps.set("part", "echo $HERO_INDEX", array="9-10", backoff={"seconds": 2}, limit={"key": "k"})
    steps.set("merge", "false", input_from=["part"])
    steps.set("report", after=["merge"], on_failure="run")
    steps.set("dropped", "false")
    assert steps.run("--id", kind, *(["--param", "P=given"] if kind == "template" else []))[0].returncode == 1

    del steps.steps["dropped"]
    steps.set("merge", f"cat part.*/stdout; test -e {gate}", input_from=["part"])
    done, executed = steps.run("--id", kind)
    assert (done.returncode, executed) == (4, []) and "--resume" in done.stderr
    done, executed = steps.run("--resume", kind)
    assert (done.stdout, executed) == ("9\n10\n" * 2, ["merge", "report"]), done.stderr
    assert len(node.jobs(context_id=kind)) == 4

    gate.touch()
    assert f"stale: {kind}.report\n" in node.cli("job", "retry", kind).stderr
    node.call("job.result", job_id=f"{kind}.merge")
    done, executed = steps.run("--id", kind, "--resume")
    assert (done.returncode, executed) == (0, ["report"]), done.stderr

    node.call("job.delete", job_id=f"{kind}.part.9")
    assert "--yes" in steps.run("--resume", kind)[0].stderr and len(node.jobs(context_id=kind)) == 3
    assert steps.run("--resume", kind, "--yes")[1] == ["merge", "part9", "report"]


def test_resume_compares_contents_and_checks_before_it_deletes(node):
    steps, path = Steps(node, "pipeline"), node.sandbox.path
    for name in ["touched", "rewritten"]:
        (path / name).write_text("old")
        steps.set(name, inputs=[name])
    steps.set("busy", "sleep 600", after=["touched", "rewritten"])
    steps.run("--id", "contents", "--detach")
    wait_for("the last step", lambda: node.jobs(context_id="contents", status="running", search="sleep"))
    os.utime(path / "touched", (0, 0))
    (path / "rewritten").write_text("new")
    refusal = steps.run("--resume", "contents")[0].stderr
    assert "a step is running: busy" in refusal and "job stop contents`" in refusal
    node.call("job.stop", job_id="contents.busy")
    node.call("job.result", job_id="contents.busy")
    steps.set("busy", executor="unheard-of")
    assert "steps.busy" in steps.run("--resume", "contents")[0].stderr and len(node.jobs(context_id="contents")) == 3
    steps.set("busy")
    assert steps.run("--resume", "contents")[1] == ["busy", "rewritten"]


@pytest.mark.parametrize("store", STORES)
def test_resume_checks_unique_keys_and_waiting_limits_first(sandbox, new_store, store):
    cluster = Cluster(sandbox, new_store(store), size=2, config={"jobs": {"max_waiting_per_caller": 3}})
    owner, node = cluster.nodes
    cluster.runner("r", owner, workers="remote")
    node.call("jobs.submit", jobs=[{"id": "holder", "runner": "r", "payload": "", "unique": {"key": "taken"}}])
    for kind in "pipeline", "template":
        steps, flags = Steps(node, kind), ["--id", kind, "--caller", kind, "--detach"]
        steps.set("old", unique={"key": kind})
        steps.set("other")
        steps.run(*flags)
        before = node.jobs(caller_id=kind)
        flags += ["--resume", "--yes"]
        del steps.steps["old"]
        for fields, message in ({"unique": {"key": "taken"}}, "holder"), ({"array": "1-3"}, "max_waiting_per_caller"):
            steps.set("new", **fields)
            assert message in steps.run(*flags)[0].stderr
            assert node.jobs(caller_id=kind) == before
        # The replaced jobs free their keys and their places.
        steps.set("new", unique={"key": kind})
        steps.set("other", "changed")
        assert steps.run(*flags)[0].returncode == 0


def members(name, indices):
    job = {"runner": "r", "context_id": name, "executor": "echo"}
    return [job | {"id": f"{name}.{n}", "payload": f"{n},", "env_vars": {"HERO_INDEX": str(n)}} for n in indices]


def test_dependencies_by_name(node):
    plain = {"runner": "r", "payload": "printf job"}
    lookalike = plain | {"id": "future.1", "context_id": "future"}
    node.call("jobs.submit", jobs=[*members("fan", [10, 9]), *members("both", [1]), plain | {"id": "both"}, lookalike])
    flags = ["--input-from", "a=fan", "--input-from", "b=both", "--after", "fan", "--after", "future"]
    notices = run(node, "--detach", "--id", "merged", *flags, "cat a.*/stdout b/stdout").stderr
    assert "fan: 2 jobs" in notices and '"future" does not exist yet' in notices
    assert sorted(node.call("job.get", job_id="merged")["after"]) == ["both", "fan.10", "fan.9", "future"]
    node.call("jobs.submit", jobs=[plain | {"id": "future"}])
    assert node.call("job.result", job_id="merged") == {"success": "9,10,job"}


def test_a_template_of_one_job(node):
    job = {"payload": 'printf %s "$A$B" | tee made', "artifacts": ["made"]}
    node.call("template.set", name="one", runner="r", job=job, params={"A": {}, "B": {"default": "b"}})
    command = ["job", "run", "--template", "one"]
    assert node.cli(*command, "--param", "A=$(id)=", "--param", "B=").stdout == "$(id)="
    assert (node.sandbox.path / "made").read_text() == "$(id)="
    assert "--param A" in node.cli(*command, check=False).stderr
    assert "--env cannot be combined" in node.cli(*command, "--env", "A=1", check=False).stderr
    assert "pass --param for B" in node.cli(*command, "--resume", "gone", "--yes", "--param", "A=1", check=False).stderr
