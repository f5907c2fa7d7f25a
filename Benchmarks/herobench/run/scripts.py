"""What the defaults cost: shell jobs under each shell, and a call whose sender must be identified."""
import argparse
import contextlib

from ..figures import Figures, row
from ..load import SLICES, Target, job, load_in_turn
from ..node import Node, call

BARE = "bare job"
# The scripts that ask for the defaults. A release without them ignores that, and runs all under /bin/sh.
SCRIPTS = {
    "#!/bin/sh": "#!/bin/sh\necho done",
    "strict, one command": "echo done",
    "strict, three lines": "cd .\nname=done\necho $name",
    "strict, a pipe into head": "seq 3 | head -n 1",
    "strict, a sourced file with a pipe": "echo 'seq 3 | head -n 1' >lib.sh; . ./lib.sh",
}
KEYLESS = "runner.get without a key, 32 connections"


def measure(options: argparse.Namespace, figures: Figures) -> None:
    for n in range(options.rounds):
        print(f"  round {n + 1} of {options.rounds}", flush=True)
        with contextlib.ExitStack() as stack:
            nodes = {build.name: stack.enter_context(Node.standalone(build.binary)) for build in options.builds}
            for figure, script in ({BARE: "echo done"} | SCRIPTS).items():
                targets = {name: run_target(node, script, figure != BARE) for name, node in nodes.items()}
                add(options, figures, figure, targets, '"success"', 2500, n)
            body = call("runner.get", ["bench"])
            targets = {name: Target(node.port, body, [node.pid]) for name, node in nodes.items()}
            add(options, figures, KEYLESS, targets, '"concurrency"', 250_000, n)
    for figure in (BARE, *SCRIPTS, KEYLESS):
        figures.show(figure)
    for figure in (name for name in SCRIPTS if name.startswith("strict")):
        base, build = (figure, options.builds[1].name) if len(options.builds) > 1 else (BARE, "node")
        pairs = zip(figures.of(figure, "node", "cpu"), figures.of(base, build, "cpu"), strict=True)
        added = [(strict - plain) / 1000 for strict, plain in pairs]
        row(f"{figure}: CPU time beyond /bin/sh", added, "1", " ms")
        figures.exclude_from_verdict(figure)


def run_target(node: Node, script: str, has_defaults: bool) -> Target:
    params = {"secret": node.secret, "job": job("IDENTIFIER", "shell", script)}
    body = call("job.run", params | ({"defaults": True} if has_defaults else {}))
    return Target(node.port, body, [node.pid], jobs_at=node)


def add(
    options: argparse.Namespace,
    figures: Figures,
    figure: str,
    targets: dict[str, Target],
    expected: str,
    calls: int,
    n: int,
) -> None:
    calls, slices = (calls // 25, 2) if options.quick else (calls, SLICES)
    tag = f"{''.join(filter(str.isalpha, figure))}-{n}"
    load_in_turn(targets, expected, calls // 4, 32, f"{tag}-warm", n, True, 1)
    for name, load in load_in_turn(targets, expected, calls, 32, tag, n, options.quick, slices).items():
        figures.add(figure, name, load)
