"""Jobs that are handed over one by one, by one client and by 64 at a time, and 10,000 of them with one call: each for itself, or
all or none. Nothing starts them."""
import os
import time

from ..figures import row
from ..load import Load, Target, call, job, load_in_turn
from ..processor_time import Stopwatch

from . import nodes

# By the number of connections.
SINGLE = {1: "jobs.create, one connection", 64: "jobs.create, 64 connections"}
WAYS = {"jobs.submit, 10,000 with a call": False, "jobs.submit, the same with atomic": True}
AT_ONCE = 10_000


def measure(run, stack):
    running = {
        build.name: nodes.start(build.binary, nodes.sqlite(os.path.join(run.home, f"bulk-{build.name}.db")), stack)
        for build in run.builds
    }
    singles = {
        name: Target(
            node.port, call("jobs.create", {"secret": node.secret, "job": job("IDENTIFIER", "echo")}), [node.pid]
        )
        for name, node in running.items()
    }
    for n in range(run.rounds):
        for connections, figure in SINGLE.items():
            calls = AT_ONCE // (10 if run.is_quick or connections == 1 else 1)
            for name, found in load_in_turn(
                singles, '"result":', calls, connections, f"r{n}-{connections}", n, is_coarse=True
            ).items():
                run.figures.add(figure, name, found)
        for name, node in running.items():
            for way, is_atomic in WAYS.items():
                run.figures.add(way, name, submit(node, run.count(AT_ONCE), is_atomic, f"{n}-{is_atomic}"))
    for figure in (*SINGLE.values(), *WAYS):
        run.figures.show(figure)
    for way in WAYS:
        rates = run.figures.of(way, "node", "rate")
        for connections, figure in SINGLE.items():
            row(
                f"{way} / {figure}",
                [a / b for a, b in zip(rates, run.figures.of(figure, "node", "rate"))],
                "at least 5" if connections == 1 else "-",
            )


def submit(node, count, is_atomic, tag):
    jobs = [job(f"{tag}-{n}", "echo") for n in range(count)]
    own = Stopwatch(node.pid)
    own.start()
    started = time.monotonic()
    answers = node.rpc("jobs.submit", {"secret": node.secret, "jobs": jobs, "start": False, "atomic": is_atomic})
    rate = count / (time.monotonic() - started)
    own.stop()
    if any("error" in answer for answer in answers):
        raise SystemExit(f"no figure: {answers[:3]}")
    return Load(rate, None, None, own.per_call(count, is_coarse=True))
