"""The node's processor time and memory as one dimension grows. Each size gets a new node."""
import asyncio
import contextlib
import json
import math
import os
import typing

import websockets

from .. import processes, report
from ..cluster.hero import SECRET, Cluster
from ..cluster.hosts import Host
from ..figures import GROWTH, number
from ..load import Target, job, job_run, load_in_turn
from ..node import Node, call, until
from ..processor_time import Stopwatch
from . import filling, nodes, workers

MIB = 1 << 20
# The largest sizes are just beyond the default limits.
LIMITS = {
    "api": {"max_connections": 10_100, "max_request_bytes": 11 * MIB, "max_response_bytes": 11 * MIB},
    "jobs": {"max_output_bytes": 11 * MIB},
}


class Dimension(typing.NamedTuple):
    name: str
    title: str
    sizes: tuple
    # Takes the run and a size; returns microseconds of processor time, resident MiB and, if the node starts
    # on a filled store, the milliseconds until it was ready.
    cost: typing.Callable
    unit: str = "us per job"
    # Whether one job has to touch every item, so that its cost is expected to be proportional to the size.
    is_linear: bool = False

    def measure(self, run, _):
        processes.raise_open_files()
        points = []
        for size in (50, 100) if run.is_quick else self.sizes:
            us, mib, *ready = self.cost(run, size)
            verdict = "grows" if points and us > points[-1][1] * self._allowed(size / points[-1][0]) else ""
            cells = {self.title: f"{size:,}", self.unit: number(us), "resident MiB": number(mib)}
            report.show(cells | {"ready, ms": number(ms) for ms in ready} | {"": verdict})
            points.append((size, us))
        report.plot(f"scaling-{self.name}", points, self.title, self.unit)

    def _allowed(self, factor):
        return GROWTH ** math.log10(factor) * (factor if self.is_linear else 1)


def loaded(node, target, calls, connections):
    """Uses one slice: each slice reconnects, which would dominate the cost with many connections."""
    found = load_in_turn({"node": target}, '"result":', calls, connections, "load", is_coarse=True, slices=1)
    return found["node"].cpu, node.resident_mib()


def echo_cost(run, node):
    return loaded(node, Target(node.port, job_run(node.secret, "echo"), [node.pid], jobs_at=node), run.count(5000), 16)


def connections(run, size):
    with Node.standalone(run.binary, **LIMITS) as node:
        return loaded(
            node, Target(node.port, call("list_runners", []), [node.pid]), max(run.count(20_000), 30 * size), size
        )


def runners(run, size):
    names = [{"name": f"r{n}", "queue": f"q{n}"} for n in range(size - 1)] + [nodes.RUNNERS[0]]
    with Node.standalone(run.binary, names) as node:
        return echo_cost(run, node)


def siblings(run, size):
    """All runners drain one queue. A worker takes and finishes jobs of a backlog that is spread over them."""
    path = os.path.join(run.home, f"siblings-{size}.db")
    store, filler = nodes.sqlite(path), filling.SQLite(path)
    names = ["parked"] + [f"r{n}" for n in range(1, size)]
    nodes.start(run.binary, store).stop()
    filler.finished(1, filling.now_ms())
    filler.queued(
        run.count(100_000),
        filling.now_ms(),
        runner=f"CASE i % {size} WHEN 0 THEN 'parked' ELSE 'r' || (i % {size}) END",
    )
    runners = [{"name": name, "queue": "parked", "workers": "remote"} for name in names]
    with Node.standalone(run.binary, runners, store=store, retention=nodes.RETENTION) as node:
        return worker_cost(node, run.count(1000), "work.finish", success="")


def drained(run, size):
    """Drains a node whose runners each have a leased and a waiting job; then the workers finish. Both nodes count."""
    names = [f"r{n}" for n in range(size)]
    runners = [{"name": name, "workers": "remote", "lease_seconds": 3600, "node": "n1"} for name in names]
    with contextlib.ExitStack() as stack:
        home = os.path.join(run.home, f"drained-{size}")
        giver, receiver = Cluster(run.binary, home, [Host("127.0.0.1")] * 2, stack, runners).nodes
        until(120, "the runners are not placed", lambda: giver.rpc("cluster.members")[0]["runners"] == size, 0.1)
        giver.fill([{**job(f"{name}-{n}", "echo"), "runner": name} for n in range(2) for name in names])
        leases = [giver.rpc("work.fetch", {**workers.fetch(giver), "runner": name})[0]["lease"] for name in names]
        own = Stopwatch(giver.pid, receiver.pid)
        own.start()
        giver.rpc("node.drain", {"secret": SECRET, "node": "n1"})
        for lease in leases:
            giver.rpc("work.finish", {"secret": SECRET, "lease": lease, "success": ""})
        own.stop()
        if receiver.rpc("job.get", [f"{names[-1]}-1"])["node"] != "n2":
            raise SystemExit("no figure: a waiting job has not moved")
        return own.per_call(size, is_coarse=True), giver.resident_mib()


