"""What commands say on standard error: what an update changed, and which settings will not have their effect."""

import json
import shlex
import subprocess

import pytest
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, Node, Sandbox, wait_for

RUNNERS = [
    {"name": "default", "concurrency": 8},
    {"name": "retrying", "retry_on": ["failed"]},
    {"name": "once", "max_attempts": 1},
]
OWNED = "Applied from the file named “shop”. Applying it again reverts edits made here."
# Nothing is sent there: the webhooks report only a runner that gets no jobs.
URL = "https://hooks.invalid"


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        (sandbox.path / "hello.sh").write_text("true\n")
        yield Node(sandbox, BINARY, "n1", {"runners": RUNNERS, "secrets": {"keys": ["5a" * 32]}}).start()


def shell(node, script, check=True):
    """Runs a script in which `hero` is the program."""
    variables = {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY, "XDG_CONFIG_HOME": str(node.sandbox.path)}
    done = subprocess.run(
        ["sh", "-c", script.replace("hero ", f"{shlex.quote(str(BINARY))} ")],
        env=ENVIRONMENT | {"TZ": "UTC"} | variables,
        cwd=node.sandbox.path,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=PATIENCE,
    )
    assert not check or done.returncode == 0, done.stderr
    return done


def remarks(done):
    return [line for line in done.stderr.splitlines() if line.startswith(("warning:", "note:"))]


def write(node, name, content):
    (node.sandbox.path / name).write_text(json.dumps(content))


SCHEDULE = "hero schedule create NAME --cron @yearly --env A=hush --env B=hush --limit k:2 --jitter 5 /opt/backup"
SERVICE = "hero service create NAME --count 0 --env A=hush --env B=hush --no-wait 'sleep 600'"
WEBHOOK = f"hero webhook create NAME --url {URL}/hush --runner once --event job.timeout"
PROFILE = "HERO_SECRET=hush hero profile add NAME --endpoint unix:/a"
UPDATES = [
    (SCHEDULE, "hero schedule update NAME --env A=hush2 C=2", ["command: /opt/backup -> 'C=2'", "env.A: replaced"]),
    (SCHEDULE, "hero schedule update NAME --cron '0 4 1 1 *'", ["cron: '@yearly' -> '0 4 1 1 *'"]),
    (SCHEDULE, "hero schedule update NAME --env A=hush --jitter 5", []),
    (SCHEDULE, "hero schedule update NAME --unset env.A --unset jitter", ["jitter_seconds: 5 -> 0", "env.A: removed"]),
    (SCHEDULE, "hero schedule update NAME --unset env --env B=hush", ["env.A: removed"]),
    (SCHEDULE, "hero schedule update NAME --unset limit", ['limit: {"key":"k","concurrency":2} -> not set']),
    (SERVICE, "hero service update NAME --no-wait --env C=hush true", ["command: 'sleep 600' -> true", "env.C: added"]),
    (SERVICE, "hero service update NAME --no-wait --unset env.B", ["env.B: removed"]),
    (
        SERVICE,
        "hero service update NAME --no-wait --unset env --unset secret-env",
        ["env.A: removed", "env.B: removed"],
    ),
    (SERVICE, "hero service scale NAME 1", ["count: 0 -> 1"]),
    (SERVICE, "hero service scale NAME 0", []),
    (
        f"{SERVICE}; hero service scale NAME 1; hero service update NAME 'sleep 601'",
        "hero service rollback NAME --no-wait",
        ["command: 'sleep 601' -> 'sleep 600'"],
    ),
    ("hero runner register NAME", "hero runner set NAME --concurrency 3", ["concurrency: 1 -> 3"]),
    (
        "hero runner register NAME",
        "hero runner register NAME --default-timeout 1m",
        ["default_timeout_seconds: 86400 -> 60"],
    ),
    ("hero runner register NAME", "hero runner set NAME --reset", []),
    ("hero runner defaults --concurrency 1", "hero runner defaults --reset", ["concurrency: 1 -> not set"]),
    (WEBHOOK, f"hero webhook update NAME --url {URL}/hush2 --caller c", ["url: replaced", "caller_id: not set -> c"]),
    (WEBHOOK, f"hero webhook update NAME --url {URL}/hush --json", []),
    ("echo hush | hero secret set NAME", "echo hush2 | hero secret set NAME", ["value: replaced"]),
    (
        PROFILE,
        PROFILE.replace("hush", "hush2") + "b --force",
        ['endpoints: ["unix:/a"] -> ["unix:/ab"]', "key: replaced"],
    ),
]


