"""The command line: `python -m hero_supervisor worker MODULE:APP`."""

from __future__ import annotations

import argparse
import logging
import os
import sys

from ._task_child import LOG_FORMAT
from ._task_worker import Pool, TaskWorker
from ._version import __version__
from .errors import HeroError
from .tasks import load_app


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"expected a positive integer, got {text!r}")
    return int(text)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m hero_supervisor")
    parser.add_argument("--version", action="version", version=__version__)
    commands = parser.add_subparsers(dest="command", required=True)
    add = commands.add_parser("worker", help="run an app's tasks", epilog="HERO_SECRET sets the API key.").add_argument
    cpus = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    add("app", metavar="MODULE:APP", help="the App to import, such as tasks:app")
    add("-c", "--concurrency", type=_count, default=cpus, metavar="N", help="child processes (default: one per CPU)")
    add("--max-tasks-per-child", type=_count, metavar="N", help="replace a process after N tasks (default: never)")
    add("--runner", help="the runner to serve (default: the app's)")
    add("--endpoint", action="append", help="a node's address; repeatable (default: the app's)")
    add("--profile", help="a saved connection profile")
    add("--name", help="the worker's name in listings (default: HOST:PID)")
    levels = ["DEBUG", "INFO", "WARNING", "ERROR"]
    add("--log-level", type=str.upper, choices=levels, default="INFO", help="also for tasks (default: INFO)")
    return parser.parse_args()


def main() -> None:
    arguments = _arguments()
    app = load_app(arguments.app)
    logging.basicConfig(level=arguments.log_level, format=LOG_FORMAT)
    logging.getLogger("hero_supervisor.worker").info("tasks: %s", ", ".join(sorted(app.tasks)))
    given = {name: value for name in ("endpoint", "profile") if (value := getattr(arguments, name))}
    settings = {"target": arguments.app, "log_level": arguments.log_level, "client_options": given}
    options = {**app.client_options, **given, "concurrency": arguments.concurrency, "name": arguments.name}
    try:
        TaskWorker(arguments.runner or app.runner, Pool(settings, arguments.max_tasks_per_child), **options).run()
    except (HeroError, OSError, ValueError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
