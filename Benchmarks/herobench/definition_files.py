"""CPU time of `export` and `apply --check` for few and many definitions, and of the CLI's start."""

import argparse
import contextlib
import os
import resource
import statistics
import subprocess
import tempfile
from pathlib import Path

from . import quick
from .node import Node
from .processor_time import Stopwatch

FEW, MANY = 200, 2000
TARGET = 12
STARTS = ["version", "job list", "job submit true"]


def run(binary: str, node: Node, *words: str) -> tuple[float, str]:
    """Returns the command's CPU seconds and its output."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("HERO_")}
    environment |= {"HERO_ENDPOINTS": f"127.0.0.1:{node.port}", "HERO_SECRET": node.secret}
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run([binary, *words], env=environment, capture_output=True, text=True, timeout=300)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if done.returncode != 0:
        raise SystemExit(f"no figure: `{' '.join(words)}` failed\n{done.stderr}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, done.stdout


def definitions(count: int) -> dict[str, object]:
    """A tenth each are runners, templates and services; the others are schedules."""
    tenth = range(count // 10)
    job = {"runner": "r0", "payload": "/opt/backup --full", "timeout": 1800, "env_vars": {"TARGET": "/srv"}}
    timing = {"cron": "0 3 1 1 *", "time_zone": "Europe/Berlin"}
    steps = {"dump": job, "upload": job | {"after": ["dump"]}}
    return {
        "name": "bench",
        "runners": [{"name": f"r{number}", "concurrency": 2} for number in tenth],
        "templates": [{"name": f"t{number}", "steps": steps} for number in tenth],
        "services": [{"name": f"w{number}", "runner": "r0", "payload": "sleep 60", "count": 0} for number in tenth],
        "schedules": [{"name": f"s{number}", "job": job} | timing for number in range(count - 3 * len(tenth))],
    }


def export_and_check(binary: str, node: Node, file: Path, count: int) -> tuple[float, float]:
    """The time of the export includes the node's."""
    stopwatch = Stopwatch(node.pid)
    stopwatch.start()
    exporting, text = run(binary, node, "export", "--name", "bench")
    stopwatch.stop()
    file.write_text(text)
    checking, verdict = run(binary, node, "apply", "--check", "-f", str(file))
    if sum(int(word) for word in verdict.splitlines()[0].split() if word.isdigit()) != count:
        raise SystemExit(f"no figure: expected {count} definitions, got {verdict}")
    return exporting + float(stopwatch.per_call(1, is_coarse=True)) / 1e6, checking


def compare_sizes(binary: str, sizes: tuple[int, int], rounds: int) -> float:
    with contextlib.ExitStack() as stack:
        file = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))) / "hero.yaml"
        nodes = {size: stack.enter_context(Node.standalone(binary)) for size in sizes}
        for size, node in nodes.items():
            node.rpc("config.apply", definitions(size))
        runs = [[export_and_check(binary, node, file, size) for size, node in nodes.items()] for _ in range(rounds)]
    ratios = []
    for index, name in enumerate(["export", "apply --check"]):
        few, many = (statistics.median(one[size][index] for one in runs) for size in (0, 1))
        ratios.append(many / few)
        print(f"{name}: {sizes[0]} in {few:.3f} s, {sizes[1]} in {many:.3f} s, ratio {ratios[-1]:.1f}", flush=True)
    return max(ratios)


def compare_starts(binary: str, other: str, rounds: int) -> None:
    with Node.standalone(binary) as node:
        node.rpc("config.apply", {"name": "bench", "runners": [{"name": "default"}]})
        for command in STARTS:
            pairs = [[run(build, node, *command.split())[0] for build in (binary, other)] for _ in range(rounds)]
            ours, theirs = map(statistics.median, zip(*pairs, strict=True))
            print(f"{command}: {ours * 1000:.1f} ms, the other build {theirs * 1000:.1f} ms, ratio {ours / theirs:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--against", help="another build, whose CLI's start is compared")
    parser.add_argument("--rounds", type=int, default=5)
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    ratio = compare_sizes(options.binary, (10, 20) if options.quick else (FEW, MANY), options.rounds)
    if options.against:
        compare_starts(options.binary, options.against, 40 * options.rounds)
    if ratio > TARGET:
        quick.missed_target(options, f"a ratio is {ratio:.1f}; the target is at most {TARGET}")


if __name__ == "__main__":
    main()
