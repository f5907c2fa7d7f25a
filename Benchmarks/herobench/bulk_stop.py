"""The time for stopping a large array from the CLI, and by one call."""

import argparse
import contextlib
import os
import statistics
import subprocess
import tempfile
import time

from . import quick
from .node import Node, until
from .store.servers import Postgres

JOBS = 5000
TARGET = 1.5


def cli(binary: str, node: Node, *arguments: str) -> None:
    variables = {"HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": node.secret}
    subprocess.run([binary, "job", *arguments], env=os.environ | variables, check=True, capture_output=True)


def seconds(binary: str, node: Node, count: int, *, by_cli: bool) -> float:
    """Submits an array whose first members run, and measures its stop."""
    array = f"array-{os.urandom(4).hex()}"
    cli(binary, node, "submit", "--runner", "bench", "--id", array, "--array", f"1-{count}", "exec sleep 600")
    until(60, "no job started", lambda: node.rpc("get_runner_status", ["bench"])["running"] == 16)
    start = time.monotonic()
    if by_cli:
        cli(binary, node, "stop", array)
    else:
        node.rpc("jobs.stop", {"filter": {"context_id": array}})
    elapsed = time.monotonic() - start
    if node.rpc("jobs.count", {"context_id": array})["counts"]["failed"] != count:
        raise SystemExit("not all jobs were stopped")
    return elapsed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--store", choices=["sqlite", "postgres"], help="default: both")
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    count, ratios = 100 if options.quick else JOBS, []
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        for name in [options.store] if options.store else ["sqlite", "postgres"]:
            store = (
                {"postgres": {"url": Postgres(home, stack).create("stop")}} if name == "postgres" else {"sqlite": {}}
            )
            with Node.standalone(options.binary, store=store) as node:
                rounds = [
                    [seconds(options.binary, node, count, by_cli=by_cli) for by_cli in (True, False)]
                    for _ in range(options.rounds)
                ]
            command, call = map(statistics.median, zip(*rounds, strict=True))
            ratios.append(command / call)
            print(f"{name}: job stop {command:.3f} s, jobs.stop {call:.3f} s, ratio {ratios[-1]:.2f}", flush=True)
    if max(ratios) > TARGET:
        quick.missed_target(options, f"a ratio is {max(ratios):.2f}; the target is at most {TARGET}")


if __name__ == "__main__":
    main()
