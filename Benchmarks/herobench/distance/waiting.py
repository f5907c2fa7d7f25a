"""The memory and rate of a worker with 500 tasks that wait for a second, beside arq and Celery on Redis."""

import argparse
import contextlib
import re
import signal
import statistics
import sys
import tempfile
from pathlib import Path
from types import ModuleType

from .. import processes, processor_time
from ..node import until
from ..postgres import Server
from ..store.servers import redis
from . import arq_app, celery_app, task_app
from .scene import Figure, Figures
from .tasks import HeroSupervisor, middle_rate

MEMORY_TARGET, RATE_TARGET = 3, 0.95
RATE, CPU, MEMORY = "tasks/s", "worker's CPU ms for each task", "MiB"


def memory_mib(pid: int) -> float:
    """Returns the sum of the peak resident sizes of a process and its children, which counts shared pages in each."""
    statuses = "".join(Path(f"/proc/{member}/status").read_text() for member in processor_time.family(pid))
    return sum(map(int, re.findall(r"VmHWM:\s*(\d+)", statuses))) / 1024


class RedisPeer:
    def __init__(self, app: ModuleType, slots: int, stack: contextlib.ExitStack) -> None:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        self._app, self._log, self._total = app, Path(home, "output"), 0
        self._url, _ = redis(home, "", stack)
        with self._log.open("a") as file:
            self._worker = processes.start([sys.executable, "-m", app.__name__, self._url, str(slots)], stdout=file)
        stack.callback(processes.end, self._worker)

    def run(self, count: int) -> dict[str, float]:
        name, numbers = self._app.__name__, range(self._total, self._total + count)
        self._total += count
        self._worker.send_signal(signal.SIGSTOP)  # It has no other way to let a backlog build up.
        self._app.enqueue(self._url, numbers)
        before = processor_time.clock(self._worker.pid)
        self._worker.send_signal(signal.SIGCONT)
        until(120, f"{name} does not finish", lambda: self._log.read_text().count("\n") >= self._total, pause=0.1)
        return {
            RATE: middle_rate(name, self._log.read_text(), numbers),
            CPU: 1000 * (processor_time.clock(self._worker.pid) - before) / count,
            MEMORY: memory_mib(self._worker.pid),
        }


def measure(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    slots, waves = (8, 4) if options.quick else (500, 8)
    with contextlib.ExitStack() as stack:
        hero = HeroSupervisor(binary, task_app.wait_and_print, slots, server, stack)

        def run_hero(count: int) -> dict[str, float]:
            result = hero.run(count, 0)
            return {RATE: result.rate, CPU: result.cpu_ms, MEMORY: memory_mib(hero.workers[0])}

        peers = {name: RedisPeer(app, slots, stack).run for name, app in [("arq", arq_app), ("Celery", celery_app)]}
        systems = {hero.name: run_hero, **peers}
        for run in systems.values():
            run(slots)
        rounds = [{name: run(waves * slots) for name, run in systems.items()} for _ in range(options.rounds)]
    for unit in RATE, CPU, MEMORY:
        medians = {name: statistics.median(each[name][unit] for each in rounds) for name in systems}
        for name, value in medians.items():
            yield Figure(f"{slots} slots: {name}, {unit}", value)
        yield Figure(
            f"{slots} slots: {hero.name} / arq, {unit}",
            medians[hero.name] / medians["arq"],
            at_least=RATE_TARGET if unit == RATE else None,
            at_most=MEMORY_TARGET if unit == MEMORY else None,
        )
