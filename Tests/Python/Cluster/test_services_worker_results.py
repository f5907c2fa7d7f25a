"""The results of a worker service outlast its processes while the store of their jobs is unavailable."""

import json
import os
import signal

from database import outage
from harness import WITH_CLIENT, Cluster, members, problems, settled, submit
from live_nodes import BINARY, job, wait_for
from service_probes import wait_for_state

APP = """
import subprocess
from hero_supervisor import App

app = App("r")

@app.task
def run(script):
    print("stdout of a task")
    subprocess.run(script, shell=True, check=True, stdout=subprocess.DEVNULL)
    return "done"
"""
WORKERS = {"python": "/usr/bin/python3 -m hero_supervisor worker shop:app -c 3", "cli": f"{BINARY} worker --runner r"}
ARTIFACT = "seq 200000 >out"


class Scene:
    """n1 owns the runner. Its workers run on n2, where each job has one attempt and waits at its gate."""

    def __init__(self, sandbox, store, gates, workers):
        self.cluster, self.gates = Cluster(sandbox, store, 3, {"jobs": {"drain_seconds": 1}}), gates
        self.owner, self.site, self.other = self.cluster.nodes
        self.cluster.runner("r", self.owner, workers="remote", concurrency=8, lease_seconds=3600, max_attempts=1)
        (gates.path / "shop.py").write_text(APP)
        for name in workers:
            fields = {"runner": "r", "worker": True, "node": "n2", "directory": str(gates.path), "stop_grace": 600}
            self.owner.call("service.create", name=name, payload=WORKERS[name], env_vars=WITH_CLIENT, **fields)
            wait_for_state(self.owner, name)

    def start(self, worker):
        fields = {"artifacts": ["out"]}
        script = f"{self.gates.job(worker, 'r')['payload']}; {ARTIFACT}; echo stderr of a job >&2"
        if worker == "python":
            script, fields["executor"] = json.dumps({"task": "shop.run", "args": [script]}), "task"
        submit(self.owner, job(worker, "r", script, **fields))
        self.gates.wait_for_start(worker)

    def held(self):
        return [f"{row['cause']}; {row['remedy']}" for row in problems(self.other, "results_held")]

    def assert_completed(self, worker):
        wait_for("the result", lambda: settled(self.other, "job.get", job_id=worker)["status"] != "running")
        found = settled(self.other, "job.get", job_id=worker)
        assert (found["status"], found["attempt"], self.gates.starts(worker)) == ("completed", 1, [worker]), found
        logs = self.other.cli("job", "logs", worker)
        assert ("stdout of a task" if worker == "python" else "stderr of a job") in logs.stdout + logs.stderr
        target = self.gates.path / f"artifacts-{worker}"
        self.other.cli("job", "artifacts", worker, "--output", target)
        assert (target / "out").read_text().split() == [str(number + 1) for number in range(200000)]


def test_results_for_a_node_that_is_down_survive_new_workers_and_a_killed_node(sandbox, new_store, gates):
    scene = Scene(sandbox, new_store("sqlite"), gates, WORKERS)
    for worker in WORKERS:
        scene.start(worker)
    scene.cluster.kill(scene.owner)
    wait_for("the failure", lambda: members(scene.site)["n1"] == "failed")
    gates.open(*WORKERS)
    reason = "n2 holds 2 results for n1; start n1, or forget it"
    wait_for(lambda: f"the problem: {scene.held()}", lambda: scene.held() == [reason])
    for worker in WORKERS:
        scene.other.cli("service", "restart", worker)
    scene.other.cli("cluster", "restart", "n2")
    scene.cluster.kill(scene.site)
    scene.cluster.start(scene.site)
    wait_for("the problem after the restart", lambda: scene.held() == [reason])
    assert reason in scene.other.cli("cluster", "drain", "n2", "--wait", "--timeout", "8s", check=False).stderr

    scene.cluster.start(scene.owner)
    for worker in WORKERS:
        scene.assert_completed(worker)
    scene.other.cli("cluster", "drain", "n2", "--wait")
    wait_for("an empty spool", lambda: not list((scene.site.data / "spool").iterdir()) and not scene.held())


def test_forgetting_a_node_gives_up_the_results_for_it(sandbox, new_store, gates):
    scene = Scene(sandbox, new_store("sqlite"), gates, ["cli"])
    scene.start("cli")
    scene.cluster.kill(scene.owner)
    gates.open("cli")
    wait_for("the problem", scene.held)
    scene.other.cli("cluster", "forget", "n1", "--yes")
    wait_for("an empty spool", lambda: not list((scene.site.data / "spool").iterdir()) and not scene.held())


def test_results_survive_their_workers_while_the_database_is_down(sandbox, new_store, gates):
    store = new_store("postgres")
    scene = Scene(sandbox, store, gates, WORKERS)
    for worker in WORKERS:
        scene.start(worker)
    pids = [wait_for_state(scene.other, worker)["copies"][0]["pid"] for worker in WORKERS]
    with outage(store):
        gates.open(*WORKERS)
        wait_for("both results", lambda: len(list(scene.site.data.glob("spool/*.result"))) == 2)
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
    for worker in WORKERS:
        scene.assert_completed(worker)
