"""The cost of a backfill and of an array over a computed list, and what they add to other pipelines."""

import argparse
import contextlib
import dataclasses
import datetime
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator

from delay_proxy import DelayProxy

from . import quick
from .node import Node
from .processor_time import Stopwatch
from .store.servers import Postgres

FIRST_DAY = datetime.date(2021, 1, 1)
PARALLEL = "4"
SLICES = 10
ECHO = {"payload": "done", "executor": "echo"}
PLAIN = {"build": ECHO, "test": ECHO | {"after": "build"}, "deploy": ECHO | {"after": "test"}}
# Requests that a node makes on a timer.
PERIODIC = r"^(renew|leases|runners|connections)$"
PERIODIC += r"|^SELECT (s\.identity, s\.revision|DISTINCT j\.runner|sum\(pg_total_relation_size)"


@dataclasses.dataclass(frozen=True)
class Figure:
    name: str
    rounds: list[float]
    at_most: float | None = None

    @property
    def median(self) -> float:
        return round(statistics.median(self.rounds), 2)

    @property
    def is_missed(self) -> bool:
        return self.at_most is not None and self.median > self.at_most

    def __str__(self) -> str:
        target = "" if self.at_most is None else f"; target {self.at_most}{', MISSED' if self.is_missed else ''}"
        return f"{self.name}: {self.median:.2f} ({min(self.rounds):.2f} to {max(self.rounds):.2f}){target}"


class Scene:
    """The options, and the source of nodes on one kind of store."""

    def __init__(self, options: argparse.Namespace, server: Postgres | None) -> None:
        self.options, self.server, self.rounds = options, server, range(options.rounds)

    def size(self, full: int, tiny: int) -> int:
        return tiny if self.options.quick else full

    def node(self, binary: str | None = None, proxy: DelayProxy | None = None) -> Node:
        url = self.server.create(f"pipelines_{os.urandom(4).hex()}") if self.server else ""
        store = {"postgres": {"url": proxy.url(url) if proxy else url}} if url else {"sqlite": {}}
        node: Node = Node.standalone(binary or self.options.binary, store=store)
        return node


def complete(node: Node, template: str, runs: int = 1) -> None:
    """Runs a template, one run after another."""
    for _ in range(runs):
        result = node.rpc("job.result", {"job_id": node.rpc("template.run", {"name": template})["id"]})
        if "success" not in result:
            raise SystemExit(f"no figure: a run of {template} failed: {result}")


def command_seconds(node: Node, command: list[str], runs: int, stdin: str = "") -> float:
    """Times a command that must complete this many runs of one step."""
    variables = os.environ | {"HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": node.secret}
    before, started = node.rpc("get_runner_status", ["bench"])["completed"], time.monotonic()
    done = subprocess.run(command, input=stdin, env=variables, capture_output=True, text=True)
    seconds = time.monotonic() - started
    # Each run also has a closing job.
    completed = (node.rpc("get_runner_status", ["bench"])["completed"] - before) // 2
    if done.returncode or completed != runs:
        raise SystemExit(f"no figure: {command} completed {completed} of {runs} runs\n{done.stderr}")
    return seconds


def backfill(scene: Scene) -> Iterator[Figure]:
    binary = scene.options.binary
    days = [str(FIRST_DAY + datetime.timedelta(number)) for number in range(scene.size(365, 8))]
    loop = ["xargs", "-n1", "-P", PARALLEL, binary, "run", "--template", "day", "--scheduled-at"]
    period = ["--from", days[0], "--to", days[-1], "--parallel", PARALLEL]
    ours, theirs = [], []
    with scene.node() as node:
        node.rpc("template.set", {"name": "day", "runner": "bench", "steps": {"load": {"payload": "true"}}})
        for name in (f"nightly-{number}" for number in scene.rounds):
            node.rpc("schedule.create", {"name": name, "cron": "@daily", "template": "day"})
            node.rpc("schedule.pause", {"name": name})
            ours.append(command_seconds(node, [binary, "schedule", "backfill", name, *period], len(days)))
            theirs.append(command_seconds(node, loop, len(days), "\n".join(days)))
    yield Figure(f"backfill of {len(days)} runs, s", ours)
    yield Figure("the same with xargs, s", theirs)
    yield Figure("backfill / xargs", [a / b for a, b in zip(ours, theirs, strict=True)], at_most=1.0)


