"""Calls beside many printing jobs, calls on many jobs, and following a long log."""

import argparse
import contextlib
import statistics
import subprocess
import time
import uuid

from .. import processes
from ..load import job
from ..node import Node, call, until
from ..postgres import Server
from .scene import Database, Figure, Figures, client_environment, start_node, submit, wait_for_result

LATENCY_RATIO_TARGET, BULK_REQUESTS_TARGET, SOURCE_REQUESTS_TARGET, LINE_KB_TARGET = 3, 100, 3, 100
# A shell loop would start a process each second.
PRINTER = """exec perl -e '$| = 1; while (1) { print "a line\\n" if %d; sleep 1 }'"""


def beside_printing_jobs(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    count, seconds = (5, 0.5) if options.quick else (200, 4)
    silent, printing = (_run_beside(binary, server, options.delays, count, prints, seconds) for prints in (False, True))
    for delay in options.delays:
        (quiet, quiet_refusals), (busy, busy_refusals) = silent[delay], printing[delay]
        name = f"{delay} ms: job.run beside {count}"
        yield Figure(f"{name} silent jobs, mean ms", 1000 * statistics.mean(quiet))
        yield Figure(f"{name} printing jobs, mean ms", 1000 * statistics.mean(busy))
        yield Figure(f"{name} printing jobs, slowest ms", 1000 * max(busy))
        ratio = statistics.mean(busy) / statistics.mean(quiet)
        yield Figure(f"{name} printing / silent jobs", ratio, at_most=LATENCY_RATIO_TARGET)
        refusals = quiet_refusals + busy_refusals
        yield Figure(f"{delay} ms: refusals of job.run and /ready", refusals, at_most=0, is_count=True)


def _run_beside(
    binary: str, server: Server, delays: list[int], count: int, prints: bool, seconds: float
) -> dict[int, tuple[list[float], int]]:
    """Returns the latencies and the number of refusals for each delay."""
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, bench={"concurrency": 16}, printers={"concurrency": count})
        submit(node, [{"runner": "printers", "payload": PRINTER % prints, "timeout": 3600}] * count)

        def all_run() -> bool:
            return database.value("SELECT count(*) FROM hero_jobs WHERE runner = 'printers' AND status = 2") == count

        def all_print() -> bool:
            return database.value("SELECT count(DISTINCT job) FROM hero_pieces") == count

        until(60, "the jobs do not start", all_print if prints else all_run, pause=0.1)
        results = {}
        for delay in delays:
            with database.delayed(delay):
                # Jobs store their output once a second, so a backlog needs time to form.
                time.sleep(seconds / 2)
                results[delay] = _sample_runs(node, seconds)
        if not all_run():
            raise SystemExit("no figure: some of the long jobs have ended")
        return results


def _sample_runs(node: Node, seconds: float) -> tuple[list[float], int]:
    latencies, refusals, deadline = [], 0, time.monotonic() + seconds
    while time.monotonic() < deadline:
        latency, response = node.connection.post(call("job.run", {"job": job(str(uuid.uuid4()), "shell", "true")}))
        latencies.append(latency)
        refusals += "success" not in response.get("result", {})
        refusals += node.request("GET", "/ready")[0] != 200
        time.sleep(0.02)
    return latencies, refusals


def bulk_calls(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    count = 10 if options.quick else 500
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, bench={})
        node.rpc("runner.pause", {"name": "bench"})

        def measure(delay: int, title: str, method: str, params: dict[str, object]) -> Figures:
            before = database.counts()
            with database.delayed(delay):
                result = node.answer(method, params).get("result", [])
            traffic = database.counts() - before
            if isinstance(result, dict):
                accepted = len(set(result["ids"]) - {refusal["id"] for refusal in result["refused"]})
            else:
                accepted = sum("error" not in outcome for outcome in result)
            name = f"{delay} ms: {title}, {count} jobs"
            yield Figure(f"{name}: requests", traffic.requests, BULK_REQUESTS_TARGET, is_count=True, traffic=traffic)
            yield Figure(f"{name}: refused", count - accepted, at_most=0, is_count=True)

        for delay in options.delays:
            plain: dict[str, object] = {"runner": "bench", "payload": "true"}
            selected: dict[str, object] = {"filter": {"context_id": f"delay-{delay}"}}
            submit(node, [plain | {"context_id": f"delay-{delay}"}] * count)
            for method in "jobs.stop", "jobs.retry", "jobs.delete":
                yield from measure(delay, method, method, selected)
                # The next call needs finished jobs, whatever this one has refused.
                node.rpc("jobs.stop", selected)
            for title, atomic in ("jobs.submit with unique keys", False), ("the same with atomic", True):
                keys = [str(uuid.uuid4()) for _ in range(count)]
                jobs = [plain | {"id": key, "unique": {"key": key}} for key in keys]
                yield from measure(delay, title, "jobs.submit", {"jobs": jobs, "atomic": atomic})


