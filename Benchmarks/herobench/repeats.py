"""What three busy nodes with default settings repeat when their network is cut, and how fast they fail over."""

import argparse
import contextlib
import itertools
import statistics
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from . import quick
from .cluster.capacity import jobs_per_second, own_queue
from .cluster.hero import Cluster
from .cluster.hosts import Hosts
from .gated_jobs import Group
from .load import job
from .node import Node, until
from .postgres import Server
from .recovery import SWITCH_ADDRESS, Figure, Starts

STORES = ("sqlite", "postgres")
SLOTS, LONG_JOBS_PER_NODE = 8, 2
# A backlog of short jobs lasts for 20 s.
SHORT_JOBS, SHORT_CONCURRENCY, SHORT_SECONDS = 120, 12, 2
# In seconds.
PATIENCE, CRASH_TARGET, SILENCE_TARGET = 400, 0.5, 23


class Scene:
    """One node owns all runners, and runs a single service. All execute jobs, and a schedule fires every second."""

    def __init__(self, options: argparse.Namespace, store: str, hosts: Hosts, stack: contextlib.ExitStack) -> None:
        self._options, self._store, self._stack, self._numbers = options, store, stack, itertools.count()
        home = self._home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
        settings = None
        if store == "postgres":
            url = Server(stack, "listen_addresses='*'").url.replace("127.0.0.1", SWITCH_ADDRESS)
            settings = {"postgres": {"url": f"{url}?sslmode=disable"}}
        self._cluster = Cluster(options.binary, home / "keys", hosts.make(3), stack, slots=[SLOTS] * 3, store=settings)
        self._short, self._firings, self._overlaps = (home / name for name in ("short", "firings", "overlaps"))
        for path in self._short, self._firings, self._overlaps:
            path.touch()
        self._service = Starts(home / "service")

        first = own_queue(self._cluster.nodes[0], workers="cluster", concurrency=SHORT_CONCURRENCY)
        for name in "long", "ticks":
            first.rpc("register_runner", {"name": name, "queue": name})
            first.rpc("runner.update", {"name": name, "workers": "cluster", "concurrency": SLOTS})
        tick = {"runner": "ticks", "payload": f"echo $HERO_JOB_ID >>{self._firings}"}
        first.rpc("schedule.create", {"name": "tick", "every_seconds": 1, "job": tick})
        # A second copy takes the lock when the first has ended.
        lock = f"exec 9>>{home}/lock; flock -n 9 || echo $HERO_NODE >>{self._overlaps}"
        payload = f"{lock}; {self._service.command}; flock 9; exec sleep 86400"
        first.rpc("service.create", {"name": "single", "runner": "bench", "nodes": "one", "payload": payload})
        self._service.wait()

    def _owner(self) -> Node:
        """Waits until the cluster is whole, and moves all runners to the node that runs the service."""
        self._cluster.wait_for_members(PATIENCE)
        nodes = {node.name: node for node in self._cluster.nodes}

        def places() -> list[str]:
            service = nodes["n1"].answer("service.get", {"name": "single"}).get("result", {})
            return [copy["node"] for copy in service["copies"]] if service.get("state") == "running" else []

        until(PATIENCE, "the service does not settle", lambda: places() == [self._service.since()[-1].node], 0.2)
        owner = nodes[self._service.since()[-1].node]
        for name in "bench", "long", "ticks":
            settled(owner, "runner.move", name=name, node=owner.name)
        return owner

    def _submit_short_jobs(self, owner: Node) -> list[str]:
        """Returns their ids once jobs have begun to finish, and the schedule has fired."""
        tag, firings = next(self._numbers), len(lines(self._firings))
        count = SHORT_CONCURRENCY * 2 if self._options.quick else SHORT_JOBS
        ids = [f"short-{tag}-{number}" for number in range(count)]
        payload = f"echo $HERO_JOB_ID >>{self._short}; sleep {SHORT_SECONDS}"
        outcomes = owner.rpc("jobs.submit", {"jobs": [job(name, "shell", payload) | {"timeout": 900} for name in ids]})
        if errors := [outcome["error"] for outcome in outcomes if "error" in outcome]:
            raise SystemExit(f"no figure: a job was refused: {errors[0]}")
        until(PATIENCE, "the jobs do not start", lambda: ids[SHORT_CONCURRENCY] in lines(self._short), 0.1)
        until(PATIENCE, "the schedule does not fire", lambda: len(lines(self._firings)) > firings, 0.1)
        return ids

    def _wait_for_jobs(self, node: Node, ids: list[str]) -> None:
        for name in ids:
            if "success" not in (result := settled(node, "job.result", job_id=name, wait_seconds=10)):
                raise SystemExit(f"no figure: job {name} did not complete: {result}")

    def outbox(self) -> Iterator[Figure]:
        count = 40 if self._options.quick else 2000
        jobs_per_second(self._owner(), "echo done", count)
        # The first write creates the directory.
        writers = sum((node.directory / "data/spool").exists() for node in self._cluster.nodes)
        yield Figure(f"nodes that wrote to their outbox in {count} shell jobs", writers, 0)

    def cuts(self) -> Iterator[Figure]:
        for seconds in self._options.cuts:
            yield from self._cut(seconds, is_total=False)
        yield from self._cut(max(self._options.cuts), is_total=True)

    def _cut(self, seconds: int, is_total: bool) -> Iterator[Figure]:
        owner = self._owner()
        groups = []
        for node in self._cluster.nodes:
            groups.append(Group(self._home, f"long-{next(self._numbers)}", LONG_JOBS_PER_NODE, self._stack))
            groups[-1].submit(owner, runner="long", require=[f"node={node.name}"])
        firings, repeated, overlaps = len(lines(self._firings)), repeats(self._firings), len(lines(self._overlaps))
        short = self._submit_short_jobs(owner)

        hosts = [node.host for node in self._cluster.nodes if is_total or node is owner]
        for host in hosts:
            host.silence()
        time.sleep(seconds)
        for host in hosts:
            host.heal()

        owner = self._owner()
        for group in groups:
            group.release()
        self._wait_for_jobs(owner, short + [name for group in groups for name in group.ids])
        fired = len(lines(self._firings))
        until(PATIENCE, "the schedule does not fire", lambda: len(lines(self._firings)) > fired + 2, 0.1)
        starts = Counter(name for name in lines(self._short) if name in short)
        for group in groups:
            starts += group.starts()
        title = f"{'all nodes' if is_total else 'the owner'} cut off for {seconds} s"
        yield Figure(f"{title}: repeated firings, of {fired - firings}", repeats(self._firings) - repeated, 0)
        yield Figure(f"{title}: repeated jobs, of {len(starts)}", starts.total() - len(starts), 0)
        yield Figure(f"{title}: second copies of the service", len(lines(self._overlaps)) - overlaps, 0)

    def failover(self) -> Iterator[Figure]:
        rounds = range(self._options.rounds)
        times = [self._fail_over(Node.kill, Node.start) for _ in rounds]
        yield Figure(f"seconds to fail over after kill -9 ({spread(times)})", statistics.median(times), CRASH_TARGET)
        # With PostgreSQL, the service waits for the node lease; Benchmarks/recovery measures that.
        if self._store == "sqlite":
            times = [self._fail_over(lambda node: node.host.silence(), lambda node: node.host.heal()) for _ in rounds]
            yield Figure(f"the same from a silent host ({spread(times)})", statistics.median(times), SILENCE_TARGET)

    def _fail_over(self, strike: Callable[[Node], object], repair: Callable[[Node], object]) -> float:
        """Returns the seconds until the owner's service runs elsewhere, and a new job of one of its runners has run."""
        owner = self._owner()
        peer = next(node for node in self._cluster.nodes if node is not owner)
        short = self._submit_short_jobs(owner)

        def runs_a_job() -> bool:
            probe = job(f"probe-{next(self._numbers)}", "echo") | {"runner": "ticks"}
            return "result" in peer.answer("job.run", {"job": probe})

        began = time.time()
        strike(owner)
        until(PATIENCE, "the service does not move", lambda: self._service.since(began), 0.005)
        until(PATIENCE, "no job runs", runs_a_job, 0.005)
        seconds = time.time() - began
        repair(owner)
        self._wait_for_jobs(self._owner(), short)
        return seconds


