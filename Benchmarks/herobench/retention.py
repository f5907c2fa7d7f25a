"""CPU time of a retention pass that deletes all finished jobs but one, beside unfinished jobs with dependencies."""

import argparse
import contextlib
import statistics
import tempfile
import time

from . import quick
from .node import Node, until
from .processor_time import total
from .store import filling
from .store.servers import Postgres

TARGET = 1.2
DATABASE = "retention"
# SQL for the options of the unfinished job `i`. It needs no job that exists, so both builds delete the same jobs.
OPTIONS = "'after=absent-' || i"


def prepare(binary: str, jobs: int, unfinished: int, server: Postgres | None) -> Node:
    """Returns a stopped node whose store is over its limit."""
    store = {"postgres": {"url": server.create(DATABASE)}} if server else {"sqlite": {}}
    runners = [{"name": "parked", "workers": "remote"}]
    node = Node.standalone(binary, runners, store=store, retention={"days": 0, "max_jobs": 1})
    node.process.terminate()
    node.process.wait()
    tables = filling.Postgres(server, DATABASE) if server else filling.SQLite(node.directory / "data/jobs.db")
    tables.finished(jobs, filling.now_ms())
    tables.queued(unfinished, filling.now_ms(), options=OPTIONS)
    return node


def sweep_seconds(node: Node, jobs: int, server: Postgres | None) -> list[float]:
    """Starts the node, and returns its CPU time for the first pass, followed by that of its database server."""
    node.start()
    pids = [node.pid, server.pid] if server else [node.pid]
    samples = [[0.0] * len(pids)]
    if server:
        # The pass begins up to 90 s after the start. Count from a second before its first deletion.
        with server.connect(DATABASE) as connection:
            while connection.execute("SELECT 1 FROM hero_jobs WHERE id = 'f-1'").fetchone():
                samples = [*samples[-2:], [total(pid).seconds for pid in pids]]
                time.sleep(0.5)
    until(3600, "retention does not end", lambda: "under the retention policy" in node.log(), pause=0.05)
    seconds = [total(pid).seconds - before for pid, before in zip(pids, samples[0], strict=True)]
    if (deleted := node.metric("hero_store_expired_jobs_total")) != jobs - 1:
        raise SystemExit(f"no figure: retention has deleted {deleted:.0f} of {jobs} jobs")
    return seconds


def ratio(options: argparse.Namespace, server: Postgres | None) -> float:
    ratios = []
    for number in range(options.rounds):
        seconds = {}
        for build in ("binary", "against")[:: -1 if number % 2 else 1]:
            with prepare(getattr(options, build), options.jobs, options.unfinished, server) as node:
                seconds[build] = sweep_seconds(node, options.jobs, server)
            if server:
                server.drop(DATABASE)
        new, old = (" + ".join(f"{part:.2f}" for part in seconds[build]) for build in ("binary", "against"))
        print(f"  {new} s beside {old} s", flush=True)
        ratios.append(sum(seconds["binary"]) / sum(seconds["against"]))
    return statistics.median(ratios)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", metavar="BINARY", help="required, except with --quick")
    parser.add_argument("--jobs", type=int, default=1_000_000)
    parser.add_argument("--unfinished", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--store", choices=["sqlite", "postgres"])
    options = quick.parse(parser, jobs=100, unfinished=10, rounds=1)
    if not options.against and not options.quick:
        parser.error("--against is required")
    options.against = options.against or options.binary
    if options.jobs < 2 or options.unfinished < 1 or options.rounds < 1:
        parser.error("--jobs must be at least 2, and --unfinished and --rounds at least 1")
    ratios = []
    for store in [options.store] if options.store else ["sqlite", "postgres"]:
        print(f"{store}: {options.jobs:,} finished and {options.unfinished:,} unfinished jobs", flush=True)
        with contextlib.ExitStack() as stack:
            home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
            ratios.append(ratio(options, Postgres(home, stack) if store == "postgres" else None))
        print(f"  ratio {ratios[-1]:.2f}; the target is at most {TARGET}", flush=True)
    if max(ratios) > TARGET:
        quick.missed_target(options, "the target was missed")


if __name__ == "__main__":
    main()
