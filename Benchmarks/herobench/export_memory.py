"""Peak resident memory of `store export` and `store import`, and of the nodes that serve an export."""

import argparse
import contextlib
import json
import os
import subprocess
import tempfile
from pathlib import Path

from . import quick
from .cluster.hero import SECRET
from .node import Node, free_port, resident_mib, until
from .store import filling

TARGET_MIB = 100
NODES = 3


def start(nodes: list[Node]) -> None:
    for node in nodes:
        node.start()
    until(120, "the nodes do not find each other", lambda: all(node.is_complete(NODES) for node in nodes))


def fill(node: Node, count: int) -> None:
    """Stores finished jobs, each with an id of this node and a history of four events."""
    store, now = filling.SQLite(node.directory / "data/jobs.db"), filling.now_ms()
    store.finished(count, now)
    history = "".join(f"{now}\t{kind}\t1\t{node.name}\t\n" for kind in ("created", "queued", "started", "completed"))
    with store.open() as database:
        database.execute("UPDATE jobs SET id = ? || id, history = ?", (node.name, history))


def measure(label: str, binary: str, arguments: list[str], jobs: int) -> float:
    """Runs a `store` command, checks how many jobs it reports, and returns its peak in MiB."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("HERO_")}
    command = ["/usr/bin/time", "-f", "%M %e", binary, "store", *arguments, "--json"]
    done = subprocess.run(command, env=environment | {"HERO_SECRET": SECRET}, capture_output=True, text=True)
    if done.returncode != 0 or json.loads(done.stdout)["jobs"] != jobs:
        raise SystemExit(f"{label} should report {jobs} jobs: {done.stdout}{done.stderr}")
    kib, seconds = map(float, done.stderr.split()[-2:])
    print(f"{label}: {kib / 1024:.0f} MiB, {jobs:,} jobs in {seconds:.1f} s", flush=True)
    return kib / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--jobs", type=int, default=1_000_000)
    options = quick.parse(parser, jobs=300)
    binary, jobs = options.binary, options.jobs
    if jobs < NODES:
        parser.error(f"--jobs must be at least {NODES}")
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        seeds, nodes = [f"127.0.0.1:{free_port()}" for _ in range(NODES)], []
        key = os.urandom(32).hex()
        for number, address in enumerate(seeds, 1):
            settings = {
                "cluster": {"listen": address, "seeds": seeds, "keys": [key]},
                "auth": {"admin_secrets": [SECRET]},
                "retention": {"max_jobs": jobs},
            }
            nodes.append(stack.enter_context(Node(binary, settings, f"n{number}")))
        start(nodes)
        for number, node in enumerate(nodes):
            node.kill()
            fill(node, (jobs + number) // NODES)
        start(nodes)

        idle = [node.resident_mib() for node in nodes]
        arguments = ["export", "--cluster", "--endpoint", f"127.0.0.1:{nodes[0].port}", "--output", f"{home}/all"]
        peaks = [measure("store export --cluster", binary, arguments, jobs)]
        print(f"  file: {Path(home, 'all').stat().st_size >> 20} MiB")
        for node, before in zip(nodes, idle, strict=True):
            peaks.append(resident_mib(node.pid, "VmHWM"))
            print(f"  {node.name}{' (called)' if node is nodes[0] else ''}: {peaks[-1]:.0f} MiB, {before:.0f} before")
        peaks.append(measure("store import", binary, ["import", "--data-dir", f"{home}/data", f"{home}/all"], jobs))
        arguments = ["export", "--data-dir", f"{home}/data", "--output", f"{home}/one"]
        peaks.append(measure("store export", binary, arguments, jobs))
    if max(peaks) >= TARGET_MIB:
        quick.missed_target(options, f"a process used {max(peaks):.0f} MiB; the target is under {TARGET_MIB}")


if __name__ == "__main__":
    main()
