"""New jobs on three SQLite nodes, where the owner checks each id with its peers, and shell jobs that all execute."""
import argparse
import collections
import contextlib

from ..figures import Figures, row
from ..load import SLICES, Target, in_turn, job, job_run, load_in_turn
from ..node import Node, call
from .capacity import jobs_per_second, own_queue
from .hero import SECRET, Cluster
from .hosts import Hosts

# The least rate, as a share of the earlier build's.
TARGET = "0.9"
CALLS = {
    "jobs.create": call("jobs.create", {"secret": SECRET, "job": job("IDENTIFIER", "echo")}),
    "job.run echo": job_run(SECRET, "echo"),
}


def measure(
    options: argparse.Namespace, hosts: Hosts, stack: contextlib.ExitStack, home: str, figures: Figures
) -> None:
    clusters = {}
    for build in options.builds:
        clusters[build.name] = Cluster(build.binary, f"{home}/{build.name}", hosts.loopback(3), stack).nodes
        own_queue(clusters[build.name][0], concurrency=16)
    count = 640 if options.quick else 20_000
    for index, (method, body) in enumerate(CALLS.items()):
        figure = f"{method}, 3 nodes, 64 connections"
        targets = {name: Target(nodes[0].port, body, [node.pid for node in nodes]) for name, nodes in clusters.items()}
        for turn in range(options.rounds):
            for name, load in load_in_turn(targets, '"result":', count, 64, f"s{index}-{turn}", turn).items():
                figures.add(figure, name, load)
        figures.show(figure)
        if options.against:
            rates = zip(*(figures.of(figure, name, "rate") for name in clusters), strict=True)
            row(f"{method}: rate / the earlier build's", [new / earlier for new, earlier in rates], TARGET)
    measure_shell_jobs(options, {name: nodes[0] for name, nodes in clusters.items()})


def measure_shell_jobs(options: argparse.Namespace, owners: dict[str, Node]) -> None:
    count, rates = 40 if options.quick else 3000, collections.defaultdict(list)
    for owner in owners.values():
        owner.rpc("runner.update", {"name": "bench", "workers": "cluster"})
    for turn in range(options.rounds):
        seconds = dict.fromkeys(owners, 0.0)
        for part in range(SLICES):
            for name in in_turn(owners, turn + part):
                seconds[name] += count / SLICES / jobs_per_second(owners[name], "echo done", count // SLICES)
        for name, total in seconds.items():
            rates[name].append(count / total)
    for name, values in rates.items():
        row(f"shell jobs per second on 3 nodes: {name}", values, "-")
    if options.against:
        ratios = [new / earlier for new, earlier in zip(rates["node"], rates["earlier"], strict=True)]
        row("shell jobs: rate / the earlier build's", ratios, TARGET)
