"""What a database outage costs running jobs: how many start again, also if all nodes restart meanwhile."""

import argparse
import contextlib
import os
import signal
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
# Enough for all released jobs to exit.
SECONDS_BEFORE_RESTART = 5


def start_cluster(options: argparse.Namespace, stack: contextlib.ExitStack, **postgres: object) -> list[Node]:
    seeds, key, nodes = [f"127.0.0.1:{free_port()}" for _ in range(NODES)], os.urandom(32).hex(), []
    for number, address in enumerate(seeds, 1):
        settings = {
            "cluster": {"listen": address, "seeds": seeds, "keys": [key]},
            "auth": {"admin_secrets": [SECRET]},
            "store": {"postgres": postgres},
            "jobs": {"slots": -(-options.jobs // NODES), "drain_seconds": 0},
            "runners": [{"name": "bench", "workers": "cluster", "concurrency": options.jobs}],
        }
        nodes.append(stack.enter_context(Node(options.binary, settings, f"n{number}")))
        nodes[-1].start()
    until(120, "the nodes do not find each other", lambda: all(node.is_complete(NODES) for node in nodes))
    return nodes


def outage(options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    """Half of the jobs end during the outage. Returns whether the targets are met."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    database = Server(stack)
    node = start_cluster(options, stack, url=database.url, lease_seconds=options.lease)[0]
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
    restarts = sum(count > 1 for count in (ending.starts() + lasting.starts()).values())
    print(f"an outage of {options.outage} s under a lease of {options.lease} s:")
    print(f"  {restarts} of {options.jobs} jobs started again (target 0)")
    print(f"  results were readable {seconds:.1f} s after its end (target {TARGET_SECONDS})", flush=True)
    return not restarts and seconds <= TARGET_SECONDS


def restart(options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    """All jobs end during the outage, and then all nodes restart, with the default lease."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    database = Server(stack)
    nodes = start_cluster(options, stack, url=database.url)
    finished = Group(home, "finished", options.jobs, stack)
    finished.submit(nodes[0])

    database.stop()
    began = time.monotonic()
    finished.release()
    time.sleep(SECONDS_BEFORE_RESTART)
    for node in nodes:
        os.kill(node.pid, signal.SIGTERM)
    for node in nodes:
        node.process.wait(120)
        node.kill()
        node.start()
    time.sleep(max(0, began + options.restart_outage - time.monotonic()))
    seconds = time.monotonic() - began
    database.start()
    until(600, "the nodes do not return", lambda: all(node.is_complete(NODES) for node in nodes), pause=0.1)
    finished.wait_for_results(nodes[0])
    repeats = sum(count > 1 for count in finished.starts().values())
    print(f"a restart of all nodes in an outage of {seconds:.0f} s:")
    print(f"  {repeats} of {options.jobs} finished jobs ran again (target 0)", flush=True)
    return not repeats


PARTS = {"outage": outage, "restart": restart}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; both by default")
    parser.add_argument("--restart-outage", type=int, default=40, help="in seconds, for restart (default: 40)")
    parser.add_argument("--outage", type=int, default=90, help="in seconds (default: 90)")
    parser.add_argument("--lease", type=int, default=240, help="store.postgres.lease_seconds (default: 240)")
    parser.add_argument("--jobs", type=int, default=100)
    options = quick.parse(parser, outage=2, restart_outage=2, jobs=4)
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part: {min(unknown)}")
    if min(options.outage, options.restart_outage) < 1 or not 3 <= options.lease <= 600 or not 2 <= options.jobs <= 200:
        parser.error("an outage must be at least 1, --lease from 3 to 600, and --jobs from 2 to 200")
    is_missed = False
    for name in options.parts or PARTS:
        with contextlib.ExitStack() as stack:
            is_missed |= not PARTS[name](options, stack)
    if is_missed:
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
