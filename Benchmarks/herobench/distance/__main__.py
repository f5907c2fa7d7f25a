"""Measures a node whose PostgreSQL is behind a proxy that adds latency and counts requests."""

import argparse
import contextlib
import os

from .. import processes, quick
from ..command import succeeds
from ..figures import number
from ..postgres import Server
from . import calls, runs, tasks, waiting
from .scene import Figure

PARTS = {
    "printing": calls.beside_printing_jobs,
    "bulk": calls.bulk_calls,
    "merge": calls.merge,
    "follow": calls.follow,
    "scheduled": runs.scheduled,
    "chain": runs.chain,
    "steps": runs.steps,
    "tasks": tasks.measure,
    "waiting": waiting.measure,
}


def integers(text: str) -> list[int]:
    return sorted({int(word) for word in text.split(",")})


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Benchmarks/database-distance", description=__doc__)
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (default: all)")
    add("--binary", required=True, help=argparse.SUPPRESS)
    add("--against", metavar="BINARY", help="also measure an older build, to which no target applies")
    add("--delays", type=integers, default=[0, 2, 10], metavar="MS,...", help="added round trips (default: 0,2,10)")
    add("--slots", type=integers, default=[8, 64], metavar="N,...", help="concurrent tasks (default: 8,64)")
    add("--rounds", type=int, default=3, help="rounds for each rate of tasks (default: 3)")
    add("--verbose", action="store_true", help="list the most frequent requests behind each count")
    options = quick.parse(parser, delays=[2], slots=[8], rounds=1)
    if unknown := [name for name in options.parts if name not in PARTS]:
        parser.error(f"unknown part: {unknown[0]}; use any of {', '.join(PARTS)}")
    if not all(0 <= delay <= 100 for delay in options.delays):
        parser.error("--delays must be from 0 to 100")
    if not all(slots in range(8, 129, 8) for slots in options.slots):
        parser.error("--slots must be multiples of 8, up to 128")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.against and not os.access(options.against, os.X_OK):
        parser.error(f"--against: {options.against} is not executable")
    return options


def show(figure: Figure, older: Figure | None, options: argparse.Namespace) -> None:
    values = " against ".join(number(each.value) for each in (figure, older) if each)
    target = ""
    if figure.at_most is not None:
        target = f"target at most {number(figure.at_most)}"
    elif figure.at_least is not None:
        target = f"target at least {number(figure.at_least)}"
    verdict = ": MISSED" if figure.is_missed and not options.quick else ""
    print(f"  {figure.name:<78} {values:>8}   {target}{verdict}".rstrip(), flush=True)
    if options.verbose and figure.traffic:
        for name, count in figure.traffic.requests_by_name.most_common(12):
            print(f"    {count:>6} x {name}")


def main() -> None:
    options, missed = parse(), []
    processes.raise_open_files()

    def measure(part: str, stack: contextlib.ExitStack) -> None:
        print(f"{part} (load average: {os.getloadavg()[0]:.1f})", flush=True)
        server, older = Server(stack), {}
        if options.against:
            older = {figure.name: figure for figure in PARTS[part](options.against, server, options)}
        for figure in stack.enter_context(contextlib.closing(PARTS[part](options.binary, server, options))):
            show(figure, older.get(figure.name), options)
            if figure.is_missed and figure.is_count:
                missed.append(figure.name)

    if failed := [part for part in dict.fromkeys(options.parts or PARTS) if not succeeds(measure, part)]:
        raise SystemExit(f"these parts failed: {', '.join(failed)}")
    if missed:
        quick.missed_target(options, "\n  ".join(["these counts miss their targets:", *missed]))


if __name__ == "__main__":
    main()
