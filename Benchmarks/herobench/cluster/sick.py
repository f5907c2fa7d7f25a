"""The rate of one queue on four nodes of which one can start no job, beside its rate on three healthy nodes."""

import argparse
import contextlib

from ..figures import Figures, row
from ..load import in_turn
from .capacity import SLOTS, jobs_per_second, own_queue
from .hero import Cluster
from .hosts import Hosts

HEALTHY = "healthy"
# The index of the sick node. The first node owns the queue.
SICK = {"peer": 3, "owner": 0}


def measure(options: argparse.Namespace, hosts: Hosts, stack: contextlib.ExitStack, home: str, _: Figures) -> None:
    owners = {}
    for name in HEALTHY, *SICK:
        size = 4 if name in SICK else 3
        cluster = Cluster(options.binary, f"{home}/{name}", hosts.loopback(size), stack, slots=[SLOTS] * size)
        owners[name] = own_queue(cluster.nodes[0], workers="cluster")
        if name in SICK:
            data = cluster.nodes[SICK[name]].directory / "data"
            (data / "work").rename(data / "misplaced")
    rates: dict[str, list[float]] = {name: [] for name in owners}
    for turn in range(options.rounds):
        for name in in_turn(owners, turn):
            rates[name].append(jobs_per_second(owners[name], "sleep 0.4", 3 * SLOTS * (1 if options.quick else 10)))
    row("jobs per second on 3 healthy nodes", rates[HEALTHY], "-")
    for name in SICK:
        if owners[name].rpc("jobs.query", {"status": "failed", "limit": 1})["jobs"]:
            raise SystemExit(f"no figure: jobs failed with a sick {name}")
        row(f"4 nodes with a sick {name} / 3", [a / b for a, b in zip(rates[name], rates[HEALTHY], strict=True)], "0.9")
