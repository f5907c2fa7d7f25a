"""What a queue with many sizes costs, and what their support costs the jobs that have none."""

import argparse
import random
import statistics
import time

from . import large_jobs, quick
from .large_jobs import Fields, submit
from .load import job
from .node import Node, until
from .processor_time import clock

CPUS = 8
DISTINCT_TARGET, DISTINCT_SECONDS = 3, 30
ONE: list[Fields] = [{"resources": {"cpus": 2, "memory": "256MiB"}}]
# The last fits nowhere.
TWENTY: list[Fields] = [
    {"resources": {"cpus": cpus, "memory": f"{256 + number}MiB"}}
    for number, cpus in enumerate([1, 2, 4] * 6 + [2, CPUS + 1])
]


def measure(binary: str, sizes: list[Fields], queued: int, starts: int) -> tuple[float, float]:
    """Returns the node's resident MiB, and its own microseconds of CPU time for each start."""
    runners = [{"name": "bench", "queue": "bench", "workers": "cluster"}]
    draw = random.Random(1)
    with Node.standalone(binary, runners, jobs={"resources": {"cpus": CPUS, "memory": "64GiB"}}) as node:
        node.rpc("runner.pause", {"name": "bench"})
        for first in range(0, queued, 1000):
            submit(node, [job(str(first + number), "shell", ":") | draw.choice(sizes) for number in range(1000)])
        before = clock(node.pid)
        node.rpc("runner.resume", {"name": "bench"})
        until(3600, "the jobs do not run", lambda: completed(node) >= starts, pause=1)
        return node.resident_mib(), (clock(node.pid) - before) * 1e6 / completed(node)


def measure_echoes(binary: str, mebibytes: list[int]) -> tuple[float, int]:
    """Queues an `echo` job of each size. Returns the node's seconds of CPU time, and how many completed in time."""
    runners = [{"name": "bench", "queue": "bench", "workers": "cluster"}]
    jobs = [job(str(number), "echo") | {"resources": {"memory": f"{size}MiB"}} for number, size in enumerate(mebibytes)]
    with Node.standalone(binary, runners, jobs={"resources": {"cpus": CPUS, "memory": "64GiB"}}) as node:
        node.rpc("runner.pause", {"name": "bench"})
        before = clock(node.pid)
        for first in range(0, len(jobs), 1000):
            submit(node, jobs[first : first + 1000])
        node.rpc("runner.resume", {"name": "bench"})
        deadline = time.monotonic() + DISTINCT_SECONDS
        while (count := completed(node)) < len(jobs) and time.monotonic() < deadline:
            time.sleep(0.2)
        return clock(node.pid) - before, count


def compare_distinct(options: argparse.Namespace) -> bool:
    """Returns whether jobs that each have their own size meet the target."""
    count, times = options.distinct, []
    for _ in range(options.rounds):
        cases = [256] * count, list(range(256, 256 + count))
        (one, one_count), (many, many_count) = (measure_echoes(options.binary, sizes) for sizes in cases)
        if min(one_count, many_count) < count:
            print(f"of {count} jobs, {many_count} of distinct sizes and {one_count} of one size completed", end=" ")
            print(f"within {DISTINCT_SECONDS} s, for {many:.2f} and {one:.2f} s of CPU time")
            return False
        times.append((many, one))
    many, one = map(statistics.median, zip(*times, strict=True))
    title = f"CPU time for {count} jobs of distinct sizes (s)"
    print(f"{title}: {many:.2f} against {one:.2f}; ratio {many / one:.2f}, target {DISTINCT_TARGET}", flush=True)
    return many / one <= DISTINCT_TARGET


def completed(node: Node) -> int:
    """Reads the hourly statistics, which do not count the queue."""
    return sum(node.rpc("node.history")["completed"])


def compare_backlogs(options: argparse.Namespace) -> bool:
    """Returns whether a long queue meets the targets."""
    cases, target = [(options.binary, TWENTY), (options.binary, ONE)], 1.5
    if options.against:
        cases, target = [(options.binary, [{}]), (options.against, [{}])], 1.05
    rounds = [[measure(*case, options.jobs, options.starts) for case in cases] for _ in range(options.rounds)]
    ratios = []
    for index, title in enumerate(["memory (MiB)", "CPU time for each start (us)"]):
        ours, baseline = (statistics.median(figures[case][index] for figures in rounds) for case in (0, 1))
        ratios.append(ours / baseline)
        print(f"{title}: {ours:.0f} against {baseline:.0f}; ratio {ratios[-1]:.2f}, target {target}")
    return max(ratios) <= target


PARTS = {"distinct": compare_distinct, "backlog": compare_backlogs, "large": large_jobs.compare}


def main() -> None:
    parser = argparse.ArgumentParser(prog="Benchmarks/job-sizes")
    parser.add_argument("parts", nargs="*", metavar="PART", help="distinct, backlog or large (default: all)")
    parser.add_argument("--binary", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--jobs", type=int, default=1_000_000, help="how many are queued")
    parser.add_argument("--starts", type=int, default=20_000, help="how many of them run")
    parser.add_argument("--distinct", type=int, default=3000, help="how many jobs each have their own size")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--against", metavar="BINARY", help="for backlog: compare jobs without sizes with this build")
    options = quick.parse(parser, jobs=1000, starts=10, distinct=20, rounds=1)
    if unknown := [name for name in options.parts if name not in PARTS]:
        parser.error(f"unknown part: {unknown[0]}; use distinct, backlog or large")
    if not 0 < options.distinct <= 50_000:
        parser.error("--distinct must be from 1 to 50000")
    if not 0 < options.starts <= options.jobs // 2:
        parser.error("--starts must be from 1 to half of --jobs")
    if not all([PARTS[name](options) for name in options.parts or PARTS]):
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
