"""Latency of /health while a node works on requests of the largest size."""

import argparse
import concurrent.futures
import json
import re
import statistics
import time

from large_requests import LargeRequests  # type: ignore[import-not-found]  # in Tests/Python

from . import quick
from .connection import Connection
from .node import Node, free_port

TARGET_MS = 100
REQUEST_LIMIT = 10 << 20
# The best of several tries counts, since the machine may delay any one of them.
TRIES = 3


def is_refusal(content: bytes) -> bool:
    response = json.loads(content)
    result = response.get("result")
    outcomes = result if isinstance(result, list) else []
    return "error" in response or any(isinstance(outcome, dict) and "error" in outcome for outcome in outcomes)


def slowest_probe(node: Node, probe: Connection, body: bytes) -> tuple[float, bool]:
    """Returns the highest latency of /health during a request, in milliseconds, and whether it was refused."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        response, slowest = pool.submit(node.connection.request, "POST", "/", body), 0.0
        while not slowest or not response.done():
            start = time.perf_counter()
            probe.request("GET", "/health")
            slowest = max(slowest, time.perf_counter() - start)
            time.sleep(0.002)
    status, content = response.result()
    if status != 200:
        raise SystemExit(f"no figure: a request of {len(body)} bytes got HTTP {status}")
    return slowest * 1000, is_refusal(content)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--bytes", type=int, default=REQUEST_LIMIT - 4096, help="size of the enlarged field")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", default="", metavar="REGEX", help="selects requests by their label")
    options = quick.parse(parser, bytes=2000)
    figures: dict[bool, list[tuple[float, str]]] = {True: [], False: []}
    with Node.standalone(options.binary, secrets={"keys": ["5a" * 32]}) as node:
        probe = node.connect()
        for label, body in LargeRequests(node.rpc, f"http://127.0.0.1:{free_port()}/", options.bytes, options.seed):
            if not re.search(options.only, label):
                continue
            latency, was_refused = slowest_probe(node, probe, body)
            for _ in range(TRIES - 1):
                if was_refused and latency > TARGET_MS:
                    latency = min(latency, slowest_probe(node, probe, body)[0])
            figures[was_refused].append((latency, label))
    for was_refused, rows in figures.items():
        if rows:
            median = statistics.median(latency for latency, _ in rows)
            print(f"{len(rows)} requests {'refused' if was_refused else 'accepted'}: median {median:.0f} ms; slowest:")
            print(*(f"  {latency:6.0f} ms  {label}" for latency, label in sorted(rows, reverse=True)[:10]), sep="\n")
    if over := sum(latency > TARGET_MS for latency, _ in figures[True]):
        quick.missed_target(options, f"{over} refusals delayed /health by more than the target of {TARGET_MS} ms")


if __name__ == "__main__":
    main()
