"""In a file, a flag is a key. All errors come at once, and `apply --check` needs no node."""

import json
import re
import shutil
import subprocess

import jsonschema
import pytest
from live_nodes import BINARY, ENVIRONMENT, ROOT, Node, Sandbox

SECRET = "whsec_" + "c2VjcmV0" * 5
CONNECTION = set("endpoint secret-file ca-file tls-certificate tls-key profile patience json help version".split())
RETRY = {"max-attempts": "4", "retry-on": "failed,3", "backoff": "30s"}
PROGRAM = {
    "runner": "other",
    "executor": "shell",
    "env": "timeout=5m",
    "arg": "010",
    "secret-env": "T=token",
    "directory": "/srv",
    "resource": "memory=1GiB",
}
JOB = (
    PROGRAM
    | RETRY
    | {
        "timeout": "90m",
        "caller": "me",
        "strict": True,
        "wait-for": "all",
        "priority": "-3",
        "limit": "k:10/1m",
        "unique": "u",
        "unique-for": "1h",
        "require": "!spot,arch!=x",
        "artifact": "out",
        "file": "script.sh",
    }
)
TIMING = {
    "cron": "0 3 1 1 *",
    "time-zone": "Europe/Berlin",
    "jitter": "2m",
    "overlap": "skip",
    "catch-up": "all",
    "late-after": "1h",
    "warn-after": "2h",
    "context": "nightly",
}
# For each command: its list in a file, groups of flags that go together, and the flags that cannot be keys.
COMMANDS = {
    "schedule create": (
        "schedules",
        [
            JOB | TIMING,
            {"every": "7d", "retries": "2", "file": "script.sh", "caller-id": "me", "context-id": "weekly"},
            {"every": "9d", "template": "t", "param": "A=no"},
        ],
        {"no-strict"},
    ),
    "service create": (
        "services",
        [
            PROGRAM
            | {
                "file": "script.sh",
                "nodes": "one",
                "node": "n1",
                "count": "0",
                "worker": True,
                "worker-runner": "default",
                "stop-signal": "INT",
                "stop-target": "main",
                "stop-grace": "1m",
                "check": "true",
                "check-interval": "3s",
                "check-timeout": "2",
                "check-start-period": "1m",
                "healthy-after": "4s",
            },
            {"file": "script.sh", "count": "0", "directory": "/srv", "failover": True, "strict": True},
        ],
        {"pin", "no-worker", "no-wait", "no-failover", "no-strict"},
    ),
    "runner register": (
        "runners",
        [
            RETRY
            | {
                "queue": "q",
                "concurrency": "3",
                "executors": "shell,echo",
                "on-node-loss": "fail",
                "default-timeout": "none",
                "workers": "both",
                "lease": "1m",
                "rate": "10/m",
                "require": "!spot",
                "prefer": "a,b",
            },
            {"retries": "1", "resource": "cpus=1", "max-resource": "cpus=2", "queue": "sized"},
        ],
        set(),
    ),
    "webhook create": (
        "webhooks",
        [
            {
                "url": "http://127.0.0.1:9/",
                "format": "slack",
                "event": "node.failed",
                "runner": "other",
                "caller": "me",
                "allow-private": True,
                "signing-secret-file": "secret",
                "receiver-ca-file": "ca.pem",
            },
            {"url": "smtp://127.0.0.1:9", "from": "a@b", "to": "c@d", "event": "node.failed", "allow-private": True},
        ],
        {"no-allow-private"},
    ),
}
STEP = JOB | {
    "run-at": "2020-01-01 09:00",
    "start-before": "+1h",
    "after": "first",
    "on-failure": "run",
    "input": "script.sh",
    "exclude": "*.o",
    "stdin": "script.sh",
    "input-from": "in=first",
    "array": "1-2",
}
# They choose the run, or what the command does with it.
NO_STEP_KEYS = {
    "id",
    "context",
    "context-id",
    "must-exist",
    "allow-partial",
    "each-line",
    "each-file",
    "each-node",
    "null",
    "allow-empty",
    "pipeline",
    "template",
    "param",
    "scheduled-at",
    "resume",
    "from",
    "keep-completed",
    "dry-run",
    "yes",
    "no-strict",
}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = {
            "runners": [{"name": "default"}, {"name": "other", "workers": "cluster"}],
            "secrets": {"keys": ["5a" * 32]},
        }
        node = Node(sandbox, BINARY, "n1", config).start()
        node.call("template.set", name="t", params={"A": {}}, job={"payload": "true"})
        node.call("secret.set", runner="other", name="token", value="swordfish")
        files = {"script.sh": "echo hi\n", "secret": SECRET, "ca.pem": "-----BEGIN CERTIFICATE-----\n"}
        for name, text in files.items():
            (sandbox.path / name).touch(0o600)
            (sandbox.path / name).write_text(text)
        yield node


