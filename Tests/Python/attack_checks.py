#!/usr/bin/python3
"""Attacks a node with unauthenticated clients while an honest client works, and checks its memory and latency.

    Tests/Python/attack_checks.py [--binary BINARY] [--attackers 10000] [--seconds 60] [--seed N] [--open] [--tls]

Each attacker holds one connection at a time, picks an attack by the seed, and reconnects when the node closes it: slow
bodies, unread responses, waits on half-closed connections, big batches, endless heads, large bodies with wrong keys,
oversized chunks, or silence. With --tls they also stall handshakes and records. With --open the node's methods need no
key, so that attackers' calls wait for jobs. max_connections is set so that all clients fit.

The honest client calls job.status, now and then on a new connection, and runs jobs. Exits 1 if the node uses more than
--mib, the 99th percentile of the latency exceeds --ms, or a job fails.
"""
import argparse
import asyncio
import functools
import json
import multiprocessing
import os
import random
import socket
import ssl
import sys
import threading
import time
from http.client import HTTPSConnection

from live_nodes import ROOT, Node, Sandbox

sys.path.insert(0, str(ROOT / "Benchmarks"))

from herobench.connection import Connection as Client, unverified_tls
from herobench.node import call, certificate, resident_mib
from herobench.processes import raise_open_files

KEY = "honest-key-3f6c1d9b52"


def http(body, fields="", length=None):
    return (
        f"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n{fields}"
        f"Content-Length: {len(body) if length is None else length}\r\n\r\n"
    ).encode() + body


class Connection:
    """An attacker's connection, which never blocks."""

    def __init__(self):
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)

    async def connect(self, port):
        await asyncio.get_running_loop().sock_connect(self.socket, ("127.0.0.1", port))

    async def send_raw(self, data):
        await asyncio.get_running_loop().sock_sendall(self.socket, data)

    async def receive_raw(self):
        return await asyncio.get_running_loop().sock_recv(self.socket, 65536)

    async def greet(self):
        pass

    async def send(self, data):
        await self.send_raw(data)

    async def until_end(self):
        while await self.receive_raw():
            pass

    def end(self):
        self.socket.shutdown(socket.SHUT_WR)

    def close(self):
        self.socket.close()


class SecureConnection(Connection):
    """The same by TLS, whose records an attacker can cut anywhere."""

    def __init__(self, context):
        super().__init__()
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")

    def hello(self):
        """The first record of the handshake."""
        try:
            self.tls.do_handshake()
        except ssl.SSLWantReadError:
            return self.outgoing.read()

    async def greet(self):
        while True:
            try:
                self.tls.do_handshake()
                return await self.send_raw(self.outgoing.read())
            except ssl.SSLWantReadError:
                await self.send_raw(self.outgoing.read())
                data = await self.receive_raw()
                if not data:
                    raise ConnectionResetError("no handshake")
                self.incoming.write(data)

    def seal(self, data):
        self.tls.write(data)
        return self.outgoing.read()

    async def send(self, data):
        for start in range(0, len(data), 1 << 20):
            await self.send_raw(self.seal(data[start : start + (1 << 20)]))


