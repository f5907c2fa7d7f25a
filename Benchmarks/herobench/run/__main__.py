"""Runs the parts that measure a single node."""
import sys

from ..command import Command
from ..figures import Figures
from . import calls, self_check

PARTS = {"calls": calls.measure}


def main():
    command = Command("run", PARTS, default="calls")
    command.parser.add_argument("--self-check", action="store_true", help="tests the measurement itself")
    options = command.parse()
    if options.self_check:
        return self_check.run()
    figures = Figures(options)
    command.run(options, lambda name, _: PARTS[name](options, figures))
    sys.exit(figures.compare())


if __name__ == "__main__":
    main()