def flags_of(words):
    command = json.loads(subprocess.check_output([BINARY, *words.split(), "--experimental-dump-help"]))["command"]
    names = [name for argument in command["arguments"] for name in argument.get("names", [])]
    return {name["name"] for name in names if name["kind"] == "long"} - CONNECTION


def as_keys(flags):
    return "{" + ", ".join(f"{flag}: {json.dumps(value)}" for flag, value in flags.items()) + "}"


def write(node, text, name="hero.yaml"):
    (node.sandbox.path / name).write_bytes(text if isinstance(text, bytes) else text.encode())
    return name


def check(path, *flags, cwd=None):
    """Runs without a node, a key or the variables that files name."""
    environment = ENVIRONMENT | {"HERO_ENDPOINTS": "unix:/nowhere"}
    command = [BINARY, "apply", "--check", "-f", path, *flags]
    return subprocess.run(command, env=environment, cwd=cwd, capture_output=True, text=True)


def errors(node, text):
    """Returns the errors by line, which must be the same with and without a node."""
    done = check(write(node, text), cwd=node.sandbox.path)
    command = ["job", "run", "--pipeline"] if re.search("^steps:", text, re.M) else ["apply", "-f"]
    real = node.cli(*command, "hero.yaml", check=False)
    assert (done.returncode, real.returncode, done.stdout, real.stderr) == (2, 2, "", done.stderr)
    return {int(line): text for text, line in re.findall(r"hero\.yaml: (.*) \(line (\d+)\)$", done.stderr, re.M)}


@pytest.mark.parametrize("words", COMMANDS)
def test_each_flag_is_a_key_with_the_same_effect(node, words):
    kind, groups, others = COMMANDS[words]
    assert flags_of(words) == others.union(*groups)
    for number, flags in enumerate(groups):
        arguments = [f"--{flag}" if value is True else f"--{flag}={value}" for flag, value in flags.items()]
        node.cli(*words.split(), f"{kind}{number}", *arguments)
        text = f"name: {kind}{number}\n{kind}:\n  {kind}{number}: {as_keys(flags)}\n"
        validate(text)
        [change] = json.loads(node.cli("apply", "-f", write(node, text), "--dry-run", "--json").stdout)["changes"]
        assert change["action"] == "adopt" and change["before"] == change["after"]


def test_each_job_flag_is_a_key_of_a_step_and_a_default_of_its_pipeline(node):
    assert flags_of("job submit") == NO_STEP_KEYS | set(STEP) | {"retries", "caller-id"}
    step = STEP | {"directory": "/"}
    own = ["file", "after", "input-from", "array", "on-failure", "unique", "unique-for"]
    defaults = "".join(f"{flag}: {json.dumps(value)}\n" for flag, value in step.items() if flag not in own)
    inherited = as_keys({flag: step[flag] for flag in own if "unique" not in flag})
    jobs = []
    for name, top, last in (
        ("own", "", as_keys({f: v for f, v in step.items() if "unique" not in f})),
        ("top", defaults, inherited),
    ):
        text = f"{top}steps:\n  first: {{command: 'true', runner: other}}\n  last: {last}\n"
        validate(text)
        node.cli("job", "submit", "--id", name, "--pipeline", write(node, text))
        jobs.append(node.call("job.get", job_id=f"{name}.last.2"))
    expected = {
        "runner": "other",
        "payload": "echo hi\n",
        "timeout": 5400,
        "caller_id": "me",
        "strict": True,
        "wait_for": "all",
        "priority": -3,
        "max_attempts": 4,
        "retry_on": ["failed", 3],
        "require": ["!spot", "arch!=x"],
        "args": ["010"],
        "artifacts": ["out"],
        "secret_env": {"T": "token"},
        "directory": "/",
        "resources": {"memory": 2**30},
    }
    for job in jobs:
        assert {field: job[field] for field in expected} == expected
        assert (job["env_vars"]["timeout"], job["backoff"]["seconds"], job["limit"]["rate"]["starts"]) == ("5m", 30, 10)
        assert (
            job["stdin"] and job["inputs"] and job["run_at"] < job["start_before"] and list(job["input_from"]) == ["in"]
        )


