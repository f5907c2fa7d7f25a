"""The profile of examples/snakemake, with Snakemake from PyPI and a node on PostgreSQL."""

import contextlib
import os
import re
import shutil
import signal
import subprocess

import pytest
from database import outage
from harness import ENDLESS_LEASE, Cluster, is_locked, settled, with_lease
from live_nodes import BINARY, KEY, PATIENCE, ROOT, Sandbox, wait_for
from test_confinement import ABI

EXAMPLE = ROOT / "examples/snakemake"
# Makes each rule log its start, and hold a lock until the file `open` exists.
PREFIX = "echo {output} >>starts; flock -s running sh -c 'until [ -e open ]; do sleep 0.1; done'; "
# Logs each `job VERB`. All but the first wait while the file hold-VERB exists.
CLI = f"""#!/bin/sh
echo "$2" >>calls
while [ -e "hold-$2" ] && [ "$(grep -c "$2" calls)" -gt 1 ]; do sleep 0.1; done
exec {BINARY} "$@" 2>>"$2.log"
"""


@pytest.fixture(scope="module")
def database(new_store):
    return with_lease(new_store("postgres"), ENDLESS_LEASE)


@pytest.fixture(scope="module")
def node(database):
    with Sandbox() as sandbox:
        # As under systemd, jobs cannot write to their home directory.
        config, home = {"jobs": {"confine": ABI >= 2}}, {"HOME": str(sandbox.path / "n1")}
        cluster = Cluster(sandbox, database, 1, config, home)
        cluster.runner("default", cluster.nodes[0], workers="cluster")
        yield cluster.nodes[0]


class Workflow:
    """Runs the manual's command in a process group of its own, as a terminal does."""

    def __init__(self, sandbox, node, *targets, files):
        self.node, self.path = node, sandbox.path
        shutil.copytree(EXAMPLE / "hero", self.path / "hero")
        (self.path / "Snakefile").write_text(
            (EXAMPLE / "Snakefile").read_text().replace('shell: "', f'shell: "{PREFIX}')
        )
        (self.path / "hero-supervisor").write_text(CLI)
        (self.path / "hero-supervisor").chmod(0o755)
        self.touch("starts", "calls", *files)
        programs = subprocess.check_output([ROOT / "scripts/pypi", "snakemake"], text=True).strip()
        [command] = re.findall(r"^hero/.*", (EXAMPLE / "README.md").read_text(), re.M)
        terminal = ["setsid", "env", "--default-signal=INT"]
        self.process = sandbox.spawn(
            "snakemake",
            [*terminal, *command.split(), "--seconds-between-status-checks=1", *targets],
            PATH=f"{self.path}:{programs}:/usr/bin:/bin",
            # Jobs cannot write to the user's home directory either.
            HOME=str(node.data / "user"),
            HERO_ENDPOINTS=node.address,
            HERO_SECRET=KEY,
            # The profile's own value applies.
            HERO_PATIENCE="",
        )
        sandbox.callback(self.signal, signal.SIGKILL)
        sandbox.callback(self.touch, "open")

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def touch(self, *names):
        for name in names:
            (self.path / name).touch()

    def read(self, name):
        return (self.path / name).read_text()

    def wait_until_held(self, verb):
        wait_for(f"the second `job {verb}`", lambda: self.read("calls").count(verb) > 1)

    def jobs(self):
        first = re.search(r"with external jobid '(.*)'", self.read("snakemake.log"))[1]
        return self.node.jobs(context_id=settled(self.node, "job.get", job_id=first)["context_id"])


def test_each_rule_runs_once_through_a_database_restart(sandbox, node, database):
    """During the outage, one rule ends, another is submitted, and Snakemake queries a status."""
    verbs = "submit", "status"
    workflow = Workflow(sandbox, node, files=[f"hold-{verb}" for verb in verbs])
    wait_for("a rule to start", lambda: workflow.read("starts"))
    for verb in verbs:
        workflow.wait_until_held(verb)
    with outage(database):
        wait_for("the node to notice the outage", lambda: not node.is_ready())
        workflow.touch("open")
        for verb in verbs:
            (sandbox.path / f"hold-{verb}").unlink()
        wait_for("the rule's output", lambda: list(sandbox.path.glob("results/*.square")))
        wait_for("both calls to fail", lambda: all("retrying" in workflow.read(f"{verb}.log") for verb in verbs))

    assert workflow.process.wait(PATIENCE) == 0
    assert workflow.read("results/total") == "25\n"
    assert sorted(workflow.read("starts").split()) == ["results/3.square", "results/4.square", "results/total"]
    assert [(job["status"], job["attempt"]) for job in workflow.jobs()] == [("completed", 1)] * 3


def test_a_failed_rule_fails_the_workflow(sandbox, node):
    workflow = Workflow(sandbox, node, "results/three.square", files=["open"])
    assert workflow.process.wait(PATIENCE) == 1
    [job] = workflow.jobs()
    assert job["status"] == "failed" and node.call("job.get", job_id=job["id"])["resources"] == {"cpus": 1}
    assert re.search(rf"Error in rule square:.*external_jobid: {job['id']}", workflow.read("snakemake.log"), re.S)
    assert "non-integer argument" in node.cli("job", "logs", job["id"], check=False).stderr


def test_ctrl_c_stops_the_jobs_even_during_a_status_query(sandbox, node):
    workflow = Workflow(sandbox, node, files=["hold-status", "running"])
    workflow.wait_until_held("status")
    wait_for("both submissions", lambda: workflow.read("snakemake.log").count("with external jobid") == 2)
    wait_for("a rule to run", lambda: is_locked(sandbox.path / "running"))
    workflow.signal(signal.SIGINT)
    assert workflow.process.wait(PATIENCE) == 1
    wait_for(workflow.jobs, lambda: [job["status"] for job in workflow.jobs()] == ["failed"] * 2)
    wait_for("the rules' processes to end", lambda: not is_locked(sandbox.path / "running"))


def test_the_cancel_script_stops_several_jobs(node):
    ids = [node.cli("job", "submit", "sleep 600").stdout.strip() for _ in range(2)]
    variables = {"PATH": str(BINARY.parent), "HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    subprocess.run([EXAMPLE / "hero/cancel.sh", *ids], env=variables, stdin=subprocess.DEVNULL, check=True)
    wait_for("the jobs to stop", lambda: all(node.call("job.get", job_id=each)["status"] == "failed" for each in ids))
