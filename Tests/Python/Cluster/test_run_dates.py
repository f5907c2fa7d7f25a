"""A scheduled run knows its time, and a template's runs can be found by their parameters."""

import glob
import json
import time
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from harness import Cluster, error_code
from live_nodes import STORES, Sandbox, wait_for

PRINT = 'echo "$HERO_DATE $HERO_SCHEDULED_AT"'
NEVER = "0 3 29 2 *"
# By a schedule's name: its cron expression and zone, and the local time of each firing of 2024 by its time in UTC.
FIRINGS = {
    "skipped-hour": (
        "30 2 30,31 3 *",
        "Europe/Berlin",
        {"03-30T01:30": "03-30T02:30:00+01:00", "03-31T01:00": "03-31T03:00:00+02:00"},
    ),
    "repeated-hour": (
        "30 2 27,28 10 *",
        "Europe/Berlin",
        {"10-27T00:30": "10-27T02:30:00+02:00", "10-28T01:30": "10-28T02:30:00+01:00"},
    ),
    "both-hours": (
        "*/60 2 27 10 *",
        "Europe/Berlin",
        {"10-27T00:00": "10-27T02:00:00+02:00", "10-27T01:00": "10-27T02:00:00+01:00"},
    ),
    "west": ("0 23 30 11 *", "America/St_Johns", {"12-01T02:30": "11-30T23:00:00-03:30"}),
    "east": ("0 0 1 3 *", "Asia/Kolkata", {"02-29T18:30": "03-01T00:00:00+05:30"}),
    "utc": ("0 0 1 6 *", "UTC", {"06-01T00:00": "06-01T00:00:00+00:00"}),
}


def start(sandbox, store):
    return Cluster(sandbox, store, size=1, config={"runners": [{"name": "r"}]}).nodes[0]


@pytest.fixture(scope="module", params=STORES)
def node(request, new_store):
    with Sandbox() as sandbox:
        yield start(sandbox, new_store(request.param))


def printed(local_time):
    return {"success": f"{local_time[:10]} {local_time}\n"}


def trigger(node, name, zone="UTC", **definition):
    """Returns the id of a triggered run, and its time in the zone."""
    node.call("schedule.create", name=name, cron=NEVER, time_zone=zone, **definition)
    run = node.call("schedule.trigger", name=name)
    return run, datetime.fromisoformat(run.partition("@")[2]).astimezone(ZoneInfo(zone)).isoformat()


def create_schedules(node):
    for name, (cron, zone, _) in FIRINGS.items():
        script = {"runner": "r", "payload": PRINT}
        node.call("schedule.create", name=name, cron=cron, time_zone=zone, catch_up="all", job=script)


def expect_firings(node):
    for name, (_, _, times) in FIRINGS.items():
        expected = {f"{name}@2024-{utc}:00Z": printed(f"2024-{local}") for utc, local in times.items()}
        assert {job["id"]: node.call("job.result", job_id=job["id"]) for job in runs_of(node, name)} == expected


def runs_of(node, name):
    return node.jobs(caller_id=f"schedule:{name}")


def clock_at(date):
    """A command prefix that sets the wall clock."""
    library = glob.glob("/usr/lib/*/faketime/libfaketime.so.1")[0]
    offset = round(datetime.fromisoformat(f"{date}T12:00Z").timestamp() - time.time())
    # If the library had to add this variable, Swift would not find the command line.
    shared = "FAKETIME_SHARED=/faketime_sem_none /faketime_shm_none"
    return ["env", f"LD_PRELOAD={library}", f"FAKETIME={offset:+}", "FAKETIME_DONT_FAKE_MONOTONIC=1", shared]


def test_a_catch_up_gives_each_run_the_time_of_its_firing(sandbox, new_store):
    """PostgreSQL would impose its own clock."""
    node = Cluster(sandbox, new_store("sqlite"), size=0).add(config={"runners": [{"name": "r"}]})
    node.start(clock_at("2024-01-01"))
    create_schedules(node)
    node.stop()
    node.start(clock_at("2024-12-20"))
    wait_for("the runs", lambda: all(len(runs_of(node, name)) >= len(FIRINGS[name][2]) for name in FIRINGS))
    expect_firings(node)


def test_a_backfill_has_the_same_firings_and_takes_its_dates_in_the_zone(node):
    create_schedules(node)
    for name, (_, _, times) in FIRINGS.items():
        node.call("schedule.pause", name=name)
        dates = [f"2024-{local[:5]}" for local in times.values()]
        node.call("schedule.backfill", name=name, **{"from": dates[0], "to": dates[-1]})
    for name in FIRINGS:
        wait_for(name, lambda name=name: node.call("schedule.get", name=name)["backfill"]["state"] == "completed")
    expect_firings(node)