def with_backlog(run, name, size, ended=1, is_shared=False, **options):
    """A node whose runner `parked` has so many jobs waiting, for remote workers."""
    if is_shared:
        store = nodes.postgres(run.postgres.create(f"{name}_{size}"))
        filler = filling.Postgres(run.postgres, f"{name}_{size}")
    else:
        path = os.path.join(run.home, f"{name}-{size}.db")
        store, filler = nodes.sqlite(path), filling.SQLite(path)
    runners = [nodes.RUNNERS[0], {"name": "parked", "workers": "remote"}]
    nodes.start(run.binary, store).stop()
    filler.finished(ended, filling.now_ms())
    filler.queued(size, filling.now_ms(), **options)
    return Node.standalone(run.binary, runners, store=store, retention=nodes.RETENTION)


def worker_cost(node, count, method, **fields):
    """Fetches jobs of the runner `parked` one at a time, and ends each lease by calling `method` with `fields`."""
    own = Stopwatch(node.pid)
    own.start()
    for _ in range(count):
        [taken] = node.rpc("work.fetch", {**workers.fetch(node), "runner": "parked"})
        node.rpc(method, {"secret": node.secret, "lease": taken["lease"], **fields})
    own.stop()
    return own.per_call(count, is_coarse=True), node.resident_mib(), node.ready_ms


def ranked_jobs(run, size):
    """Takes the next job and gives it back, so that the backlog keeps its size."""
    with with_backlog(
        run, "ranked", size, options="'priority=' || (i % 201 - 100) || ' limit=2,key-' || (i % 1000)"
    ) as node:
        return worker_cost(node, run.count(1000), "work.release")


def waiting_jobs(run, size):
    with with_backlog(run, "waiting", size) as node:
        return *echo_cost(run, node), node.ready_ms


def scheduled_jobs(run, size):
    with with_backlog(run, "scheduled", size, not_before=f"{filling.now_ms() + 86_400_000} + i") as node:
        return *echo_cost(run, node), node.ready_ms


def deadline_jobs(run, size):
    with with_backlog(
        run, "deadlines", size, options=f"'start_before=' || ({filling.now_ms() + 86_400_000} + i)"
    ) as node:
        return *echo_cost(run, node), node.ready_ms


def released_jobs(run, size):
    with with_backlog(run, "released", size, options="'after=deleted'", is_released=True) as node:
        return *echo_cost(run, node), node.ready_ms


def chained_jobs(run, size):
    """Each job waits for the one before it. The node looks them up while it is measured."""
    with with_backlog(run, "chained", size, options="CASE WHEN i > 1 THEN 'after=q-' || (i - 1) END") as node:
        return *echo_cost(run, node), node.ready_ms


def limited_jobs(run, size):
    """All jobs share one limit, so the node reads through them in search of another job for its free slots."""
    with with_backlog(run, "limited", size, options="'limit=1,key'") as node:
        node.rpc("runner.update", {"secret": node.secret, "name": "parked", "concurrency": 4})
        fetch = {**workers.fetch(node), "runner": "parked"}
        [first] = node.rpc("work.fetch", fetch)
        node.rpc("jobs.submit", {"secret": node.secret, "jobs": [{**job("last", "echo"), "runner": "parked"}]})
        second = node.rpc("work.fetch", fetch)
        if [taken["job"]["id"] for taken in second] != ["last"]:
            raise SystemExit("no figure: the job behind the limited ones has not started")
        cost = echo_cost(run, node)
        # A node that stops would wait for them.
        for taken in [first, *second]:
            node.rpc("work.release", {"secret": node.secret, "lease": taken["lease"]})
        return *cost, node.ready_ms


def unwanted_jobs(run, size):
    """The only worker has another executor than all jobs but the last, so the node reads through them."""
    with with_backlog(run, "unwanted", size) as node:
        node.rpc("jobs.submit", {"secret": node.secret, "jobs": [{**job("last", "rare"), "runner": "parked"}]})
        taken = node.rpc("work.fetch", {**workers.fetch(node), "runner": "parked", "executors": ["rare"]})
        if [each["job"]["id"] for each in taken] != ["last"]:
            raise SystemExit("no figure: the job behind those of another executor has not started")
        cost = echo_cost(run, node)
        node.rpc("work.release", {"secret": node.secret, "lease": taken[0]["lease"]})
        return *cost, node.ready_ms


