"""`apply` and `schedule import-crontab`."""

import json
import re

import pytest
from harness import Cluster, error_code, settled
from live_nodes import STORES, Sandbox, wait_for


def schedule(name, runner):
    return {"name": name, "cron": "@yearly", "job": {"runner": runner, "payload": "true"}}


@pytest.fixture(scope="module", params=STORES)
def node(request, new_store):
    """A node whose peer has a runner and a schedule in its configuration."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store(request.param), size=0, config={"secrets": {"keys": ["5a" * 32]}})
        # As after `cluster init` and `cluster join`, both nodes configure this one.
        default = {"name": "default", "workers": "cluster", "concurrency": 2}
        config = {"runners": [{"name": "fixed"}, default], "schedules": [schedule("fixed", "fixed")]}
        audited = {"runners": [default], "log": {"audit_file": str(sandbox.path / "audit")}}
        cluster.start(cluster.add(config=config), node := cluster.add(config=audited))
        wait_for("the schedule", lambda: [entry["source"] for entry in node.call("schedule.list")] == ["config"])
        yield node


def apply(node, text, *flags, check=True):
    (node.sandbox.path / "hero.yaml").write_text(text if isinstance(text, str) else json.dumps(text))
    return node.cli("apply", "-f", "hero.yaml", *flags, check=check)


def refusal(node, text, *flags):
    done = apply(node, text, *flags, check=False)
    assert done.returncode in (2, 4), done
    return done.stderr


SHOP = """
name: shop
x-common: &common {concurrency: 2, max_attempts: 5}
runners:
  - {<<: *common, name: no, concurrency: 4, default_timeout_seconds: 1h, retry_on: [failed, 3], rate: {starts: 9}}
