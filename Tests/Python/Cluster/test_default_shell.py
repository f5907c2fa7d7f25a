"""Every kind of new script runs under strict bash, unless it declines that or comes bare through the core methods."""

import json
import os

import pytest
from code_project import Project
from harness import Cluster, settled, submit
from live_nodes import BINARY, KEY, STORES, Sandbox, job, wait_for

# It succeeds under /bin/sh, even with -e.
BROKEN = "false | cat; echo continued"
LENIENT = {"success": "continued\n"}
CAUSE = f"line 1: `{BROKEN}` failed with status 1 | 0"


@pytest.fixture(scope="module", params=STORES)
def node(request, new_store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store(request.param), size=1)
        node = cluster.nodes[0]
        cluster.runner("default", node, concurrency=4)
        cluster.runner("remote", node, workers="remote")
        options = ["-r", "remote", "--endpoint", node.address]
        sandbox.spawn("worker", [BINARY, "worker", *options], HERO_SECRET=KEY, TMPDIR=str(sandbox.path))
        yield node


def result(node, job_id):
    return settled(node, "job.result", job_id=job_id)


def is_strict(outcome):
    assert outcome == LENIENT or CAUSE in outcome["error"], outcome
    return outcome != LENIENT


@pytest.mark.parametrize("runner", ["default", "remote"])
def test_only_bare_jobs_and_those_that_decline_keep_sh(node, runner):
    assert not is_strict(node.call("job.run", job=job(f"bare-{runner}", runner, BROKEN)))
    assert is_strict(node.call("job.run", job=job(f"asked-{runner}", runner, BROKEN), defaults=True))
    cases = {"plain": {}, "stated": {"strict": True}, "declined": {"strict": False}}
    submit(node, *(job(f"{name}-{runner}", runner, BROKEN, **fields) for name, fields in cases.items()))
    assert [is_strict(result(node, f"{name}-{runner}")) for name in cases] == [True, True, False]
    assert CAUSE in node.cli("run", "-r", runner, BROKEN, check=False).stderr
    assert node.cli("run", "-r", runner, "--no-strict", BROKEN).stdout == "continued\n"


def test_a_bare_job_is_shown_as_declining_and_equals_its_repetition(node):
    bare = job("repeated", "default", BROKEN)
    node.call("jobs.create", job=bare)
    submit(node, bare, job("new", "default", "true"))
    assert result(node, "repeated") == LENIENT
    assert node.call("job.get", job_id="repeated").items() >= {"strict": False, "wait_for": "main"}.items()
    assert not node.call("job.get", job_id="new").keys() & {"strict", "wait_for"}


def test_schedules_and_templates(node):
    for name, fields in {"strict": {}, "lenient": {"strict": False}}.items():
        node.call("schedule.create", name=name, cron="@yearly", job={"payload": BROKEN, **fields})
        node.call("template.set", name=name, job={"payload": BROKEN}, **fields)
        runs = [node.call("schedule.trigger", name=name), node.call("template.run", name=name)["id"]]
        assert [is_strict(result(node, run)) for run in runs] == [name == "strict"] * 2
    # Declining is a change, although the two jobs have the same identity.
    declining = {"name": "strict", "cron": "@yearly", "job": {"payload": BROKEN, "strict": False}}
    assert node.respond("schedule.create", declining)["error"]["code"] == -32004


def test_services_and_their_checks(node):
    def service(name):
        return node.call("service.get", name=name)

    program, check = f"{BROKEN}; exec sleep 600", {"command": BROKEN, "interval": 0.1, "start_period": 0}
    node.call("service.create", name="program", payload=program)
    node.call("service.create", name="checked", payload="sleep 600", check=check)
    node.call("service.create", name="lenient", payload=program, check=check, strict=False)
    for name in "program", "checked":
        wait_for(f"the failure of {name}", lambda name=name: "line 1: `false | cat" in json.dumps(service(name)))
    wait_for("the lenient service", lambda: service("lenient")["ready"] == 1)
    for name in "program", "checked", "lenient":
        node.call("service.delete", name=name)


@pytest.mark.parametrize("command", ["prepare", "before_update"])
def test_the_commands_of_a_deployment(node, command):
    project = Project(node, command.replace("_", "-"))
    assert "false | cat" in project.define({command: BROKEN}).refusal()
    project.define({command: BROKEN, "strict": False}).apply()
    project.define({command: "[[ $(seq 100000 | head -1) == 1 ]] && seq 100000 | grep -q 1"}).apply()


def test_a_stated_strict_keeps_the_echo_of_bash(node):
    script = r"echo 'a\tb'; seq 100000 | head -1"
    assert node.cli("run", script).stdout == "a\tb\n1\n"
    assert node.cli("run", "--strict", script).stdout == "a\\tb\n1\n"


def test_the_program_s_own_message_ends_the_error(node):
    submit(node, job("locked", "default", "sh -c 'echo table 7 is locked >&2; exit 3'\necho no"))
    first, last = result(node, "locked")["error"].splitlines()
    assert first.startswith("exit status 3: line 1: `sh -c") and last == "table 7 is locked"


def test_a_url_that_an_ampersand_cuts_is_refused(node):
    script = "echo http://localhost/report?from=1&to=2"
    for command in ["run"], ["schedule", "create", "url", "--cron", "@yearly"], ["service", "create", "url"]:
        refused = node.cli(*command, script, check=False)
        assert refused.returncode and refused.stderr.count("put the URL in quotes") == 1, refused


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root for a mount namespace")
def test_without_bash_a_job_fails_and_names_sh(sandbox, new_store):
    hide = ["unshare", "--mount", "sh", "-c", 'mount --bind /dev/null /bin/bash && exec "$@"', "sh"]
    shell = {"command": ["/bin/sh", "{payload_file}"], "payload": "file", "wrapper": hide}
    cluster = Cluster(sandbox, new_store("sqlite"), size=1, config={"executors": {"shell": shell}})
    cluster.runner("default", node := cluster.nodes[0])
    submit(node, job("plain", "default", "echo a"), job("sh", "default", "#!/bin/sh\necho a"))
    assert "begin the script with #!/bin/sh" in result(node, "plain")["error"]
    assert result(node, "sh") == {"success": "a\n"}
