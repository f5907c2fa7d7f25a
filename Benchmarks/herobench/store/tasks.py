"""Empty Python tasks from submission to result, beside Celery with Redis. Both run them in child processes.

Celery prefetches tasks and waits for no disk, so it is measured with two processes. A process here waits for a commit
after each task, so it is measured with two and with sixteen.
"""
import collections
import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from hero_supervisor import Client, TaskResult

from .. import processes
from ..figures import row
from ..node import Node
from . import nodes, queues
from .task_app import app, empty


def measure(run: Any, stack: contextlib.ExitStack) -> None:
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "tasks.db")), stack, workers="remote")
    app.client = stack.enter_context(Client(f"{node.address}:{node.port}", node.secret))
    celery = queues.Celery(*run.redis)
    count = 200 if run.is_quick else 1500
    theirs, ours = [], collections.defaultdict(list)
    for _ in range(run.rounds):
        theirs.append(celery.measure("prefork 2, all in flight", count).rate)
        for children in 2, 16:
            with worker(node, children):
                with_map(queues.IN_FLIGHT)
                ours[f"map, {children} processes"].append(rate(with_map, count))
                ours[f"submit, {children} processes"].append(rate(with_submit, count // 2))
    row("Celery with Redis, prefork 2", theirs, "-", " /s")
    for way, rates in ours.items():
        row(way, rates, "-", " /s")
        row(f"{way} / Celery", [a / b for a, b in zip(rates, theirs, strict=True)], "at least 2")


@contextlib.contextmanager
def worker(node: Node, children: int) -> Iterator[None]:
    command = [sys.executable, "-m", "hero_supervisor", "worker", "herobench.store.task_app:app"]
    command += ["--endpoint", f"{node.address}:{node.port}", "--concurrency", str(children), "--log-level", "error"]
    process = processes.start(command, env={**os.environ, "HERO_SECRET": node.secret}, stdout=subprocess.DEVNULL)
    try:
        yield
    finally:
        processes.end(process)


def rate(way: Callable[[int], None], count: int) -> float:
    started = time.monotonic()
    way(count)
    return count / (time.monotonic() - started)


def with_map(count: int) -> None:
    empty.map(range(count)).result(120)


def with_submit(count: int) -> None:
    calls: list[TaskResult[None]] = [empty.submit() for _ in range(count)]
    for call in calls:
        call.result(120)