@pytest.mark.parametrize("index", range(len(UPDATES)))
def test_an_update_says_what_changed(node, index):
    create, update, lines = UPDATES[index]
    shell(node, create.replace("NAME", f"u{index}"))
    done = shell(node, update.replace("NAME", f"u{index}"))
    assert [line[2:] for line in done.stderr.splitlines() if line.startswith("  ")] == lines
    assert ("nothing changed" in done.stderr) == (not lines)
    assert "hush" not in done.stderr and "changed" not in done.stdout and '"previous"' not in done.stdout


def test_a_first_secret_runner_or_profile_is_no_update(node):
    first = "echo v | hero secret set first; hero runner register first --concurrency 2; hero runner register first"
    assert shell(node, f"{first}; {PROFILE.replace('NAME', 'first')}").stderr == ""


def test_what_apply_owns_is_changed_with_a_warning(node):
    definitions = {
        "name": "shop",
        "runner_defaults": {"workers": "local"},
        "runners": [{"name": "owned"}],
        "templates": [{"name": "owned", "job": {"payload": "true"}}],
        "schedules": [{"name": "owned", "cron": "@yearly", "job": {"payload": "true"}}],
        "services": [{"name": "owned", "payload": "sleep 600", "count": 0}],
        "webhooks": [{"name": "owned", "url": URL, "runner": "once", "events": ["job.timeout"]}],
    }
    assert node.call("config.apply", **definitions)["warnings"] == []
    assert OWNED not in shell(node, "hero service scale owned 0; hero schedule pause owned").stderr
    for command in [
        *["schedule update owned --jitter 1", "service scale owned 1 --no-wait", "runner set owned --concurrency 2"],
        *["webhook update owned --caller c", "runner defaults --reset"],
    ]:
        assert OWNED in shell(node, f"hero {command}").stderr, command
    for noun in "runner", "schedule", "service", "template", "webhook":
        assert "“shop”. Applying it again brings it back." in shell(node, f"hero {noun} delete owned").stderr, noun


def test_a_schedule_without_its_secret_says_so(node):
    remedy = 'runner "once" has no secret "late"; add it with `secret set NAME --runner RUNNER`'
    schedule = {"cron": "@yearly", "runner": "once", "command": "true", "timeout": 60, "secret_env": {"T": "late"}}
    write(node, "late.json", {"name": "late", "schedules": {"filed": schedule}})
    create = "hero schedule create {} --cron @yearly --runner once --secret-env T=late true"
    for command in "hero apply -f late.json", create.format("flagged"):
        assert [remedy in line for line in remarks(shell(node, command))] == [True]
    logs = shell(node, 'hero job wait "$(hero schedule trigger filed)" 2>&1; hero schedule logs filed')
    assert 'has no secret "late"' in logs.stderr
    assert remarks(shell(node, f"echo v | hero secret set late --runner once; {create.format('complete')}")) == []