schedules:
  - name: 010
    every_seconds: 7d
    job:
      runner: no
      payload: echo $1 $AT ${#TOKEN} | tee out
      args: [1.10]
      artifacts: [out]
      secret_env: {TOKEN: token}
      env_vars:
        AT: 12:30
"""


def test_create_update_and_prune(node):
    plan = apply(node, SHOP, "--dry-run").stdout
    assert "would apply 2 changes" in plan and "+ job.timeout: the runner's default\n" in plan
    assert "no" not in node.call("list_runners")
    apply(node, SHOP)
    node.call("secret.set", runner="no", name="token", value="swordfish")
    assert node.call("job.result", job_id=node.call("schedule.trigger", name="010")) == {"success": "1.10 12:30 9\n"}
    node.call("runner.pause", name="no")
    assert apply(node, SHOP).stdout == "no changes\n"
    node.call("runner.update", name="no", lease_seconds=9)
    assert apply(node, SHOP).stdout == "update runner no\n  - lease_seconds: 9\napplied 1 change\n"
    assert node.call("runner.get", name="no").items() >= {"concurrency": 4, "max_attempts": 5, "paused": True}.items()

    assert 'under the name "shop"' in refusal(node, SHOP.replace("shop", "other"))
    assert apply(node, "name: other", "--prune").stdout == "no changes\n"
    assert apply(node, "name: shop", "--no-prune").stderr.count("no longer in the file") == 2
    node.call("schedule.create", **schedule("manual", "no"))
    assert '"manual" uses it' in refusal(node, "name: shop", "--prune")
    node.call("schedule.delete", name="manual")
    node.call("jobs.submit", jobs=[{"id": "waiting", "runner": "no", "payload": "true"}])
    assert "unfinished jobs" in refusal(node, "name: shop", "--prune")
    node.call("job.stop", job_id="waiting")
    assert "applied 2 changes" in apply(node, "name: shop", "--prune").stdout
    assert "no" not in node.call("list_runners")
    assert "no" not in [each["runner"] for each in node.call("secret.list")]
    assert error_code(node, "schedule.get", name="010") == -32002

    node.call("register_runner", name="no", queue="no")
    assert apply(node, "name: shop", "--prune").stdout == "no changes\n"
    assert "adopt runner no" in apply(node, SHOP).stdout


def test_an_invalid_file_changes_nothing(node):
    start = "name: bad\nrunners:\n  - name: first\n"
    bomb = "x-0: &a0 x\n" + "".join(f"x-{n + 1}: &a{n + 1} [{f'*a{n},' * 9}]\n" for n in range(12))
    for rest, message in [
        ("  - name: fixed", "node's configuration"),
        (f"schedules: [{schedule('fixed', 'first')}]", "node's configuration"),
        (f"schedules: [{schedule('s', 'nobody')}]", "nobody"),
        ("  - {name: b, concurrency: 0}", "hero.yaml: runners[1].concurrency"),
        ("  - name: first", "runners[1].name"),
        ("  - name: ! b", "line 4: unsupported tag"),
        ("name: again", "line 4: duplicate key"),
        ("prune: true", "unknown key"),
        ("---\nname: b", "one YAML document"),
        ("x-a: " + "[" * 99 + "]" * 99, "levels deep"),
        (bomb, "expands to more than"),
        ("```", "line 4 is a Markdown fence"),
        ("schedules:\u00a0[]\n", "line 4 has a no-break space"),
        ("\u00a0\u00a0- name: b", "line 4 has a no-break space"),
    ]:
        assert message in refusal(node, start + rest)
    assert "first" not in node.call("list_runners")


def test_a_misspelt_executor_is_reported_without_the_owner(node):
    done = node.cli("schedule", "create", "typo", "-r", "fixed", "--cron", "@yearly", "-e", "shel", "true")
    assert 'does not allow executor "shel"' in done.stderr


def test_scopes(node):
    file = {"name": "team", "runners": [{"name": "team"}], "schedules": [schedule("team", "team")]}
    both = ["user", "register"]
    limits = [{"scopes": ["user"]}, {"scopes": ["register"]}, {"scopes": both, "runners": ["another"]}]
    keys = [node.call("key.create", name=f"k{n}", **limit)["key"] for n, limit in enumerate(limits)]
    assert [node.respond("config.apply", file, key)["error"]["code"] for key in keys] == [-32001] * 3
    allowed = node.call("key.create", name="team", scopes=both, runners=["team"])["key"]
    assert len(node.respond("config.apply", file, allowed)["result"]["changes"]) == 2
    prune = {"name": "team", "prune": True}
    assert [node.respond("config.apply", prune, key)["error"]["code"] for key in keys] == [-32001] * 3


def schedule_names(converted):
    return re.findall(r"- name: (.*)", converted.partition("schedules:")[2])


def test_an_imported_name_stays_with_its_command(node):
    def names(*directories):
        (node.sandbox.path / "table").write_text("".join(f"@daily cd /{name} && ./sync\n" for name in directories))
        return schedule_names(node.cli("schedule", "import-crontab", "table", "--time-zone", "UTC").stdout)

    before = names("a", "b", "c", "c")
    assert len(set(before)) == 4 and all(name.startswith("crontab-sync-") for name in before)
    assert names("b", "c") == before[1:3]


def test_a_crontab_keeps_its_meaning(node):
    (node.sandbox.path / "table").write_text(r"""# comment
HOME=/usr
WORDS = ' $HOME no '
0 0 1 1 * root echo "$PWD[$WORDS]" 5\%
CRON_TZ=Asia/Tokyo
SHELL=/bin/bash
@yearly root cat; echo ${BASH##*/}%it's%9\%
0 0 */2 * fri root true
0 0 * * * nobody true
@reboot root true
MAILTO=ops
""")
    assert node.cli("schedule", "import-crontab", "-", check=False).returncode == 2
    command = ["schedule", "import-crontab", "table", "--user", "root", "--time-zone", "Europe/Berlin"]
    assert "--system" in node.cli(*command, check=False).stderr
    done = node.cli(*command, "--system", check=False)
    assert done.returncode == 1
    assert [line.split(": ")[1] for line in done.stderr.splitlines()[1:-1]] == [f"line {n}" for n in range(8, 12)]
    assert "applied 3 changes" in apply(node, done.stdout).stdout
    assert node.call("runner.get", name="crontab")["default_timeout_seconds"] == 0
    for name, zone, output in [
        ("crontab-echo-2c25c3", "Europe/Berlin", "/usr[ $HOME no ] 5%\n"),
        ("crontab-cat-9342ea", "Asia/Tokyo", "it's\n9%\nbash\n"),
    ]:
        stored = node.call("schedule.get", name=name)
        assert (stored["time_zone"], stored["overlap"], stored["catch_up"]) == (zone, "allow", "none")
        assert node.call("job.result", job_id=node.call("schedule.trigger", name=name)) == {"success": output}


def imported_outputs(node, name, table):
    (node.sandbox.path / "table").write_text(table)
    done = node.cli("schedule", "import-crontab", "table", "--name", name, "--time-zone", "UTC")
    apply(node, done.stdout)
    ids = [node.call("schedule.trigger", name=each) for each in schedule_names(done.stdout)]
    return [node.call("job.result", job_id=each) for each in ids]


def test_background_commands_of_a_crontab_finish(node):
    table = """HOME=/
@yearly sleep 0.2 && echo late 2>&1 &
@yearly (sleep 0.2 && echo late &)
@yearly sh -c '(sleep 0.3; echo late) &'
SHELL=/bin/bash
@yearly sleep 0.2 && echo late & exec true
@yearly echo 'late&(&)' | cut -d'&' -f1
"""
    assert imported_outputs(node, "bg", table) == [{"success": "late\n"}] * 5


def test_a_crontab_has_the_shell_and_the_backslashes_of_cron(node):
    lines = {
        r"printf '\%s\n' 'a\\s' 'b\s' 'c\\\%'": "a\\s\nb\\s\nc\\%\n",
        r"cat%one\\s%two\\%": "one\\\\s\ntwo\\%\n",
        "false | cat; false; [ /proc/$$/exe -ef /bin/sh ] && echo in sh": "in sh\n",
        'echo "$DAY"': "$(date)\n",
    }
    table = "HOME=/\nDAY=$(date)\n" + "".join(f"@yearly {line}\n" for line in lines)
    assert imported_outputs(node, "plain", table) == [{"success": output} for output in lines.values()]


def test_a_renamed_schedule_or_service_needs_a_choice(node):
    def file(name):
        entries = {"schedules": [schedule(name, "fixed")], "services": [{"name": name, "payload": "x", "count": 0}]}
        return {"name": "renamed", **entries}

    def names():
        return [entry["name"] for entry in node.call("schedule.list") if entry["name"].startswith("name-")]

    apply(node, file("name-1"))
    for flags in [], ["--dry-run"], ["--undo-on-failure"]:
        message = refusal(node, file("name-2"), *flags)
        assert all(text in message for text in ("schedule name-1, service name-1", "--prune", "--disown", "--no-prune"))
    error = node.respond("config.apply", file("name-2"))["error"]
    assert (error["code"], error["data"]["unlisted"]) == (-32003, ["schedule name-1", "service name-1"])
    assert names() == ["name-1"]
    apply(node, file("name-2"), "--no-prune")
    assert names() == ["name-1", "name-2"]
    apply(node, file("name-3"), "--prune")
    assert names() == ["name-3"]
    apply(node, file("name-4"), "--disown")
    assert apply(node, file("name-4")).stdout == "no changes\n" and names() == ["name-3", "name-4"]


def test_every_runner_option_has_the_short_name(node):
    commands, names = [json.loads(node.cli("--experimental-dump-help").stdout)["command"]], set()
    for command in commands:
        commands += command.get("subcommands", [])
        for argument in command.get("arguments", []):
            names.add(tuple(sorted(name["name"] for name in argument.get("names", []))))
    assert {option for option in names if "runner" in option} == {("r", "runner")}


def test_files_that_programs_write(node):
    entry = schedule("written", "fixed")
    entry["job"] |= {"payload": r"echo 😀 \ud83d\ude00", "env_vars": None, "args": None}
    apply(node, {"name": "written", "schedules": [entry]})
    text = r"""
name: written
runners: NULL
schedules:
  - name: written
    cron: "@yearly"
    time_zone: Null
    overlap: !!null
    jitter_seconds: !!int 3
    job:
      runner: fixed
      payload: echo 😀 \ud83d\ude00
      args: ["\uD83D\uDE00", Null, !!bool true, !!float 1.10]
"""
    assert apply(node, text).stdout.splitlines()[1:-1] == [
        "  - jitter_seconds: 0",
        "  + jitter_seconds: 3",
        '  + job.args: ["😀","Null","true","1.10"]',
    ]
    assert "not a valid !!int" in refusal(node, "name: !!int x")


def test_several_files_are_merged_and_a_prune_names_what_it_deletes(node):
    (node.sandbox.path / "more.yaml").write_text("name: parts\nrunners: [{name: second}]")
    first, more = "name: parts\nrunners: [{name: one}]", ["-f", "more.yaml", "--prune"]
    apply(node, first)
    assert apply(node, first, *more).stdout == 'create runner second\n  + queue: "second"\napplied 1 change\n'
    assert "apply the files separately" in refusal(node, "name: another", *more)
    assert "defined differently in hero.yaml" in refusal(node, "runners: [{name: second, queue: q}]", *more)
    (node.sandbox.path / "more.yaml").write_text("runners: [{name: one}, {name: b}, {name: c, concurrency: 0}]")
    assert "more.yaml: runners[2].concurrency: must" in refusal(node, "name: parts\nrunners: [{name: a}]", *more)

    node.call("secret.set", runner="second", name="token", value="swordfish")
    assert '  - secret: "token"\n' in apply(node, first, "--prune", "--dry-run").stdout
    apply(node, first, "--prune")

    def deletions():
        lines = (node.sandbox.path / "audit").read_text().split("\n")[:-1]
        return [json.loads(line) for line in lines if '"parts"' in line and '"delete"' in line]

    [entry] = wait_for("the audit entry", deletions)
    assert (entry["runner"], entry["secrets"]) == ("second", "token")


def test_more_schedules_than_one_batch(node):
    file = {"name": "many", "schedules": [schedule(f"many-{number}", "fixed") for number in range(501)]}
    for params, count in (file, 501), ({"name": "many", "prune": True}, 0):
        response = node.respond("config.apply", params)
        if response.get("error", {}).get("code") == -32009:
            # The database has stalled, and the error asks for a repeat.
            settled(node, "config.apply", **params)
        else:
            assert len(response["result"]["changes"]) == 501
        assert sum(entry["name"].startswith("many-") for entry in node.call("schedule.list")) == count


SCRIPTED = """
name: scripted
schedules:
  - {name: scripted, cron: "@yearly", job: {runner: fixed, file: run.sh, env_vars: {file: kept}}}
templates:
  - {name: one, runner: fixed, params: {count: {default: 010}}, job: {file: run.sh}}
  - {name: several, runner: fixed, steps: {file: {file: run.sh}}}
services:
  - {name: scripted, runner: fixed, file: run.sh}
"""


def test_payloads_come_from_files_and_differ_by_lines(node):
    home = node.sandbox.path / "repository"
    home.mkdir()
    (home / "hero.yaml").write_text(SCRIPTED)
    command = ["apply", "-f", "repository/hero.yaml", "--no-wait"]
    assert "hero.yaml: schedules[0].job.file: cannot read" in node.cli(*command, check=False).stderr
    script = "".join(f"# {number}\n" for number in range(1, 10)) + "sleep 600\n"
    (home / "run.sh").write_text(script, encoding="utf-8-sig", newline="\r\n")
    node.cli(*command)
    assert node.call("schedule.get", name="scripted")["job"]["payload"] == script
    assert node.call("template.get", name="one")["params"] == {"count": {"default": "010"}}
    (home / "run.sh").write_text(script.replace("5", "five"))
    lines = ["@ line 3", "  # 3", "  # 4", "- # 5", "+ # five", "  # 6", "  # 7"]
    plan = node.cli(*command, "--dry-run").stdout
    assert plan.count("payload:\n" + "".join(f"    {line}\n" for line in lines)) == 4 and "sleep" not in plan
    assert "conflicts with payload" in refusal(node, SCRIPTED.replace("file: run.sh", "file: a, payload: b"))
    node.call("config.apply", name="scripted", prune=True, templates=[], services=[])


def test_a_file_overrides_the_configured_default_runner(node):
    def settings():
        runner = node.call("runner.get", name="default")
        return runner["concurrency"], runner["workers"]

    def settings_become(*values):
        wait_for(lambda: f"the settings {values} instead of {settings()}", lambda: settings() == values)

    node.call("config.apply", name="first", runners=[{"name": "default", "concurrency": 7}])
    settings_become(7, "cluster")
    assert error_code(node, "config.apply", name="second", runners=[{"name": "default"}]) == -32004
    node.call("secret.set", runner="default", name="kept", value="swordfish")
    assert [change["action"] for change in node.call("config.apply", name="first", prune=True)["changes"]] == ["update"]
    settings_become(2, "cluster")
    assert [secret["name"] for secret in node.call("secret.list", runner="default")] == ["kept"]
    assert node.call("config.apply", name="second", runners=[{"name": "default"}])["changes"][0]["action"] == "adopt"


def test_a_sixth_crontab_field_is_not_taken_for_a_user(node):
    fields = ["1", "MON-FRI", "2027", "*", "?", "monday"]
    (node.sandbox.path / "table").write_text("".join(f"0 0 1 * * {field} /bin/true\n" for field in fields))
    done = node.cli("schedule", "import-crontab", "table", "--time-zone", "UTC", check=False)
    assert done.stderr.count("sixth time field") == len(fields) and "--system" not in done.stderr + done.stdout