def settled(node: Node, method: str, /, **params: object) -> Any:
    """Repeats a call until it succeeds."""
    deadline = time.monotonic() + PATIENCE
    while "error" in (response := node.answer(method, params)):
        if time.monotonic() > deadline:
            raise SystemExit(f"no figure: {method} at {node.name}: {response['error']}")
        time.sleep(0.2)
    return response["result"]


def lines(path: Path) -> list[str]:
    return path.read_text().split()


def repeats(path: Path) -> int:
    found = lines(path)
    return len(found) - len(set(found))


def spread(values: list[float]) -> str:
    return f"{min(values):.2f} to {max(values):.2f}"


def lengths(text: str) -> list[int]:
    return [int(word) for word in text.split(",")]


PARTS = {"outbox": Scene.outbox, "cuts": Scene.cuts, "failover": Scene.failover}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; all by default")
    parser.add_argument("--store", choices=STORES, help="default: both")
    parser.add_argument("--cuts", type=lengths, default="3,8,15,25,45,90", help="in seconds (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="of each failover (default: 3)")
    options = quick.parse(parser, cuts="3", rounds=1)
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part: {min(unknown)}")
    if options.rounds < 1 or not all(1 <= seconds <= 300 for seconds in options.cuts):
        parser.error("--rounds must be at least 1, and each of --cuts from 1 to 300")
    is_missed = False
    with contextlib.ExitStack() as everything:
        hosts = Hosts(True, everything)
        for store in [options.store] if options.store else STORES:
            with contextlib.ExitStack() as stack:
                scene = Scene(options, store, hosts, stack)
                # In this order, the outboxes are checked before any fault.
                for part in [part for name, part in PARTS.items() if name in (options.parts or PARTS)]:
                    for figure in part(scene):
                        print(f"{store}, {figure.name}: {round(figure.value, 2)} (target {figure.target})", flush=True)
                        is_missed |= figure.value > figure.target
    if is_missed:
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
