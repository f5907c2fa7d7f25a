"""How services are placed, restarted and deployed when something is in the way."""

import argparse
import contextlib
import os

from .. import quick
from . import full_nodes, interrupted_task, ten_deployments

# Each part prints its figures, and returns whether they meet its targets.
PARTS = {
    "full-nodes": full_nodes.measure,
    "interrupted-task": interrupted_task.measure,
    "ten-deployments": ten_deployments.measure,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", type=os.path.abspath, help="an older node, which runs each part afterwards")
    parser.add_argument("--patience", type=int, default=75, help="seconds to wait for a service or task (default: 75)")
    parser.add_argument("--always-web", action="store_true", help="update the web service in all ten deployments")
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(PARTS)} (default: all)")
    options = quick.parse(parser, patience=15)
    if options.patience < 1:
        parser.error("--patience must be at least 1")
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part: {', '.join(sorted(unknown))}")

    def measure(part: str, binary: str) -> bool:
        print(f"{part}, {binary}", flush=True)
        with contextlib.ExitStack() as stack:
            return PARTS[part](binary, options, stack)

    missed = []
    for part in options.parts or PARTS:
        if not measure(part, options.binary):
            missed.append(part)
        if options.against:
            measure(part, options.against)
    if missed:
        quick.missed_target(options, f"missed a target: {', '.join(missed)}")


if __name__ == "__main__":
    main()
