"""`export` prints a file that `apply` takes."""

import json
import os
import random

import pytest
from harness import error_code
from live_nodes import BINARY, ROOT, Node
from test_file_forms import SECRET, validate, write

RUNNERS = [{"name": name, "workers": "cluster"} for name in ("default", "fixed")]
CONFIG = {"runners": RUNNERS, "secrets": {"keys": ["5a" * 32]}}
AWKWARD = [
    "no",
    "null",
    "~",
    "010",
    "1e3",
    "0x1F",
    "12:30",
    "2027-01-01",
    "true",
    "5m",
    "-",
    "- a",
    "a: b",
    "a #b",
    "#",
    "*a",
    "&a",
    "!a",
    "<<",
    "[a]",
    "{a}",
    "a,b",
    "'",
    '"',
    "\\",
    r"\ud83d\ude00",
    "%",
    "@",
    "`",
    "|",
    ">",
    "?",
    "---",
    " a",
    "a ",
    "é",
    "e\u0301",
    "😀",
    "\u00a0",
    "\u0085",
    "\u2028",
    "a\ufeff",
    "\u202e",
    "\x1b[1m",
    "\x7f",
    "\t",
    "\n",
    "\r\n",
    "\n\n",
    "a\n b\n",
    "$HOME",
    "$(date)",
    "${{ secrets.X }}",
    "timeout",
    "seconds",
]
NAMES = ["no", "null", "010", "1e3", "name", "steps", "timeout", "count", "job", "a-b", "a_b"]
EVENTS = ["problem.opened", "node.failed", "job.timeout", "schedule.run_failed"]
URL = "http://127.0.0.1:9/hook"


