"""Runs the parts one after another, each with clusters of its own, and leaves no process behind.

Nothing here passes or fails, unless --strict: it prints. With --against the parts shell, submission, forwarding and idle
measure the earlier build as well. Only what makes a figure meaningless ends it: a node that is not ready, a wrong
answer, a live node called failed.
"""
import argparse
import contextlib
import os
import random
import sys
import tempfile

from ..command import Command
from ..figures import Figures

from . import capacity, detection, dns, failover, forwarding, idle, many_runners, members, shell, submission, watching
from . import sick
from . import resources
from .hosts import Hosts

PARTS = {
    "capacity": capacity.measure,
    "resources": resources.measure,
    "sick": sick.measure,
    "shell": shell.measure,
    "submission": submission.measure,
    "forwarding": forwarding.measure,
    "idle": idle.measure,
    "runners": many_runners.measure,
    "failover": failover.measure,
    "detection": detection.measure,
    "watching": watching.measure,
    "silence": detection.measure_silence,
    "dns": dns.measure,
    "members": members.measure,
}


def main():
    command = Command("cluster", PARTS)
    parser = command.parser
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000), help="of whom to kill, and when")
    parser.add_argument("--own-network", action="store_true", help=argparse.SUPPRESS)
    options = command.parse()
    figures = Figures(options)
    print(f"seed {options.seed}", flush=True)
    with contextlib.ExitStack() as everything:
        home = everything.enter_context(tempfile.TemporaryDirectory(prefix="hero-cluster-bench-"))
        hosts = Hosts(options.own_network, everything)
        command.run(options, lambda name, stack: PARTS[name](options, hosts, stack, os.path.join(home, name), figures))
    sys.exit(figures.compare())


if __name__ == "__main__":
    main()
