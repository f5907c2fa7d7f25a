"""A runner that carries its code, with a service on all nodes and a stream of jobs. No machine is prepared for it."""

import itertools
import json
import time

from harness import is_locked
from service_probes import wait_for_state

from .cases import Case
from .history import FIRST_VERSION, NO_CODE, Migration, Sighting
from .invariants import LAUNCH_SECONDS


class Codebase(Case):
    """A program knows its version from a file that `prepare` has made, and only if `before_update` has succeeded.

    The service `store` has a directory instead of the code, so it is updated before the migration.
    """

    title, runner, store = "A runner carries its code", "coded", "coded-store"
    settings = {"workers": "cluster", "concurrency": 8}

    def __init__(self, work):
        super().__init__(work)
        self.path = work.app / "code"
        self.path.mkdir()
        self.uses, self.migrated = self.path / "uses", self.path / "migrations"
        self.uses.touch()
        self.migrated.touch()
        self.names, self.version = (f"v{number}" for number in itertools.count(2)), FIRST_VERSION
        # By version: its file for `apply`, the file that its copies lock, and the command of `store`.
        self.files, self.locks, self.store_commands = {}, {}, {}

    def arrange(self):
        self.add_runner()
        self.scene.first.cli("apply", "-f", self.files[self.add_version(version=FIRST_VERSION)])
        self.work.streams.add(self.runner, payload=self.job_script())
        self.scene.repeat(0.25, self.probe_copies)

    def check(self):
        self.await_services()

    def await_services(self):
        node, patience = self.scene.node, self.scene.patience
        service, store = (wait_for_state(node, name, patience=patience) for name in (self.runner, self.store))
        runner = self.call("runner.get", name=self.runner)
        assert service["release"] == runner["release"] and "next_release" not in runner, (service, runner)
        assert store["payload"] == self.store_commands[self.version], store

    def await_use(self, since):
        """Waits until a copy and a job have had the deployed version."""

        def is_used():
            sightings = [*self.work.history.code_sightings, *self.starts()]
            return len({seen.name for seen in sightings if seen.version == self.version and seen.end >= since}) == 2

        self.scene.linger(is_used, time.time() + self.scene.patience)

    # Versions

    def add_version(self, flaw=None, seconds=0, version=None, changes_store=False):
        """`flaw` names the script that fails, and `seconds` is how long `prepare` takes."""
        version = version or next(self.names)
        starts = {
            "prepare": f"sleep {seconds}; {self.pass_gate(version, 'preparing')}",
            "before_update": self.start_migration(version),
            "service": f"exec 7<{self.path}/{version}.up; flock -s 7; {self.pass_gate(version, 'updating')}",
        }
        ends = {
            "prepare": f"echo {version} >prepared",
            "before_update": f"touch {self.path}/$(cat prepared).migrated",
            "service": self.serve(self.runner),
        }
        if flaw:
            ends[flaw] = f"echo the flaw of {version}; exit 1"
        (self.path / version).mkdir()
        for name in starts:
            (self.path / version / name).write_text(f"{starts[name]}\n{ends[name]}\n")
        store_gate = self.pass_gate(version if changes_store else FIRST_VERSION, "updating_stores")
        self.store_commands[version] = f"{store_gate}; {self.serve(self.store)}"
        code = {"from": version, "prepare": "sh prepare", "before_update": "sh before_update"}
        services = {
            self.runner: self.service(self.runner, f"{self.record('service')}; exec sh service"),
            self.store: self.service(self.store, self.store_commands[version]) | {"directory": str(self.path)},
        }
        file = {"name": self.runner, "runners": {self.runner: self.settings | {"code": code}}, "services": services}
        (path := self.path / f"{version}.yaml").write_text(json.dumps(file))
        (lock := self.path / f"{version}.up").touch()
        self.files[version], self.locks[version] = str(path), lock
        return version

    def service(self, name, command):
        """Its check fails until the copy has passed its gate."""
        check = {"command": f"! flock -ns {self.path}/{name}-$HERO_NODE.ready true", "start_period": "10m"}
        return {"runner": self.runner, "nodes": "all", "command": command, "check": check}

    def serve(self, name):
        return f"exec 6>>{self.path}/{name}-$HERO_NODE.ready; flock 6; exec sleep 9999"

    def start_migration(self, version):
        """Each migration holds one lock for as long as any of its processes lives. A repeated one skips the gate."""
        lock = f"exec 9>>{self.path}/migration.lock; flock -n 9 && word=alone || word=overlap"
        record = f'echo "$word {version} $HERO_NODE $(date +%s.%N)" >>{self.migrated}'
        gate = f"test -e {self.mark(version, 'migrating')} || {{ {self.pass_gate(version, 'migrating')}; }}"
        return f"{lock}; {record}; {gate}"

    # Gates, which keep a deployment at one of its steps. They are open unless an event closes them.

    def mark(self, version, step):
        return self.path / f"{version}-{step}.reached"

    def pass_gate(self, version, step):
        return f"touch {self.mark(version, step)}; flock -s {self.work.app}/{version}-{step}.gate true"

    def close_gate(self, version, step):
        self.mark(version, step).unlink(missing_ok=True)
        return self.work.gate(f"{version}-{step}")

    def has_reached_gate(self, version, step):
        return self.mark(version, step).exists()

    # What has run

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
        for name, version, since, moment in whole_lines(self.uses):
            yield Sighting(max(float(since), float(moment) - LAUNCH_SECONDS), float(moment), name, version)

    def migrations(self):
        for word, version, node, moment in whole_lines(self.migrated):
            yield Migration(float(moment), node, version, word == "overlap")


def whole_lines(path):
    """A line that is being appended can be read in part."""
    return map(str.split, path.read_text().split("\n")[:-1])
