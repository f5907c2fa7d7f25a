"""A PostgreSQL cluster on its way to 100 nodes: idle cost, speed-up, and alerts."""

import argparse
import contextlib
import http.server
import json
import statistics
import threading
import time

from .. import quick
from ..cluster.capacity import SLOTS, jobs_per_second, own_queue
from ..figures import row
from ..load import job
from ..node import Node, until
from ..processor_time import clock
from .fleet import Database, Fleet

# Longer than a node takes to report a problem.
SETTLING_SECONDS = 40


class Receiver(http.server.HTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.alerts: list[object] = []


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        self.server.alerts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response_only(204)
        self.end_headers()


def idle_shares(groups: list[list[Node]], seconds: float) -> list[float]:
    """The median share of a core, in percent, for each group. All are observed in the same seconds."""
    before = {node: clock(node.pid) for group in groups for node in group}
    time.sleep(seconds)
    return [statistics.median(clock(node.pid) - before[node] for node in group) / seconds * 100 for group in groups]


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    database, receiver = Database(stack), stack.enter_context(Receiver())
    threading.Thread(target=receiver.serve_forever).start()
    stack.callback(receiver.shutdown)
    hook = {"name": "alerts", "url": f"http://127.0.0.1:{receiver.server_port}/", "allow_private": True}
    hook |= {"secret": "whsec_" + "A" * 32, "events": ["node.failed", "problem.opened"]}
    settling, observing, waves, seconds = (1, 2, 1, 0.5) if options.quick else (SETTLING_SECONDS, 20, 10, 4)
    few, many, busy, most = (2, 3, 4, 5) if options.quick else (10, 60, 64, 100)

    large = Fleet(options.binary, database.store("large"), stack, webhooks=[hook]).grow(1)
    owner = own_queue(large.nodes[0], workers="cluster")
    alone = jobs_per_second(owner, f"sleep {seconds}", SLOTS * waves, pause=0.05)

    with contextlib.ExitStack() as reference:
        small = Fleet(options.binary, database.store("small"), reference, webhooks=[hook | {"events": ["job.failed"]}])
        own_queue(small.grow(few).nodes[0], workers="cluster")
        large.grow(many)
        time.sleep(settling)
        among_few, among_many = idle_shares([small.nodes, large.nodes], observing)
    row(f"idle CPU time of a node among {few}", [among_few], "-", " %")
    row(f"among {many} / among {few}", [among_many / among_few], "1.5")

    large.grow(busy)
    together = jobs_per_second(owner, f"sleep {seconds}", busy * SLOTS * waves, pause=0.05)
    row(f"{busy} nodes / 1 node", [together / alone], "58")

    large.grow(most)
    jobs = [job(f"each-{number}", "shell", f"sleep {2 * seconds}; echo $HERO_NODE") for number in range(most * SLOTS)]
    owner.rpc("jobs.submit", {"jobs": jobs})
    row("nodes that ran a job", [len({owner.rpc("job.result", [each["id"]])["success"] for each in jobs})], "100")
    time.sleep(settling)
    row(f"idle CPU time of a node among {most}", idle_shares([large.nodes], observing), "-", " %")
    row("its resident memory", [node.resident_mib() for node in large.nodes], "-", " MiB")
    row("database connections", [database.connections("large")], "-")
    false = receiver.alerts + owner.rpc("cluster.problems", {})["problems"]
    row("alerts and open problems", [len(false)], "0")
    if false:
        quick.missed_target(options, f"false alerts: {false[:5]}")
    # Silence proves nothing unless a real fault gets through.
    large.nodes[-1].kill()
    until(60, "no figure: a killed node raises no alert", lambda: "node.failed" in str(receiver.alerts), 0.1)


def measure_connections(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    size, settling = (3, 1) if options.quick else (40, SETTLING_SECONDS)
    database = Database(stack, connections=100)
    fleet = Fleet(options.binary, database.store("stock"), stack).grow(size)
    time.sleep(settling)
    row("ready nodes on a server with 100 connections", [sum(node.is_complete(size) for node in fleet.nodes)], "40")
    row("connections in use", [database.connections("stock")], "-")
    if problems := fleet.nodes[0].rpc("cluster.problems", {})["problems"]:
        quick.missed_target(options, f"open problems: {problems}")