class Definitions:
    """Random valid parameters of `config.apply`, with every field of every kind."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.pick = self.random.choice

    def text(self):
        return "".join(self.random.choices(AWKWARD, k=self.pick([1, 1, 2, 5])))

    def seconds(self, whole=False):
        return self.pick([1, 59, 60, 90, 3600] + ([] if whole else [0.5, 1.25]))

    def some(self, **fields):
        return {name: value for name, value in fields.items() if self.random.random() < 0.5}

    def retry(self):
        backoff = self.some(kind="constant", seconds=self.seconds(), factor=1.5, max_seconds=7200, jitter=0)
        conditions = self.pick([[], ["failed", "timeout", "signal"], ["timeout", 3]])
        return dict(max_attempts=self.pick([1, 4]), retry_on=conditions, backoff=backoff)

    def rate(self):
        return {"starts": self.pick([1, 10]), "seconds": self.seconds(whole=True)}

    def resources(self):
        return self.some(
            cpus=self.pick([1, 0.5, "2"]), memory=self.pick([2**30, 3 * 2**20, 2**21 + 1, "1GiB"]), count=2
        )

    def program(self):
        return dict(
            args=[self.text() for _ in range(2)],
            env_vars={name: self.text() for name in self.random.sample(NAMES[4:9], 2)},
            secret_env={"TOKEN": self.pick(NAMES)},
            directory=f"/{self.text()}",
            resources=self.resources(),
        )

    def job(self, **more):
        limit = {"key": self.text()} | self.some(concurrency=self.pick([1, 2, 10000]), rate=self.rate())
        unique = {"key": self.text()} | self.some(**{"for": self.seconds(), "while": ["queued"]})
        job = {"payload": f"{self.pick(['', ' '])}echo {self.text()}"} | self.some(
            timeout=self.seconds(),
            priority=self.pick([-5, 0]),
            strict=self.pick([True, False]),
            wait_for=self.pick(["main", "all"]),
            limit=limit,
            unique=unique,
            require=self.pick([[], ["!spot", "a=b"]]),
            artifacts=["out", "*.txt"],
            executor="shell",
            runner=self.pick(["default", "fixed"]),
            **self.retry(),
            **self.program(),
            **more,
        )
        return {"retry_on": []} | job if "max_attempts" in job else job

    def runner(self, name):
        return {"name": name} | self.some(
            queue=f"q {name}",
            concurrency=self.pick([1, 8]),
            executors=["shell", "echo"],
            on_node_loss="fail",
            default_timeout_seconds=self.pick([0, 0.5, 600]),
            workers=self.pick(["local", "cluster"]),
            lease_seconds=90,
            rate=self.rate(),
            require=self.pick([[], ["!gpu"]]),
            prefer=["a=b"],
            node="n1",
            resources={"cpus": 1},
            max_resources={"cpus": 4, "memory": 2**31},
            env_vars={name: self.text() for name in NAMES[4:6]},
            secret_env={"TOKEN": self.pick(NAMES)},
            **self.retry(),
        )

    def template(self, name):
        step = dict(
            after=self.pick(["no", ["no"]]),
            on_failure="run",
            input_from={"in": "no"},
            array=self.pick(["1-2", ["no", "010"]]),
        )
        steps = {"no": self.job(), "null": self.job(allow_failure=True, **step), "end": self.job(always=True)}
        job = self.job()
        work = self.pick([{"job": job}, {"steps": steps, "runner": "fixed"}])
        declared = {
            "A": {"default": self.text(), "description": self.text()},
            "B": {"choices": ["no", "1"], "default": "1"},
            "C": {"pattern": ".*", "default": ""},
        }
        return {"name": name, "params": declared} | work | self.some(description=self.text(), strict=True)

    def schedule(self, name):
        cron = {"cron": self.pick(["@yearly", "*/5 1 1 1 *"])} | self.some(time_zone="Asia/Tokyo")
        timing = self.pick([cron, {"every_seconds": self.pick([864000, 864001])}])
        job = self.job(caller_id=self.pick(["", self.text()]), context_id=self.text())
        work = self.pick([{"job": job}] * 3 + [{"template": self.pick(NAMES[:4]), "params": self.some(A=self.text())}])
        return (
            {"name": name}
            | timing
            | work
            | self.some(
                jitter_seconds=self.seconds(True),
                overlap=self.pick(["queue", "skip"]),
                catch_up="all",
                late_after_seconds=self.pick([900, 61]),
                warn_after_seconds=self.seconds(True),
            )
        )

    def service(self, name):
        check = {"command": f"echo {self.text()}"} | self.some(
            interval=self.seconds(), timeout=self.seconds(), start_period=0
        )
        mode = self.pick([{}, {"nodes": "all"}, {"node": "n1"}, {"worker": True, "worker_runners": ["no"]}])
        if not mode:
            mode = self.some(failover=True)
        return (
            {"name": name, "payload": f"echo {self.text()}", "count": 0}
            | mode
            | self.some(
                runner="fixed",
                executor="python",
                strict=False,
                stop_signal="INT",
                stop_target="main",
                stop_grace=self.seconds(),
                check=check,
                healthy_after=self.seconds(),
                **self.program(),
            )
        )

    def webhook(self, name):
        mail = {"url": "smtp://127.0.0.1:9", "from": "a@b", "to": ["c@d", "e@f"]}
        kind = self.pick([mail, {"url": URL} | self.some(format="slack", signing_secret=SECRET)])
        return (
            {"name": name}
            | kind
            | self.some(
                events=self.random.sample(EVENTS, 2),
                runner="no",
                caller_id=self.text(),
                allow_private=True,
                ca="-----BEGIN CERTIFICATE-----\nAA==\n",
            )
        )

    def all(self):
        runners = dict.fromkeys(NAMES + [name for name in AWKWARD if name.isprintable() and name == name.strip()])
        return {
            "runner_defaults": {"concurrency": 2},
            "runners": [self.runner(name) for name in runners],
            "templates": [self.template(name) for name in NAMES],
            "schedules": [self.schedule(name) for name in NAMES + [f"s{number}" for number in range(60)]],
            "services": [self.service(name) for name in NAMES + [f"s{number}" for number in range(30)]],
            "webhooks": [self.webhook(name) for name in NAMES],
        }


def stored(node):
    """Returns the definitions with all their fields. In a template, only the spelling of numbers may differ."""
    found = node.call("config.export", name="all")["definitions"]
    templates = json.loads(json.dumps(found["templates"]), parse_int=str, parse_float=lambda text: f"{float(text):g}")
    return found | {"templates": templates}


def leaves(value, path=()):
    if not value or not isinstance(value, dict | list):
        yield path, value
        return
    for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
        yield from leaves(inner, (*path, key))


@pytest.mark.parametrize("round_number", range(3))
def test_an_export_changes_nothing_and_recreates_everything(sandbox, round_number):
    source = Definitions(f"{os.environ.get('HERO_SEED', '1')} {round_number}")
    wanted = source.all()
    first, second = (Node(sandbox, BINARY, name, CONFIG) for name in ("a", "b"))
    for node in first, second:
        node.variables["HERO_NODE_NAME"] = "n1"
        node.start()
    first.call("config.apply", name="all", **wanted)
    exported = first.cli("export", "--name", "all")
    assert URL not in exported.stdout and SECRET not in exported.stdout
    validate(exported.stdout)
    hooks = json.loads(first.cli("export", "--name", "all", "--json").stdout)["webhooks"]
    for hook in wanted["webhooks"]:
        for field in {"url", "signing_secret"} & hook.keys():
            variable = hooks[hook["name"]][field].removeprefix("env:")
            assert variable in exported.stderr
            first.variables[variable] = second.variables[variable] = hook[field]
    name = write(first, exported.stdout)
    assert first.cli("apply", "--check", "-f", name).stdout.startswith("valid: ")
    assert first.cli("apply", "-f", name, "--prune", "--no-wait").stdout == "no changes\n"
    second.cli("apply", "-f", name, "--no-wait")
    assert dict(leaves(stored(second))) == dict(leaves(stored(first)))
    assert second.call("config.apply", name="all", dry_run=True, **wanted)["changes"] == []


def test_the_generator_has_every_field():
    wanted = Definitions(1).all()
    document = json.loads((ROOT / "openrpc.json").read_text())
    methods = {method["name"]: method["params"] for method in document["methods"]}
    for kind, method in dict(
        runners="runner.update",
        templates="template.set",
        schedules="schedule.create",
        services="service.create",
        webhooks="webhook.create",
    ).items():
        assert set(methods[method][0]["schema"]["properties"]) - {"secret", "reset"} <= set().union(*wanted[kind])
    jobs = [entry.get("job", {}) for entry in wanted["schedules"]]
    assert set(document["components"]["schemas"]["ScheduledJob"]["properties"]) == set().union(*jobs)


BY_FLAGS = """name: exported
runners:
  mail:
    concurrency: 4
    rate: 100/1m
