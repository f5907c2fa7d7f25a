"""What commands say on standard error: what an update changed, and which settings will not have their effect."""

import json
import shlex
import subprocess

import pytest
from hero_supervisor import Client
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
        ["default_timeout_seconds: 300 -> 60"],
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
    schedule = {"cron": "@yearly", "runner": "once", "command": "true", "secret_env": {"T": "late"}}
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
    ("hero job run --max-attempts 5 true", "use --retries 4"),
    ("hero job create --backoff 30s true", "--backoff retries no failed job"),
    ("hero job submit --array 1-3 --max-attempts 2 true", "use --retries 1"),
    ("hero job create -r once --retry-on failed true", "allows one attempt"),
    ("hero job create -r retrying --max-attempts 5 --backoff 1s true", None),
    ("hero job create --max-attempts 1 true; hero job create --retry-on 75 true", None),
    ("hero job create --retries 0 true; hero job create -r once --retries 2 --backoff 1s true", None),
    ("hero job create --env A=1 B=2", "repeat --env"),
    ("hero job create 'A=1 true'; hero job create 'A=$(date)'; hero job create -e echo A=1", None),
    ("hero job create --env 'PATH=/opt:$PATH' true", "$PATH is not expanded"),
    ("hero job create --env 'A=pa$SS' --env 'B=$2b$10$AB' --env 'C=$5' true", None),
    (f"{CRON} --max-attempts 3 true", "use --retries 2"),
    (f"{CRON} --max-attempts 3 true 2>/dev/null; hero schedule update NAME --jitter 1", None),
    (f"{CRON} true; hero schedule update NAME '0 4 * * *'", "is a cron expression"),
    (f"{CRON} ./hello.sh", "./hello.sh will not be found"),
    (f"{CRON} 'sh hello.sh'", "hello.sh will not be found"),
    (f"{CRON} --directory /srv ./hello.sh; hero schedule update NAME --unset directory 'cd /srv; ./hello.sh'", None),
    (f"{CRON} --strict 'echo \"a\\tb\"'", "use printf"),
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
    ("echo data | hero job run cat", "--stdin -"),
    ("echo data | hero job run 'grep data' || true", "--stdin -"),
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
        ({"a": TRUE, "b": TRUE, "c": TRUE | {"always": True}}, "start together"),
        ({"a": TRUE, "b": TRUE | {"after": []}}, None),
        ({"a": TRUE, "c": TRUE | {"always": True}}, None),
        ({"a": TRUE | {"max_attempts": 2}, "b": TRUE | {"max_attempts": 2, "after": "a"}}, "use retries: 1"),
        ({"a": TRUE | {"max_attempts": 2, "runner": "retrying"}}, None),
        ({"a": TRUE | {"env_vars": {"DB": "${DB_URL}"}}}, "$DB_URL is not expanded"),
    ],
)
def test_pipelines_and_templates_get_the_same_warnings(node, steps, text):
    write(node, "steps.yaml", {"steps": steps})
    applied = node.call("config.apply", name="t", templates=[{"name": "t", "steps": steps}], dry_run=True)["warnings"]
    for found in remarks(node.cli("job", "submit", "--pipeline", "steps.yaml")), applied:
        assert [text in line for line in found] == [True] if text else found == [], found


def test_apply_warns_with_the_runners_as_they_will_be(node):
    runners = [{"name": "a1", "max_attempts": 4}, {"name": "a2", "retry_on": ["failed"]}]
    jobs = {name: TRUE | {"runner": name, "max_attempts": 2} for name in ("a1", "a2", "retrying")}
    schedules = [{"name": name, "cron": "@yearly", "job": fields} for name, fields in jobs.items()]
    services = [{"name": "a3", "payload": "./server"}]
    result = node.call("config.apply", name="a", runners=runners, schedules=schedules, services=services, dry_run=True)
    assert [text.split(":")[0] for text in result["warnings"]] == ["runner a1", "schedule a1", "service a3"]


def test_retries_sets_attempts_and_conditions(node):
    for name, flags, attempts in [("r1", "--retries 2", 3), ("r2", "--retries 2 --retry-on 75", 1), ("r3", "", 1)]:
        shell(node, f"hero job run --id {name} {flags or '--max-attempts 3'} --backoff 1ms false", check=False)
        assert node.call("job.get", job_id=name)["attempt"] == attempts
        assert node.cli("job", "show", name).stdout.splitlines()[-1].startswith("not retried:") == (not flags)
    settings = json.loads(shell(node, "hero runner register r4 >&2; hero runner set r4 --retries 1 --json").stdout)
    assert (settings["max_attempts"], settings["retry_on"]) == (2, ["failed", "timeout", "signal"])


@pytest.mark.parametrize(
    "command, text",
    [
        ("job run --retries 1 --max-attempts 2 true", "not both"),
        ("job run --retries 1000 true", "0 to 999"),
        ("job run --retries 1 --template t", "--retries cannot be combined"),
        ("schedule create x --cron @daily --template t --retries 1", "cannot be combined"),
        ("schedule update refusing --unset cron", "expected one of"),
        ("schedule update refusing --unset env.A", 'sets no "env.A"'),
        ("job list --status failed,timout", 'unknown status "timout"'),
        ("job retry --status , --all", "unknown status"),
        ("job stop --status queued,failed --all", "cannot stop jobs with status failed"),
    ],
)
def test_refusals(node, command, text):
    node.cli("schedule", "create", "refusing", "--cron", "@yearly", "true")
    done = shell(node, f"hero {command}", check=False)
    assert done.returncode == 2 and text in done.stderr