def fan_out(scene: Scene) -> Iterator[Figure]:
    with scene.node() as node:
        end, starts = node.directory / "end", node.directory / "starts"
        for items, maximum in (3, 100), (scene.size(1000, 20),) * 2:
            steps = {
                "list": {"payload": f"seq {items}; date +%s%N >{end}"},
                "each": {"array": {"from": "list", "max": maximum}, "payload": f"date +%s%N >>{starts}"},
            }
            node.rpc("template.set", {"name": "fan", "runner": "bench", "steps": steps})
            delays = []
            for _ in scene.rounds:
                starts.write_text("")
                complete(node, "fan")
                times = [int(line) for line in starts.read_text().split()]
                if len(times) != items:
                    raise SystemExit(f"no figure: {len(times)} members ran for {items} items")
                delays.append((min(times) - int(end.read_text())) / 1e6)
            yield Figure(f"from the end of a list of {items} to the first member, ms", delays, at_most=100)


def unused(scene: Scene) -> Iterator[Figure]:
    maximum, runs = scene.size(1000, 20), scene.size(5, 1)
    with scene.node() as node:
        for size in 1, maximum:
            steps = {
                "list": {"payload": "echo one"},
                "each": ECHO | {"array": {"from": "list", "max": size}},
                "merge": ECHO | {"after": "each"},
            }
            node.rpc("template.set", {"name": f"max-{size}", "runner": "bench", "steps": steps})
            complete(node, f"max-{size}")

        def milliseconds(size: int) -> float:
            stopwatch = Stopwatch(node.pid)
            stopwatch.start()
            complete(node, f"max-{size}", runs)
            stopwatch.stop()
            return float(stopwatch.per_call(runs, is_coarse=True)) / 1000

        costs = [(milliseconds(maximum) - milliseconds(1)) / (maximum - 1) for _ in scene.rounds]
    yield Figure("the node's CPU time for an unused member, ms", costs, at_most=0.3)


def plain(scene: Scene) -> Iterator[Figure]:
    runs, slices = scene.size(30, 3), scene.size(SLICES, 1)
    with contextlib.ExitStack() as stack:
        nodes, proxies = [], []
        for binary in scene.options.binary, scene.options.against:
            if scene.server:
                proxies.append(stack.enter_context(DelayProxy("127.0.0.1", scene.server.port)))
            nodes.append(node := stack.enter_context(scene.node(binary, proxies[-1] if proxies else None)))
            node.rpc("template.set", {"name": "plain", "runner": "bench", "steps": PLAIN})
            complete(node, "plain", runs)

        def requests() -> list[int]:
            return [proxy.counts().without(PERIODIC).requests for proxy in proxies]

        times, counts = [], []
        for _ in scene.rounds:
            before, stopwatches = requests(), [Stopwatch(node.pid) for node in nodes]
            for node, stopwatch in list(zip(nodes, stopwatches, strict=True)) * slices:
                stopwatch.start()
                complete(node, "plain", runs)
                stopwatch.stop()
            times.append([stopwatch.per_call(runs * slices) for stopwatch in stopwatches])
            counts.append([(new - old) / (runs * slices) for new, old in zip(requests(), before, strict=True)])
    yield Figure("the node's CPU time for a plain run, ms", [ours / 1000 for ours, _ in times])
    yield Figure("the same / the other build", [ours / theirs for ours, theirs in times], at_most=1.03)
    if proxies:
        yield Figure("database requests for a plain run", [ours for ours, _ in counts])
        yield Figure("those requests / the other build", [ours / theirs for ours, theirs in counts], at_most=1.0)


PARTS: dict[str, Callable[[Scene], Iterator[Figure]]] = {
    "backfill": backfill,
    "fan-out": fan_out,
    "unused": unused,
    "plain": plain,
}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)}; default: all")
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", metavar="BINARY", help="the build that plain compares with; also set by AGAINST")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--store", choices=["sqlite", "postgres"], help="default: both")
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if unknown := [name for name in options.parts if name not in PARTS]:
        parser.error(f"unknown part {unknown[0]}; choose from {', '.join(PARTS)}")
    if options.against and not (os.path.isfile(options.against) and os.access(options.against, os.X_OK)):
        parser.error(f"{options.against} is not a program; give the path of another hero-supervisor")
    if options.quick:
        options.against = options.against or options.binary
    if "plain" in options.parts and not options.against:
        parser.error("plain compares two builds; set AGAINST to the other one")
    options.parts = options.parts or [name for name in PARTS if name != "plain" or options.against]
    return options


def main() -> None:
    options, missed = parse_options(), []
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        for store in [options.store] if options.store else ["sqlite", "postgres"]:
            scene = Scene(options, Postgres(home, stack) if store == "postgres" else None)
            for figure in (figure for name in options.parts for figure in PARTS[name](scene)):
                print(f"{store}: {figure}", flush=True)
                if figure.is_missed:
                    missed.append(f"{store}: {figure.name}")
    if missed:
        quick.missed_target(options, f"missed targets: {'; '.join(missed)}")


if __name__ == "__main__":
    main()
