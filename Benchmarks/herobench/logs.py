"""The cost of `log.output_file`, and the time and memory of `service logs --all`."""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from . import quick
from .figures import spread
from .node import Node, resident_mib, until

LINES_PER_SECOND = 20_000
SHIPPING = {"output_file": "output.jsonl"}
# Prints lines of 100 bytes in 100 bursts a second, and then the rate that it achieved.
PRINTER = """
import sys, time
rate, seconds = map(int, sys.argv[1:])
start = time.monotonic()
for burst in range(1, seconds * 100 + 1):
    print(("x" * 99 + "\\n") * (rate // 100), end="", flush=True)
    time.sleep(max(0, start + burst / 100 - time.monotonic()))
print("rate", rate * seconds / (time.monotonic() - start), flush=True)
time.sleep(3600)
"""
# With its prefix, each stored line takes 128 bytes.
TEXT = "x" * 93
LINES_PER_MIB = 8192


def alternating(rounds: int) -> Iterator[bool]:
    for number in range(rounds):
        yield from (True, False) if number % 2 else (False, True)


def last_line(node: Node, service: str) -> str:
    return "".join(line["text"] for line in node.rpc("service.logs", {"name": service, "tail": 1})["lines"])


def lost_lines(node: Node, printed: int) -> int:
    """Waits until the node has dealt with that many lines."""

    def counted() -> float:
        return node.metric("hero_output_file_lines_total") + node.metric("hero_output_file_lost_lines_total")

    until(60, "the lines were neither written nor dropped", lambda: counted() >= printed, pause=0.05)
    return int(node.metric("hero_output_file_lost_lines_total"))


def print_steadily(binary: str, seconds: int, *, ships: bool) -> tuple[float, float, int]:
    """Returns the node's peak memory in MiB, the lines printed in a second, and the dropped lines."""
    printed, lost = LINES_PER_SECOND * seconds, 0
    # Small enough for a few rotations, and large enough to keep all lines for counting.
    log = SHIPPING | {"output_file_max_bytes": printed * 80} if ships else {}
    with Node.standalone(binary, log=log) as node:
        script = node.directory / "printer.py"
        script.write_text(PRINTER)
        payload = f"exec {sys.executable} {script} {LINES_PER_SECOND} {seconds}"
        node.rpc("service.create", {"name": "loud", "runner": "bench", "payload": payload})
        time.sleep(seconds)
        until(120, "the service did not finish", lambda: last_line(node, "loud").startswith("rate "), pause=0.1)
        rate = float(last_line(node, "loud").split()[1])
        if ships:
            # The service's start and its rate are lines too.
            lost = lost_lines(node, printed + 2)
            found = sum(file.read_bytes().count(b"x" * 99) for file in node.directory.glob("data/output.jsonl*"))
            if not printed - lost <= found <= printed:
                raise SystemExit(f"no figure: of {printed} lines, {found} are in the files and {lost} count as dropped")
        return resident_mib(node.pid, "VmHWM"), rate, lost


def shipping(options: argparse.Namespace) -> Iterator[str]:
    peaks: dict[bool, list[float]] = {True: [], False: []}
    rates, dropped = [], 0
    for ships in alternating(options.rounds):
        peak, rate, lost = print_steadily(options.binary, 1 if options.quick else 8, ships=ships)
        peaks[ships].append(peak)
        rates.append(rate)
        dropped += lost
    added = [on - off for on, off in zip(peaks[True], peaks[False], strict=True)]
    print(f"shipping {spread(rates, 'lines/s')}: {dropped} dropped (target 0)")
    detail = f"{min(added):.1f} to {max(added):.1f}, above {statistics.median(peaks[False]):.0f} MiB"
    print(f"  peak memory added: {statistics.median(added):.1f} MiB ({detail}; target at most 16)")
    if min(rates) < 0.98 * LINES_PER_SECOND:
        yield "the rate of lines"
    if dropped:
        yield "dropped lines"
    if statistics.median(added) > 16:
        yield "added memory"


def job_rate(node: Node, count: int) -> float:
    """Queues the jobs on a paused runner, and times them from its resumption."""
    batch = os.urandom(4).hex()
    fields = dict(runner="bench", executor="shell", payload="echo done", caller_id="", context_id=batch, timeout=0)
    fields.update(env_vars={}, created_at="", updated_at="")
    node.rpc("runner.pause", {"name": "bench"})
    node.rpc("jobs.submit", {"jobs": [{"id": f"{batch}-{number}", **fields} for number in range(count)]})
    start = time.monotonic()
    node.rpc("runner.resume", {"name": "bench"})
    node.rpc("job.result", {"job_id": f"{batch}-{count - 1}"})

    def are_completed() -> bool:
        return node.rpc("jobs.count", {"context_id": batch})["counts"]["completed"] == count

    until(60, "not all jobs completed", are_completed, pause=0.002)
    return count / (time.monotonic() - start)


