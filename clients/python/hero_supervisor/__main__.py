"""The command line: `python -m hero_supervisor worker|apply MODULE:APP`."""

from __future__ import annotations

import argparse

from . import _task_commands as commands
from ._version import __version__


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m hero_supervisor")
    parser.add_argument("--version", action="version", version=__version__)
    parsers = parser.add_subparsers(dest="command", required=True)
    for name, summary, add_options in (
        ("worker", "run an app's tasks", commands.add_worker_options),
        ("apply", "create or update the schedules of an app's periodic tasks", commands.add_apply_options),
    ):
        command = parsers.add_parser(name, help=summary, epilog="HERO_SECRET sets the API key.")
        command.add_argument("target", metavar="MODULE:APP", help="the App to import, such as tasks:app")
        add_options(command)
    options = vars(parser.parse_args())
    if options["command"] == "worker":
        commands.work(options)
    else:
        print(commands.apply(options))


if __name__ == "__main__":
    main()