@pytest.mark.parametrize("policy", ["one", "none"])
def test_resume_says_that_it_starts_a_run(node, policy):
    name = f"resumed-{policy}"
    shell(node, f"hero schedule create {name} --every 1s --catch-up {policy} true; hero schedule pause {name}; sleep 2")
    assert ("one run starts now" in node.cli("schedule", "resume", name).stderr) == (policy == "one")
    node.cli("schedule", "delete", name)


def ended_jobs(node, context):
    """Jobs that failed, timed out, and were stopped before and after their start, from the oldest to the newest."""
    flags = f"--context-id {context} --id {context}"
    shell(
        node, f"hero job run {flags}-failed 'echo disk >&2; false'; hero job run {flags}-slow -t 0.05 'sleep 9'", False
    )
    shell(node, f"hero job submit {flags}-early --run-at +1h true; hero job submit {flags}-late 'sleep 600'")
    wait_for("the start", lambda: node.call("job.status", job_id=f"{context}-late")["status"] == "running")
    node.cli("job", "stop", f"{context}-early", f"{context}-late")


def test_filters_select_the_same_jobs_in_every_command(node):
    ended_jobs(node, "f")
    for flags, names in [
        ("--status timeout,failed", "late early slow failed"),
        ("--search disk --since 1h", "failed"),
        ("--node n1 --status failed", "late failed"),
        ("--node n2", ""),
        ("--since 2999-01-01T00:00Z", ""),
    ]:
        expected = [f"f-{name}" for name in names.split()]
        assert shell(node, f"hero job list --context f {flags} -q").stdout.split() == expected
        counts = json.loads(shell(node, f"hero job count --context f {flags} --json").stdout)["counts"]
        assert sum(counts.values()) == len(expected)
        for verb in "retry", "delete":
            found = json.loads(shell(node, f"hero job {verb} --context f {flags} --dry-run --json").stdout)
            assert sorted(entry["id"] for entry in found) == sorted(expected)
    cut = shell(node, "hero job list --context f --status failed,timeout --limit 3 -q")
    assert cut.stdout.split() == ["f-late", "f-early", "f-slow"] and "newest 3" in cut.stderr
    for command in "list", "retry --dry-run":
        assert "1 more timed out" in shell(node, f"hero job {command} --context f --status failed").stderr
    assert shell(node, "hero job list --context f --status failed --search disk").stderr == ""
    shell(node, 'for n in 1 2; do hero job create --context-id f --id f-$n "echo word$n"; done')
    assert shell(node, "hero job stop --status created,queued --search word2 --all").stdout == "stopped f-2\n"


def test_a_retry_counts_stopped_jobs_or_skips_them(node):
    ended_jobs(node, "s")
    assert "2 selected jobs were stopped on purpose" in shell(node, "hero job retry --context s -n").stderr
    assert shell(node, "hero job retry s-early -n").stderr == ""
    with Client(node.address, key=KEY) as client:
        assert client.retry_matching({"context_id": "s"}, dry_run=True, skip_stopped=True)["ids"] == [
            "s-failed",
            "s-slow",
        ]
        assert client.retry_many(["s-late", "s-slow"], dry_run=True, skip_stopped=True)["ids"] == ["s-slow"]
    done = shell(node, "hero job retry --context s --skip-stopped --all")
    assert sorted(done.stdout.split()[1::2]) == ["s-failed", "s-slow"] and "skipping 2 stopped jobs" in done.stderr
    assert "2 of the selected had been stopped" in shell(node, "hero job retry --context s --all").stderr
    shell(node, "hero job stop --context s --all")


def test_a_run_does_not_bring_back_a_skipped_step(node):
    steps = {"broken": {"payload": "false"}, "held": {"payload": "sleep 600", "runner": "retrying", "after": []}}
    node.call("template.set", name="mixed", steps=steps)
    node.call("template.run", name="mixed", id="mixed")
    node.call("job.stop", job_id="mixed.held")
    node.call("job.result", job_id="mixed")
    for selector, ids in [({"filter": {"context_id": "mixed"}}, ["mixed.broken"]), ({"ids": ["mixed"]}, [])]:
        assert node.call("jobs.retry", **selector, dry_run=True, skip_stopped=True)["ids"] == ids


@pytest.mark.parametrize(
    "text, size", [("10GiB", 10 << 30), ("1.5 MB", 1500000), ("2048", 2048), ("2048.5", None), ("1XB", None)]
)
def test_sizes_in_the_configuration(node, text, size):
    write(node, "sized.json", {"retention": {"max_bytes": text}})
    for command in "hero config show --config sized.json", f"HERO_RETENTION_MAX_BYTES='{text}' hero config show":
        done = shell(node, f"HERO_DATA_DIR=sized {command}", check=False)
        shown = [line.split() for line in done.stdout.splitlines() if "retention.max_bytes" in line]
        assert str(size) in shown[0] if size else done.returncode == 2 and "64MiB" in done.stderr
