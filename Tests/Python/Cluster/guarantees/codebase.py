"""A runner that carries its code, with a service on all nodes and a stream of jobs. No machine is prepared for it."""

import itertools
import json
import time

from harness import is_locked
from service_probes import wait_for_state

from .cases import Case
from .history import FIRST_VERSION, NO_CODE, Sighting
from .invariants import LAUNCH_SECONDS


class Codebase(Case):
    """A program knows its version from a file that `prepare` has made, and only if `before_update` has succeeded."""

    title, runner = "A runner carries its code", "coded"
    settings = {"workers": "cluster", "concurrency": 8}

    def __init__(self, work):
        super().__init__(work)
        self.path = work.app / "code"
        self.path.mkdir()
        self.uses = self.path / "uses"
        self.uses.touch()
        self.names, self.version = (f"v{number}" for number in itertools.count(2)), FIRST_VERSION
        # By version: its file for `apply`, and the file that its copies lock.
        self.files, self.locks = {}, {}

    def arrange(self):
        self.add_runner()
        self.scene.first.cli("apply", "-f", self.files[self.add_version(version=FIRST_VERSION)])
        self.work.streams.add(self.runner, payload=self.job_script())
        self.scene.repeat(0.25, self.probe_copies)

    def check(self):
        self.await_service()

    def await_service(self):
        service = wait_for_state(self.scene.node, self.runner, patience=self.scene.patience)
        assert service["release"] == self.call("runner.get", name=self.runner)["release"], service

    def add_version(self, flaw=None, seconds=0, version=None):
        """`flaw` names the step that fails, and `seconds` is how long `prepare` takes."""
        version = version or next(self.names)
        steps = {
            "prepare": f"sleep {seconds}; echo {version} >prepared",
            "before_update": f"touch {self.path}/$(cat prepared).migrated",
            "service": f"exec 7<{self.path}/{version}.up; flock -s 7; exec sleep 9999",
        }
        if flaw:
            steps[flaw] = f"echo the flaw of {version}; exit 1"
        (self.path / version).mkdir()
        for name, script in steps.items():
            (self.path / version / name).write_text(script + "\n")
        code = {"from": version, "prepare": "sh prepare", "before_update": "sh before_update"}
        service = {"runner": self.runner, "nodes": "all", "command": f"{self.record('service')}; exec sh service"}
        if flaw == "service":
            # On a busy machine, even its failure can take more than a second.
            service["healthy_after"] = "30s"
        file = {"runners": {self.runner: self.settings | {"code": code}}, "services": {self.runner: service}}
        (path := self.path / f"{version}.yaml").write_text(json.dumps({"name": self.runner} | file))
        (lock := self.path / f"{version}.up").touch()
        self.files[version], self.locks[version] = str(path), lock
        return version

    def record(self, name, since=0):
        """Returns a script that notes which code it was started with."""
        find = f"version=$(cat prepared) && test -e {self.path}/$version.migrated || version={NO_CODE}"
        return f'{find}; echo "{name} $version {since} $(date +%s.%N)" >>{self.uses}'

    def job_script(self, since=0):
        return f"{self.record('job', since)}; {self.work.script()}"

    def submit_jobs(self, label):
        """Unlike those of the stream, these jobs cannot have been given their release earlier than now."""
        names = [f"{self.runner}-{label}-{number}" for number in range(4)]
        self.work.submit_scripts(self.runner, dict.fromkeys(names, self.job_script(since=time.time())))

    def probe_copies(self):
        for version, lock in list(self.locks.items()):
            since = time.time()
            if is_locked(lock):
                self.work.history.code_sightings.append(Sighting(since, time.time(), "service", version))

    def starts(self):
        for name, version, since, moment in map(str.split, self.uses.read_text().splitlines()):
            yield Sighting(max(float(since), float(moment) - LAUNCH_SECONDS), float(moment), name, version)
