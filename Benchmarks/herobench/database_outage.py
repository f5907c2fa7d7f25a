"""What a database outage costs running jobs: how many start again, and how long their results take afterwards."""

import argparse
import contextlib
import os
import tempfile
import time
from pathlib import Path

from . import quick
from .cluster.hero import SECRET
from .gated_jobs import Group
from .node import Node, free_port, until
from .postgres import Server

NODES = 3
TARGET_SECONDS = 5


def start_cluster(options: argparse.Namespace, url: str, stack: contextlib.ExitStack) -> list[Node]:
    seeds, key, nodes = [f"127.0.0.1:{free_port()}" for _ in range(NODES)], os.urandom(32).hex(), []
    for number, address in enumerate(seeds, 1):
        settings = {
            "cluster": {"listen": address, "seeds": seeds, "keys": [key]},
            "auth": {"admin_secrets": [SECRET]},
            "store": {"postgres": {"url": url, "lease_seconds": options.lease}},
            "jobs": {"slots": -(-options.jobs // NODES), "drain_seconds": 0},
            "runners": [{"name": "bench", "workers": "cluster", "concurrency": options.jobs}],
        }
        nodes.append(stack.enter_context(Node(options.binary, settings, f"n{number}")))
        nodes[-1].start()
    until(120, "the nodes do not find each other", lambda: all(node.is_complete(NODES) for node in nodes))
    return nodes


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> tuple[int, float]:
    """Returns the number of jobs that started again, and the seconds until the held results were readable."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    database = Server(stack)
    node = start_cluster(options, database.url, stack)[0]
    ending = Group(home, "ending", options.jobs // 2, stack)
    lasting = Group(home, "lasting", options.jobs - len(ending.ids), stack)
    for group in ending, lasting:
        group.submit(node)

    database.stop()
    time.sleep(options.outage / 2)
    ending.release()
    time.sleep(options.outage / 2)
    database.start()
    back = time.monotonic()
    ending.wait_for_results(node)
    seconds = time.monotonic() - back

    lasting.release()
    lasting.wait_for_results(node)
    return sum(count > 1 for count in (ending.starts() + lasting.starts()).values()), seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--outage", type=int, default=90, help="in seconds (default: 90)")
    parser.add_argument("--lease", type=int, default=240, help="store.postgres.lease_seconds (default: 240)")
    parser.add_argument("--jobs", type=int, default=100)
    options = quick.parse(parser, outage=2, jobs=4)
    if options.outage < 1 or not 3 <= options.lease <= 600 or not 2 <= options.jobs <= 200:
        parser.error("--outage must be at least 1, --lease from 3 to 600, and --jobs from 2 to 200")
    with contextlib.ExitStack() as stack:
        restarts, seconds = measure(options, stack)
    print(f"an outage of {options.outage} s under a lease of {options.lease} s:")
    print(f"  {restarts} of {options.jobs} jobs started again (target 0)")
    print(f"  results were readable {seconds:.1f} s after its end (target {TARGET_SECONDS})")
    if restarts or seconds > TARGET_SECONDS:
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
