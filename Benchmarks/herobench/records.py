"""CPU time of a node and its database for storing few and many schedules."""

import argparse
import contextlib
import os
import statistics
import tempfile
from collections.abc import Callable

from . import quick
from .node import Node
from .processor_time import Stopwatch
from .store.servers import Postgres

FEW, MANY = 200, 2000
TARGET = 15

Schedules = list[dict[str, object]]


def applied(node: Node, schedules: Schedules) -> None:
    node.rpc("config.apply", {"name": "bench", "schedules": schedules})


def created(node: Node, schedules: Schedules) -> None:
    for schedule in schedules:
        node.rpc("schedule.create", schedule)


def seconds(binary: str, server: Postgres | None, write: Callable[[Node, Schedules], None], count: int) -> float:
    """Writes `count` schedules to a new node, and checks that they outlast a restart."""
    store = {"postgres": {"url": server.create(f"records_{os.urandom(4).hex()}")}} if server else {"sqlite": {}}
    job = {"runner": "bench", "payload": "true"}
    with Node.standalone(binary, store=store) as node:
        stopwatch = Stopwatch(node.pid, *([server.pid] if server else []))
        stopwatch.start()
        write(node, [{"name": f"s{number}", "cron": "@yearly", "job": job} for number in range(count)])
        stopwatch.stop()
        node.restart_ms()
        if (found := len(node.rpc("schedule.list", {}))) != count:
            raise SystemExit(f"no figure: {found} of {count} schedules were stored")
    return float(stopwatch.per_call(1, is_coarse=True)) / 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--rounds", type=int, default=3)
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    sizes, ratios = (2, 20) if options.quick else (FEW, MANY), []
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        for name, server in [("SQLite", None), ("PostgreSQL", Postgres(home, stack))]:
            for write in (applied, created):
                runs = [[seconds(options.binary, server, write, n) for n in sizes] for _ in range(options.rounds)]
                few, many = map(statistics.median, zip(*runs, strict=True))
                ratios.append(many / few)
                times = f"{sizes[0]} in {few:.3f} s, {sizes[1]} in {many:.3f} s"
                print(f"{name}, {write.__name__}: {times}, ratio {ratios[-1]:.1f}", flush=True)
    if max(ratios) > TARGET:
        quick.missed_target(options, f"a ratio is {max(ratios):.1f}; the target is at most {TARGET}")


if __name__ == "__main__":
    main()
