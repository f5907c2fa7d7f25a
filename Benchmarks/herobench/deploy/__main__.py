"""How services are placed, restarted and deployed when something is in the way."""

import argparse
import contextlib
import os
import time

from live_nodes import STORES

from .. import quick
from . import full_nodes, interrupted_task, interruptions, job_rate, one_line_change, ten_deployments, ten_releases

# Each part prints its figures, and returns whether they meet its targets.
SERVICE_PARTS = {
    "full-nodes": full_nodes.measure,
    "interrupted-task": interrupted_task.measure,
    "ten-deployments": ten_deployments.measure,
}
# These deploy a Django application with `code.install`, which older nodes do not know.
CODE_PARTS = {
    "one-line-change": one_line_change.measure,
    "interruptions": interruptions.measure,
    "ten-releases": ten_releases.measure,
    "job-rate": job_rate.measure,
}
PARTS = SERVICE_PARTS | CODE_PARTS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", type=os.path.abspath, help="an older node, which runs the parts without code too")
    parser.add_argument("--patience", type=int, default=75, help="seconds to wait for a service or task (default: 75)")
    parser.add_argument("--always-web", action="store_true", help="update the web service in all ten deployments")
    parser.add_argument("--store", choices=STORES, default="postgres", help="for parts with code (default: postgres)")
    parser.add_argument("--rounds", type=int, default=3, help="one-line changes (default: 3)")
    parser.add_argument("--interruptions", type=int, default=40, help="interrupted deployments (default: 40)")
    parser.add_argument("--releases", type=int, default=10, help="deployments in ten-releases (default: 10)")
    parser.add_argument("--jobs", type=int, default=500, help="jobs in each round of job-rate (default: 500)")
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(PARTS)} (default: all)")
    options = quick.parse(parser, patience=15, rounds=1, interruptions=3, releases=1, jobs=20)
    numbers = (options.patience, options.rounds, options.interruptions, options.releases, options.jobs)
    if min(numbers) < 1 or options.jobs > 1000:
        parser.error("all numbers must be at least 1, and --jobs at most 1000")
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part: {', '.join(sorted(unknown))}")

    def measure(part: str, binary: str) -> bool:
        print(f"{part}, {binary}", flush=True)
        begun = time.monotonic()
        with contextlib.ExitStack() as stack:
            meets_targets = PARTS[part](binary, options, stack)
        print(f"  the part took {time.monotonic() - begun:.0f} s", flush=True)
        return meets_targets

    missed = []
    for part in options.parts or PARTS:
        if not measure(part, options.binary):
            missed.append(part)
        if options.against and part in SERVICE_PARTS:
            measure(part, options.against)
    if missed:
        quick.missed_target(options, f"missed a target: {', '.join(missed)}")


if __name__ == "__main__":
    main()