CRON = "hero schedule create NAME --cron @yearly"
NEW_YORK = "TZ=EST5 hero schedule create NAME true --cron"
WARNINGS = [
    ("hero runner register NAME --workers remote; hero job create -r NAME --max-attempts 5 true", "use --retries 4"),
    ("hero job create --backoff 30s true", "--backoff retries no failed job"),
    ("hero job submit --array 1-3 --backoff 2 true", "add --retries"),
    ("hero job create --env 'DAY=$(date +%F)' true", "$(…) is not evaluated"),
    ("hero job create -r once --retry-on failed true", "allows one attempt"),
    ("hero job create -r retrying --max-attempts 5 --backoff 1s true", None),
    ("hero job create --max-attempts 1 true; hero job create --retry-on 75 true", None),
    ("hero job create -r retrying --retries 2 true", "to keep that, add --retry-on failed"),
    ("hero job create -r retrying --retries 2 --retry-on 75 true; hero job create -r retrying --retries 0 true", None),
    (f"{CRON} -r retrying --retries 2 true", "replaces the retry_on of runner retrying"),
    ("hero runner register NAME --retry-on 75; hero runner set NAME --retries 2", "the retry_on of runner NAME (75)"),
    ("hero job create --retries 0 true; hero job create -r once --retries 2 --backoff 1s true", None),
    ("hero job create --env A=1 B=2", "repeat --env"),
    ("hero job create 'A=1 true'; hero job create 'A=$(date)'; hero job create -e echo A=1", None),
    ("hero job create --env 'PATH=/opt:$PATH' true", "$PATH is not expanded"),
    ("hero job create --env 'A=pa$SS' --env 'B=$2b$10$AB' --env 'C=$5' true", None),
    (f"{CRON} --backoff 3 true", "add --retries"),
    (f"{CRON} --backoff 3 true 2>/dev/null; hero schedule update NAME --jitter 1", None),
    (f"{CRON} true; hero schedule update NAME '0 4 * * *'", "is a cron expression"),
    (f"{CRON} ./hello.sh", "./hello.sh will not be found"),
    (f"{CRON} 'sh hello.sh'", "hello.sh will not be found"),
    (f"{CRON} --directory /srv ./hello.sh; hero schedule update NAME --unset directory 'cd /srv; ./hello.sh'", None),
    (f"{NEW_YORK} '0 9 * * *'", "09:00 is 04:00 local time; choose a zone with --time-zone"),
    (f"{NEW_YORK} '0 9 * * *' --time-zone UTC", None),
    (f"{NEW_YORK} 'CRON_TZ=UTC 0 9 * * *'", None),
    (f"{NEW_YORK} '*/5 * * * *'; hero schedule delete NAME", None),
    ("hero service create NAME --count 0 --env 'DB=${DB_URL}' true", "$DB_URL is not expanded"),
    ("hero service create NAME --count 0 'exec ./server'", "./server will not be found"),
    ("hero service create NAME --count 0 true; hero service update NAME 4", "only a number"),
    ("hero runner register NAME --max-attempts 5", "unless the job sets --retry-on"),
    ("hero runner register NAME --retry-on failed; hero runner set NAME --max-attempts 5", None),
    ("hero runner register NAME --workers remote --max-attempts 5 --lease 1m", None),
    ("hero runner register NAME --lease 1m", "--lease has no effect"),
    ("echo data | hero job run --stdin - cat; echo true | hero job submit -; true | hero job run cat", None),
    ("seq 3 | while read n; do hero job run true; id=$(hero job submit true); done", None),
    ("hero job run --id NAME true; hero job run --id NAME true", "`job retry NAME` runs it again"),
    ("hero job run --id NAME false; hero job submit --id NAME false", "already ran at"),
    ("for n in 1 2; do hero job run --id NAME --array 1-2 true; done", "the jobs of NAME already ran"),
    ("hero job create --id NAME true; hero job run --id NAME true", None),
]


@pytest.mark.parametrize("index", range(len(WARNINGS)))
def test_a_setting_without_its_effect_gets_one_warning(node, index):
    script, text = WARNINGS[index]
    found = remarks(shell(node, script.replace("NAME", f"w{index}")))
    assert [text.replace("NAME", f"w{index}") in line for line in found] == [True] if text else found == [], found


TRUE = {"payload": "true"}


