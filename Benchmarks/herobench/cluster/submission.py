"""New jobs on three SQLite nodes, where the owner checks each id with its peers."""
import argparse
import contextlib

from ..figures import Figures, row
from ..load import Target, job, job_run, load_in_turn
from ..node import call
from .capacity import own_queue
from .hero import SECRET, Cluster
from .hosts import Hosts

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
            row(f"{method}: rate / the earlier build's", [new / earlier for new, earlier in rates], "0.7")
