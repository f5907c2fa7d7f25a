"""Job latency and shutdown time of a node whose ten seeds are host names, while its resolver misbehaves.

A peer lives at the seeds' true address until the node has started. Then it is killed, so that the node keeps resolving
its seeds while jobs run. The node reads its own resolv.conf(5), with glibc's default timeouts.
"""
import contextlib
import socket
import socketserver
import struct
import threading
import time
from pathlib import Path

from .. import processes, report
from ..figures import latency_cells, number
from ..load import job
from ..node import Node, free_port, until
from .hero import Cluster

BEHAVIOURS = ("healthy", "dead", "slow", "lying", "flapping")
RUNNER = {"name": "bench", "queue": "bench"}
# A node without peers resolves its seeds again after 5 s, so the last jobs and SIGTERM meet lookups in flight.
JOB_SECONDS = 7
SLOW_SECONDS = 3
FLAP_SECONDS = 2
NO_SUCH_NAME, SERVER_FAILURE = 3, 2


def measure(options, hosts, stack, home, figures):
    if not options.own_network:
        return print("not measured: network namespaces are not permitted here")
    for index, behaviour in enumerate(BEHAVIOURS):
        with contextlib.ExitStack() as scene:
            resolver = scene.enter_context(Resolver(f"127.53.0.{index + 1}", behaviour))
            threading.Thread(target=resolver.serve_forever, args=(0.05,), daemon=True).start()
            scene.callback(resolver.shutdown)
            directory = Path(f"{home}-{behaviour}")
            peers = Cluster(options.binary, directory, hosts.loopback(1), scene)
            node = start_node(options.binary, directory, peers.settings, resolver, scene)
            observe(node, peers.nodes[0], resolver, 1 if options.quick else JOB_SECONDS)


def start_node(binary, home, settings, resolver, stack):
    port = settings["seeds"][0].partition(":")[2]
    cluster = {**settings, "listen": f"127.0.0.1:{free_port()}", "seeds": [f"s{n}.test:{port}" for n in range(10)]}
    file = home / "resolv.conf"
    file.write_text(f"nameserver {resolver.server_address[0]}\n")
    script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
    wrapper = [*processes.DIES_WITH_PARENT, "unshare", "--mount", "sh", "-c", script, file]
    return stack.enter_context(Node.standalone(binary, [], wrapper=wrapper, cluster=cluster))


def observe(node, peer, resolver, seconds):
    started = time.monotonic() - node.ready_ms / 1000
    until(10, "the node does not query the resolver", lambda: resolver.queries)
    # A node refuses new runners until its first attempt to join has ended.
    until(60, "the node accepts no runner", lambda: "result" in node.answer("register_runner", RUNNER))
    registered = time.monotonic() - started
    joined = "yes" if peer.name in node.states() else "no"
    peer.kill()
    latencies, resolver.queries = {"echo": [], "true": []}, 0
    while time.monotonic() < started + registered + seconds:
        for executor, times in latencies.items():
            sent = time.perf_counter()
            result = node.rpc("job.run", {"job": job(f"{executor}-{len(times)}", executor)})
            times.append(time.perf_counter() - sent)
            if "success" not in result:
                raise SystemExit(f"no figure: a job failed: {result}")
        time.sleep(0.005)
    cells = {"resolver": resolver.behaviour, "queries during jobs": resolver.queries}
    cells |= {"first runner, s": number(registered), "joined": joined}
    for executor, times in latencies.items():
        cells |= latency_cells(executor, times, 99)
    report.show({**cells, "SIGTERM to exit, ms": number(seconds_to_exit(node) * 1000)})


def seconds_to_exit(node):
    started = time.monotonic()
    node.process.terminate()
    until(60, "the node does not exit", lambda: node.process.poll() is not None, 0.001)
    if node.process.returncode:
        raise SystemExit(f"no figure: the node exited with status {node.process.returncode}")
    return time.monotonic() - started


class Resolver(socketserver.ThreadingUDPServer):
    """A name server (RFC 1035) for s0.test to s9.test, with one of `BEHAVIOURS`."""

    daemon_threads = True

    def __init__(self, address, behaviour):
        super().__init__((address, 53), None)
        self.behaviour, self.queries = behaviour, 0
        self._started = time.monotonic()

    def finish_request(self, request, client):
        self.queries += 1
        if answer := self._answer(request[0]):
            with contextlib.suppress(OSError):  # A slow answer may outlive the socket.
                self.socket.sendto(answer, client)

    def _answer(self, query):
        truth = response(query, "127.0.0.1")
        if self.behaviour == "dead":
            return None
        if self.behaviour == "lying":
            lies = [response(query, code=NO_SUCH_NAME), response(query, "198.18.0.253"), query[:2] + b"\xff" * 30]
            return lies[query[14] % len(lies)]  # By the digit in the name.
        if self.behaviour == "flapping":
            phases = [response(query, code=SERVER_FAILURE), None, truth, truth]
            return phases[int((time.monotonic() - self._started) / FLAP_SECONDS) % len(phases)]
        if self.behaviour == "slow":
            time.sleep(SLOW_SECONDS)
        return truth


def response(query, address=None, code=0):
    question = query[12 : query.index(0, 12) + 5]
    record = b""
    if address and question[-4:-2] == b"\0\1":
        # A pointer to the question's name, type A, class IN, ten seconds, four bytes.
        record = struct.pack("!HHHIH", 0xC00C, 1, 1, 10, 4) + socket.inet_aton(address)
    return query[:2] + struct.pack("!5H", 0x8180 | code, 1, bool(record), 0, 0) + question + record
