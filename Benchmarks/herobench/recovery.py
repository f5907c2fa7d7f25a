"""What ordinary trouble costs a busy cluster on PostgreSQL."""

import argparse
import contextlib
import json
import os
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from . import processes, quick
from .cluster.hosts import Host, Hosts
from .node import until
from .postgres import Server

SWITCH_ADDRESS = "198.18.0.254"
SLOTS, LONG_JOBS_PER_NODE, SHORT_JOBS = 6, 4, 3000
# In seconds.
PATIENCE, BOOT_TIME = 900, 10
# Without a new boot id, a node would know that its predecessor is dead.
BOOT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'
STARTUP_WORK = "i=0; while [ $i -lt 50000 ]; do i=$((i + 1)); done"


class Figure(NamedTuple):
    name: str
    value: float
    target: float


class Start(NamedTuple):
    node: str
    at: float


class Starts:
    """The starts that processes have noted by running `command`."""

    def __init__(self, path: Path) -> None:
        path.touch()
        self._path, self.command = path, f"echo $HERO_NODE $(date +%s.%N) >>{path}"

    def since(self, moment: float = 0) -> list[Start]:
        lines = map(str.split, self._path.read_text().splitlines())
        return [Start(node, float(at)) for node, at in lines if float(at) > moment]

    def wait(self, since: float = 0, count: int = 1) -> float:
        """Returns the time of the start that completes the count."""
        until(PATIENCE, f"the {self._path.name} did not start", lambda: len(self.since(since)) >= count, 0.5)
        return self.since(since)[count - 1].at


class Machine:
    """A host with its own network and data directory, its node, and its command line."""

    def __init__(self, binary: str, data: Path, host: Host, stack: contextlib.ExitStack) -> None:
        self.name, self.log = data.name, data.with_suffix(".log")
        self._binary, self._host, self._stack = binary, host, stack
        self._environment = {key: value for key, value in os.environ.items() if not key.startswith("HERO_")}
        self._environment |= {"HERO_DATA_DIR": str(data), "HERO_JOBS_SLOTS": str(SLOTS)}

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = [*self._host.words, self._binary, *words]
        return subprocess.run(
            command, env=self._environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE
        )

    def run(self, *words: str) -> str:
        done = self.attempt(*words)
        if done.returncode != 0:
            raise SystemExit(f"no figure: `{' '.join(words[:2])}` failed on {self.name}\n{done.stderr}")
        return done.stdout

    def set_up(self, *words: str) -> str:
        return self.run("cluster", *words, "--name", self.name, "--cluster", f"{self._host.address}:7946", "--json")

    def boot(self, *wrapper: str) -> float:
        """Returns the seconds until the node is ready."""
        boot_id, began = self.log.with_suffix(".boot"), time.monotonic()
        boot_id.write_text(f"{uuid.uuid4()}\n")
        command = [*wrapper, *self._host.words, "unshare", "--mount", "sh", "-c", BOOT, boot_id, self._binary, "node"]
        with self.log.open("a") as log:
            self._node = processes.start(command, env=self._environment, stderr=log)
        self._stack.callback(processes.end, self._node)
        until(PATIENCE, f"{self.name} is not ready", self._is_ready, 0.5)
        return time.monotonic() - began

    def _is_ready(self) -> bool:
        if self._node.poll() is not None:
            raise SystemExit(f"no figure: {self.name} has exited\n{self.log.read_text()[-2000:]}")
        return self.attempt("health", "--ready").returncode == 0

    def kill(self) -> None:
        processes.end(self._node)

    def cut_power(self) -> float:
        self._host.silence()
        self.kill()
        return time.time()

    def restore_power(self) -> float:
        self._host.heal()
        return self.boot()


@contextlib.contextmanager
def half_a_core() -> Iterator[list[str]]:
    """Yields a command prefix that runs a program in a new cgroup."""
    root = Path("/sys/fs/cgroup")
    is_v2 = (root / "cgroup.controllers").exists()
    group = Path(tempfile.mkdtemp(prefix="hero-bench-", dir=root if is_v2 else root / "cpu"))

    def remove() -> bool:
        with contextlib.suppress(OSError):
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)
        return not group.exists()

    try:
        # In microseconds, of the default period of 100 ms.
        (group / ("cpu.max" if is_v2 else "cpu.cfs_quota_us")).write_text("50000")
        yield ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group)]
    finally:
        until(60, f"{group} is not empty", remove, 0.2)


