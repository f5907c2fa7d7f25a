"""An application that is installed on each machine, with one directory for each version, and defined by a file."""

import itertools
import json
import math
import sys
import time

from harness import WITH_CLIENT
from live_nodes import wait_for
from service_probes import wait_for_state

from .cases import Case
from .history import FIRST_VERSION, SERVICE, WEB, Excuse, Pause, Problem, copy_name

# The longest delay, in seconds, before a copy that has failed starts again.
RETRY_SECONDS = 30
# When n1 leaves, n3 takes this runner rather than n2. In a cluster of two, that is the machine which joins.
WEB_RUNNER = "remote"
MODULE = """import subprocess
import time

from hero_supervisor import App

app = App("shop")


@app.task
def shell(script):
    subprocess.run(["sh", "-c", script], check=True)
"""
# It fails after the second from which a copy counts as healthy.
BROKEN_HOOK = """

@app.on_process_start
def connect():
    time.sleep(2)
    raise ConnectionError("wrong database host")
"""


class Application(Case):
    """The service `web` runs on one node. Plans with a deployment also have `workers` on all nodes, and a schedule.

    A machine that joins lacks the application until the next deployment, or the end of the plan.
    """

    title, runner = "A service passes over a machine without its directory", "shop"
    settings = {"workers": "remote", "concurrency": 8}

    def __init__(self, work):
        super().__init__(work)
        self.directories, self.has_workers = self.scene.directories, self.scene.has_deployments
        self.services = ["web", "workers"] if self.has_workers else ["web"]
        self.names = (f"v{number}" for number in itertools.count(2))
        # By version, the service that does not work in it, if any.
        self.flaws = {}
        # By machine, from when its copies should work. It is missing while the machine lacks the application.
        self.usable_from = {}
        self.version = self.add_version(version=FIRST_VERSION)

    def arrange(self):
        scene, work = self.scene, self.work
        if self.has_workers:
            self.add_runner()
            work.streams.add(self.runner, executor="task", payload=self.task(work.script()))
        for node in scene.cluster.nodes:
            self.install_on(node)
            self.usable_from[node] = 0
        scene.first.cli("apply", "--no-wait", "-f", self.file(self.version))
        work.observer.services[SERVICE + "web"] = work.app / "web.up"
        work.scene.roaming[WEB_RUNNER] = WEB
        if self.has_workers:
            self.await_workers()
            scene.repeat(1, work.observer.read_schedule)
        scene.repeat(0.1, self.note_states)

    def check(self):
        self.install()
        for name in self.services:
            wait_for_state(self.scene.node, name, patience=self.scene.patience)

    # Versions

    def add_version(self, flaw=None, version=None):
        version = version or next(self.names)
        self.flaws[version] = flaw
        for name in self.services:
            (self.work.app / f"{name}.up").touch()
            (lock := self.work.app / f"{name}-{version}.up").touch()
            self.work.observer.versions[name, version] = lock
        return version

    def directory(self, version):
        return str(self.directories.path / version)

    def file(self, version):
        """Returns the path of the version's file for `apply`."""
        common = {"directory": self.directory(version)}
        services = {"web": common | {"runner": WEB_RUNNER, "command": "exec sh web", "failover": True}}
        file = {"name": "shop", "services": services}
        if self.flaws[version] == "web":
            # On a busy machine, even its failure can take more than a second.
            services["web"]["healthy_after"] = "30s"
        if self.has_workers:
            worker = {"nodes": "all", "worker": True, "stop_grace": "2s", "env": WITH_CLIENT}
            services["workers"] = common | worker | {"runner": self.runner, "command": "exec sh workers"}
            file["schedules"] = {"shop": {"cron": "0 0 29 2 *", "runner": "own", "command": f"echo {version}"}}
        path = self.work.app / f"{version}.yaml"
        path.write_text(json.dumps(file))
        return str(path)

    def files(self, version):
        flaw = self.flaws[version]
        web = ["exit 1"] if flaw == "web" else ["trap 'sleep 0.3; exit' TERM", "sleep 9999 & wait"]
        name = '--name "$HERO_NODE@$(date +%s.%N)"'
        worker = f"exec {sys.executable} -m hero_supervisor worker shop:app --concurrency 2 {name}"
        return {
            "web": self.script("web", "web", version, web),
            "workers": self.script("workers", "workers:$HERO_NODE", version, [worker]),
            "shop.py": MODULE + (BROKEN_HOOK if flaw == "workers" else ""),
        }

    def script(self, service, copy, version, program):
        """The copies of all versions exclude each other. One that cannot work records `fail` instead of `start`."""
        word = "fail" if self.flaws[version] == service else "start"
        lines = [f"export HERO_JOB_ID={SERVICE}{copy}", *self.work.prologue()]
        lines += [f"exec 7<{service}-{version}.up", "flock -s 7"]
        lines += [f"exec 8<{service}.up", "flock -s 8"] if word == "start" else []
        lines += [f"HERO_JOB_ID={copy_name(copy, version)} ./record {word}", "unset HERO_JOB_ID", 'cd "$OLDPWD"']
        return "\n".join([*lines, *program, ""])

    def task(self, script):
        """The payload with which the executor `task` runs a script."""
        return json.dumps({"task": "shop.shell", "args": [script]})

    # Machines

    def install(self, *nodes):
        """Installs the missing versions, by default on all machines."""
        for node in nodes or self.scene.machines:
            self.install_on(node)
            self.usable_from.setdefault(node, time.time() + RETRY_SECONDS)

    def install_on(self, node):
        root = self.directories.of(node)
        for version in [version for version in self.flaws if not (root / version).exists()]:
            (part := root / "part").mkdir()
            for name, text in self.files(version).items():
                (part / name).write_text(text)
            part.rename(root / version)

    def wipe(self, nodes):
        for node in nodes:
            self.usable_from.pop(node, None)
            self.directories.wipe(node)

    def reinstall_if_needed(self, nodes):
        """`web` waits for its directory on the node where it was last healthy. Otherwise the machines stay empty."""
        web, lost = self.call("service.get", name="web"), {node.name for node in nodes}
        if web["state"] != "running" or any(copy["node"] in lost for copy in web["copies"]):
            self.scene.allow(("service_failing", "web"))
            if self.work.starts(copy_name("web", self.version))[-1].node in lost:
                self.scene.pause(WEB, time.time() - nodes[0].down_since + RETRY_SECONDS, start=nodes[0].down_since)
            self.install(*nodes)

    def note_states(self):
        """Only `workers` may fail on an empty machine, as long as `web` has another."""
        scene, history = self.scene, self.work.history
        empty = [node for node in scene.machines if time.time() < self.usable_from.get(node, math.inf)]
        serving = [node for node in scene.healthy if not scene.is_drained(node)]
        # A machine serves before the event that starts it has released it.
        has_only_empty = bool(empty) and all(node in empty for node in serving)
        states = [
            (bool(empty), history.allowed_problems, Problem("service_failing", "workers")),
            (has_only_empty, history.allowed_problems, Problem("service_failing", "web")),
            (has_only_empty, history.allowed_problems, Problem("queue_unserved", self.runner)),
            (has_only_empty, history.pauses, Pause(f"{WEB}|{self.runner}")),
            (has_only_empty, history.excuses, Excuse(WEB)),
        ]
        scene.keep_spans(self, states)

    def await_workers(self):
        """Waits until the latest copy on each node has asked for tasks."""
        scene = self.scene

        def has_fetched(node, names):
            starts = self.work.starts(copy_name(f"workers:{node.name}", self.version))
            launches = [float(name.partition("@")[2]) for name in names if name.startswith(f"{node.name}@")]
            return starts and starts[-1].time < max(launches, default=0)

        def silent():
            names = [worker["name"] for worker in self.call("worker.list", runner=self.runner)["workers"]]
            serving = [node for node in scene.cluster.nodes if not scene.is_drained(node)]
            return [node.name for node in serving if not has_fetched(node, names)]

        wait_for(lambda: f"the workers on {silent()}", lambda: not silent(), scene.patience)
