"""The time from detecting a failed node to its alert, behind a backlog of failed jobs."""

import argparse
import contextlib
import http.server
import os
import statistics
import threading
import time

from . import quick
from .cluster.hero import SECRET
from .node import Node, free_port, until

JOBS, NODES = 300, 3
TARGET_SECONDS = 5


class Receiver(http.server.HTTPServer):
    """Accepts one message a second, as Slack does."""

    request_queue_size = 64
    accepted_at = alerted_at = 0.0
    requests = refusals = 0


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body, now, server = self.rfile.read(int(self.headers["Content-Length"])), time.monotonic(), self.server
        server.requests += 1
        if now < server.accepted_at + 1:
            server.refusals += 1
            self.send_response_only(429)
            self.send_header("Retry-After", "1")
        else:
            server.accepted_at = now
            if b"node.failed" in body or b"Node n3 failed" in body:
                server.alerted_at = server.alerted_at or now
            self.send_response_only(204)
        self.end_headers()


def start_cluster(binary: str, hook: dict[str, object], stack: contextlib.ExitStack) -> list[Node]:
    seeds, key, nodes = [f"127.0.0.1:{free_port()}" for _ in range(NODES)], os.urandom(32).hex(), []
    for number, address in enumerate(seeds, 1):
        cluster = {"listen": address, "seeds": seeds, "keys": [key]}
        settings = {"cluster": cluster, "auth": {"admin_secrets": [SECRET]}, "webhooks": [hook]}
        nodes.append(stack.enter_context(Node(binary, settings, f"n{number}")))
        nodes[-1].start()
    until(120, "the nodes do not find each other", lambda: all(node.is_complete(NODES) for node in nodes))
    return nodes


def measure(binary: str, form: str, owner: str, jobs: int) -> float:
    """n1 sends the alert, and `owner` the failures."""
    with contextlib.ExitStack() as stack:
        receiver = stack.enter_context(Receiver(("127.0.0.1", 0), Handler))
        threading.Thread(target=receiver.serve_forever).start()
        stack.callback(receiver.shutdown)
        hook = {"name": "chat", "url": f"http://127.0.0.1:{receiver.server_port}/", "allow_private": True}
        hook |= {"format": form, "secret": "whsec_" + "A" * 32, "events": ["job.failed", "node.failed"]}
        n1, _, n3 = start_cluster(binary, hook, stack)
        n1.rpc("register_runner", {"name": "r", "queue": "r"})
        n1.rpc("runner.move", {"name": "r", "node": owner})
        job = {"runner": "r", "executor": "shell", "payload": "exit 1", "timeout": 0, "env_vars": {}}
        job |= dict.fromkeys(("caller_id", "context_id", "created_at", "updated_at"), "")
        n1.rpc("jobs.submit", {"jobs": [job | {"id": f"j{number}"} for number in range(jobs)]})
        query = {"status": "failed", "limit": jobs}
        until(300, "the jobs do not fail", lambda: len(n1.rpc("jobs.query", query)["jobs"]) == jobs)
        n3.kill()
        until(60, "no failure is detected", lambda: n1.rpc("cluster.members", {})[-1]["state"] == "failed")
        detected = time.monotonic()
        until(900, "no alert arrives", lambda: receiver.alerted_at)
        seconds = max(0.0, receiver.alerted_at - detected)
        print(f"  {binary}: {seconds:.1f} s, {receiver.refusals} of {receiver.requests} requests refused", flush=True)
        return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", help="another build to measure in the same run")
    parser.add_argument("--rounds", type=int, default=3)
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    jobs = 2 if options.quick else JOBS
    binaries, worst = [options.binary, *filter(None, [options.against])], 0.0
    for form, owner in [("slack", "n1"), ("slack", "n2"), ("standard", "n1"), ("standard", "n2")]:
        print(f"format {form}, failures on {owner}:", flush=True)
        runs = [[measure(binary, form, owner, jobs) for binary in binaries] for _ in range(options.rounds)]
        own, *others = map(statistics.median, zip(*runs, strict=True))
        worst = max(worst, own)
        print(f"  median {own:.1f} s" + "".join(f", ratio {own / other:.2f}" for other in others if other), flush=True)
    if worst > TARGET_SECONDS:
        quick.missed_target(options, f"an alert took {worst:.1f} s; the target is at most {TARGET_SECONDS}")


if __name__ == "__main__":
    main()
