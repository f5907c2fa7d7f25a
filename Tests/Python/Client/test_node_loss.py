"""A node is killed while jobs run and events are read: nothing is lost, and nothing doubled."""

from __future__ import annotations

import asyncio
import logging
import queue
import threading
import unittest
from collections import Counter
from typing import Any, Callable

from cluster import Cluster, eventually

from hero_supervisor import AsyncClient, Client, Event, Job, PartialAnswer

JOBS = 8


class NodeLossTests(unittest.TestCase):
    def test_nothing_is_lost_and_nothing_doubled(self) -> None:
        logging.disable(logging.CRITICAL)
        self.addCleanup(logging.disable, logging.NOTSET)
        cluster = Cluster()
        self.addCleanup(cluster.stop)
        victim = cluster.nodes[2]
        for node in cluster.nodes:
            with Client(node.endpoint, cluster.key, patience=60) as client:
                client.register_runner(f"of-{node.name}")
        # All begin at the node that is killed.
        endpoints = [victim.endpoint, cluster.nodes[0].endpoint, cluster.nodes[1].endpoint]
        ledger, gate = cluster.directory / "ledger", cluster.directory / "gate"
        payload = f'echo "$HERO_JOB_ID" >>{ledger}; until [ -e {gate} ]; do sleep 0.05; done; echo "$HERO_JOB_ID"'
        jobs = [Job(f"of-{node.name}", payload, id=f"{node.name}-{i}") for node in cluster.nodes for i in range(JOBS)]
        names = {job.id for job in jobs}

        client = Client(endpoints, cluster.key, patience=60)
        self.addCleanup(client.close)
        start = client.list_events().cursor
        client.run(Job("of-n3", "first", executor="echo"))
        events: dict[str, list[Event]] = {"blocking": [], "asyncio": []}
        in_background(lambda: read(endpoints, cluster.key, start, events["blocking"]))
        in_background(lambda: asyncio.run(read_async(endpoints, cluster.key, start, events["asyncio"])))
        # Half of the jobs by each client.
        results = [in_background(lambda job=job: client.run(job)) for job in jobs[::2]]
        others = in_background(lambda: asyncio.run(run_all(endpoints, cluster.key, jobs[1::2])))

        eventually(lambda: len(client.list_jobs()) == len(jobs) + 1, "all jobs are known")
        eventually(lambda: ledger.exists() and len(ledger.read_text().split()) == 3, "a job runs at each node")
        eventually(lambda: all(events.values()), "events are read")
        victim.stop()
        gate.touch()
        on_others = {job.id for job in jobs if job.runner != "of-n3"}
        eventually(lambda: on_others <= ended(client), "jobs of the others end while it is away")
        with self.assertRaises(PartialAnswer) as partial:
            list(client.jobs())
        self.assertEqual(partial.exception.unreachable, ("n3",))
        victim.start()

        answers = [result.get(timeout=60) for result in results] + others.get(timeout=60)
        self.assertEqual(sorted(answers), sorted(f"{name}\n" for name in names))

        # The job that ran on the node that was killed has begun twice, as its second attempt says; all others once.
        runs = Counter(ledger.read_text().split())
        again = {name for name in names if client.get(name).attempt == 2}
        self.assertEqual(len(again), 1)
        self.assertEqual(runs, Counter({name: 2 if name in again else 1 for name in names}))

        # The logs of different nodes are not in order, so wait for all ends first.
        for heard in events.values():
            eventually(lambda heard=heard: names <= {event.job for event in heard}, "all ends are heard")
        # An event that comes twice comes before this one.
        client.run(Job("of-n1", "last", executor="echo", id="last"))
        for name, heard in events.items():
            with self.subTest(name):
                eventually(lambda heard=heard: "last" in [event.job for event in heard], "the last end is heard")
                self.assertEqual(Counter(event.job for event in heard if event.job in names), Counter(names))


def ended(client: Client) -> set[str]:
    return {job.id for job in client.jobs(status="completed", allow_partial=True)}


def in_background(work: Callable[[], Any]) -> queue.Queue[Any]:
    """Does something in a thread that keeps nobody from ending; the queue gets what it returns, or its error."""
    result: queue.Queue[Any] = queue.Queue()

    def run() -> None:
        try:
            result.put(work())
        except Exception as error:
            result.put(error)

    threading.Thread(target=run, daemon=True).start()
    return result


def read(endpoints: list[str], key: str, after: str, events: list[Event]) -> None:
    with Client(endpoints, key, patience=60) as client:
        for event in client.events(after=after, kinds=["job.completed"]):
            events.append(event)
            if event.job == "last":
                return


async def read_async(endpoints: list[str], key: str, after: str, events: list[Event]) -> None:
    async with AsyncClient(endpoints, key, patience=60) as client:
        async for event in client.events(after=after, kinds=["job.completed"]):
            events.append(event)
            if event.job == "last":
                return


async def run_all(endpoints: list[str], key: str, jobs: list[Job]) -> list[str]:
    async with AsyncClient(endpoints, key, patience=60) as client:
        return await asyncio.gather(*(client.run(job) for job in jobs))
