"""What certainly does not mean what it says is refused before anything is stored. A guess gets a warning."""

import json

import pytest
import test_notes
from live_nodes import job

node = test_notes.node


def write(node, text):
    (node.sandbox.path / "file").write_text(text)
    return "file"


def stored(node):
    return len(node.jobs()), node.call("schedule.list"), node.call("template.list"), node.call("list_runners")


def refusal(node, *arguments):
    before = stored(node)
    done = node.cli(*arguments, check=False)
    assert done.returncode in (2, 4) and "warning" not in done.stderr.replace("warning: file: #SBATCH", ""), done
    assert stored(node) == before
    return done.stderr


def commands(node, keys):
    """Yields the commands that read a step with these keys from a pipeline and from a template."""
    text = f"steps:\n  only:\n    {keys}\n"
    template = "name: forms\ntemplates:\n t:\n" + "".join(f"  {line}\n" for line in text.splitlines())
    yield ["submit", "--pipeline", write(node, text)]
    yield ["apply", "--check", "-f", "file"]
    yield ["apply", "--dry-run", "-f", write(node, template)]


@pytest.mark.parametrize(
    "keys, remedy",
    [
        ("run:\n    - /bin/true\n    - /bin/false", "run: |"),
        ("run:\n    - pwd\n    - id", "run: |"),
        ("command:\n    - echo one\n    - echo two", "command: |"),
        ("command:\n    - make\n    - make test", "command: |"),
        ("command:\n    - ./build.sh\n    - ./test.sh", "command: |"),
        ("command: [make build, make test]", "command: |"),
        ("run: x\n    env: {HOSTS: db1,db2}", '"HOSTS" ends at the comma'),
        ("run: x\n    resources: {cpus: 1,5}", "decimal point"),
        ("{payload: echo a, b, c}", "quote the value"),
        ("run: x\n    resources: {cpus=2}", "KEY: VALUE"),
        ("run: x\n    env: {PW: '${{ secrets.X }}'}", "secret_env"),
        ("run: x\n    directory: /srv/${{ matrix.app }}", "!!str"),
        ("run: deploy '${{ secrets.X }}'", "secret_env"),
        ('run: x\n    env: {DAY: "$(date -d yesterday +%F)"}', "env.DAY: $(…) is not evaluated"),
        ("run: x\n    env: DAY=$(date)", "!!str"),
        ("run: x\n    array: [$(ls)]", "!!str"),
        ("run: x\n    if: always()", "always: true"),
        ("run: x\n    if: ${{ github.ref == 'main' }}", "if: ${{ … }} is not evaluated"),
        ("run: x\n    if: [ -s file ]", "quote it"),
        ("run: x\n    if: ''", "no command"),
        ("run: x\n    if: test (", "cannot be parsed"),
        ("run: x\n    if: x\n  only.if: {run: x}", "rename"),
        ("run: x\n    skip_with: [nothing]", '"nothing"'),
        ("run: x\n    array: {from: nothing}", '"nothing"'),
        ("run: x\n    array: {from: only}", "only"),
        ("run: x\n    array: {max: 3}", "from: STEP"),
        ("run: x\n  each: {run: x, array: {from: only, limit: 3}}", "array.limit"),
        ("run: x\n  each: {run: x, array: {from: only, max: 0}}", "from 1 to 1000"),
        ("run: x\n  each: {run: x, array: {from: only, max: 1001}}", "from 1 to 1000"),
        ("run: x\n    allow_failure: true\n  each: {run: x, array: {from: only}}", "allow_failure"),
        ("run: x\n    array: 1-2\n  each: {run: x, array: {from: only}}", "is an array"),
        ("run: x\n    when: x", "if: COMMAND"),
        *((f"run: x\n    {word}: [a, b]", "array: {from: STEP}") for word in ("foreach", "parallel", "matrix")),
    ],
)
def test_a_certain_mistake_in_a_file_is_refused(node, keys, remedy):
    for command in commands(node, keys):
        assert remedy in refusal(node, *command)


