"""The rate at which Python tasks that print a line leave a backlog, beside PgQueuer and Procrastinate.

Each task prints its number and the time. These lines give the rate, and show that every task ran once.
"""

import abc
import argparse
import asyncio
import contextlib
import inspect
import statistics
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from delay_proxy import Counts
from hero_supervisor import Client, Task

from .. import processes, processor_time
from ..node import until
from ..postgres import Server
from . import pgqueuer_app, procrastinate_app, task_app
from .scene import Database, Figure, Figures, client_environment, start_node

# The rate / PgQueuer's, with a process for each slot and with one for all. With fewer slots, both should be 1.
PROCESS_TARGET, ASYNC_TARGET, TARGET_SLOTS, TARGET_DELAY = 0.9, 1.2, 64, 10
ROUND_SECONDS, MAX_TASKS = 1, 3000


class Round(NamedTuple):
    rate: float
    tasks: int
    traffic: Counts
    # The workers' CPU time for each task.
    cpu_ms: float


class Setup(NamedTuple):
    """A way to run PgQueuer or Procrastinate."""

    name: str
    app: ModuleType
    # The processes that share the slots, and the connections of each.
    workers: int
    connections: int


SETUPS = [
    # PgQueuer's guide to tuning recommends each of these in one place.
    Setup("PgQueuer, one connection", pgqueuer_app, workers=1, connections=1),
    Setup("PgQueuer, pool", pgqueuer_app, workers=1, connections=5),
    # A worker fetches one job at a time, so several are much faster than one with all the slots.
    Setup("Procrastinate", procrastinate_app, workers=8, connections=4),
]


class Queue(abc.ABC):
    """A job queue with its own database and running workers."""

    def __init__(self, name: str, completed_query: str, server: Server, stack: contextlib.ExitStack) -> None:
        self.name, self._completed_query, self._total = name, completed_query, 0
        self.database = Database(server, stack)
        self.workers: list[int] = []

    def start_worker(self, command: list[str], stack: contextlib.ExitStack, **options: Any) -> None:
        worker = processes.start(command, **options)
        stack.callback(processes.end, worker)
        self.workers.append(worker.pid)

    def _cpu_seconds(self) -> float:
        return sum(processor_time.total(pid).seconds for pid in self.workers)

    @abc.abstractmethod
    def backlog(self, numbers: range) -> contextlib.AbstractContextManager[None]:
        """Enqueues tasks, none of which may start before the end of the `with` block."""

    @abc.abstractmethod
    def output(self) -> str:
        """Returns what all tasks have printed."""

    def run(self, count: int, delay: int) -> Round:
        numbers = range(self._total, self._total + count)
        self._total += count

        def is_done() -> bool:
            return self.database.value(self._completed_query) == self._total

        with contextlib.ExitStack() as stack:
            with self.backlog(numbers):
                stack.enter_context(self.database.delayed(delay))
                before, cpu_seconds = self.database.counts(), self._cpu_seconds()
            until(120, f"{self.name} does not complete its tasks", is_done, pause=0.1)
            traffic = self.database.counts() - before
        cpu_ms = 1000 * (self._cpu_seconds() - cpu_seconds) / count
        return Round(middle_rate(self.name, self.output(), numbers), count, traffic, cpu_ms)


def middle_rate(name: str, output: str, numbers: range) -> float:
    """Returns the rate of the latest round, whose tasks have these numbers."""
    lines = [(int(number), float(moment)) for number, moment in map(str.split, output.splitlines())]
    if sorted(number for number, _ in lines) != list(range(numbers.stop)):
        raise SystemExit(f"no figure: {name} did not run each task once")
    # The first and the last quarter include waking up and waiting for batches that never fill.
    moments = sorted(moment for number, moment in lines if number in numbers)
    first, span = len(numbers) // 4, len(numbers) // 2
    return span / (moments[first + span] - moments[first])


