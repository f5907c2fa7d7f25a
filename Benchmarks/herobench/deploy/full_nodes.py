"""How long a service takes to find the only node with room."""

import argparse
import contextlib
import tempfile
import time
from pathlib import Path

from live_nodes import wait_for

from ..cluster.hero import Cluster
from ..cluster.hosts import Host
from ..large_jobs import has_started, submit
from ..load import job
from ..node import until

CPUS, TARGET = 4, 15


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    hosts = [Host("127.0.0.1") for _ in range(3 if options.quick else 10)]
    *others, free = Cluster(binary, home / "cluster", hosts, stack, resources={"cpus": CPUS}).nodes
    node, full = others[0], [other.name for other in others]
    # Each full node has a runner, a job and a service of its own name.
    for name in full:
        node.rpc("register_runner", {"name": name, "queue": name, "workers": "cluster"})
        node.rpc("runner.move", {"name": name, "node": name})
        fields = {"runner": name, "resources": {"cpus": CPUS}, "require": [f"node={name}"], "timeout": 3600}
        submit(node, [job(name, "shell", "exec sleep 3600") | fields])
    until(30, "the long jobs do not start", lambda: all(has_started(node, name) for name in full), pause=0.2)

    created = {}
    for name in full:
        created[name] = time.time()
        payload = f"touch {home / name}; exec sleep 3600"
        node.rpc("service.create", {"name": name, "runner": name, "payload": payload, "resources": {"cpus": 0.25}})
    with contextlib.suppress(AssertionError):
        wait_for("the services", lambda: all((home / name).exists() for name in full), options.patience)
    waits = {name: (home / name).stat().st_mtime - created[name] for name in full if (home / name).exists()}
    for name in waits:
        copies = node.rpc("service.get", {"name": name})["copies"]
        if [copy["node"] for copy in copies if copy["pid"]] != [free.name]:
            raise SystemExit(f"no figure: service {name} does not run on {free.name} alone: {copies}")

    longest = f"{max(waits.values()):.1f}" if len(waits) == len(full) else f"more than {options.patience}"
    print(f"  {len(waits)} of {len(full)} services run on the free node; longest wait {longest} s (target {TARGET})")
    return len(waits) == len(full) and max(waits.values()) <= TARGET