def merge(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    sources = [f"source-{number}" for number in range(3 if options.quick else 100)]
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, node={"concurrency": 16}, worker={"workers": "remote"})
        command, environment = [binary, "worker", "--runner", "worker"], client_environment(node)
        stack.callback(processes.end, processes.start(command, env=environment, stderr=subprocess.DEVNULL))
        submit(node, [{"id": name, "runner": "node", "payload": "printf x"} for name in sources])
        submit(node, [{"id": "warm-up", "runner": "worker", "payload": "true"}])
        for name in *sources, "warm-up":
            wait_for_result(node, name)
        merging = {"payload": "cat source-*/stdout", "input_from": {name: name for name in sources}}
        for delay in options.delays:
            for runner in "node", "worker":
                job_id, before = f"merge-{runner}-{delay}", database.counts()
                with database.delayed(delay):
                    submit(node, [{"id": job_id, "runner": runner, **merging}])
                    result = wait_for_result(node, job_id)
                traffic = database.counts() - before
                if result != {"success": "x" * len(sources)}:
                    raise SystemExit(f"no figure: the merge on a {runner} at {delay} ms gave {result}")
                name = f"{delay} ms: requests for each of {len(sources)} sources, on a {runner}"
                requests = traffic.requests / len(sources)
                yield Figure(name, requests, SOURCE_REQUESTS_TARGET, is_count=True, traffic=traffic)


def follow(binary: str, server: Server, options: argparse.Namespace) -> Figures:
    """The benchmark is the job's worker, and the CLI follows the log."""
    chunks, samples = (100, 1) if options.quick else (43_200, 3)
    with contextlib.ExitStack() as stack:
        database = Database(server, stack)
        node = start_node(binary, database, stack, bench={"workers": "remote", "lease_seconds": 300})
        submit(node, [{"id": "old", "runner": "bench", "payload": "true", "timeout": 86400}])
        (leased,) = node.rpc("work.fetch", {"runner": "bench", "worker": "bench", "wait_seconds": 30})
        node.rpc("work.output", {"lease": leased["lease"], "number": 0, "stdout": "older line\n"})
        clone = """
            INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
            SELECT job, attempt, copy, stdout, stderr, 0, 0 FROM hero_pieces, generate_series(1, %s::int) AS copy"""
        database.execute(clone, chunks - 1)
        database.execute("ANALYZE hero_pieces")
        command = [binary, "job", "logs", "old", "--follow"]
        follower = processes.start(command, env=client_environment(node), stdout=subprocess.PIPE, text=True)
        stack.callback(processes.end, follower)
        lines = processes.Lines(follower.stdout)
        until(120, "the follower does not get the old lines", lambda: lines.count() == chunks, pause=0.1)

        def add_line() -> None:
            number = lines.count()
            node.rpc("work.output", {"lease": leased["lease"], "number": number, "stdout": f"line {number}\n"})
            lines.when(f"line {number}", number, time.monotonic() + 30)
            # The follower's next call belongs to this line's cost.
            time.sleep(1)

        add_line()
        for delay in options.delays:
            before = database.counts()
            with database.delayed(delay):
                for _ in range(samples):
                    add_line()
            traffic = database.counts() - before
            name, size = f"{delay} ms: kB read for a new line after {chunks:,} chunks", traffic.bytes_down / samples
            yield Figure(name, size / 1000, LINE_KB_TARGET, is_count=True, traffic=traffic)