class HeroSupervisor(Queue):
    def __init__(self, binary: str, task: Task, slots: int, server: Server, stack: contextlib.ExitStack) -> None:
        self._task, is_async = task, inspect.iscoroutinefunction(task.function)
        name = f"Hero Supervisor, {'async' if is_async else 'processes'}"
        super().__init__(name, "SELECT count(*) FROM hero_jobs WHERE status = 3", server, stack)
        self._node = start_node(binary, self.database, stack, bench={"workers": "remote", "concurrency": slots})
        self._client = stack.enter_context(Client(f"{self._node.address}:{self._node.port}", self._node.secret))
        command = [sys.executable, "-m", "hero_supervisor", "worker", f"{task_app.__name__}:app"]
        command += ["--concurrency=1", f"--async-concurrency={slots}"] if is_async else [f"--concurrency={slots}"]
        self.start_worker([*command, "--log-level=error"], stack, env=client_environment(self._node))

    @contextlib.contextmanager
    def backlog(self, numbers: range) -> Iterator[None]:
        self._node.rpc("runner.pause", {"name": "bench"})
        task_app.app.client = self._client
        self._task.map(numbers)
        yield
        self._node.rpc("runner.resume", {"name": "bench"})

    def output(self) -> str:
        rows = self.database.execute("SELECT stdout FROM hero_pieces UNION ALL SELECT stdout FROM hero_jobs")
        return b"".join(stdout or b"" for (stdout,) in rows).decode()


class Peer(Queue):
    """PgQueuer or Procrastinate. The producer bypasses the proxy, and the workers print to files."""

    def __init__(self, setup: Setup, slots: int, server: Server, stack: contextlib.ExitStack) -> None:
        super().__init__(setup.name, setup.app.COMPLETED_QUERY, server, stack)
        self._app = setup.app
        asyncio.run(self._app.install(self.database.direct_url))
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
        self._logs = [home / str(number) for number in range(setup.workers)]
        command = [sys.executable, "-m", self._app.__name__, self.database.url]
        command += [str(slots // setup.workers), str(setup.connections)]
        for log in self._logs:
            with log.open("w") as file:
                self.start_worker(command, stack, stdout=file)

    @contextlib.contextmanager
    def backlog(self, numbers: range) -> Iterator[None]:
        yield
        asyncio.run(self._app.enqueue(self.database.direct_url, numbers))

    def output(self) -> str:
        return "".join(log.read_text() for log in self._logs)


def measure(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    for slots in options.slots:
        with contextlib.ExitStack() as stack:
            own: list[Task] = [task_app.print_line, task_app.print_line_async]
            queues: list[Queue] = [HeroSupervisor(binary, task, slots, server, stack) for task in own]
            queues += [Peer(setup, slots, server, stack) for setup in SETUPS]
            for queue in queues:
                queue.run(4 * slots, 0)
            for delay in options.delays:
                yield from _compare(queues, slots, delay, options)


def _compare(queues: list[Queue], slots: int, delay: int, options: argparse.Namespace) -> Figures:
    # A first, small round finds how many tasks keep each queue busy for the same time.
    sizes = {queue: 4 * slots for queue in queues}
    if not options.quick:
        for queue, size in sizes.items():
            wanted = min(queue.run(size, delay).rate * ROUND_SECONDS, MAX_TASKS)
            # Slots tend to start their tasks together, so the timed half must be a multiple of their number.
            sizes[queue] = max(1, round(wanted / size)) * size
    rounds = [{queue: queue.run(size, delay) for queue, size in sizes.items()} for _ in range(options.rounds)]
    prefix, rates = f"{delay} ms, {slots} slots", {}
    for queue in queues:
        rates[queue.name] = statistics.median(each[queue].rate for each in rounds)
        requests = statistics.median(each[queue].traffic.requests / each[queue].tasks for each in rounds)
        yield Figure(f"{prefix}: {queue.name}, tasks/s", rates[queue.name])
        yield Figure(f"{prefix}: {queue.name}, requests for each task", requests, traffic=rounds[-1][queue].traffic)
        cpu_ms = statistics.median(each[queue].cpu_ms for each in rounds)
        yield Figure(f"{prefix}: {queue.name}, workers' CPU ms for each task", cpu_ms)
    targets = [PROCESS_TARGET, ASYNC_TARGET] if slots >= TARGET_SLOTS else [1, 1]
    for product in "PgQueuer", "Procrastinate":
        best = max(rate for name, rate in rates.items() if name.startswith(product))
        for queue, target in zip(queues[:2], targets, strict=True):
            at_least = target if (product, delay) == ("PgQueuer", TARGET_DELAY) else None
            yield Figure(f"{prefix}: {queue.name} / {product}", rates[queue.name] / best, at_least=at_least)