def test_a_step_and_the_command_line_override_the_defaults(node):
    steps = "steps:\n- {name: a, run: [echo, a b], retries: 0}\n- {name: b, run: x, needs: a}"
    text = f"timeout: 1m\nretries: 2\npriority: 5\n{steps}"
    node.cli("job", "submit", "--id", "over", "--pipeline", write(node, text), "--timeout", "2m")
    a, b = (node.call("job.get", job_id=f"over.{name}") for name in "ab")
    assert (a["payload"], a["timeout"], a["priority"], a["max_attempts"]) == ("echo 'a b'", 120, 5, 1)
    assert (b["after"], b["max_attempts"], b["retry_on"]) == (["over.a"], 3, ["failed", "timeout", "signal"])


def test_steps_run_in_order_unless_only_their_dependencies_count(node):
    text = "name: CI\nsteps:\n- {name: a, run: x}\n- {name: end, run: x, always: true}\n"
    text += "- {name: b, run: x}\n- {name: c, run: x"
    for run, rest, expected in [
        ("seq", "}", [None, ["seq.a"], ["seq.b"]]),
        ("both", ", needs: a}", [None, ["both.a"], ["both.a", "both.b"]]),
        ("dag", ", needs: a}\nsequential: false", [None, None, ["dag.a"]]),
    ]:
        assert "warning" not in node.cli("submit", "--id", run, "--pipeline", write(node, text + rest)).stderr
        assert [node.call("job.get", job_id=f"{run}.{name}").get("after") for name in "abc"] == expected


def test_steps_inherit_the_old_shell_and_ending(node):
    steps = "strict: false, wait_for: main, steps: {a: {run: 'false; true'}, b: {run: 'false; true', strict: true}}"
    node.cli("apply", "-f", write(node, f"name: lenient\ntemplates: {{lenient: {{{steps}}}}}"))
    for run, source in ("filed", ["--pipeline", write(node, f"{{{steps}}}")]), ("stored", ["--template", "lenient"]):
        assert node.cli("run", "--id", run, *source, check=False).returncode == 1
        jobs = [node.call("job.get", job_id=f"{run}.{name}") for name in "ab"]
        assert [(job["strict"], job["wait_for"], job["status"]) for job in jobs] == [
            (False, "main", "completed"),
            (True, "main", "failed"),
        ]


MISTAKES = """name: shop
schedules:
  backup:
    cron: "0 3 * * 9x"
    timeZone: Europe/Berlin
    comand: /opt/backup
    timeout: soon
    retries: 3
    max_attempts: 2
    env: hunter2
  bare:
    every: 5m
  both: {every: 1h, command: a, job: {payload: b}}
services:
- name: web
  command: ./server
  stop_grace_seconds: 5
  restart: always
  count: two
templates:
  t:
    retries: many
    steps:
      a: {command: x, priority: 500}
      b: {command: x, after: nothing}
webhooks:
  ops: {url: "ftp://user:hunter2@example.com/", format: xml}
runners: {r: {rate: fast, lease: 0}}
version: 3
"""