@pytest.mark.parametrize(
    "keys, is_warned",
    [
        ("command:\n    - /bin/echo\n    - /bin/false", True),
        ("command:\n    - echo\n    - one two", False),
        ("command:\n    - /bin/echo\n    - -n\n    - one", False),
        ("command: [echo, /bin/false]", False),
        ("command: [/opt/my app/run, now]", False),
        ("run: echo $(date) '${{ x }}'\n    env: {PW: secrets.X, HOSTS: 'db1,db2', A: '$(', B: a$b}", False),
        ("run: !!str echo '${{ secrets.X }}'\n    env: {PW: !!str '${{ secrets.X }}', DAY: !!str $(date)}", False),
    ],
)
def test_any_other_file_is_taken(node, keys, is_warned):
    for command in commands(node, keys):
        assert node.cli(*command).stderr.count("warning: ") == is_warned


def test_a_command_in_a_parameter(node):
    def file(default, value):
        declared = f"{{DAY: {{default: {default}, description: $(date)}}}}"
        template = f"templates: {{day: {{params: {declared}, run: echo $DAY}}}}"
        return write(node, f"name: day\n{template}\nschedules: {{day: {{every: 9d, template: day, params: {value}}}}}")

    assert "schedules.day.params.DAY: $(…)" in refusal(node, "apply", "-f", file("x", "{DAY: $(date)}"))
    assert "templates.day.params.DAY.default: $(…)" in refusal(node, "apply", "-f", file("$(date)", "{}"))
    assert node.cli("apply", "-f", file("x", "{DAY: !!str $(date)}")).stderr == ""
    assert node.call("job.result", job_id=node.call("schedule.trigger", name="day")) == {"success": "$(date)\n"}
    # JSON has no tags, so it gets only the warning of flags and the API.
    for flags, count in ([], 0), (["--json"], 1):
        done = node.cli("apply", "-f", write(node, node.cli("export", "--name", "day", *flags).stdout))
        assert (done.stdout, done.stderr.count("is not evaluated")) == ("no changes\n", count)


def test_a_file_does_not_take_a_node_for_a_runner(node):
    message = refusal(node, "apply", "-f", write(node, "name: placed\nrunners: {placed: {node: n1}}"))
    assert "require: node=NAME" in message and "prefer: node=NAME" in message
    node.call("config.apply", name="placed", runners=[{"name": "placed", "node": "n1"}])
    assert node.cli("apply", "-f", write(node, node.cli("export", "--name", "placed").stdout)).stdout == "no changes\n"


@pytest.mark.parametrize(
    "words, flag",
    [
        (["schedule", "create", "twice", "--cron", "@daily", "--cron=@hourly", "true"], "--cron"),
        (["run", "-r", "once", "--runner", "default", "true"], "--runner"),
        (["run", "--limit", "a:1", "--limit=b:1", "true"], "--limit"),
    ],
)
def test_an_option_does_not_drop_its_first_value(node, words, flag):
    assert f"{flag} is repeated" in refusal(node, *words)


def test_a_repetition_that_drops_nothing(node):
    words = "-r once --runner once --env A=1 --env B=2 --arg --limit --arg x --arg --limit --arg y".split()
    done = node.cli("run", *words, "echo $A$B $@")
    assert (done.stdout, done.stderr) == ("12 --limit x --limit y\n", "")


def test_attempts_that_retry_nothing_are_refused_at_every_entrance(node):
    fields = {"payload": "true", "max_attempts": 3}
    for words in "run", "submit", "job create", "submit --array 1-2", "schedule create attempts --every 9d":
        assert "--retries 2" in refusal(node, *words.split(), "--max-attempts", "3", "true")
    assert "retries: 2" in refusal(node, "submit", "--pipeline", write(node, json.dumps({"steps": {"a": fields}})))
    text = "name: a\nrunners: {a: {}}\nschedules: {a: {every: 9d, runner: a, run: x, max_attempts: 3}}"
    for flags in [], ["--check"]:
        assert "schedules.a.max_attempts is 3" in refusal(node, "apply", "-f", write(node, text), *flags)
    error = node.respond("template.set", {"name": "attempts", "steps": {"a": fields}})["error"]
    assert error["data"]["field"] == "params.steps.a.max_attempts" and "retry_on: []" in error["message"]

    node.cli("runner", "register", "workers", "--workers", "remote")
    exempt = [{"retry_on": []}, {"runner": "retrying"}, {"runner": "workers"}, {"max_attempts": 1}]
    jobs = [{"id": f"exempt-{number}", "runner": "default"} | fields | own for number, own in enumerate(exempt)]
    assert node.call("jobs.submit", jobs=jobs) == [{"id": each["id"]} for each in jobs]
    node.cli("run", "--id", "lost", "--max-attempts", "3", "--retry-on", "", "false", check=False)
    assert node.call("job.get", job_id="lost").items() >= {"attempt": 1, "retry_on": []}.items()


