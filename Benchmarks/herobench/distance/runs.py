"""Pipelines: many that fire together, a growing chain, and steps that pass a file along."""

import argparse
import contextlib
import time

from delay_proxy import Counts

from ..node import until
from ..postgres import Server
from .scene import Database, Figure, Figures, start_node, submit, wait_for_result

FIRING_REQUESTS_TARGET, APPEND_REQUESTS_TARGET, STEP_ROUND_TRIPS_TARGET, COMMITS_TARGET = 400, 15, 8, 50
ECHO: dict[str, object] = {"payload": "done", "executor": "echo"}
TWO_STEPS = {"first": ECHO, "second": ECHO | {"after": "first"}}
# Long enough that the node's own time for a step hardly varies beside it.
STEP_DELAY_MS = 40


def scheduled(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    for delay in options.delays:
        yield _fire_together(binary, server, 3 if options.quick else 100, delay)


def _fire_together(binary: str, server: Server, count: int, delay: int) -> Figure:
    """Counts from just before the firing until all runs have completed."""
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, bench={"concurrency": 256})
        names = [f"pipeline-{number}" for number in range(count)]
        templates = [{"name": name, "runner": "bench", "steps": TWO_STEPS} for name in names]
        due = int(time.time()) + 4 + count // 10
        schedules = [{"name": name, "cron": _cron(due), "template": name} for name in names]
        node.rpc("config.apply", {"name": "bench", "templates": templates, "schedules": schedules})
        if time.time() > due - 1:
            raise SystemExit("no figure: the schedules were stored too late")
        time.sleep(due - 0.5 - time.time())

        def all_completed() -> bool:
            # Each run also has a closing job.
            return database.value("SELECT count(*) FROM hero_jobs WHERE status = 3") == count * (len(TWO_STEPS) + 1)

        before = database.counts()
        with database.delayed(delay):
            until(120, "the runs do not complete", all_completed, pause=0.1)
        traffic = database.counts() - before
        name = f"{delay} ms: requests for {count} scheduled pipelines that fire together"
        return Figure(name, traffic.requests, FIRING_REQUESTS_TARGET, is_count=True, traffic=traffic)


def _cron(second: int) -> str:
    return time.strftime("%S %M %H * * *", time.gmtime(second))


def chain(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    length = 5 if options.quick else 100
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, bench={})
        node.rpc("runner.pause", {"name": "bench"})

        def link(number: int) -> dict[str, object]:
            return ECHO | {"id": f"link-{number}", "runner": "bench", "after": [f"link-{number - 1}"][:number]}

        submit(node, [link(number) for number in range(length)])
        for number, delay in enumerate(options.delays, start=length):
            before = _when_quiet(database)
            with database.delayed(delay):
                submit(node, [link(number)])
                time.sleep(0.2)
            traffic = database.counts() - before
            name = f"{delay} ms: requests to append a job to a waiting chain of {length}"
            yield Figure(name, traffic.requests, APPEND_REQUESTS_TARGET, is_count=True, traffic=traffic)


def _when_quiet(database: Database) -> Counts:
    """Returns the counts after the work that follows an earlier call."""
    time.sleep(1)
    return database.counts()


def steps(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    """The round trips in sequence are the time that a delay adds to a chain of steps, divided by that delay."""
    length, runs = (3, 5) if options.quick else (20, 200)
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, bench={}, paused={})

        def run_chain(name: str, delay: int, has_files: bool) -> tuple[float, Counts]:
            ids = [f"{name}-{delay}-{number}" for number in range(length + 1)]
            jobs: list[dict[str, object]] = []
            for former, job_id in zip([None, *ids], ids, strict=False):
                # Each artifact is new to the store.
                job: dict[str, object] = {"id": job_id, "runner": "bench", "payload": f"echo {job_id} >out"}
                if has_files:
                    job["artifacts"] = ["out"]
                if former:
                    job |= {"input_from": {"former": former}} if has_files else {"after": [former]}
                jobs.append(job)
            node.rpc("runner.pause", {"name": "bench"})
            submit(node, jobs)
            before = _when_quiet(database)
            with database.delayed(delay):
                node.rpc("runner.resume", {"name": "bench"})
                if "success" not in (result := wait_for_result(node, ids[-1])):
                    raise SystemExit(f"no figure: the chain gave {result}")
            traffic = database.counts() - before
            ends = "SELECT extract(epoch FROM max(completed_at) - min(completed_at)) FROM hero_jobs WHERE id = ANY(%s)"
            return float(database.execute(ends, ids).fetchone()[0]) / length, traffic

        for name, title, target in ("plain", "without files", None), ("files", "with a file", STEP_ROUND_TRIPS_TARGET):
            (near, _), (far, traffic) = (run_chain(name, delay, name == "files") for delay in (0, STEP_DELAY_MS))
            trips = (far - near) * 1000 / STEP_DELAY_MS
            yield Figure(f"round trips in sequence for a step {title}", trips, target, traffic=traffic)
            yield Figure(f"requests for a step {title}", traffic.requests / (length + 1))

        node.rpc("template.set", {"name": "bench", "runner": "paused", "steps": TWO_STEPS})
        node.rpc("runner.pause", {"name": "paused"})
        for delay in options.delays:
            before = _when_quiet(database)
            with database.delayed(delay):
                for _ in range(0, runs, 100):
                    node.batch([("template.run", {"name": "bench"})] * min(runs, 100))
            traffic = database.counts() - before
            name = f"{delay} ms: commits that create {runs} runs, in batches of 100"
            yield Figure(name, traffic.only("insert").requests, COMMITS_TARGET, is_count=True, traffic=traffic)
