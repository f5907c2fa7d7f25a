"""The alarms of a healthy, saturated cluster with rate limits, a failed array, and one job in five failing."""

import argparse
import contextlib
import http.server
import json
import os
import random
import statistics
import subprocess
import threading
import time

from . import quick
from .cluster.hero import SECRET
from .load import job
from .node import Node, free_port, until
from .postgres import Server

NODES, SLOTS, BACKLOG, ARRAY = 3, 4, 200, 50
FAILING_SHARE, POLL_SECONDS, LEAST_BUSY_SHARE = 0.2, 2, 0.9
# The jobs of `limited` wait for the runner's rate, and those of `keyed` for the rate of their key.
RUNNERS: dict[str, dict[str, object]] = {"busy": {}, "limited": {"rate": {"starts": 10, "seconds": 120}}, "keyed": {}}
KEY_LIMIT = {"limit": {"key": "tenant", "rate": {"starts": 1, "seconds": 5}}}


class Receiver(http.server.HTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.messages: list[str] = []


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        self.server.messages.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response_only(204)
        self.end_headers()


def start_cluster(binary: str, store: str, stack: contextlib.ExitStack) -> list[Node]:
    seeds, key, nodes = [f"127.0.0.1:{free_port()}" for _ in range(NODES)], os.urandom(32).hex(), []
    settings: dict[str, object] = {
        "store": {store: {"url": Server(stack).url} if store == "postgres" else {}},
        "auth": {"admin_secrets": [SECRET]},
        "secrets": {"keys": [os.urandom(32).hex()]},
        "jobs": {"slots": SLOTS, "drain_seconds": 0},
    }
    for number, address in enumerate(seeds, 1):
        cluster = {"listen": address, "seeds": seeds, "keys": [key]}
        nodes.append(stack.enter_context(Node(binary, settings | {"cluster": cluster}, f"n{number}")))
        nodes[-1].start()
    until(120, "the nodes do not find each other", lambda: all(node.is_complete(NODES) for node in nodes))
    return nodes


class Scene:
    """A cluster, its work and its alarms."""

    def __init__(self, options: argparse.Namespace, store: str, stack: contextlib.ExitStack) -> None:
        self._binary, self._store = options.binary, store
        self._receiver = stack.enter_context(Receiver())
        threading.Thread(target=self._receiver.serve_forever).start()
        stack.callback(self._receiver.shutdown)
        self._nodes = start_cluster(options.binary, store, stack)
        self._entry, self._submitted = self._nodes[0], 0
        self._random = {name: random.Random(f"{options.seed} {name}") for name in RUNNERS}
        self._items: set[tuple[str, str]] = set()
        self._running: list[int] = []
        self._add_webhook()
        # The array has a runner of its own, so that no success follows its failures.
        for name in [*RUNNERS, "array"]:
            self._entry.rpc("register_runner", {"name": name, "queue": name})
            settings = {"name": name, "workers": "cluster", "concurrency": 100} | RUNNERS.get(name, {})
            self._entry.rpc("runner.update", settings)
        self._cli("job", "submit", "--runner", "array", "--array", f"1-{ARRAY}", "exit 1")
        until(120, "the array does not fail", lambda: self._count("array", "failed") == ARRAY, pause=0.2)
        self.refill()

    def _cli(self, *arguments: str) -> None:
        variables = {"HERO_ENDPOINTS": f"127.0.0.1:{self._entry.port}", "HERO_SECRET": SECRET}
        done = subprocess.run([self._binary, *arguments], env=os.environ | variables, capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"no figure: {done.stderr}")

    def _add_webhook(self) -> None:
        url = f"http://127.0.0.1:{self._receiver.server_port}/"
        hook = {"name": "ops", "url": url, "allow_private": True, "signing_secret": "whsec_" + "A" * 32}
        self._entry.rpc("webhook.create", hook)
        self._cli("webhook", "test", "ops")
        until(60, "the webhook gets no test message", lambda: self._receiver.messages)
        self._receiver.messages.clear()

    def _count(self, runner: str, status: str) -> int:
        return self._entry.rpc("get_runner_status", [runner])[status]

    def _next_job(self, runner: str) -> dict[str, object]:
        self._submitted += 1
        draw = self._random[runner]
        payload = f"sleep {draw.uniform(2, 6):.1f}; exit {int(draw.random() < FAILING_SHARE)}"
        fields = {"runner": runner, "context_id": ""} | (KEY_LIMIT if runner == "keyed" else {})
        return job(f"j{self._submitted}", "shell", payload) | fields

    def refill(self) -> None:
        jobs = [self._next_job(name) for name in RUNNERS for _ in range(BACKLOG - self._count(name, "queued"))]
        for outcome in self._entry.rpc("jobs.submit", {"jobs": jobs}) if jobs else []:
            if "error" in outcome:
                raise SystemExit(f"no figure: a job was refused: {outcome['error']}")

    def observe(self) -> None:
        """Queries the nodes in turn for what `status` prints."""
        self._running.append(sum(self._count(name, "running") for name in RUNNERS))
        for item in self._nodes[len(self._running) % NODES].rpc("cluster.attention", {})["items"]:
            if (item["kind"], item["subject"]) not in self._items:
                self._items.add((item["kind"], item["subject"]))
                print(f"  {self._store}: {json.dumps(item)}", flush=True)

    def report(self) -> bool:
        """Prints the figures, and returns whether they meet the targets."""
        messages, busy = self._receiver.messages, statistics.mean(self._running) / (NODES * SLOTS)
        print(f"{self._store}: {len(self._items)} items in status and {len(messages)} webhook messages (target 0)")
        print(f"  {busy:.0%} of the slots were busy (at least {LEAST_BUSY_SHARE:.0%})", *messages, sep="\n  ")
        for name in [*RUNNERS, "array"]:
            counts = (f"{self._count(name, status):,} {status}" for status in ("completed", "failed", "queued"))
            print(f"  {name}: {', '.join(counts)}", flush=True)
        return not self._items and not messages and busy >= LEAST_BUSY_SHARE


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--seconds", type=int, default=1200)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--store", choices=["sqlite", "postgres"])
    options = quick.parse(parser, seconds=8)
    if options.seconds < 1:
        parser.error("--seconds must be at least 1")
    stores = [options.store] if options.store else ["sqlite", "postgres"]
    print(f"{NODES} nodes with {SLOTS} slots each, for {options.seconds} s with seed {options.seed}", flush=True)
    with contextlib.ExitStack() as stack:
        scenes = [Scene(options, store, stack) for store in stores]
        deadline = time.monotonic() + options.seconds
        while time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
            for scene in scenes:
                scene.observe()
                scene.refill()
        verdicts = [scene.report() for scene in scenes]
    if not all(verdicts):
        quick.missed_target(options, "the target was missed")


if __name__ == "__main__":
    main()