def test_all_errors_come_at_once(node):
    found = errors(node, MISTAKES)
    expected = {
        4: "schedules.backup.cron: ",
        5: 'timeZone: unknown key; did you mean "time_zone"',
        6: 'did you mean "command"',
        7: "schedules.backup.timeout: ",
        8: "conflicts with schedules.backup.max_attempts",
        10: "NAME=VALUE",
        11: "schedules.bare.command: is required",
        13: "conflicts with schedules.both.command",
        17: 'did you mean "stop_grace"',
        18: "always restarted",
        19: "services[0].count",
        22: "a number from 0",
        24: "templates.t.steps.a.priority",
        25: 'unknown step "nothing"',
        27: "webhooks.ops.",
        28: "runners.r.",
        29: "version: unknown key",
    }
    assert found.keys() == expected.keys() and all(expected[line] in found[line] for line in found), found
    text = check("hero.yaml", cwd=node.sandbox.path).stderr
    assert "hunter2" not in text and all(key in text for key in ("ops.url", "ops.format", "r.rate", "r.lease"))


@pytest.mark.parametrize(
    "text, expected",
    [
        ("name: a\nschedules:\n  s: {every: 0, command: x}\n  t: {cron: x, command: x}", {3: "s.every", 4: "t.cron"}),
        (
            "name: a\nschedules: {s: {every: 1m, template: t, param: B=1}}\ntemplates: {t: {cmd: x}}\nx: 1",
            {2: "B", 4: "x"},
        ),
        ("name: a\nschedules:\n  s:\n    every: 1h\n    steps: {a: {cmd: x}}", {5: "templates: {NAME"}),
        ("name: a\nservices: {w: {cmd: x, resources: {limits: {cpu: 1}}}}", {2: "such as {cpus: 0.5"}),
        ("steps:\n- {name: a b, run: x}\n- {name: c d, run: x}", {2: "a name has", 3: "a name has"}),
        ("name: a\nservices:\n  web: ./server", {3: "such as {command:"}),
        ("name: a\nservices:\n  web: {name: api, command: x}", {3: "differs from its key"}),
        ("name: a\nschedules:\n  s: {every: 1m, time_zone: UTC, time-zone: UTC, file: gone}", {3: ""}),
        (
            "timeout: x\nsteps:\n  a: {cmd: x, limit: k}\n  b: {after: a}\n  c: {cmd: x, priority: 101}",
            {1: "timeout", 3: "a.limit", 4: "command or file", 5: "c.priority"},
        ),
        ("name: a\nenv: {A: b}\nservices: {s: {command: x}}", {2: "write runners: {NAME: {env:"}),
        ("name: a\nschedules:\n  s: {command: x, every: 1h, each_node: true}", {3: "one for each node"}),
        ("name: a\nschedules:\n  s: {command: x, cron: ['0 3 * * *', '0 4 * * *']}", {3: "a second schedule"}),
        ("name: a\nschedules:\n  s: {command: x, cron: '0 3 * * *; 0 4 * * *'}", {3: "a second schedule"}),
        ("steps:\n  a: {command: x, foreach: [1]}\n  b: {command: x, output: f}", {2: "write array:", 3: "input_from"}),
    ],
)
def test_errors_name_the_written_key(node, text, expected):
    found = errors(node, text)
    assert found.keys() == expected.keys() and all(expected[line] in found[line] for line in found), found


SIZED = "{workers: cluster, resources: {cpus: 1}, max_resources: {cpus: 2}}"


@pytest.mark.parametrize(
    "runner, kind, keys, field",
    [
        ("{workers: local}", "schedules", "every: 1h, require: node=n1", "require"),
        ("{workers: remote}", "templates", "resources: {cpus: 1}", "resources"),
        ("{executors: python}", "schedules", "every: 1h", "executor"),
        ("{executors: python}", "templates", "timeout: 1", "executor"),
        ("{executors: python}", "services", "count: 0", "executor"),
        ("{}", "services", "executor: echo", "executor"),
        ("{}", "schedules", "every: 1h, executor: echo, directory: /", "directory"),
        ("{}", "templates", "executor: echo, args: [a]", "executor"),
        (SIZED, "templates", "resources: {cpus: 3}", "resources"),
    ],
)
def test_a_check_refuses_a_job_that_the_runner_in_its_file_cannot_run(node, runner, kind, keys, field):
    name = write(node, f"name: a\nrunners: {{r: {runner}}}\n{kind}:\n  x: {{runner: r, command: x, {keys}}}")
    done = check(name, cwd=node.sandbox.path)
    assert done.returncode == 2 and re.search(rf"{kind}\.x\b.*{field}.* \(line 4\)", done.stderr), done.stderr
    assert node.cli("apply", "-f", name, "--dry-run", check=False).returncode != 0


