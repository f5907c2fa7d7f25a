"""Runs the parts one after another, each with nodes and databases of its own, and leaves no process behind.

Nothing here passes or fails, unless --strict: it prints. With --against the parts transactions, queues, beanstalkd, workers
and bulk measure the earlier build as well. Only what makes a figure meaningless ends it: a server that does not start, a call
that is answered with an error.
"""
import argparse
import contextlib
import functools
import os
import sys
import tempfile

from ..command import Command
from ..figures import Figures

from . import arrays, beanstalk, bulk, chain, confinement, each_file, growth, large, queues, refusals
from . import scaling, servers, tasks, transactions, workers

PARTS = {
    "transactions": transactions.measure,
    "queues": queues.measure,
    "beanstalkd": beanstalk.measure,
    "workers": workers.measure,
    "bulk": bulk.measure,
    "tasks": tasks.measure,
    "tasks-handlers": tasks.measure_handlers,
    "tasks-stops": tasks.measure_stops,
    "tasks-runners": tasks.measure_idle_runners,
    "tasks-package": tasks.compare_packages,
    "arrays": arrays.measure,
    "chain": chain.measure,
    "each-file": each_file.measure,
    "confinement": confinement.measure,
    **{f"large-{store}": functools.partial(large.measure, store) for store in ("sqlite", "postgres")},
    "refusals": refusals.measure,
    **{f"scaling-{dimension.name}": dimension.measure for dimension in scaling.DIMENSIONS},
    "growth-sqlite": growth.measure_sqlite,
    "growth-postgres": growth.measure_postgres,
}


class Run:
    """What all parts share."""

    def __init__(self, options, home, stack):
        self.binary, self.builds, self.libraries = options.binary, options.builds, options.libraries
        self.figures = Figures(options)
        self.home, self._stack = home, stack
        self.is_quick = options.quick
        self.seconds, self.rounds = 1 if options.quick else 3, options.rounds
        self.size = options.jobs
        self.earlier_package = options.against_package

    def count(self, usual):
        """A number of calls or jobs, which --quick reduces."""
        return max(1, usual // 100) if self.is_quick else usual

    @functools.cached_property
    def postgres(self):
        return servers.Postgres(self.home, self._stack)

    @functools.cached_property
    def redis(self):
        # Celery's app keeps the first address that it is given.
        return servers.redis(self.home, self.libraries, self._stack)


def main():
    command = Command("store", PARTS)
    parser = command.parser
    parser.add_argument("--jobs", type=int, default=1_000_000, help="in the big store (1000000)")
    parser.add_argument("--against-package", metavar="DIR", help="clients/python of an earlier checkout")
    parser.add_argument("--libraries", required=True, help=argparse.SUPPRESS)
    options = command.parse(jobs=2000, against_package="clients/python")
    if options.against_package and not os.path.isdir(f"{options.against_package}/hero_supervisor"):
        parser.error(f"--against-package: {options.against_package} does not contain hero_supervisor")
    print("server CPU: CPU time of the database server")
    with contextlib.ExitStack() as everything:
        home = everything.enter_context(tempfile.TemporaryDirectory(prefix="hero-store-bench-"))
        run = Run(options, home, everything)
        command.run(options, lambda name, stack: PARTS[name](run, stack))
    sys.exit(run.figures.compare())


if __name__ == "__main__":
    main()