def jobs(options: argparse.Namespace) -> Iterator[str]:
    count, rounds = (30, 1) if options.quick else (1000, 6 * options.rounds)
    rates: dict[bool, list[float]] = {True: [], False: []}
    with Node.standalone(options.binary, log=SHIPPING) as on, Node.standalone(options.binary) as off:
        for node in on, off:
            job_rate(node, count)
        for ships in alternating(rounds):
            rates[ships].append(job_rate(on if ships else off, count))
        if lost := lost_lines(on, count * (rounds + 1)):
            raise SystemExit(f"no figure: {lost} lines of jobs were dropped")
    ratios = [on / off for on, off in zip(rates[True], rates[False], strict=True)]
    detail = f"{min(ratios):.2f} to {max(ratios):.2f} in {rounds} rounds; target at least 0.95"
    print(f"rate of shell jobs with / without log.output_file: {statistics.median(ratios):.3f} ({detail})")
    print(f"  with: {spread(rates[True], 'jobs/s')}; without: {spread(rates[False], 'jobs/s')}")
    if statistics.median(ratios) < 0.95:
        yield "the rate of jobs"


def fill(node: Node, service: str, lines: int) -> None:
    """Prints in ten bursts, each after the previous one is stored, so that the node drops nothing."""
    gate = node.directory / service
    burst = f"until [ -e {gate}$n ]; do sleep 0.02; done; yes {TEXT} | head -n {lines // 10}; echo $n"
    payload = f"for n in $(seq 10); do {burst}; done; exec sleep 3600"
    node.rpc("service.create", {"name": service, "runner": "bench", "payload": payload})
    for number in map(str, range(1, 11)):
        Path(f"{gate}{number}").touch()
        until(60, "the log was not written", lambda: last_line(node, service) == number)  # noqa: B023


def read_all(binary: str, node: Node, service: str, lines: int) -> tuple[float, float]:
    """Returns the command's seconds, and its peak memory in MiB."""
    variables = {"HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": node.secret}
    command = ["/usr/bin/time", "-f", "%M", binary, "service", "logs", service, "--all"]
    with tempfile.TemporaryFile("w+") as output:
        start = time.monotonic()
        done = subprocess.run(command, env=os.environ | variables, stdout=output, stderr=subprocess.PIPE, text=True)
        seconds = time.monotonic() - start
        output.seek(0)
        found = sum(TEXT in line for line in output)
    if done.returncode or found != lines:
        raise SystemExit(f"no figure: service logs printed {found} of {lines} lines\n{done.stderr}")
    return seconds, int(done.stderr.split()[-1]) / 1024


def reading(options: argparse.Namespace) -> Iterator[str]:
    # The log has four files of up to 8 MiB, and each may end 256 KiB early. A larger log could lose the first.
    tenth = 500 if options.quick else int(3.09 * LINES_PER_MIB)
    sizes = {"full": 10 * (tenth - tenth % 10), "tenth": tenth - tenth % 10}
    runs: dict[str, list[tuple[float, float]]] = {name: [] for name in sizes}
    with Node.standalone(options.binary) as node:
        for name, lines in sizes.items():
            fill(node, name, lines)
        for is_full in alternating(options.rounds):
            name = "full" if is_full else "tenth"
            runs[name].append(read_all(options.binary, node, name, sizes[name]))
    ratio = statistics.median(full[0] / tenth[0] for full, tenth in zip(*runs.values(), strict=True))
    print(f"time of service logs --all, a full log / a tenth: {ratio:.1f} (target at most 12)")
    for name, lines in sizes.items():
        seconds, peaks = zip(*runs[name], strict=True)
        print(
            f"  {lines / LINES_PER_MIB:.1f} MiB, {lines:,} lines: {spread(seconds, 's')}, peak {spread(peaks, 'MiB')}"
        )
    if ratio > 12:
        yield "the time of reading"


def main() -> None:
    parts = {part.__name__: part for part in (shipping, jobs, reading)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--rounds", type=int, default=3, help="`jobs` runs six times as many")
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(parts)} (default: all)")
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if unknown := set(options.parts) - set(parts):
        parser.error(f"unknown part: {', '.join(sorted(unknown))}")
    if missed := [figure for name in options.parts or parts for figure in parts[name](options)]:
        quick.missed_target(options, f"missed targets: {', '.join(missed)}")


if __name__ == "__main__":
    main()