def test_a_check_compares_the_sizes_in_a_queue(node):
    name = write(
        node, "name: a\nrunners:\n  a: {queue: q, resources: {cpus: 1}}\n  b: {queue: q, resources: {cpus: 2}}"
    )
    for done in check(name, cwd=node.sandbox.path), node.cli("apply", "-f", name, check=False):
        assert done.returncode != 0 and 'needs the same resources as "a"' in done.stderr


@pytest.mark.parametrize("key", ["inputs", "stdin"])
def test_a_check_finds_the_missing_files_of_a_step(node, key):
    for path, status in ("script.sh", 0), ("absent.txt", 2):
        name = write(node, f"steps:\n  a: {{command: 'true', {key}: {path}}}")
        for done in check(name, cwd=node.sandbox.path), node.cli("job", "submit", "--pipeline", name, check=False):
            assert (done.returncode, "absent.txt" in done.stderr) == (status, bool(status)), done.stderr


def test_a_schedule_above_its_runner_s_resources_only_warns(node):
    job = "every: 7d, runner: small, command: x, resources: {cpus: 3}"
    name = write(node, f"name: large\nrunners: {{small: {SIZED}}}\nschedules: {{large: {{{job}}}}}")
    for done in check(name, cwd=node.sandbox.path), node.cli("apply", "-f", name):
        assert done.returncode == 0 and "warning: schedule large cannot run" in done.stderr
    exported = node.cli("export", "--name", "large")
    assert "will refuse" not in exported.stderr
    assert node.cli("apply", "-f", write(node, exported.stdout)).stdout == "no changes\n"


@pytest.mark.parametrize(
    "text, expected",
    [
        ("apiVersion: batch/v1\nkind: CronJob\nspec: {}", "schedules:"),
        ("apiVersion: apps/v1\nkind: Deployment", "services:"),
        ("on: {schedule: [{cron: x}]}\njobs: {build: {steps: [{run: make}]}}", "template: build"),
    ],
)
def test_another_tool_s_file_gets_valid_examples(node, text, expected):
    done = check(write(node, text), cwd=node.sandbox.path)
    examples = re.findall(r"(?m)(?:^    .*\n)+", done.stderr)
    assert done.returncode == 2 and expected in examples[-1]
    for example in examples:
        valid = check(write(node, example), cwd=node.sandbox.path)
        assert (valid.returncode, valid.stderr) == (0, "")


def test_a_missing_runner_is_found_by_the_node_and_located(node):
    name = write(node, "name: a\nschedules:\n  s:\n    every: 1m\n    command: x\n    runner: nobody")
    assert "whether the runner nobody exists" in check(name, cwd=node.sandbox.path).stdout
    done = node.cli("apply", "-f", name, check=False)
    assert (
        done.returncode == 4
        and "schedules.s.runner: define it under runners, or correct the name (line 6)" in done.stderr
    )


