"""The chat messages about one node's bad network. Each case has its own cluster, and all run at the same time."""

import argparse
import contextlib
import http.server
import json
import os
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from . import quick
from .cluster.hero import SECRET
from .cluster.hosts import Hosts
from .node import Node, until
from .postgres import Server

TARGET_MESSAGES = 4
NAMES = ["n1", "n2", "n3"]
#: The address of the receiver and the database.
SWITCH = "198.18.0.254"
EVENTS = ["problem.opened", "problem.resolved", "schedule.missed", "schedule.run_failed"]
PARTITION = f"""table inet silence {{
  chain in {{ type filter hook input priority 0; iifname eth0 ip saddr != {SWITCH} drop; }}
  chain out {{ type filter hook output priority 0; oifname eth0 ip daddr != {SWITCH} drop; }}
}}
"""


class Receiver(http.server.ThreadingHTTPServer):
    messages: list[tuple[float, str]]


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.messages.append((time.monotonic(), body["text"]))
        self.send_response_only(204)
        self.end_headers()


def start_database(stack: contextlib.ExitStack) -> str:
    port = Server(stack, f"listen_addresses='127.0.0.1,{SWITCH}'").port
    return f"postgresql://hero@{SWITCH}:{port}/hero?sslmode=disable"


class Case:
    """Three nodes, each with a runner and an idle schedule."""

    def __init__(self, binary: str, store: str, fault: str, hosts: Hosts, stack: contextlib.ExitStack) -> None:
        self.title, self.fault = f"{store}, {fault}", fault
        self.receiver = stack.enter_context(Receiver((SWITCH, 0), Handler))
        self.receiver.messages = []
        threading.Thread(target=self.receiver.serve_forever).start()
        stack.callback(self.receiver.shutdown)
        url = f"http://{SWITCH}:{self.receiver.server_port}/"
        hook = {"name": "chat", "url": url, "allow_private": True, "format": "slack", "events": EVENTS}
        settings: dict[str, object] = {"auth": {"admin_secrets": [SECRET]}, "webhooks": [hook]}
        if store == "PostgreSQL":
            settings["store"] = {"postgres": {"url": start_database(stack)}}
        self.hosts = dict(zip(NAMES, hosts.make(len(NAMES)), strict=True))
        seeds, key, nodes = [f"{host.address}:7946" for host in self.hosts.values()], os.urandom(32).hex(), []
        for name, address in zip(NAMES, seeds, strict=True):
            settings["cluster"] = {"listen": address, "seeds": seeds, "keys": [key]}
            nodes.append(Node(binary, settings, name, self.hosts[name]))
            stack.callback(nodes[-1].discard)
            nodes[-1].start()
        until(120, "the nodes do not find each other", lambda: all(node.is_complete(len(NAMES)) for node in nodes), 0.2)
        for name, node in zip(NAMES, nodes, strict=True):
            node.rpc("register_runner", {"name": name, "queue": name})
            node.rpc("runner.move", {"name": name, "node": name})
            job = {"runner": name, "payload": "true"}
            node.rpc("schedule.create", {"name": f"on-{name}", "every_seconds": 86400, "job": job})

    def subjects(self, words: str) -> list[str]:
        return sorted(name for _, text in self.receiver.messages for name in re.findall(words + r" with (\S+)", text))

    def disturb(self, victim: str, is_quick: bool) -> None:
        host = self.hosts[victim]
        if self.fault == "partition":
            subprocess.run([*host.words, "nft", "-f", "-"], input=PARTITION, text=True, check=True)
            if is_quick:
                until(150, f"{self.title}: no alert arrives", lambda: victim in self.subjects("Problem"), 0.2)
            else:
                time.sleep(150)
            host.heal()
            return
        for drop in range(1 if is_quick else 5):
            time.sleep(25 if drop else 0)
            host.silence()
            time.sleep(7)
            host.heal()

    def measure(self, victim: str, is_quick: bool) -> list[str]:
        """Prints the messages, and returns what is wrong with them."""
        start, messages = time.monotonic(), self.receiver.messages
        self.disturb(victim, is_quick)
        healed, subjects = time.monotonic(), self.subjects
        shortest, longest = (0, 1) if is_quick else (90, 700)
        time.sleep(shortest)
        while subjects("Problem") != subjects("Resolved: problem") and time.monotonic() < healed + longest:
            time.sleep(1)
        lines = "".join(f"\n  {at - start:4.0f} s  {text.splitlines()[0]}" for at, text in messages)
        # One write, because the cases end at the same time.
        print(f"{self.title}: {len(messages)} messages, healed at {healed - start:.0f} s{lines}\n", end="", flush=True)
        is_early = any(at < healed and "Resolved" in text for at, text in messages)
        faults = {
            f"more than {TARGET_MESSAGES} messages": len(messages) > TARGET_MESSAGES,
            "no alert": self.fault == "partition" and victim not in subjects("Problem"),
            "a lasting fault was resolved": self.fault == "partition" and is_early,
            "a healthy node was blamed": any(name in subjects("Problem") for name in NAMES if name != victim),
            "a problem was not resolved": subjects("Problem") != subjects("Resolved: problem"),
        }
        return [f"{self.title}: {fault}" for fault, is_found in faults.items() if is_found]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--node", choices=NAMES, default="n3", help="the node with the bad network (default: n3)")
    options = quick.parse(parser)
    with contextlib.ExitStack() as stack:
        hosts = Hosts(True, stack)
        cases = [
            Case(options.binary, store, fault, hosts, stack)
            for store in ("SQLite", "PostgreSQL")
            for fault in ("partition", "drops")
        ]
        with ThreadPoolExecutor(len(cases)) as pool:
            outcomes = pool.map(lambda case: case.measure(options.node, options.quick), cases)
            faults = [fault for found in outcomes for fault in found]
    if faults:
        quick.missed_target(options, "\n".join(faults))


if __name__ == "__main__":
    main()
