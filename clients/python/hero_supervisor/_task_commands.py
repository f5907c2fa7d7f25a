"""The commands that `python -m hero_supervisor` and Django's `manage.py` share."""

from __future__ import annotations

import argparse
import asyncio
import json
import logging
import os
import re
import signal
import sys
from collections.abc import Mapping
from typing import Any

from . import _task_connection, _task_entry
from ._durations import delay
from ._outcome import log
from ._sharing.pool import SharingPool
from ._task_child import import_app
from ._task_logging import LOG_FORMAT
from ._task_pool import Pool
from ._task_process import TaskProcess
from ._task_worker import TaskWorker
from .errors import HeroError, WrongState


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"expected a positive integer, got {text!r}")
    return int(text)


def _duration(text: str) -> float:
    try:
        return delay(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"expected a duration such as 30s or 5m, up to 365d, got {text!r}") from None


def _size(text: str) -> int:
    match = re.fullmatch(r"(\d+(?:\.\d+)?) *([KMGT])(I?B?)", text.upper())
    if not match or not float(match[1]):
        raise argparse.ArgumentTypeError(f"expected a size with a unit, such as 512MiB or 2GB, got {text!r}")
    return int(float(match[1]) * (1000 if match[3] == "B" else 1024) ** " KMGT".index(match[2]))


def _add_connection_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--endpoint", action="append", help="a node's address; repeatable (default: the app's)")
    parser.add_argument("--profile", help="a saved connection profile")


def add_worker_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    cpus = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    add("-c", "--concurrency", type=_count, default=cpus, metavar="N", help="child processes (default: one per CPU)")
    add("--async-concurrency", type=_count, metavar="N", help="async calls that may share a process (default: none)")
    add("--max-tasks-per-child", type=_count, metavar="N", help="replace a process after N tasks (default: never)")
    add("--max-memory-per-child", type=_size, metavar="SIZE", help="replace a process that uses more after a task")
    for flag, default, summary in (
        ("--stop-grace", "5s", "how long an interrupted task may clean up"),
        ("--unknown-task-wait", "60s", "how long a call of an unknown task is left to other workers"),
    ):
        add(flag, type=_duration, default=default, metavar="TIME", help=f"{summary} (default: {default})")
    add("--keep-process-state", action="store_true", help="keep a task's changes to variables, the umask and the like")
    add("--runner", action="append", help="a runner to serve; repeatable (default: the app's)")
    _add_connection_options(parser)
    add("--name", help="the worker's name in listings (default: HOST:PID)")
    levels = ["DEBUG", "INFO", "WARNING", "ERROR"]
    add("--log-level", type=str.upper, choices=levels, default="INFO", help="also for tasks (default: INFO)")


def add_apply_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--dry-run", action="store_true", help="only show the changes")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--prune", action="store_const", const=True, help="delete the schedules that the app no longer has")
    add("--no-prune", action="store_const", const=False, dest="prune", help="keep them as the app's")
    add("--disown", action="store_true", help="keep them, but no longer as the app's")
    _add_connection_options(parser)


def _settings(options: Mapping[str, Any]) -> dict[str, Any]:
    return {**options, "client_options": {name: options[name] for name in ("endpoint", "profile") if options[name]}}


async def _describe_app(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Imports the app in a child, so that nothing it does to its process can affect the worker."""
    process = TaskProcess({**settings, "only_describe": True, "stop_grace": 1})
    try:
        return await process.start()
    finally:
        await process.close()


def work(options: Mapping[str, Any]) -> None:
    settings = _settings(options)
    logging.basicConfig(level=options["log_level"], format=LOG_FORMAT)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # If it is ignored, which is inherited, children have no exit status.
    try:
        app = asyncio.run(_task_entry.start_with_fallback(_describe_app, settings))
        client_options = _task_connection.adopt(app["connection"])
        log.info("tasks: %s", ", ".join(app["tasks"]))
        for warning in app["warnings"]:
            log.warning("%s", warning)
        arguments = {**client_options, "concurrency": options["concurrency"], "name": options["name"]}
        runners, wait = options["runner"] or app["runner"], options["unknown_task_wait"]
        pool = SharingPool(settings) if options["async_concurrency"] else Pool(settings)
        TaskWorker(runners, pool, wait, app["handles_failures"], **arguments).run()
    except (HeroError, OSError, ValueError) as error:
        sys.exit(f"error: {error}")


def work_after_exec() -> None:
    work(json.loads(sys.argv.pop()))


def apply(options: Mapping[str, Any]) -> str:
    """Returns the report to print."""
    app = import_app(_settings(options))
    try:
        plan = app.apply_schedules(dry_run=options["dry_run"], prune=options["prune"], disown=options["disown"])
    except (HeroError, OSError, ValueError) as error:
        if isinstance(error, WrongState) and (unlisted := error.data.get("unlisted")):
            sys.exit(
                f"error: the app no longer has {', '.join(unlisted)}, which would keep firing; "
                "pass --prune to delete that, or --disown to keep it. Nothing was changed."
            )
        sys.exit(f"error: {error}")
    for warning in plan["warnings"]:
        print(f"warning: {warning}", file=sys.stderr)
    lines = [f"{change['action']} schedule {change['name']}" for change in plan["changes"]]
    total = f"{'would apply' if options['dry_run'] else 'applied'} {len(lines)} change{'s' * (len(lines) != 1)}"
    return "\n".join([*lines, total])