@pytest.mark.parametrize(
    "text, expected",
    [
        ("name: w\nrunners: {w: {}}\nschedules: {w: {every: 1d, runner: w, cmd: x, backoff: 3}}", "add retries"),
        ("name: w\nschedules: {w: {cron: 0 9 1 1 *, command: x}}", "09:00 is 18:00 local time"),
        ("name: w\nservices: {w: {command: sh script.sh, count: 0}}", "script.sh will not be found"),
        ("steps: {a: {command: 'true', env: {A: $HOME}}}", "$HOME is not expanded"),
    ],
)
def test_a_check_warns_as_the_real_command_does(node, monkeypatch, text, expected):
    monkeypatch.setitem(ENVIRONMENT, "TZ", "Asia/Tokyo")
    done = check(write(node, text), cwd=node.sandbox.path)
    command = ["job", "submit", "--pipeline"] if text.startswith("steps") else ["apply", "--dry-run", "-f"]
    assert done.returncode == 0 and done.stderr.count("warning: ") == 1 and expected in done.stderr
    assert node.cli(*command, "hero.yaml").stderr.partition("context: ")[0] == done.stderr


def test_a_check_reads_no_secret(node):
    name = write(node, "name: a\nwebhooks:\n  ops: {url: 'env:UNSET', signing_secret_file: /nowhere, format: slack}")
    done = check(name, "--json", cwd=node.sandbox.path)
    assert (
        done.stderr == ""
        and "webhooks.ops.url, webhooks.ops.signing_secret_file" in json.loads(done.stdout)["unchecked"][0]
    )


SHOP = """name: saved
schedules:
  backup:
    cron: "0 3 1 1 *"
    retries: 3
    command: |
      echo "grüße"
      echo done
    env: {PORT: 8000}
"""


def test_a_file_means_the_same_however_it_was_saved(node):
    node.cli("apply", "-f", write(node, SHOP))
    windows = SHOP.replace("\n", "\r\n")
    spaced = re.sub(r'(?m)(3|"|})$(?<!ße")', r"\1  ", SHOP)
    for saved in windows.encode("utf-8-sig"), windows.encode("utf-16"), SHOP.rstrip(), f"---\n{spaced}...\n":
        assert node.cli("apply", "-f", write(node, saved)).stdout == "no changes\n", saved
    assert errors(node, windows + "    timout: 1m\r\n").keys() == {10}


def validate(text):
    import yaml

    schema = json.loads((ROOT / "docs/reference/hero.schema.json").read_text())
    jsonschema.Draft7Validator(schema).validate(json.loads(json.dumps(yaml.safe_load(text), default=str)))


def examples():
    """Yields the path and text of each file for `apply` and each pipeline in the manual and the examples."""
    for path in sorted(ROOT.glob("examples/**/*.yaml")):
        if path != ROOT / "examples/snakemake/hero/config.yaml":  # Snakemake reads this profile.
            yield path, path.read_text()
    for path in sorted([ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/**/*.md")]):
        for text in re.findall(r"^```yaml.*?\n(.*?)^```", path.read_text(), re.M | re.S):
            if re.search("^(steps|schedules|services|templates|runners|webhooks|runner_defaults):", text, re.M):
                yield path, text


def test_every_example_fits_the_schema(tmp_path):
    found = list(examples())
    assert len(found) > 15
    for path, text in found:
        print(path)
        validate(text)
        if path.suffix == ".yaml":
            if "*.whl" in text:
                # Its README has the user add the wheel.
                path = shutil.copytree(path.parent, tmp_path / path.parent.name) / path.name
                (path.parent / "hero_supervisor-0-py3-none-any.whl").touch()
            assert check(path).returncode == 0


@pytest.mark.parametrize(
    "text",
    [
        "schedule: {}",
        "schedules: {a: {comand: x}}",
        "schedules: {a: {overlap: never}}",
        "schedules: [{cron: x}]",
        "services: {a: {count: two}}",
        "runners: {a: {concurrency: 0}}",
        "steps: {a: {retries: -1}}",
        "steps: {a: {timeout: soon}}",
        "templates: {t: {steps: {a: {strict: maybe}}}}",
        "steps: {a: {backoff: {sec: 1}}}",
        "steps: {a: {if: [x]}}",
        "steps: {a: {array: {max: 3}}}",
        "steps: {a: {array: {from: b, max: 1001}}}",
        "steps: {a: {array: {from: b, limit: 3}}}",
    ],
)
def test_the_schema_refuses_a_mistake(text):
    with pytest.raises(jsonschema.ValidationError):
        validate(text)