class Attackers:
    """Ways to be a burden; each gets a connection, and returns when it has nothing more to do with it."""

    def __init__(self, port, seed, until, tls):
        self.port, self.until = port, until
        self.context = unverified_tls() if tls else None
        self.random = random.Random(seed)
        self.done = {}
        wait = [call("job.result", ["endless"], n) for n in range(1000)]
        self.big_batch = http(json.dumps(wait).encode())
        self.empty_batch = http(b"[" + b"{}," * 300_000 + b"{}]")
        self.wrong_key = http(
            b'{"jsonrpc":"2.0","id":1,"method":"job.run","params":{"secret":"guess","job":"' + b"x" * (9 << 20) + b'"}}'
        )

    async def run(self, count):
        ways = [
            self.slow_body,
            self.large_slow_body,
            self.slow_reader,
            self.closed_wait,
            self.batches,
            self.slow_head,
            self.idle,
            self.pipeline,
            self.large_with_wrong_key,
            self.large_batch,
            self.huge_chunk,
        ]
        # Those that cost this machine's processors most are few: what is measured is the node, not the load.
        weights = [20, 10, 15, 15, 10, 10, 10, 8, 1, 1, 2]
        if self.context:
            ways += [self.half_hello, self.hello, self.half_record]
            weights += [20, 20, 40]
        await asyncio.gather(*(self.be(ways, weights, n / count) for n in range(count)))

    async def be(self, ways, weights, when):
        # Not all in the same instant: a machine with few processors is no network.
        await asyncio.sleep(5 * when)
        while time.monotonic() < self.until:
            way = self.random.choices(ways, weights)[0]
            began = time.monotonic()
            try:
                await asyncio.wait_for(self.with_connection(way), max(0.1, self.until - began))
            except (OSError, asyncio.TimeoutError, asyncio.IncompleteReadError):
                pass
            self.done[way.__name__] = self.done.get(way.__name__, 0) + 1
            # Whoever is thrown out comes again, but not a thousand times a second.
            await asyncio.sleep(max(0.0, 2 - (time.monotonic() - began)))

    async def with_connection(self, way):
        connection = SecureConnection(self.context) if self.context else Connection()
        try:
            await connection.connect(self.port)
            if way not in (self.half_hello, self.hello):
                await connection.greet()
            await way(connection)
        finally:
            connection.close()

    async def half_hello(self, connection):
        hello = connection.hello()
        await connection.send_raw(hello[: len(hello) // 2])
        await connection.until_end()

    async def hello(self, connection):
        await connection.send_raw(connection.hello())
        await connection.until_end()

    async def half_record(self, connection):
        record = connection.seal(http(b"x" * 16_000, length=64_000)[:16_000])
        await connection.send_raw(record[:-100])
        for place in range(len(record) - 100, len(record)):
            await asyncio.sleep(1 + self.random.random())
            await connection.send_raw(record[place : place + 1])

    async def drip(self, connection, first, byte):
        await connection.send(first)
        while True:
            await asyncio.sleep(1 + self.random.random())
            await connection.send(byte)

    async def slow_body(self, connection):
        await self.drip(connection, http(b"x" * self.random.randrange(60_000), length=64_000), b"x")

    async def large_slow_body(self, connection):
        await self.drip(connection, http(b"x" * self.random.randrange(400_000), length=10 << 20), b"x" * 16_000)

    async def slow_reader(self, connection):
        request = b"GET /openrpc.json HTTP/1.1\r\nHost: localhost\r\n\r\n"
        await connection.send(request * 16)
        await asyncio.sleep(60)

    async def closed_wait(self, connection):
        await connection.send(http(json.dumps(call("job.result", ["endless"])).encode()))
        connection.end()
        await connection.until_end()

    async def batches(self, connection):
        await connection.send(self.big_batch)
        await asyncio.sleep(2)
        connection.end()
        await asyncio.sleep(5)

    async def slow_head(self, connection):
        await self.drip(connection, b"GET / HTTP/1.1\r\nHost: localhost\r\nX: " + b"x" * 31_000, b"x")

    async def idle(self, connection):
        await asyncio.sleep(60)

    async def pipeline(self, connection):
        await connection.send((b"GET /health HTTP/1.1\r\nHost: localhost\r\nX: " + b"y" * 3000 + b"\r\n\r\n") * 20)
        await asyncio.sleep(20)

    async def large_with_wrong_key(self, connection):
        await connection.send(self.wrong_key)
        await connection.until_end()

    async def large_batch(self, connection):
        await connection.send(self.empty_batch)
        await connection.until_end()

    async def huge_chunk(self, connection):
        await connection.send(
            b"POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n7fffffffffffffff\r\n"
        )
        await connection.until_end()


class Honest:
    """What an honest client sees meanwhile, in threads of its own."""

    def __init__(self, connect, until):
        self.connect, self.until = connect, until
        self.seconds, self.failures, self.jobs = [], [], 0
        self.threads = [threading.Thread(target=self.guarded, args=(body,)) for body in (self.ask, self.work)]
        for thread in self.threads:
            thread.start()

    def guarded(self, body):
        try:
            body()
        except Exception as error:  # A failure of the node is what this looks for.
            self.failures.append(f"{body.__name__}: {error!r}")

    def ask(self):
        client, number = self.connect(), 0
        while time.monotonic() < self.until:
            if number % 50 == 49:
                client.close()
            number += 1
            seconds, answer = client.post(call("job.status", ["endless"]))
            self.seconds.append(seconds)
            if "result" not in answer:
                self.failures.append(f"job.status: {answer}")
            time.sleep(0.01)

    def work(self):
        client = self.connect()
        while time.monotonic() < self.until:
            job = {
                "id": f"h{self.jobs}",
                "caller_id": "",
                "context_id": "",
                "payload": "echo hello",
                "runner": "r",
                "executor": "shell",
                "timeout": 0,
                "env_vars": {},
                "created_at": "",
                "updated_at": "",
            }
            _, answer = client.post(call("job.run", {"job": job}))
            self.jobs += 1
            if answer.get("result") != {"success": "hello\n"}:
                self.failures.append(f"job.run: {answer}")
            time.sleep(0.1)

    def join(self):
        for thread in self.threads:
            thread.join()


def attack(port, options, until, sink):
    os.nice(10)
    attackers = Attackers(port, options.seed, until, options.tls)
    asyncio.run(attackers.run(options.attackers))
    sink.send(attackers.done)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--binary", default=str(ROOT / ".build/release/hero-supervisor"))
    parser.add_argument("--attackers", type=int, default=10_000)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--seed", type=int, default=int(os.environ.get("HERO_SEED") or 1))
    parser.add_argument("--open", action="store_true", help="at a node with open methods, where attackers may wait")
    parser.add_argument("--tls", action="store_true", help="all speak HTTPS")
    parser.add_argument("--mib", type=float, default=400)
    parser.add_argument("--ms", type=float, default=50)
    options = parser.parse_args()
    needed = options.attackers + 2000
    hard = raise_open_files()
    if hard < needed:
        raise SystemExit(f"{options.attackers} connections need a limit of open files of {needed}, it is {hard}")

    with Sandbox() as sandbox:
        binary = os.path.abspath(options.binary)
        config = {
            "runners": [{"name": "r", "concurrency": 4}, {"name": "endless"}],
            "jobs": {"drain_seconds": 0},  # Shutdown must not wait for the endless job.
            "api": {"max_connections": options.attackers + 200},
            "auth": {"admin_secrets": [KEY], "open_methods": options.open},
        }
        if options.tls:
            config["api"]["tls"] = certificate(binary, sandbox.path)
        node = Node(sandbox, binary, "n1", config)
        if options.tls:
            node.connect = functools.partial(HTTPSConnection, context=unverified_tls())
        sandbox.callback(node.start().stop)
        return measure(node, options)


def measure(node, options):
    connect = functools.partial(Client, "127.0.0.1", node.port, KEY, options.tls, retries=False)
    client, pid = connect(), node.process.pid
    endless = {
        "id": "endless",
        "caller_id": "",
        "context_id": "",
        "payload": "sleep 3600",
        "runner": "endless",
        "executor": "shell",
        "timeout": 0,
        "env_vars": {},
        "created_at": "",
        "updated_at": "",
    }
    client.post(call("jobs.create", {"job": endless}))
    client.post(call("job.start", {"job_id": "endless"}))
    # Idle for longer than a node allows.
    client.close()
    quiet = resident_mib(pid)
    until = time.monotonic() + options.seconds
    # In a process of their own, so that they do not hold up the honest client here; with less right to the processor, so
    # that they do not hold up the node by anything but what they send.
    results, sink = multiprocessing.Pipe(duplex=False)
    crowd = multiprocessing.Process(target=attack, args=(node.port, options, until, sink), daemon=True)
    crowd.start()
    honest = Honest(connect, until)
    honest.join()
    done = results.recv()
    crowd.join()
    _, answer = client.post(call("get_runner_status", ["r"]))
    failed = answer["result"]["failed"]
    client.close()
    most = resident_mib(pid, "VmHWM")
    times = sorted(honest.seconds)
    percentile = times[int(len(times) * 0.99)] * 1000
    print(
        f"{options.attackers} attackers, {options.seconds} s, seed {options.seed}:",
        ", ".join(f"{count} {way}" for way, count in sorted(done.items())),
    )
    print(f"resident: {quiet:.0f} MiB before, {most:.0f} MiB at most, {resident_mib(pid):.0f} MiB after")
    print(
        f"job.status of an honest client: {len(times)} calls, median {times[len(times) // 2] * 1000:.1f} ms, "
        f"99th percentile {percentile:.1f} ms, longest {times[-1] * 1000:.0f} ms"
    )
    print(
        f"jobs: {honest.jobs} run, {failed} failed; load of this machine {os.getloadavg()[0]:.1f} "
        f"on {os.cpu_count()} processors"
    )
    problems = honest.failures[:5]
    if most > options.mib:
        problems.append(f"{most:.0f} MiB resident, {options.mib:.0f} allowed")
    if percentile > options.ms:
        problems.append(f"99th percentile {percentile:.1f} ms, {options.ms:.0f} allowed")
    if failed:
        problems.append(f"{failed} jobs failed")
    for problem in problems:
        print(f"✘ {problem}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
