"""Empty Python tasks from submission to result, beside Celery with Redis. Both run them in child processes.

Celery waits for no disk, so it is measured with two processes. A process here waits for a commit after each window of
tasks, so it is measured with two and with sixteen.
"""
import collections
import contextlib
import os
import random
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from typing import Any

from hero_supervisor import Client

from .. import processes, processor_time
from ..figures import row
from ..node import Node, resident_mib, until
from . import nodes, queues
from .task_app import app, rate, sleep, with_handler, with_map, with_submit


def measure(run: Any, stack: contextlib.ExitStack) -> None:
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "tasks.db")), stack, workers="remote")
    app.client = stack.enter_context(Client(f"{node.address}:{node.port}", node.secret))
    celery = queues.Celery(*run.redis)
    count = 20 if run.is_quick else 1500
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


def measure_handlers(run: Any, stack: contextlib.ExitStack) -> None:
    """Successful tasks with `on_final_failure` beside those without."""
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "handlers.db")), stack, workers="remote")
    app.client = stack.enter_context(Client(f"{node.address}:{node.port}", node.secret))
    count, ratios = 20 if run.is_quick else 1500, []
    with worker(node, 2):
        with_handler(queues.IN_FLIGHT)
        for number in range(run.rounds):
            order = (with_map, with_handler) if number % 2 else (with_handler, with_map)
            rates = {way: rate(way, count) for way in order}
            ratios.append(rates[with_handler] / rates[with_map])
    row("map with on_final_failure / without", ratios, "at least 0.8")


def measure_stops(run: Any, stack: contextlib.ExitStack) -> None:
    """The time until three running tasks have ended."""
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "stops.db")), stack, workers="remote")
    app.client = stack.enter_context(Client(f"{node.address}:{node.port}", node.secret))
    times = []
    with worker(node, 3):
        for _ in range(run.rounds):
            group = sleep.map([100] * 3)
            while any(call.status() == "queued" for call in group.calls):
                time.sleep(0.05)
            time.sleep(random.random())  # Anywhere between two of the worker's checks.
            started = time.monotonic()
            group.stop()
            times.append(1000 * (time.monotonic() - started))
    row("stop three running tasks", times, "at most 1000 ms", " ms")


def compare_packages(run: Any, stack: contextlib.ExitStack) -> None:
    """This Python package beside an earlier one, each as both submitter and worker."""
    if not run.earlier_package:
        print("skipped without --against-package")
        return
    paths = {"current": os.environ["PYTHONPATH"], "earlier": f"{run.earlier_package}:{os.environ['PYTHONPATH']}"}
    variables = {}
    for name, path in paths.items():
        node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, f"{name}.db")), stack, workers="remote")
        stack.enter_context(worker(node, 2, PYTHONPATH=path))
        connection = {"HERO_SECRET": node.secret, "HERO_ENDPOINTS": f"{node.address}:{node.port}"}
        variables[name] = {**os.environ, **connection, "PYTHONPATH": path}
    command = [sys.executable, "-m", "herobench.store.task_app", "20" if run.is_quick else "1500"]
    ratios = collections.defaultdict(list)
    for number in range(run.rounds):
        order = sorted(paths, reverse=number % 2 == 0)
        rates = {name: subprocess.check_output(command, env=variables[name]).split() for name in order}
        for way, now, before in zip(["map", "submit"], rates["current"], rates["earlier"], strict=True):
            ratios[way].append(float(now) / float(before))
    for way, values in ratios.items():
        row(f"{way}, 2 processes / earlier package", values, "at least 0.95")


def measure_idle_runners(run: Any, stack: contextlib.ExitStack) -> None:
    """A worker for 14 idle runners beside a worker for one, at the same time. Each has two children."""
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "runners.db")), stack, workers="remote")
    names = [f"idle-{number}" for number in range(14)]
    for name in names:
        node.rpc("register_runner", {"name": name, "queue": name})
        node.rpc("runner.update", {"name": name, "workers": "remote"})
    pids = [stack.enter_context(worker(node, 2, runners)) for runners in (names, ["bench"])]
    until(120, "the workers do not connect", lambda: len(node.rpc("worker.list", {})["workers"]) == len(names) + 1, 0.2)
    time.sleep(3)  # Until each runner has had its first turn.
    times, sizes = [], []
    for _ in range(1 if run.is_quick else run.rounds):
        before = [processor_time.total(pid).seconds for pid in pids]
        time.sleep(30)  # The length of a poll for many runners.
        many, one = (processor_time.total(pid).seconds - start for pid, start in zip(pids, before, strict=True))
        times.append(many / one)
        many, one = (sum(map(resident_mib, processor_time.family(pid))) for pid in pids)
        sizes.append(many / one)
    row("CPU time, 14 idle runners / one", times, "at most 2")
    row("memory, 14 idle runners / one", sizes, "at most 1.2")


@contextlib.contextmanager
def worker(node: Node, children: int, runners: Sequence[str] = (), /, **variables: str) -> Iterator[int]:
    """Yields the worker's process ID."""
    command = [sys.executable, "-m", "hero_supervisor", "worker", "herobench.store.task_app:app"]
    command += ["--endpoint", f"{node.address}:{node.port}", "--concurrency", str(children), "--log-level", "error"]
    command += [f"--runner={name}" for name in runners]
    environment = {**os.environ, "HERO_SECRET": node.secret, **variables}
    process = processes.start(command, env=environment, stdout=subprocess.DEVNULL)
    try:
        yield process.pid
    finally:
        processes.end(process)
