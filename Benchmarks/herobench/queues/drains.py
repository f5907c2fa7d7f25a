"""The rounds, and the table of their figures."""

import argparse
import collections
import contextlib
import os
import signal
import tempfile
import time

from ..figures import row
from ..node import resident_mib, until
from ..processor_time import Stopwatch, family
from ..store.servers import Postgres
from .contenders import Celery, Contender, Dramatiq, Hero, PgQueuer
from .marks import runs

ASYNC = ("--concurrency", "1", "--async-concurrency", "256")
RATIOS = [
    ("drained /s", "sqlite", "celery", "at least 6"),
    ("drained /s", "sqlite", "dramatiq", "-"),
    ("drained /s", "sqlite", "dramatiq-32", "at least 1.5"),
    ("drained /s", "postgres", "pgqueuer", "-"),
    ("drained /s", "postgres", "pgqueuer-512", "-"),
    ("drained /s", "postgres-async", "pgqueuer", "at least 1.7"),
    ("drained /s", "postgres-async", "pgqueuer-512", "at least 0.45"),
    ("drained /s", "sqlite", "earlier", "-"),
    ("round trip, ms", "sqlite", "earlier", "at most 1.05"),
    ("worker, MiB", "sqlite", "earlier", "at most 1.1"),
]


def start(name: str, options: argparse.Namespace, home: str, redis: int, stack: contextlib.ExitStack) -> Contender:
    kind, _, variant = name.partition("-")
    if kind == "celery":
        return Celery(stack, redis)
    if kind == "dramatiq":
        return Dramatiq(stack, redis, *(["--threads", variant] if variant else []))
    if kind == "pgqueuer":
        return PgQueuer(stack, Postgres(home, stack), *([variant] if variant else []))
    if kind == "earlier":
        return Hero(stack, options.against, f"{home}/db", package=options.against_package)
    store = Postgres(home, stack) if kind == "postgres" else f"{home}/db"
    return Hero(stack, options.binary, store, *(ASYNC if variant else ()))


def wait_for_ends(contender: Contender, count: int) -> None:
    until(300, "not all tasks have run", lambda: runs.find(b"\0", 0, count) < 0, 0.005)
    until(60, "not all ends are recorded", lambda: not contender.unfinished(), 0.005)


def clear_marks(count: int) -> None:
    if runs[:count] != b"\1" * count:
        raise SystemExit("a task has not run exactly once")
    runs[:count] = bytes(count)


def drain(contender: Contender, count: int) -> dict[str, float]:
    members = family(contender.worker.pid)
    stopwatch = Stopwatch(contender.worker.pid, *contender.servers)
    for pid in members:
        os.kill(pid, signal.SIGSTOP)
    begun = time.monotonic()
    contender.enqueue(range(count))
    enqueued = count / (time.monotonic() - begun)
    stopwatch.start()
    begun = time.monotonic()
    for pid in members:
        os.kill(pid, signal.SIGCONT)
    wait_for_ends(contender, count)
    drained = count / (time.monotonic() - begun)
    stopwatch.stop()
    clear_marks(count)
    return {"drained /s": drained, "CPU, us": stopwatch.per_call(count, is_coarse=True), "enqueued /s": enqueued}


def measure_one(contender: Contender, seconds: float) -> dict[str, float]:
    contender.enqueue(range(200))
    wait_for_ends(contender, 200)
    clear_marks(200)
    figures = drain(contender, int(1000 * seconds))
    figures = drain(contender, int(figures["drained /s"] * seconds) + 1)
    figures["worker, MiB"] = sum(map(resident_mib, family(contender.worker.pid)))
    if isinstance(contender, Hero):
        count = int(250 * seconds)
        figures["round trip, ms"] = 1000 * contender.round_trip(range(count))
        clear_marks(count)
    return figures


def measure(options: argparse.Namespace, home: str, redis: int) -> None:
    figures: dict[tuple[str, str], list[float]] = collections.defaultdict(list)
    for turn in range(options.rounds):
        for name in options.names[:: -1 if turn % 2 else 1]:
            with contextlib.ExitStack() as stack:
                own = stack.enter_context(tempfile.TemporaryDirectory(dir=home))
                for figure, value in measure_one(start(name, options, own, redis, stack), options.seconds).items():
                    figures[figure, name].append(value)
    for (figure, name), values in sorted(figures.items()):
        row(f"{figure}: {name}", values, "-")
    for figure, ours, theirs, target in RATIOS:
        if (figure, ours) in figures and (figure, theirs) in figures:
            pairs = zip(figures[figure, ours], figures[figure, theirs], strict=True)
            row(f"{figure}: {ours} / {theirs}", [a / b for a, b in pairs], target)
