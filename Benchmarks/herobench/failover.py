"""What a long node lease costs when an owner falls silent, a worker dies or all machines reboot."""

import argparse
import contextlib
import os
import signal
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import quick
from .cluster.hero import SECRET
from .gated_jobs import Group
from .node import Node, free_port, until
from .postgres import Server

# In seconds.
EXTRA_WAIT_TARGET, REBOOT_TARGET = 5, 10


class Scene:
    """Three nodes. The first owns the runner and has no slots. The others and a worker share the jobs."""

    def __init__(self, binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
        self.binary, self.options, self.stack = binary, options, stack
        self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
        self.database = Server(stack)
        seeds, key = [f"127.0.0.1:{free_port()}" for _ in range(3)], os.urandom(32).hex()
        self.nodes: list[Node] = []
        for number, address in enumerate(seeds, 1):
            settings = {
                "cluster": {"listen": address, "seeds": seeds, "keys": [key]},
                "auth": {"admin_secrets": [SECRET]},
                "store": {"postgres": {"url": self.database.url, "lease_seconds": options.lease}},
                "jobs": {"slots": 0 if number == 1 else options.jobs // 4, "drain_seconds": 0},
            }
            self.nodes.append(stack.enter_context(Node(binary, settings, f"n{number}")))
            self.nodes[-1].start()
        until(120, "the nodes do not find each other", lambda: all(node.is_complete(3) for node in self.nodes))
        self.owner, self.peer = self.nodes[0], self.nodes[-1]
        for name, workers in ("peers", "cluster"), ("workers", "remote"):
            self.owner.rpc("register_runner", {"name": name, "queue": name})
            settings = {"workers": workers, "concurrency": options.jobs, "lease_seconds": options.job_lease}
            self.owner.rpc("runner.update", {"name": name, **settings})
            self.owner.rpc("runner.move", {"name": name, "node": "n1"})

    def start_worker(self) -> subprocess.Popen[bytes]:
        endpoints = ",".join(f"{node.address}:{node.port}" for node in self.nodes)
        command = [self.binary, "worker", "--runner", "workers", "--concurrency", str(self.options.jobs)]
        variables = os.environ | {"HERO_ENDPOINTS": endpoints, "HERO_SECRET": SECRET}
        worker = subprocess.Popen(command, env=variables, stderr=subprocess.DEVNULL, cwd=self.home)
        self.stack.callback(worker.wait)
        self.stack.callback(worker.kill)
        return worker

    def start_jobs(self) -> tuple[subprocess.Popen[bytes], list[Group]]:
        worker, on_peers = self.start_worker(), self.options.jobs // 4 * 2
        counts = {"peers": on_peers, "workers": self.options.jobs - on_peers}
        groups = [Group(self.home, name, count, self.stack) for name, count in counts.items()]
        for name, group in zip(counts, groups, strict=True):
            group.submit(self.peer, runner=name)
        return worker, groups

    def silent_owner(self) -> float:
        """Returns the number of jobs that started again."""
        _, groups = self.start_jobs()
        os.kill(self.owner.pid, signal.SIGSTOP)
        self.stack.callback(os.kill, self.owner.pid, signal.SIGCONT)
        time.sleep(self.options.lease)
        until(120, "no peer takes over", lambda: self.peer.rpc("cluster.status")["runners"]["unavailable"] == 0, 0.5)
        for group in groups:
            group.release()
            group.wait_for_results(self.peer)
        return sum(count > 1 for group in groups for count in group.starts().values())

    def dead_worker(self) -> float:
        """Returns the seconds until all its jobs have started on another worker."""
        worker, (_, group) = self.start_jobs()
        worker.kill()
        killed = time.monotonic()
        self.start_worker()
        until(600, "the jobs do not start again", lambda: min(group.starts().values()) > 1, pause=0.1)
        return time.monotonic() - killed

    def reboot(self) -> float:
        """Returns the seconds from the database's return until all nodes are ready. The database stops first."""
        self.database.stop()
        for node in self.nodes:
            os.kill(node.pid, signal.SIGTERM)
        for node in self.nodes:
            node.process.wait(120)
            node.kill()
            # To the node, another lock file is another boot.
            (node.directory / "data/instance.lock").rename(node.directory / "former.lock")
            node.start()
        self.database.start()
        back = time.monotonic()
        until(600, "the nodes do not return", lambda: all(node.is_complete(3) for node in self.nodes), pause=0.1)
        return time.monotonic() - back


PARTS = {
    "jobs that a silent owner restarts": Scene.silent_owner,
    "seconds that a dead worker's jobs wait": Scene.dead_worker,
    "seconds until a clean reboot ends": Scene.reboot,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", help="an older node, which runs at the same time")
    parser.add_argument("--lease", type=int, default=120, help="store.postgres.lease_seconds (default: 120)")
    parser.add_argument("--job-lease", type=int, default=60, help="the runners' lease_seconds (default: 60)")
    parser.add_argument("--jobs", type=int, default=100)
    options = quick.parse(parser, lease=15, job_lease=45, jobs=4)
    if not 3 <= options.lease <= 600 or not 1 <= options.job_lease <= 300 or not 4 <= options.jobs <= 200:
        parser.error("--lease must be from 3 to 600, --job-lease from 1 to 300, and --jobs from 4 to 200")

    def measure(binary: str, part: str) -> float:
        with contextlib.ExitStack() as stack:
            return PARTS[part](Scene(binary, options, stack))

    binaries, results = [options.binary, *filter(None, [options.against])], []
    for part in PARTS:
        with ThreadPoolExecutor() as pool:
            results.append(list(pool.map(measure, binaries, [part] * len(binaries))))
        print(f"{part}: {' against '.join(f'{value:.1f}'.removesuffix('.0') for value in results[-1])}", flush=True)
    (restarts, *_), (wait, *older_wait), (reboot, *_) = results
    if restarts or wait > min(older_wait, default=options.job_lease) + EXTRA_WAIT_TARGET or reboot > REBOOT_TARGET:
        quick.missed_target(options, f"the targets are 0 jobs, {EXTRA_WAIT_TARGET} s longer and {REBOOT_TARGET} s")


if __name__ == "__main__":
    main()