@pytest.mark.parametrize(
    "steps, text",
    [
        ({"a": TRUE, "b": TRUE, "c": TRUE | {"always": True}}, None),
        (dict.fromkeys("ab", TRUE | {"backoff": {"seconds": 2}}), "add retries"),
        ({"a": TRUE | {"max_attempts": 2, "runner": "retrying"}}, None),
        ({"a": TRUE | {"env_vars": {"DB": "${DB_URL}"}}}, "$DB_URL is not expanded"),
    ],
)
def test_pipelines_and_templates_get_the_same_warnings(node, steps, text):
    write(node, "steps.yaml", {"steps": steps})
    applied = node.call("config.apply", name="t", templates=[{"name": "t", "steps": steps}], dry_run=True)["warnings"]
    for found in remarks(node.cli("job", "submit", "--pipeline", "steps.yaml")), applied:
        assert [text in line for line in found] == [True] if text else found == [], found


def test_the_steps_of_the_api_are_a_graph(node):
    for own, count in ({}, 1), ({"after": []}, 0):
        warnings = node.call("template.set", name="graph", steps={"a": TRUE, "b": TRUE | own}).get("warnings", [])
        assert ["start together" in text for text in warnings] == [True] * count


def test_a_policy_for_the_dependencies_of_a_run_also_reaches_its_steps(node):
    node.cli("job", "run", "--id", "gate", "true")
    for own, flags, is_warned in (
        ({}, ["--after=gate"], True),
        ({"on_failure": "fail"}, ["--after=gate"], False),
        ({}, [], False),
    ):
        write(node, "steps.yaml", {"sequential": True, "steps": {"test": TRUE, "deploy": TRUE | own}})
        found = remarks(node.cli("job", "submit", "--pipeline", "steps.yaml", "--on-failure=run", *flags))
        assert ['"deploy" will run after a failed step' in line for line in found] == [True] * is_warned


def test_apply_warns_with_the_runners_as_they_will_be(node):
    runners = [{"name": "a1", "max_attempts": 4}, {"name": "a2", "retry_on": ["failed"]}]
    jobs = {name: TRUE | {"runner": name, "backoff": {"seconds": 2}} for name in ("a1", "a2", "retrying")}
    schedules = [{"name": name, "cron": "@yearly", "job": fields} for name, fields in jobs.items()]
    services = [{"name": "a3", "payload": "./server"}]
    result = node.call("config.apply", name="a", runners=runners, schedules=schedules, services=services, dry_run=True)
    assert [text.split(":")[0] for text in result["warnings"]] == ["runner a1", "schedule a1", "service a3"]


@pytest.mark.parametrize("policy", ["one", "none"])
def test_resume_says_that_it_starts_a_run(node, policy):
    name = f"resumed-{policy}"
    shell(node, f"hero schedule create {name} --every 1s --catch-up {policy} true; hero schedule pause {name}; sleep 2")
    assert ("one run starts now" in node.cli("schedule", "resume", name).stderr) == (policy == "one")
    node.cli("schedule", "delete", name)


@pytest.mark.parametrize("limit", [1, 2])
def test_lookups_for_notes_do_not_fail_a_command_under_a_rate_limit(sandbox, limit):
    config = {"runners": [{"name": "default"}], "auth": {"admin_secrets": [KEY], "max_calls_per_second": limit}}
    node = Node(sandbox, BINARY, "alone", config).start()
    key = sandbox.path / "key"
    key.touch(0o600)
    key.write_text(node.call("key.create", name="slow", scopes=["user", "register"])["key"])
    for command in [
        "job run -r default --id a true",
        "job retry a",
        "job submit --id b --backoff 2 true",
        "schedule create s --every 1h true",
        "schedule update s --every 2h",
        "schedule delete s",
        "runner update default --concurrency 2",
        "job status a",
    ]:
        words = command.split()
        node.cli(*words[:2], "--secret-file", key, *words[2:])
    assert node.call("schedule.list") == [] and node.call("runner.get", name="default")["concurrency"] == 2
    wait_for("a raw call's refusal", lambda: node.cli("rpc", "--secret-file", key, "jobs.list", check=False).returncode)
