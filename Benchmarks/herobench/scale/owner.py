"""The CPU time that a queue's owner spends on each job that a peer executes."""

import argparse
import contextlib

from ..cluster.capacity import jobs_per_second, own_queue
from ..figures import row
from ..load import in_turn
from ..processor_time import clock
from .fleet import Database, Fleet

SLICES = 4


def measure(options: argparse.Namespace, stack: contextlib.ExitStack, is_shared: bool) -> None:
    database = Database(stack) if is_shared else None
    for peers, slots in (1, 4), (4, 16):
        with contextlib.ExitStack() as nodes:
            owners = {}
            for build in options.builds:
                store = database.store(f"{build.name}_{peers}") if database else {"sqlite": {}}
                fleet = Fleet(build.binary, store, nodes).grow(1, slots=0).grow(1 + peers, slots)
                owners[build.name] = own_queue(fleet.nodes[0], workers="cluster")
            count = 10 if options.quick else 1000
            times = {name: [0.0] * options.rounds for name in owners}
            for turn in range(options.rounds):
                for part in range(SLICES):
                    for name in in_turn(owners, turn + part):
                        before = clock(owners[name].pid)
                        jobs_per_second(owners[name], "echo done", count, pause=0.05)
                        times[name][turn] += (clock(owners[name].pid) - before) / (count * SLICES) * 1e6
        for name, values in times.items():
            row(f"peers: {peers}, with {slots} slots each: {name}", values, "-", " us")
        if "earlier" in times:
            row("node / earlier", [a / b for a, b in zip(times["node"], times["earlier"], strict=True)], "0.6")