def test_a_firing_of_an_interval_has_its_time_in_utc_without_the_jitter(node):
    node.call("schedule.create", name="tick", every_seconds=1, jitter_seconds=2, job={"runner": "r", "payload": PRINT})
    run = wait_for("a firing", lambda: runs_of(node, "tick"))[-1]["id"]
    node.call("schedule.pause", name="tick")
    assert node.call("job.result", job_id=run) == printed(run.removeprefix("tick@").replace("Z", "+00:00"))


# At any time, the date of one of these zones differs from that of UTC.
@pytest.mark.parametrize("zone", ["Pacific/Pago_Pago", "Pacific/Kiritimati"])
def test_every_step_of_a_triggered_run_has_its_time(node, zone):
    name, step = zone.partition("/")[2].lower(), {"payload": PRINT}
    steps = {"first": step, "each": step | {"array": "1-2"}, "last": step | {"always": True}}
    node.call("template.set", name=name, runner="r", steps=steps)
    run, local = trigger(node, name, zone, template=name)
    for each in "first", "each.1", "each.2", "last":
        assert node.call("job.result", job_id=f"{run}.{each}") == printed(local)
    [listed] = node.call("template.runs", name=name)["runs"]
    assert (listed["scheduled_at"], listed["params"]) == (local, {})


def test_retries_have_the_same_time_and_only_a_real_change_is_noted(node):
    log = node.sandbox.path / "attempts"
    script = {"runner": "r", "payload": f"{PRINT} >>{log}; exit 3", "max_attempts": 2, "retry_on": ["failed"]}
    script["backoff"] = {"seconds": 1}
    run, local = trigger(node, "retried", "Asia/Tokyo", job=script)

    def retry():
        assert "error" in node.call("job.result", job_id=run)
        return node.cli("job", "retry", run).stderr

    assert "has changed" not in retry()
    node.call("schedule.update", name="retried", time_zone="America/Lima")
    assert "has changed" not in retry()
    node.call("schedule.update", name="retried", job=script | {"payload": "true"})
    assert "its schedule or template has changed" in retry()
    node.call("job.result", job_id=run)
    attempts = log.read_text().splitlines(keepends=True)
    assert len(attempts) >= 5 and set(attempts) == {printed(local)["success"]}


def test_own_variables_win(node):
    run, local = trigger(node, "own", job={"runner": "r", "payload": PRINT, "env_vars": {"HERO_DATE": "mine"}})
    assert node.call("job.result", job_id=run) == {"success": f"mine {local}\n"}
    steps = {"own": {"payload": PRINT, "env_vars": {"HERO_SCHEDULED_AT": "mine"}}, "plain": {"payload": PRINT}}
    node.call("template.set", name="own-steps", runner="r", steps=steps)
    run, local = trigger(node, "own-steps", template="own-steps")
    assert node.call("job.result", job_id=f"{run}.own") == {"success": f"{local[:10]} mine\n"}
    assert node.call("job.result", job_id=f"{run}.plain") == printed(local)


def test_other_runs_have_a_time_only_if_they_are_given_one(node):
    node.call("template.set", name="given", runner="r", job={"payload": 'echo "${HERO_DATE-} ${HERO_SCHEDULED_AT-}"'})
    node.variables["TZ"] = "America/New_York"

    def run(*options, check=True):
        return node.cli("run", "--template", "given", *options, check=check)

    assert run().stdout == " \n"
    for given, local in {
        "2024-07-01": "2024-07-01T00:00:00-04:00",
        "2024-01-01T23:30:00-08:00": "2024-01-01T23:30:00-08:00",
        "2024-01-01T23:30:00Z": "2024-01-01T23:30:00+00:00",
    }.items():
        assert run("--scheduled-at", given).stdout == printed(local)["success"]
    refused = run("--scheduled-at", "2024-02-30", check=False)
    assert refused.returncode == 2 and "--scheduled-at" in refused.stderr
    for invalid in "2024-01-01", "1969-12-31T00:00:00Z", 5:
        assert error_code(node, "template.run", name="given", scheduled_at=invalid) == -32602
    assert len(node.call("template.runs", name="given")["runs"]) == 4


