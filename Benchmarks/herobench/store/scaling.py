"""What things cost as there are more of them: processor time of the node for each, and its memory. Each size has a node of its
own. A cost that grows is marked: n·log n is what may be, 1.5 times the cost of the size before for ten times as many."""
import os
import resource
import time

from ..figures import number
from ..load import Target, call, job, job_run, load_in_turn
from ..node import Node
from ..processor_time import Stopwatch

from . import filling, nodes, workers

GROWTH = 1.5


def measure(run, stack):
    # Each connection is an open file, here and in http_load.
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    most = 1000 if run.is_quick else 10_000
    for words, unit, sizes, cost in (
        ("connections that call list_runners", "us a call", (1, 10, 100, 1000, 10_000), connections),
        ("runners, of which one is asked", "us a call", (1, 10, 100, 1000, 10_000), runners),
        ("jobs that wait, while others run", "us a job", (10, 1000, 100_000, 1_000_000), waiting_jobs),
        ("jobs that wait by priority and limit", "us a job", (100, 10_000, 1_000_000), ranked_jobs),
        ("bytes of a payload", "us for each KiB", (1024, 10_240, 102_400, 1_024_000, 9_000_000), payloads),
        ("workers that fetch and finish", "us a job", (1, 10, 100, 1000), remote_workers),
    ):
        before = None
        for size in sizes:
            if run.is_quick and size > max(most, sizes[1]):
                continue
            us, mib = cost(run, size)
            bar = "#" * max(1, round(us**0.5))
            worse = " grows" if before and us > before * GROWTH else ""
            print(f"{words:<40} {size:>9} {number(us):>8} {unit:<16} {mib:>6.0f} MiB  {bar[:60]}{worse}", flush=True)
            before = us


def loaded(node, target, expected, calls, connections, tag):
    """Microseconds of processor time a call, and the memory afterwards."""
    calls = max(calls, connections * 10) // 10 * 10
    found = load_in_turn({"node": target}, expected, calls, min(connections, calls // 10), tag, is_coarse=True)["node"]
    return found.cpu, node.resident_mib()


def connections(run, size):
    with Node.standalone(run.binary) as node:
        return loaded(node, Target(node.port, call("list_runners", []), [node.pid]), "runner-1", 20_000, size, "c")


def runners(run, size):
    names = [{"name": f"r{n}", "queue": f"q{n}"} for n in range(size)] + [{"name": "bench", "concurrency": 16}]
    with Node.standalone(run.binary, names) as node:
        return loaded(
            node, Target(node.port, job_run(node.secret, "echo"), [node.pid], jobs_at=node), '"result":', 5000, 16, "r"
        )


def with_backlog(run, name, size, **options):
    """A node whose runner `parked` has so many jobs waiting, for remote workers."""
    path = os.path.join(run.home, f"{name}-{size}.db")
    runners = [nodes.RUNNERS[0], {"name": "parked", "workers": "remote"}]
    nodes.start(run.binary, nodes.sqlite(path)).stop()
    filler = filling.SQLite(path)
    filler.finished(1, filling.now_ms())
    filler.queued(size, filling.now_ms(), **options)
    return Node.standalone(run.binary, runners, store=nodes.sqlite(path), retention=nodes.RETENTION)


def ranked_jobs(run, size):
    """Takes the next job and gives it back, so that the backlog keeps its size."""
    with with_backlog(
        run, "ranked", size, options="'priority=' || (i % 201 - 100) || ' limit=2,key-' || (i % 1000)"
    ) as node:
        own, count = Stopwatch(node.pid), 1000
        own.start()
        for _ in range(count):
            [taken] = node.rpc("work.fetch", {**workers.fetch(node), "runner": "parked"})
            node.rpc("work.release", {"secret": node.secret, "lease": taken["lease"]})
        own.stop()
        return own.per_call(count, is_coarse=True), node.resident_mib()


def waiting_jobs(run, size):
    with with_backlog(run, "waiting", size) as node:
        return loaded(
            node,
            Target(node.port, job_run(node.secret, "echo"), [node.pid], jobs_at=node),
            '"result":',
            5000,
            16,
            f"w{size}",
        )


def payloads(run, size):
    with Node.standalone(run.binary) as node:
        count = max(5, 5_000_000 // size)
        own = Stopwatch(node.pid)
        own.start()
        for n in range(count):
            node.rpc("job.run", {"secret": node.secret, "job": job(f"p{n}-{time.time_ns()}", "echo", "x" * size)})
        own.stop()
        return own.per_call(count, is_coarse=True) / (size / 1024), node.resident_mib()


def remote_workers(run, size):
    with nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, f"workers-{size}.db")), workers="remote") as node:
        return loaded(node, workers.target(node), '"result":', 2000, size, f"x{size}")
