"""CPU time of a node and its database for finishing few and many runs of a template."""

import argparse
import contextlib
import os
import statistics
import tempfile

from . import quick
from .node import Node, until
from .processor_time import Stopwatch
from .store.servers import Postgres

FEW, MANY = 200, 2000
TARGET = 12
STEP = {"payload": "done", "executor": "echo"}
STEPS = {"build": STEP, "test": STEP | {"after": "build"}, "deploy": STEP | {"after": "test"}}


def seconds(binary: str, server: Postgres | None, count: int) -> float:
    """Queues `count` runs on a paused runner, and measures from its resumption until all have completed."""
    store = {"postgres": {"url": server.create(f"runs_{os.urandom(4).hex()}")}} if server else {"sqlite": {}}
    with Node.standalone(binary, store=store) as node:
        node.rpc("template.set", {"name": "bench", "runner": "bench", "steps": STEPS})
        node.rpc("runner.pause", {"name": "bench"})
        for _ in range(count // 100):
            node.batch([("template.run", {"name": "bench"})] * 100)
        stopwatch = Stopwatch(node.pid, *([server.pid] if server else []))
        stopwatch.start()
        node.rpc("runner.resume", {"name": "bench"})
        # Each run also has a closing job.
        jobs = count * (len(STEPS) + 1)
        until(600, "the runs did not complete", lambda: completed(node) >= jobs, pause=0.1)
        stopwatch.stop()
    return float(stopwatch.per_call(1, is_coarse=True)) / 1e6


def completed(node: Node) -> int:
    return int(node.rpc("get_runner_status", ["bench"])["completed"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--store", choices=["sqlite", "postgres"], help="default: both")
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    sizes, ratios = (100, 200) if options.quick else (FEW, MANY), []
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        for name in [options.store] if options.store else ["sqlite", "postgres"]:
            server = Postgres(home, stack) if name == "postgres" else None
            runs = [[seconds(options.binary, server, n) for n in sizes] for _ in range(options.rounds)]
            few, many = map(statistics.median, zip(*runs, strict=True))
            ratios.append(many / few)
            print(
                f"{name}: {sizes[0]} runs in {few:.3f} s, {sizes[1]} in {many:.3f} s, ratio {ratios[-1]:.1f}",
                flush=True,
            )
    if max(ratios) > TARGET:
        quick.missed_target(options, f"a ratio is {max(ratios):.1f}; the target is at most {TARGET}")


if __name__ == "__main__":
    main()