def test_a_script_does_not_run_with_an_empty_date(node):
    for script in 'echo "$HERO_DATE"', "echo ${HERO_DATE}x", "echo $HERO_SCHEDULED_AT":
        node.call("template.set", name="dated", runner="r", steps={"a": {"payload": "true"}, "b": {"payload": script}})
        refused = node.cli("run", "--template", "dated", check=False)
        assert refused.returncode and "--scheduled-at is required" in refused.stderr, refused.stderr
    assert node.call("template.runs", name="dated")["runs"] == []
    for fields in (
        {"payload": "echo $HERO_DATES"},
        {"payload": "HERO_DATE=${HERO_DATE:-today}; echo $HERO_DATE"},
        {"payload": "echo $HERO_DATE", "env_vars": {"HERO_DATE": "own"}},
    ):
        node.call("template.set", name="dated", runner="r", job=fields)
        assert "id" in node.call("template.run", name="dated")


@pytest.mark.parametrize("origin", ["flag", "trigger"])
def test_a_resumed_or_retried_run_keeps_its_time_and_its_completed_steps(node, origin):
    name = f"resumed-{origin}"
    log, fixed = node.sandbox.path / f"{name}.lines", node.sandbox.path / f"{name}.fixed"
    steps = {"a": {"payload": f"echo a >>{log}"}, "b": {"after": "a", "payload": f"{PRINT} >>{log}; [ -e {fixed} ]"}}
    node.call("template.set", name=name, runner="r", steps=steps)
    if origin == "flag":
        run, local = f"{name}:1", "2024-01-01T23:30:00-08:00"
        node.cli("job", "submit", "--template", name, "--id", run, "--scheduled-at", local)
    else:
        run, local = trigger(node, name, "America/Los_Angeles", template=name)
    assert "error" in node.call("job.result", job_id=run)
    assert "has changed" not in node.cli("job", "retry", run).stderr
    assert "error" in node.call("job.result", job_id=run)

    fixed.touch()
    resume = ["run", "--template", name, "--resume", run]
    plan = json.loads(node.cli(*resume, "--dry-run", "--json").stdout)
    assert (plan["keep"], plan["discard"]) == ([f"{run}.a"], [])
    node.cli(*resume)
    assert log.read_text() == "a\n" + printed(local)["success"] * 3
    assert node.call("template.runs", name=name)["runs"][0]["scheduled_at"] == local
    other = json.loads(node.cli(*resume, "--scheduled-at", "2024-05-05", "--dry-run", "--json").stdout)
    assert other["keep"] == []


@pytest.mark.parametrize("shape", ["job", "steps"])
def test_runs_are_found_by_a_parameter(node, shape):
    name, echo = f"found-{shape}", {"executor": "echo", "payload": "done"}
    body = {"job": echo | {"env_vars": {"OWN": "hidden"}}} if shape == "job" else {"steps": {"a": echo}}
    node.call("template.set", name=name, runner="r", params={"TENANT": {}, "FORMAT": {"default": "pdf"}}, **body)
    values = [{"TENANT": shape}, {"TENANT": shape, "FORMAT": "csv"}, {"TENANT": f"{shape}-2"}, {"TENANT": "other"}]
    runs = [f"{name}:{number}" for number in range(len(values))]
    for run, params in zip(runs, values, strict=True):
        node.call("template.run", name=name, id=run, params=params, scheduled_at="2024-03-01T00:30:00+01:00")
        node.call("job.result", job_id=run)

    def listed(*command):
        return [each["id"] for each in json.loads(node.cli(*command, "--json").stdout)]

    wanted = ["template", "runs", name, "--param", f"TENANT={shape}"]
    assert listed("template", "runs", name) == runs[::-1]
    assert listed(*wanted) == [runs[1], runs[0]]
    assert listed(*wanted, "--param", "FORMAT=pdf") == [runs[0]]
    assert listed(*wanted, "--limit", "1") == [runs[1]]
    [row] = node.cli(*wanted, "--param", "FORMAT=csv").stdout.splitlines()[1:]
    assert row.split()[:3] == [runs[1], "completed", "2024-03-01"] and row.endswith(f"FORMAT=csv TENANT={shape}")
    assert node.call("template.runs", name=name, params={"TENANT": "absent"})["runs"] == []
    refused = node.cli("template", "runs", name, "--param", "OWN=hidden", check=False)
    assert refused.returncode and "not a parameter of the template, which has FORMAT, TENANT" in refused.stderr

    assert listed("job", "list", "--search", f"TENANT={shape}") == runs[2::-1]
    assert set(runs) <= {job["id"] for job in node.jobs(search="HERO_DATE=2024-03-01")}
    assert node.jobs(search="HERO_DATE=2024-02-29") == []
    assert listed("template", "runs", name, "--param", "HERO_DATE=2024-03-01") == runs[::-1]
    assert listed("template", "runs", name, "--param", "HERO_DATE=2024-02-29") == []
    node.cli("job", "delete", "--search", f"TENANT={shape}-2", "--all")
    assert listed("template", "runs", name) == [runs[3], runs[1], runs[0]]
