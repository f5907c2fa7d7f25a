"""CPU time of an idle node with many schedules, beside one without any."""

import argparse
import contextlib
import socket
import tempfile
import time

from . import quick
from .node import Node
from .processor_time import clock
from .store.servers import Postgres

SCHEDULES = 2000
TARGET = 1.5
# New schedules are read in two rounds of 5 s.
SETTLING_SECONDS = 20


def start(binary: str, server: Postgres | None, schedules: int, stack: contextlib.ExitStack) -> Node:
    store = {"postgres": {"url": server.create(f"idle_{schedules}")}} if server else {"sqlite": {}}
    node: Node = stack.enter_context(Node.standalone(binary, store=store))
    # The webhook has nothing to deliver, so its receiver only holds a port.
    receiver = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    url = f"http://127.0.0.1:{receiver.getsockname()[1]}/"
    node.rpc("webhook.create", {"name": "ops", "url": url, "allow_private": True})
    # About half a year from now.
    cron = f"0 0 1 {(time.gmtime().tm_mon + 5) % 12 + 1} *"
    job = {"runner": "bench", "payload": "true"}
    entries = [{"name": f"s{number}", "cron": cron, "job": job} for number in range(schedules)]
    node.rpc("config.apply", {"name": "bench", "schedules": entries})
    return node


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--seconds", type=int, default=60)
    options = quick.parse(parser, seconds=3)
    if options.seconds < 1:
        parser.error("--seconds must be at least 1")
    schedules, settling = (20, 1) if options.quick else (SCHEDULES, SETTLING_SECONDS)
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        servers = {"sqlite": None, "postgres": Postgres(home, stack)}
        nodes = {(name, n): start(options.binary, servers[name], n, stack) for name in servers for n in (0, schedules)}
        time.sleep(settling)
        before = {key: clock(node.pid) for key, node in nodes.items()}
        time.sleep(options.seconds)
        percent = {key: (clock(node.pid) - before[key]) / options.seconds * 100 for key, node in nodes.items()}
    ratios = []
    for name in servers:
        none, many = percent[name, 0], percent[name, schedules]
        ratios.append(many / none)
        print(f"{name}: {none:.2f}% of a core, with {schedules} schedules {many:.2f}%, ratio {ratios[-1]:.1f}")
    if max(ratios) > TARGET:
        quick.missed_target(options, f"a ratio is {max(ratios):.1f}; the target is at most {TARGET}")


if __name__ == "__main__":
    main()
