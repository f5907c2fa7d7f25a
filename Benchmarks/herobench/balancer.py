"""What a client of the core API, which repeats nothing, sees behind HAProxy while nodes stop or fall silent."""

import argparse
import contextlib
import os
import random
import signal
import subprocess
import tempfile
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import quick
from .cluster.hero import SECRET
from .connection import Connection
from .node import Node, call, certificate, free_port, until, wait_for
from .postgres import Server

# In seconds. CHECK_INTERVAL is that of deploy/haproxy.cfg.
LONGEST_JOB, CHECK_INTERVAL, SILENCE_TARGET = 3, 3, 30


class Scene:
    """Three nodes behind HAProxy, which all execute the jobs of one runner."""

    def __init__(self, binary: str, store: str, stack: contextlib.ExitStack) -> None:
        self.binary = binary
        seeds = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        settings = {
            "auth": {"admin_secrets": [SECRET]},
            "api": {"trusted_proxies": ["127.0.0.1"]},
            "store": {store: {"url": Server(stack).url} if store == "postgres" else {}},
            "jobs": {"slots": 16},
        }
        cluster = {"seeds": seeds, "keys": [os.urandom(32).hex()]}
        self.nodes = [
            stack.enter_context(Node(binary, settings | {"cluster": cluster | {"listen": address}}, f"n{number}"))
            for number, address in enumerate(seeds, 1)
        ]
        for node in self.nodes:
            node.start()
        self.wait_until_whole()
        self.nodes[0].rpc("register_runner", {"name": "app", "queue": "app"})
        self.nodes[0].rpc("runner.update", {"name": "app", "workers": "cluster"})
        self.port = self.start_haproxy(stack)

    def start_haproxy(self, stack: contextlib.ExitStack) -> int:
        home, port = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))), free_port()
        (home / "both.pem").write_text("".join(Path(p).read_text() for p in certificate(self.binary, home).values()))
        servers = "".join(f"  server {node.name} {node.address}:{node.port}\n" for node in self.nodes)
        text = Path("deploy/haproxy.cfg").read_text().replace("  server node 127.0.0.1:8082\n", servers)
        text = text.replace("bind :443", f"bind 127.0.0.1:{port}").replace("/etc/haproxy/hero.example.pem", "both.pem")
        (home / "haproxy.cfg").write_text(text)
        process = subprocess.Popen(["/usr/sbin/haproxy", "-q", "-db", "-n", "1000", "-f", "haproxy.cfg"], cwd=home)
        stack.callback(process.wait)
        stack.callback(process.kill)
        wait_for(port, process)
        return port

    def wait_until_whole(self) -> None:
        until(120, "the nodes do not find each other", lambda: all(n.is_complete(3) for n in self.nodes), pause=0.2)

    def run_job(self, seconds: float) -> str:
        """Returns "success", or what went wrong."""
        job = dict.fromkeys(["caller_id", "context_id", "created_at", "updated_at"], "") | {
            "id": uuid.uuid4().hex,
            "runner": "app",
            "executor": "shell",
            "payload": f"sleep {seconds:.2f}",
        }
        request = call("job.run", {"secret": SECRET, "job": {**job, "timeout": 0, "env_vars": {}}})
        with contextlib.closing(Connection("127.0.0.1", self.port, SECRET, tls=True)) as connection:
            try:
                response = connection.post(request)[1]
            except (OSError, ValueError) as error:
                return f"no JSON-RPC response ({type(error).__name__})"
        return response["error"]["message"] if "error" in response else response["result"].get("error", "success")

    def drain_and_stop(self, node: Node) -> None:
        variables = os.environ | {"HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": SECRET}
        drain = [self.binary, "cluster", "drain", node.name, "--wait"]
        subprocess.run(drain, env=variables, check=True, capture_output=True, timeout=120)
        # As docs/operations/keys-and-tls.md says, and a second for the overhead of a call.
        time.sleep(CHECK_INTERVAL + LONGEST_JOB + 1)
        node.process.terminate()
        node.process.wait(120)
        node.kill()
        time.sleep(LONGEST_JOB)
        node.start()
        self.wait_until_whole()
        time.sleep(CHECK_INTERVAL)

    def maintenance(self, clients: int, nodes: int) -> Counter[str]:
        """Counts the outcomes of the calls while `nodes` nodes are drained, stopped and started, one after another."""
        done = threading.Event()

        def client(seed: int) -> list[str]:
            lengths, outcomes = random.Random(seed), []
            while not done.is_set():
                outcomes.append(self.run_job(lengths.uniform(0, LONGEST_JOB)))
            return outcomes

        with ThreadPoolExecutor(clients) as pool:
            results = pool.map(client, range(clients))
            try:
                time.sleep(LONGEST_JOB)
                for node in self.nodes[:nodes]:
                    self.drain_and_stop(node)
            finally:
                done.set()
            return Counter(outcome for outcomes in results for outcome in outcomes)

    def silence(self, is_owner: bool) -> float:
        """Freezes a node while two calls wait on each. Returns the seconds until the last has ended."""
        # Only the owner executes these jobs, so that no call waits for a job's lease.
        self.nodes[0].rpc("runner.update", {"name": "app", "workers": "local", "concurrency": 6})
        self.nodes[0].rpc("runner.move", {"name": "app", "node": "n1"})
        silent = self.nodes[0 if is_owner else 1]
        with ThreadPoolExecutor(6) as pool:
            calls = pool.map(self.run_job, [LONGEST_JOB] * 6)
            until(60, "the jobs do not start", lambda: self.nodes[0].rpc("get_runner_status", ["app"])["running"] == 6)
            os.kill(silent.pid, signal.SIGSTOP)
            frozen = time.monotonic()
            try:
                list(calls)
                return time.monotonic() - frozen
            finally:
                os.kill(silent.pid, signal.SIGCONT)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--store", choices=["sqlite", "postgres"], help="default: both")
    parser.add_argument("--clients", type=int, default=12, help="concurrent callers (default: 12)")
    options = quick.parse(parser, clients=3, store="sqlite")
    if not 1 <= options.clients <= 32:
        parser.error("--clients must be from 1 to 32")
    missed = False
    for store in [options.store] if options.store else ["sqlite", "postgres"]:
        with contextlib.ExitStack() as stack:
            scene = Scene(options.binary, store, stack)
            outcomes = scene.maintenance(options.clients, 1 if options.quick else 3)
            calls, _ = outcomes.total(), outcomes.pop("success", 0)
            print(f"{store}: errors while nodes are drained and stopped: {outcomes.total()} of {calls}", flush=True)
            for text, count in outcomes.most_common(5):
                print(f"  {count}: {text}")
            missed |= bool(outcomes)
            for role in ["peer"] if options.quick else ["peer", "owner"]:
                scene.wait_until_whole()
                time.sleep(CHECK_INTERVAL + 1)
                seconds = scene.silence(is_owner=role == "owner")
                print(f"{store}: seconds until all calls end with a silent {role}: {seconds:.1f}", flush=True)
                missed |= seconds > SILENCE_TARGET
    if missed:
        quick.missed_target(options, f"the targets are no error, and {SILENCE_TARGET} s")


if __name__ == "__main__":
    main()