schedules:
  backup:
    cron: "0 3 1 1 *"
    time_zone: Europe/Berlin
    command: /opt/backup --full
    timeout: 30m
    retries: 3
    backoff: 1m
services:
  web:
    command: ./server
    env:
      PORT: "8000"
    count: 0
"""


def test_what_flags_have_created_moves_into_a_file(sandbox):
    configured = {"schedules": [{"name": "fixed", "cron": "@yearly", "job": {"payload": "true"}}]}
    node = Node(sandbox, BINARY, "n1", CONFIG | configured).start()
    assert node.cli("export").stdout == "name: exported\n"
    node.cli("runner", "register", "mail", "--concurrency", "4", "--rate", "100/m")
    flags = "--time-zone Europe/Berlin --timeout 30m --max-attempts 4 --retry-on signal,failed,timeout --backoff 60"
    node.cli("schedule", "create", "backup", "--cron", "0 3 1 1 *", *flags.split(), "/opt/backup --full")
    node.cli("service", "create", "web", "--count", "0", "--env", "PORT=8000", "./server")
    done = node.cli("export")
    assert (done.stdout, done.stderr) == (BY_FLAGS, "")
    adopted = node.cli("apply", "-f", write(node, BY_FLAGS)).stdout
    assert adopted.startswith("adopt runner mail\nadopt schedule backup\nadopt service web\n")
    node.cli("runner", "create", "later")
    done = node.cli("export")
    assert done.stdout == "name: exported-2\nrunners:\n  later: {}\n" and "--name with one of exported" in done.stderr
    node.cli("schedule", "pause", "backup")
    done = node.cli("export", "--name", "exported")
    assert done.stdout == BY_FLAGS and "backup is paused" in done.stderr
    for verb, state in ("pause", "paused"), ("stop", "stopped"):
        node.cli("runner", verb, "mail")
        assert f"runner mail is {state}, but would run" in node.cli("export", "--name", "exported").stderr
    node.cli("schedule", "create", "placed", "--every", "7d", "--require", "gpu", "--runner", "later", "true")
    assert "apply will refuse this file" in node.cli("export").stderr
    done = node.cli("export", "--name", "shop", check=False)
    assert (done.returncode, done.stdout) == (4, "") and "names in use are exported" in done.stderr


def test_an_export_is_whole_or_fails(sandbox):
    node = Node(sandbox, BINARY, "n1", CONFIG).start()
    for name in ("mine", "theirs"):
        schedule = {"name": name, "cron": "@yearly", "job": {"runner": name, "payload": "true"}}
        node.call("config.apply", name=name, runners=[{"name": name}], schedules=[schedule])
    node.call("webhook.create", name="ops", url=URL)
    reader = node.call("key.create", name="reader", scopes=["read"])["key"]
    limited = node.call("key.create", name="limited", scopes=["user"], runners=["mine"])["key"]
    assert node.respond("config.export", {"name": "theirs"}, reader)["result"]["names"] == ["mine", "theirs"]
    assert node.respond("config.export", {"name": "mine"}, limited)["result"]["names"] == ["mine"]
    for params, key in ({}, reader), ({}, limited), ({"name": "theirs"}, limited):
        assert node.respond("config.export", params, key)["error"]["code"] == -32001
    assert error_code(node, "config.export") is None
