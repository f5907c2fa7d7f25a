"""How long a busy node's API pauses in a restart in place, and whether its jobs and services notice."""

import argparse
import contextlib
import http.client
import itertools
import statistics
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import quick
from .gated_jobs import Group
from .node import Node, free_port, until
from .postgres import Server

WEB_CLIENTS = 4


def responds(port: int, path: str) -> bool:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            response.read()
            return response.status == 200
        except (OSError, http.client.HTTPException):
            return False


@contextlib.contextmanager
def requests(port: int, path: str, clients: int = 1) -> Iterator[list[tuple[float, bool]]]:
    """Sends requests throughout the block, and one after it. Yields each one's end and whether it succeeded."""
    outcomes: list[tuple[float, bool]] = []
    done = threading.Event()

    def send() -> None:
        is_last = False
        while not is_last:
            is_last = done.wait(0.005)
            succeeded = responds(port, path)
            outcomes.append((time.monotonic(), succeeded))

    with ThreadPoolExecutor(clients) as pool:
        senders = [pool.submit(send) for _ in range(clients)]
        try:
            until(60, f"port {port} does not respond", lambda: any(succeeded for _, succeeded in outcomes))
            yield outcomes
        finally:
            done.set()
        for sender in senders:
            sender.result()


def longest_pause(outcomes: list[tuple[float, bool]]) -> float:
    return max(b - a for a, b in itertools.pairwise(sorted(end for end, succeeded in outcomes if succeeded)))


def restart(node: Node) -> tuple[float, float]:
    """Returns the seconds for which the node was not ready, and those of the whole restart with its check."""
    params = {"node": node.rpc("cluster.status")["node"]}

    def is_done() -> bool:
        try:
            return bool(node.answer("node.status", params).get("result", {}).get("restart", {}).get("state") == "done")
        except (OSError, http.client.HTTPException):
            return False

    with requests(node.port, "/ready") as outcomes:
        started = time.monotonic()
        node.rpc("node.restart", params)
        until(60, "the restart does not finish", is_done)
        seconds = time.monotonic() - started
    return longest_pause(outcomes), seconds


def start_services(node: Node, count: int, starts: Path) -> int:
    """Returns the web server's port. It logs each request, so it depends on the node to read its output."""
    port = free_port()
    programs = [f"/usr/bin/python3 -m http.server --bind 127.0.0.1 {port}", *["sleep 86400"] * (count - 1)]
    starts.touch()
    for number, program in enumerate(programs):
        payload = f"echo {number} >>{starts}; exec {program}"
        node.rpc("service.create", {"name": f"s{number}", "runner": "bench", "payload": payload})
    until(120, "the services do not start", lambda: len(starts.read_text().split()) == count and responds(port, "/"))
    return port


def measure(options: argparse.Namespace, kind: str, stack: contextlib.ExitStack) -> bool:
    """Prints one store's figures, and returns whether they meet the targets."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    store = {kind: {"url": Server(stack).url} if kind == "postgres" else {}}
    runners, limits = [{"name": "bench", "concurrency": options.jobs}], {"slots": options.jobs, "drain_seconds": 0}
    node = stack.enter_context(Node.standalone(options.binary, runners, store=store, jobs=limits))
    jobs, starts = Group(home, "jobs", options.jobs, stack), home / "services.starts"
    jobs.submit(node)
    with requests(start_services(node, options.services, starts), "/", WEB_CLIENTS) as outcomes:
        pauses, totals = zip(*[restart(node) for _ in range(options.rounds)], strict=True)
    jobs.release()
    jobs.wait_for_results(node)
    repeated = jobs.starts().total() - options.jobs + len(starts.read_text().split()) - options.services
    failed = sum(not succeeded for _, succeeded in outcomes)
    cold = statistics.median(node.restart_ms() for _ in range(options.rounds)) / 1000
    pause, target = statistics.median(pauses), 3 * cold + 1

    print(f"{kind}, {options.jobs} jobs and {options.services} services, medians of {options.rounds} rounds:")
    print(f"  a cold start took {cold:.2f} s, and a restart with its check {statistics.median(totals):.2f} s")
    print(f"  the API paused for {pause:.2f} s, at most {max(pauses):.2f} s (target {target:.2f})")
    print(f"  {failed} of {len(outcomes):,} web requests failed (target 0)")
    print(f"  the web server paused for at most {longest_pause(outcomes):.2f} s")
    print(f"  {repeated} jobs and services started again (target 0)", flush=True)
    return pause <= target and not failed and not repeated


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--jobs", type=int, default=100)
    parser.add_argument("--services", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=5)
    options = quick.parse(parser, jobs=2, services=2, rounds=1)
    if not 1 <= options.jobs <= 100 or options.services < 1 or options.rounds < 1:
        parser.error("--jobs must be from 1 to 100, and --services and --rounds at least 1")
    met = []
    for kind in ("sqlite", "postgres"):
        with contextlib.ExitStack() as stack:
            met.append(measure(options, kind, stack))
    if not all(met):
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
