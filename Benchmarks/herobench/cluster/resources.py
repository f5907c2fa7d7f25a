"""The share of declared CPUs in use while jobs of mixed sizes wait. The jobs sleep, and time themselves."""

import argparse
import contextlib
import random

from ..figures import Figures, row
from ..load import job
from ..node import Node
from .hero import Cluster
from .hosts import Hosts

NODES, CPUS, SIZES = 4, 8, (1, 2, 4)


def utilisation(node: Node, count: int, seed: int, is_one_queue: bool) -> float:
    """Measures from the first start to the last, after which no job waits."""
    draw = random.Random(seed)
    prefix = f"{seed}-{is_one_queue}"
    sizes = draw.choices(SIZES, k=count)
    jobs = [
        job(f"{prefix}-{number}", "shell", f"date +%s.%N; sleep {draw.uniform(1, 3):.2f}; date +%s.%N")
        | ({"resources": {"cpus": size}} if is_one_queue else {"runner": f"cpus-{size}"})
        for number, size in enumerate(sizes)
    ]
    node.rpc("jobs.submit", {"jobs": jobs})
    spans = [[float(word) for word in node.rpc("job.result", [each["id"]])["success"].split()] for each in jobs]
    first, last = min(spans)[0], max(spans)[0]
    used = sum(size * (min(end, last) - start) for size, (start, end) in zip(sizes, spans, strict=True))
    return used / (NODES * CPUS * (last - first))


def measure(options: argparse.Namespace, hosts: Hosts, stack: contextlib.ExitStack, home: str, _: Figures) -> None:
    node = Cluster(options.binary, home, hosts.loopback(NODES), stack, resources={"cpus": CPUS}).nodes[0]
    for size in SIZES:
        name = f"cpus-{size}"
        node.rpc("register_runner", {"name": name, "queue": name, "workers": "cluster", "resources": {"cpus": size}})
    node.rpc("register_runner", {"name": "bench", "queue": "bench", "workers": "cluster"})
    count = 30 if options.quick else 240
    for title, is_one_queue in ("a queue for each size", False), ("one queue", True):
        shares = [utilisation(node, count, options.seed + turn, is_one_queue) for turn in range(options.rounds)]
        row(f"share of CPUs in use, {title}", shares, "0.9")