def test_stored_attempts_keep_running_and_are_exported(node):
    node.cli("runner", "register", "former", "--retry-on", "failed")
    fields = {"runner": "former", "payload": "echo ran", "max_attempts": 3}
    schedules = [{"name": "former", "cron": "@yearly", "job": fields}]
    node.call("config.apply", name="former", schedules=schedules, templates=[{"name": "former", "job": fields}])
    node.cli("runner", "set", "former", "--reset")
    assert node.call("job.result", job_id=node.call("schedule.trigger", name="former")) == {"success": "ran\n"}
    assert node.cli("run", "--template", "former").stdout == "ran\n"
    node.cli("schedule", "update", "former", "--env", "A=1")
    assert "--retries 3" in refusal(node, "schedule", "update", "former", "--max-attempts", "4")
    exported = node.cli("export", "--name", "former").stdout
    assert exported.count("retry_on: []") == 2
    assert node.cli("apply", "-f", write(node, exported)).stdout == "no changes\n"


def test_a_slurm_array_does_not_run_as_one_job(node):
    script = "#!/bin/sh\n#SBATCH -c 1 --array=1-2\necho $SLURM_ARRAY_TASK_ID\n"
    assert "would run once" in refusal(node, "run", "--file", write(node, script))
    assert "would run once" in refusal(node, "schedule", "create", "slurm", "--every", "9d", "--file", "file")
    assert "write $HERO_INDEX" in refusal(node, "run", "--file", "file", "--array", "1-2")
    write(node, script.replace("SLURM_ARRAY_TASK_ID", "HERO_INDEX"))
    assert node.cli("run", "--file", "file", "--array", "1-2").stdout == "1\n2\n"
    # Slurm does not read this line either.
    assert node.cli("run", "#!/bin/sh\ncat <<END\n#SBATCH --array=1-2\nEND").stdout == "#SBATCH --array=1-2\n"


def test_an_unknown_field_is_refused_except_by_the_core_methods(node):
    [outcome] = node.call("jobs.submit", jobs=[{"id": "typo", "runner": "default", "payload": "true", "timout": 5}])
    assert (outcome["error"]["code"], outcome["error"]["data"]["field"]) == (-32602, "params.jobs[0].timout")
    assert node.call("job.run", job=job("typo", "default", "false", timout=5)) == {"error": "exit status 1"}
    assert node.call("jobs.submit", jobs=[node.call("job.get", job_id="typo") | {"id": "copy"}]) == [{"id": "copy"}]


@pytest.mark.parametrize(
    "fields, field",
    [
        ({"item_from": {"job": "list", "index": 3, "max": 2}}, "item_from.index"),
        ({"item_from": {"job": "list", "index": 1, "max": 1001}}, "item_from.max"),
        ({"item_from": {"job": "list", "max": 1}}, "item_from.index"),
        ({"item_from": "list"}, "item_from"),
        ({"if_job": ["a"]}, "if_job"),
        ({"is_list": True, "allow_failure": True}, "allow_failure"),
        ({"is_condition": True, "allow_failure": True}, "allow_failure"),
        ({"is_condition": True, "executor": "python"}, "is_condition"),
        ({"is_condition": True, "payload": "test ("}, "payload"),
    ],
)
def test_a_bad_condition_or_list_is_refused_by_the_api(node, fields, field):
    [outcome] = node.call("jobs.submit", jobs=[{"id": "branch", "runner": "default", "payload": "true", **fields}])
    assert (outcome["error"]["code"], outcome["error"]["data"]["field"]) == (-32602, f"params.jobs[0].{field}")
    assert "error" in node.respond("job.get", {"job_id": "branch"})