class Scene:
    """Three nodes whose slots are full of long and short jobs, and one single service."""

    def __init__(self, binary: str, lease: int, stack: contextlib.ExitStack) -> None:
        self._lease, self._throttle = lease, stack.enter_context(half_a_core())
        home = self._home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
        hosts = Hosts(True, stack).make(3)
        self._database = Server(stack, "listen_addresses='*'")
        self._machines = [Machine(binary, home / f"n{n}", host, stack) for n, host in enumerate(hosts, 1)]
        self._long, self._short, self._service = (Starts(home / name) for name in ("long-jobs", "jobs", "service"))
        first, *others = self._machines
        url = self._database.url.replace("127.0.0.1", SWITCH_ADDRESS)
        token = json.loads(first.set_up("init", "--postgres", url, "--node-lease", f"{lease}s"))["token"]
        first.boot()
        for machine in others:
            machine.set_up("join", token)
            machine.boot()

        for machine in self._machines:
            options = "--array", f"1-{LONG_JOBS_PER_NODE}", "--require", f"node={machine.name}", "--timeout", "1d"
            first.run("job", "submit", *options, f"{self._long.command}; exec sleep 86400")
        self._long.wait(count=LONG_JOBS_PER_NODE * len(hosts))
        first.run("job", "submit", "--array", f"1-{SHORT_JOBS}", f"{self._short.command}; sleep 3")
        first.run("service", "create", "single", "--nodes", "one", f"{self._service.command}; exec sleep 86400")
        self._service.wait()

    def _settle(self) -> None:
        self._short.wait(time.time(), count=20)

    def _victim(self) -> Machine:
        """Returns the machine that runs the service, and makes it the queue's owner."""
        self._settle()
        [victim] = [machine for machine in self._machines if machine.name == self._service.since()[-1].node]
        victim.run("runner", "move", "default", victim.name)
        self._settle()
        return victim

    def database_outage(self, seconds: int) -> Iterator[Figure]:
        self._settle()
        began = time.time()
        self._database.stop()
        time.sleep(seconds)
        self._database.start()
        self._settle()
        restarts = self._long.since(began) + self._service.since(began)
        yield Figure(f"long jobs and services restarted by a database outage of {seconds} s", len(restarts), 0)

    def silent_host(self) -> Iterator[Figure]:
        victim = self._victim()
        cut = victim.cut_power()
        # A job that was assigned before the cut may still start.
        yield Figure("seconds until a silent owner's queue starts jobs", self._short.wait(cut + 2) - cut, 25)
        yield Figure("seconds until its service runs elsewhere", self._service.wait(cut) - cut, self._lease + 10)
        victim.restore_power()

    def forgotten_host(self) -> Iterator[Figure]:
        victim = self._victim()
        peer = next(machine for machine in self._machines if machine is not victim)
        victim.cut_power()
        until(PATIENCE, "no member has failed", lambda: "failed" in peer.run("cluster", "members"), 0.5)
        began = time.time()
        peer.run("cluster", "forget", victim.name, "--dead")
        yield Figure("the same from the start of `cluster forget --dead`", self._service.wait(began) - began, 20)
        victim.restore_power()

    def rebooted_host(self) -> Iterator[Figure]:
        victim = self._victim()
        victim.cut_power()
        time.sleep(BOOT_TIME)
        yield Figure("seconds until a host that lost power is ready", victim.restore_power(), 20)

    def burst(self, count: int) -> Iterator[Figure]:
        machine, starts, file = self._machines[0], Starts(self._home / "services"), self._home / "services.json"
        machine.kill()
        machine.boot(*self._throttle)
        machine.run("runner", "move", "default", machine.name)
        service = {"node": machine.name, "command": f"{STARTUP_WORK}; {starts.command}; exec sleep 86400"}
        file.write_text(json.dumps({"name": "burst", "services": {f"s{n}": service for n in range(count)}}))
        logged = len(machine.log.read_text())
        machine.run("apply", "--no-wait", "--file", str(file))
        starts.wait(count=count)
        self._settle()
        losses = machine.log.read_text()[logged:].count("the lease is lost")
        yield Figure(f"leases lost while {count} services start on half a core", losses, 0)


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> Iterator[Figure]:
    scene = Scene(options.binary, options.lease, stack)
    yield from scene.database_outage(options.outage)
    yield from scene.silent_host()
    yield from scene.forgotten_host()
    yield from scene.rebooted_host()
    yield from scene.burst(options.services)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--lease", type=int, default=120, help="the node lease in seconds (default: 120)")
    parser.add_argument("--outage", type=int, default=60, help="of the database, in seconds (default: 60)")
    parser.add_argument("--services", type=int, default=200, help="how many start together (default: 200)")
    options = quick.parse(parser, lease=15, outage=1, services=3)
    if not 15 <= options.lease <= 600 or options.outage < 1 or options.services < 1:
        parser.error("--lease must be from 15 to 600, and --outage and --services at least 1")
    is_missed = False
    with contextlib.ExitStack() as stack:
        for figure in measure(options, stack):
            print(f"{figure.name}: {round(figure.value, 1)} (target {figure.target})", flush=True)
            is_missed |= figure.value > figure.target
    if is_missed:
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
