"""How long the event loop is held up by big JSON bodies, TLS handshakes and wrong keys.

The evidence is a probe that requests /health every millisecond: its latency is an upper bound of the lag. A second
probe asks the C ceiling in the same seconds, and so shows what the machine itself adds under that load.

The node samples hero_loop_lag_seconds only once a second (Sources/EventLoop/LoopLag.swift). That is too seldom for a
percentile, so the table gives the bucket of the worst sample.
"""
import collections
import concurrent.futures
import itertools
import json
import math
import multiprocessing
import os
import re
import time

from .. import processes, report
from ..connection import Connection
from ..figures import latency_cells, number, percentile
from ..load import PROGRAMS, job
from ..node import Node, call, free_port, wait_for

PROBE_SECONDS = 0.001


def measure(options, _):
    for name, load in (
        ("idle", idle),
        ("a payload of 8 MB", big_payloads),
        ("10,000 jobs in a call", big_submissions),
        ("TLS handshakes", handshakes),
        ("wrong keys", wrong_keys),
    ):
        with Node.standalone(options.binary, tls=load is handshakes) as node:
            report.show({"load": name, **observe(node, load, 1 if options.quick else options.seconds)})


def observe(node, load, seconds):
    # A process of its own keeps the load from delaying the probe through the interpreter lock.
    requests = multiprocessing.RawValue("q")
    generator = multiprocessing.get_context("fork").Process(target=generate, args=(load(node), requests))
    before = lag_buckets(node)
    generator.start()
    try:
        with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
            control = pool.submit(probe_ceiling, seconds)
            latencies = probe(node, seconds)
        buckets = {bound: count - before[bound] for bound, count in lag_buckets(node).items()}
        if not generator.is_alive():
            raise SystemExit("no figure: the load failed")
    finally:
        generator.kill()
        generator.join()
    samples = buckets[math.inf]
    worst = min(bound for bound, count in buckets.items() if count == samples)
    return {
        "requests": requests.value,
        "probe samples": len(latencies),
        **latency_cells("probe", latencies, 99.9),
        "C baseline p99.9, ms": number(percentile(sorted(control.result()), 99.9) * 1000),
        "node's own samples": samples,
        "worst of those, ms": f"<= {worst * 1000:g}",
    }


def lag_buckets(node):
    text = node.request("GET", "/metrics")[1].decode()
    found = re.findall(r'hero_loop_lag_seconds_bucket\{le="(.+)"\} (\d+)', text)
    return {float(bound): int(count) for bound, count in found}


def probe_ceiling(seconds):
    port = free_port()
    server = processes.start([os.path.join(PROGRAMS, "http_limit"), str(port)])
    try:
        wait_for(port, server)
        return probe(Connection("127.0.0.1", port, None), seconds)
    finally:
        processes.end(server)


def probe(server, seconds):
    """Returns latencies, including those of the probes that were due during a stall (coordinated omission)."""
    latencies, deadline = [], time.monotonic() + seconds
    while (sent := time.monotonic()) < deadline:
        server.request("GET", "/health")
        latency = time.monotonic() - sent
        latencies += [latency - n * PROBE_SECONDS for n in range(math.ceil(latency / PROBE_SECONDS))]
        time.sleep(max(0, PROBE_SECONDS - latency))
    return latencies


def generate(load, requests):
    """Runs a load: a generator that yields, after each request, the seconds to pause."""
    os.nice(10)
    for pause in load:
        requests.value += 1
        time.sleep(pause)


def idle(_):
    time.sleep(86_400)
    yield 0


def big_payloads(node):
    return submissions(node, [job("IDENTIFIER", "echo", "x" * 8_000_000)])


def big_submissions(node):
    return submissions(node, [job(f"IDENTIFIER-{n}", "echo") for n in range(10_000)])


def submissions(node, jobs):
    client, body = node.connect(), json.dumps(call("jobs.submit", {"jobs": jobs, "start": False})).encode()
    for n in itertools.count():
        status, answer = client.request("POST", "/", body.replace(b"IDENTIFIER", b"%d" % n))
        if status != 200 or b'"error"' in answer:
            raise SystemExit(answer[:300].decode())
        yield 0.2  # Bounds the growth of the store.


def handshakes(node):
    client = node.connect()
    while True:
        client.request("GET", "/health")
        client.close()
        yield 0.001


def wrong_keys(node):
    """Does not wait for the refusals, which the node delays by up to 30 s."""
    pending, body = collections.deque(), json.dumps(call("list_runners", [])).encode()
    for n in itertools.count():
        pending.append(node.connect(f"wrong-key-{n:032}"))
        pending[-1].send("POST", "/", body)
        if len(pending) > 200:
            pending.popleft().close()
        yield 0.001
