"""The rate of one queue of sleeping jobs as nodes are added. The jobs use little CPU, so one machine suffices."""
import argparse
import contextlib
import time
import uuid

from ..figures import Figures, row
from ..load import JobCount, in_turn, job
from ..node import Node, until
from .hero import Cluster
from .hosts import Hosts

SLOTS = 4
TARGETS = {1: "-", 4: "3.6", 16: "13"}


def jobs_per_second(node: Node, payload: str, count: int, pause: float = 0.002) -> float:
    """Runs shell jobs on the runner `bench`, timed from their submission until the last one has a result."""
    tag, ended = uuid.uuid4().hex[:8], JobCount(node)
    # The other contenders use /bin/sh too.
    jobs = [job(f"{tag}-{number}", "shell", payload) | {"strict": False} for number in range(count)]
    started = time.monotonic()
    node.rpc("jobs.submit", {"jobs": jobs})
    node.rpc("job.result", [jobs[-1]["id"]])
    running = {"runner": "bench", "status": "running", "limit": 1}
    until(60, "the jobs did not end", lambda: not node.rpc("jobs.query", running)["jobs"], pause)
    seconds = time.monotonic() - started
    ended.expect(count)
    return count / seconds


def own_queue(node: Node, **settings: object) -> Node:
    node.rpc("register_runner", {"name": "bench", "queue": "bench"})
    node.rpc("runner.move", {"name": "bench", "node": node.name})
    node.rpc("runner.update", {"name": "bench", **settings})
    return node


def measure(options: argparse.Namespace, hosts: Hosts, stack: contextlib.ExitStack, home: str, _: Figures) -> None:
    owners = {}
    for size in TARGETS:
        cluster = Cluster(options.binary, f"{home}/{size}", hosts.loopback(size), stack, slots=[SLOTS] * size)
        owners[size] = own_queue(cluster.nodes[0], workers="cluster")
    rates: dict[int, list[float]] = {size: [] for size in TARGETS}
    for turn in range(options.rounds):
        for size in in_turn(TARGETS, turn):
            rates[size].append(jobs_per_second(owners[size], "sleep 0.4", size * SLOTS * (1 if options.quick else 10)))
    row("jobs per second on 1 node", rates[1], "-")
    for size in list(TARGETS)[1:]:
        row(f"{size} nodes / 1 node", [a / b for a, b in zip(rates[size], rates[1], strict=True)], TARGETS[size])