def shared_jobs(run, size):
    """A third of the jobs are scheduled, and a third have a priority. A worker takes and finishes the others first."""
    options = "CASE WHEN i % 3 = 0 THEN 'priority=' || (i % 7 - 7) END"
    not_before = f"CASE WHEN i % 3 = 1 THEN {filling.now_ms() + 86_400_000} + i END"
    with with_backlog(run, "shared", size, is_shared=True, options=options, not_before=not_before) as node:
        return worker_cost(node, run.count(3000), "work.finish", success="")


def retried_jobs(run, size):
    """Every attempt fails, as when a service that all jobs need is down."""
    with with_backlog(run, "retried", size, is_shared=True, options="'max_attempts=100 retry_on=failed'") as node:
        cost = worker_cost(node, run.count(1000), "work.finish", error="down")
        if node.rpc("get_runner_status", ["parked"])["failed"]:
            raise SystemExit("no figure: a job was not retried")
        return cost


def ended_jobs(run, size):
    with with_backlog(run, f"ended-{size}", 1, ended=size) as node:
        return *echo_cost(run, node), node.ready_ms


def payloads(run, size):
    return result_cost(run, size, "echo", "x" * size)


def outputs(run, size):
    """The cost includes the job's own processes."""
    return result_cost(run, size, "shell", f"head -c {size} /dev/zero | tr -c x x")


