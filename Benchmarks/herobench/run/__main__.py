"""Runs the parts that measure a single node."""
import functools
import sys

from ..command import Command
from ..figures import Figures
from . import calls, crash, lag, profile, scripts, self_check

PARTS = {"calls": calls.measure, "crash": crash.measure, "lag": lag.measure, "self-check": self_check.measure}
PARTS |= {"scripts": scripts.measure}
PARTS |= {f"profile-{name}": functools.partial(profile.measure, name) for name in ("list", "status", "echo", "process")}


def main():
    command = Command("run", PARTS, default="calls")
    command.parser.add_argument("--self-check", action="store_true", help="tests the measurement itself")
    command.parser.add_argument("--seconds", type=int, default=15, help="of each load of the part lag (15)")
    options = command.parse()
    if options.self_check:
        options.parts = ["self-check"]
    figures = Figures(options)
    command.run(options, lambda name, _: PARTS[name](options, figures))
    sys.exit(figures.compare())


if __name__ == "__main__":
    main()
