"""What a queue with many sizes costs, and what their support costs the jobs that have none."""

import argparse
import random
import statistics

from . import quick
from .load import job
from .node import Node, until
from .processor_time import clock

CPUS = 8
Fields = dict[str, object]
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
            jobs = [job(str(first + number), "shell", ":") | draw.choice(sizes) for number in range(1000)]
            if refused := [outcome for outcome in node.rpc("jobs.submit", {"jobs": jobs}) if "error" in outcome]:
                raise SystemExit(f"no figure: {refused[0]}")
        before = clock(node.pid)
        node.rpc("runner.resume", {"name": "bench"})
        until(3600, "the jobs do not run", lambda: completed(node) >= starts, pause=1)
        return node.resident_mib(), (clock(node.pid) - before) * 1e6 / completed(node)


def completed(node: Node) -> int:
    """Reads the hourly statistics, which do not count the queue."""
    return sum(node.rpc("node.history")["completed"])


def main() -> None:
    parser = argparse.ArgumentParser(prog="Benchmarks/job-sizes")
    parser.add_argument("--binary", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--jobs", type=int, default=1_000_000, help="how many are queued")
    parser.add_argument("--starts", type=int, default=20_000, help="how many of them run")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--against", metavar="BINARY", help="compare jobs without sizes with this build instead")
    options = quick.parse(parser, jobs=1000, starts=10, rounds=1)
    if not 0 < options.starts <= options.jobs // 2:
        parser.error("--starts must be from 1 to half of --jobs")
    cases, target = [(options.binary, TWENTY), (options.binary, ONE)], 1.5
    if options.against:
        cases, target = [(options.binary, [{}]), (options.against, [{}])], 1.05
    rounds = [[measure(*case, options.jobs, options.starts) for case in cases] for _ in range(options.rounds)]
    ratios = []
    for index, title in enumerate(["memory (MiB)", "CPU time for each start (us)"]):
        ours, baseline = (statistics.median(figures[case][index] for figures in rounds) for case in (0, 1))
        ratios.append(ours / baseline)
        print(f"{title}: {ours:.0f} against {baseline:.0f}; ratio {ratios[-1]:.2f}, target {target}")
    if max(ratios) > target:
        quick.missed_target(options, "a target was missed")


if __name__ == "__main__":
    main()