def result_cost(run, size, executor, payload):
    with Node.standalone(run.binary, **LIMITS) as node:
        own, count = Stopwatch(node.pid), min(run.count(300), 50 * MIB // size)
        own.start()
        for n in range(count):
            result = node.rpc("job.run", {"job": job(f"j{n}", executor, payload)})
            if len(result.get("success", "")) != size:
                raise SystemExit(f"no figure: expected {size} bytes, got {str(result)[:200]}")
        own.stop()
        return own.per_call(count, is_coarse=True), node.resident_mib()


def subscribers(run, size):
    with Node.standalone(run.binary, **LIMITS) as node:
        return asyncio.run(notify(node, size, run.count(100)))


async def subscribe(node, method, params):
    """Returns a new WebSocket with one subscription."""
    headers = {"Authorization": f"Bearer {node.secret}"}
    client = await websockets.connect(f"ws://127.0.0.1:{node.port}/ws", extra_headers=headers, ping_interval=None)
    await client.send(json.dumps(call(method, params)))
    await asyncio.wait_for(expect([client], '"result"'), 60)
    return client


async def notify(node, size, jobs):
    """Runs jobs one at a time. Each subscriber has its own WebSocket and must receive every completion."""
    clients = [await subscribe(node, "events.subscribe", {"kinds": ["job.completed"]}) for _ in range(size)]
    changes = [("job.run", {"job": job(f"j{n}", "echo")}, f'"j{n}"') for n in range(min(jobs, 50_000 // size))]
    return await broadcast_cost(node, clients, changes)


async def broadcast_cost(node, clients, changes):
    """Makes each call of (method, params, text), and waits until all clients have received that text. Closes them."""
    own = Stopwatch(node.pid)
    own.start()
    for method, params, text in changes:
        node.rpc(method, params)
        await asyncio.wait_for(expect(clients, text), 120)
    own.stop()
    mib = node.resident_mib()
    await asyncio.gather(*(client.close() for client in clients))
    return own.per_call(len(changes)), mib


def followers(run, size):
    with Node.standalone(run.binary, [nodes.RUNNERS[0], {"name": "parked", "workers": "remote"}], **LIMITS) as node:
        return asyncio.run(follow(node, size, run.count(1000)))


async def follow(node, size, jobs):
    """Each subscriber follows a waiting job of its own, while other jobs run one at a time."""
    node.fill([{**job(f"f{n}", "echo"), "runner": "parked"} for n in range(size)])
    clients = [await subscribe(node, "job.subscribe", [f"f{n}"]) for n in range(size)]
    cost = sequential_cost(node, "echo", jobs)
    await asyncio.gather(*(client.close() for client in clients))
    return cost


def observers(run, size):
    names = [{"name": f"r{n}", "queue": f"q{n}"} for n in range(1000)]
    with Node.standalone(run.binary, names, **LIMITS) as node:
        return asyncio.run(observe(node, size))


async def observe(node, size):
    """Stops runners one at a time. Each subscriber to the cluster must learn of each."""
    clients = [await subscribe(node, "cluster.subscribe", []) for _ in range(size)]
    return await broadcast_cost(node, clients, [("stop_runner", [f"r{n}", False], f'"r{n}"') for n in range(10)])


def open_connections(node, count):
    """Returns connections that the node has accepted."""
    clients = [node.connect() for _ in range(count)]
    for client in clients:
        client.request("GET", "/health")
    return clients


def descriptors(run, size):
    """The cost includes the job's own processes, which must not pay for the node's descriptors."""
    with Node.standalone(run.binary, **LIMITS) as node:
        clients = open_connections(node, size)
        cost = sequential_cost(node, "true", run.count(500))
        for client in clients:
            client.close()
        return cost


def sequential_cost(node, executor, count):
    own = Stopwatch(node.pid)
    own.start()
    for n in range(count):
        node.rpc("job.run", {"job": job(f"j{n}", executor)})
    own.stop()
    return own.per_call(count, is_coarse=True), node.resident_mib()


async def expect(clients, text):
    for client in clients:
        if text not in (message := await client.recv()):
            raise SystemExit(f"no figure: expected {text}, got {message}")


def waiters(run, size):
    """Each waiter calls job.result for the same job on its own connection; then a worker finishes the job."""
    with Node.standalone(run.binary, [{"name": "bench", "workers": "remote"}], **LIMITS) as node:
        clients = open_connections(node, size)
        own, count = Stopwatch(node.pid), 5
        for n in range(count):
            node.fill([job(f"j{n}", "echo")])
            [taken] = node.rpc("work.fetch", workers.fetch(node))
            own.start()
            for client in clients:
                client.send("POST", "/", json.dumps(call("job.result", [f"j{n}"])).encode())
            own.stop()  # Returns once the node is idle, so all calls are waiting.
            mib = node.resident_mib()
            own.start()
            node.rpc("work.finish", {"lease": taken["lease"], "success": ""})
            for client in clients:
                if b'"success"' not in (answer := client.receive()[1]):
                    raise SystemExit(f"no figure: a waiter got {answer.decode()}")
            own.stop()
        for client in clients:
            client.close()
        return own.per_call(count), mib


def remote_workers(run, size):
    with Node.standalone(run.binary, [{**nodes.RUNNERS[0], "workers": "remote"}], **LIMITS) as node:
        return loaded(node, workers.target(node), max(run.count(2000), min(10 * size, 50_000)), size)


COUNTS = (1, 10, 100, 1000, 10_000)
JOBS = (10, 1000, 100_000, 1_000_000)
BYTES = (1, 1024, 10_240, 102_400, MIB, 10 * MIB)
DIMENSIONS = (
    Dimension("connections", "connections calling list_runners", COUNTS, connections, unit="us per call"),
    Dimension("runners", "runners, one of them busy", COUNTS, runners),
    Dimension("siblings", "runners of one queue", COUNTS, siblings),
    Dimension("drained", "busy runners of a node that is drained", COUNTS[1:], drained, "us per runner"),
    Dimension("descriptors", "idle connections beside /bin/true", COUNTS, descriptors),
    Dimension("payload", "bytes of payload, echoed", BYTES, payloads, is_linear=True),
    Dimension("output", "bytes of output", BYTES, outputs, is_linear=True),
    Dimension("subscribers", "subscribers to every job", COUNTS, subscribers, is_linear=True),
    Dimension("followers", "subscribers to other jobs", COUNTS, followers),
    Dimension(
        "observers", "subscribers to a cluster of 1,000 runners", COUNTS, observers, "us per change", is_linear=True
    ),
    Dimension("waiters", "waiters for one job", COUNTS, waiters, is_linear=True),
    Dimension("workers", "remote workers", COUNTS, remote_workers),
    Dimension("ended", "ended jobs", JOBS, ended_jobs),
    Dimension("waiting", "waiting jobs", JOBS, waiting_jobs),
    Dimension("scheduled", "scheduled jobs", JOBS, scheduled_jobs),
    Dimension("deadlines", "jobs with a start deadline", JOBS, deadline_jobs),
    Dimension("released", "waiting jobs whose dependencies are met", JOBS, released_jobs),
    Dimension("chained", "jobs that each wait for the one before", JOBS, chained_jobs),
    Dimension("limited", "jobs that one limit holds back", JOBS, limited_jobs),
    Dimension("unwanted", "jobs whose executor no worker has", JOBS, unwanted_jobs),
    Dimension("ranked", "jobs with priority and limit", (100, 10_000, 1_000_000), ranked_jobs),
    Dimension("shared", "waiting jobs in PostgreSQL", (10_000, 100_000, 1_000_000), shared_jobs),
    Dimension("retried", "failing jobs in PostgreSQL", (1000, 10_000, 100_000), retried_jobs),
)
