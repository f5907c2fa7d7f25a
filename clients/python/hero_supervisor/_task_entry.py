"""Starts a worker's children through the script that started the worker, such as a project's `manage.py`.

The script may prepare the process before it runs a command, and only running it again repeats that.
"""

from __future__ import annotations

import os
import runpy
import sys
from collections.abc import Awaitable, Mapping
from typing import Any, Callable, Optional, TypeVar

from ._outcome import log

T = TypeVar("T")

#: Set in a child while the script runs. The command calls it instead of starting another worker.
resume: Optional[Callable[[], None]] = None


def describe() -> Optional[dict[str, Any]]:
    """Returns how to run this process's script again, as JSON, or `None` if it has none."""
    main, arguments = sys.modules["__main__"], sys.argv
    # The script may have removed options of its own.
    if arguments[0] in (original := getattr(sys, "orig_argv", [])):
        arguments = original[original.index(arguments[0]) :]
    if spec := getattr(main, "__spec__", None):
        return None if spec.name == "__main__" else {"module": spec.name, "arguments": arguments}
    path = getattr(main, "__file__", "")
    return {"path": os.path.abspath(path), "arguments": arguments} if os.path.isfile(path) else None


async def start_with_fallback(start: Callable[[Mapping[str, Any]], Awaitable[T]], settings: dict[str, Any]) -> T:
    """Starts one of a worker's first children. If that works only without the script, removes it from `settings`.

    A script may be unable to run twice, for example because it opens a port.
    """
    entry = settings.get("entry")
    try:
        return await start(settings)
    except ChildProcessError:
        if not entry:
            raise
    started = await start({**settings, "entry": None})
    if settings.pop("entry", None):
        script = entry["arguments"][0]
        log.warning("a process could not start through %s, so processes now start without that script's set-up", script)
    return started


def run(entry: Mapping[str, Any], serve: Callable[[], None]) -> None:
    global resume
    resume, sys.argv[:] = serve, entry["arguments"]
    if "module" in entry:
        runpy.run_module(entry["module"], run_name="__main__", alter_sys=True)
    else:
        runpy.run_path(entry["path"], run_name="__main__")
