"""The CPU time of commands that handle many jobs, many files or a large result, with the node and its store."""

import argparse
import collections
import contextlib
import os
import resource
import statistics
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from . import quick
from .figures import row
from .node import Node, until
from .processor_time import Stopwatch
from .store.servers import Postgres


class Scene:
    """A new node, and the times of what runs against it."""

    def __init__(self, options: argparse.Namespace, times: dict[str, list[float]], stack: contextlib.ExitStack) -> None:
        self.binary, self.times = options.binary, times
        self.scale = 100 if options.quick else 1
        self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
        server = Postgres(self.home, stack) if options.store == "postgres" else None
        store = {"postgres": {"url": server.create("bulk")}} if server else {"sqlite": {"path": str(self.home / "db")}}
        runners = [{"name": "bench", "concurrency": 4}, {"name": "parked", "workers": "remote"}]
        limits = {"max_output_bytes": 128 << 20}
        self.node = stack.enter_context(Node.standalone(self.binary, runners, store=store, jobs=limits))
        self._servers = [self.node.pid, *([server.pid] if server else [])]

    def run(self, name: str | None, command: Sequence[str | Path], statuses: Sequence[int] = (0,)) -> bytes:
        """Returns the command's output, and notes its time under `name`."""
        variables = {"HERO_ENDPOINTS": f"{self.node.address}:{self.node.port}", "HERO_SECRET": self.node.secret}
        stopwatch, before = Stopwatch(*self._servers), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        stopwatch.start()
        ended = subprocess.run(command, env=os.environ | variables, capture_output=True, cwd=self.home, check=False)
        stopwatch.stop()
        if ended.returncode not in statuses:
            raise SystemExit(f"{name or command} failed: {ended.stderr.decode()[-500:]}")
        if name:
            own = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
            self.times[name].append(own + stopwatch.per_call(1, is_coarse=True) / 1e6)
        return ended.stdout

    def job(self, name: str | None, *arguments: str, statuses: Sequence[int] = (0,)) -> bytes:
        return self.run(name, [self.binary, "job", *arguments], statuses)

    def expect(self, array: str, status: str, count: int) -> None:
        def has_count() -> bool:
            return bool(self.node.rpc("jobs.count", {"context_id": array, "limit": 10**6})["counts"][status] == count)

        until(60, f"{array} does not have {count} {status} jobs", has_count, 0.2)


def arrays(scene: Scene) -> None:
    for size in 10_000, 100_000:
        array, count = f"array-{size}", size // scene.scale
        scene.job(f"submit {size:,}", "submit", "--runner=parked", f"--id={array}", f"--array=1-{count}", "true")
        scene.job(f"list {size:,}", "list", "--all", f"--context={array}")
        scene.job(f"stop {size:,}", "stop", array)
        scene.expect(array, "failed", count)
        scene.job(f"wait {size:,}", "wait", array, statuses=[1])
        scene.job(f"retry {size:,}", "retry", array)
        scene.expect(array, "queued", count)
        scene.job(None, "stop", array)
        scene.job(f"delete {size:,}", "delete", array)
        scene.expect(array, "failed", 0)


def results(scene: Scene) -> None:
    count, size = 10_000 // scene.scale, 100_000_000 // scene.scale
    scene.job(None, "submit", "--runner=bench", "--id=lines", f"--array=1-{count}", "echo line")
    scene.expect("lines", "completed", count)
    if scene.job("result of 10,000", "result", "lines").count(b"line\n") != count:
        raise SystemExit("results are missing")
    scene.job("logs of 10,000", "logs", "lines")
    scene.job("list with 10,000 results", "list", "--all", "--context=lines", "--json", "--full")
    scene.job(None, "submit", "--runner=bench", "--id=large", f"yes 'a line of output' | head -c {size}")
    scene.job(None, "wait", "large")
    scene.job("result of 100 MB", "result", "large")
    scene.job("logs of 100 MB", "logs", "large")


def artifacts(scene: Scene) -> None:
    count = 10_000 // scene.scale
    write = f"mkdir out && cd out && seq {1000 * count // 10} | split -l 100 -a 5"
    for name, options in ("plain", []), ("kept", ["--artifact=out"]):
        scene.job(
            None, "create", "--runner=bench", f"--id={name}", "--artifact=none" if not options else options[0], write
        )
        script = f'"$0" job start {name} && "$0" job wait {name}'
        scene.run(f"job, files {name}", ["sh", "-c", script, scene.binary], statuses=[0, 1])
    scene.times["store 10,000 artifacts"].append(
        scene.times["job, files kept"][-1] - scene.times["job, files plain"][-1]
    )
    scene.job("download 10,000 artifacts", "artifacts", "kept")
    if len(os.listdir(scene.home / "out")) != count:
        raise SystemExit("artifacts are missing")
    scene.run("tar, create and extract", ["sh", "-c", "mkdir copy && tar cf out.tar out && tar xf out.tar -C copy"])


def export(scene: Scene) -> None:
    scene.job(None, "submit", "--runner=parked", "--id=kept", f"--array=1-{100_000 // scene.scale}", "true")
    scene.job(None, "stop", "kept")
    node = ["--config", scene.node.directory / "cluster.json", "--data-dir", scene.node.directory / "data"]
    scene.run("export 100,000", [scene.binary, "store", "export", *node, "--output", "export.jsonl"])
    if (scene.home / "db").exists():
        scene.run("SQLite's dump", ["sqlite3", "-readonly", "db", ".output dump.sql", ".dump"])


def django(scene: Scene) -> None:
    """These are elapsed times, without the program's start."""
    python = subprocess.check_output(["scripts/pypi", "integrations"], text=True).strip()
    program, count = Path(__file__).resolve().with_name("bulk_django.py"), 1000 // scene.scale
    output = scene.run(
        None, ["env", f"PYTHONPATH={Path('clients/python').resolve()}", python, "-P", program, str(count)]
    )
    if scene.node.rpc("get_runner_status", ["parked"])["queued"] != 2 * (count + 1):
        raise SystemExit("tasks are missing")
    for name, seconds in zip(["1,000 Django enqueues", "map of 1,000"], output.split(), strict=True):
        scene.times[name].append(float(seconds))


PARTS = {part.__name__: part for part in (arrays, results, artifacts, export, django)}
COMMANDS = ("submit", "list", "stop", "wait", "retry", "delete")
RATIOS = [
    *((f"{command} 100,000", f"{command} 10,000", "at most 12") for command in COMMANDS),
    ("result of 10,000", "list with 10,000 results", "-"),
    ("result of 100 MB", "logs of 100 MB", "-"),
    ("store 10,000 artifacts", "tar, create and extract", "-"),
    ("download 10,000 artifacts", "tar, create and extract", "-"),
    ("export 100,000", "SQLite's dump", "-"),
    ("1,000 Django enqueues", "map of 1,000", "-"),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}; all by default")
    parser.add_argument("--binary", required=True)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--store", choices=["sqlite", "postgres"], default="sqlite")
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1 or not set(options.parts) <= set(PARTS):
        parser.error("--rounds must be at least 1, and each part must exist")
    times: dict[str, list[float]] = collections.defaultdict(list)
    for part in (options.parts or list(PARTS)) * options.rounds:
        with contextlib.ExitStack() as stack:
            PARTS[part](Scene(options, times, stack))
    for name, values in times.items():
        print(f"{name:<58} {statistics.median(values):10.2f} s")
    for ours, theirs, target in RATIOS:
        if theirs in times:
            row(f"{ours} / {theirs}", [a / b for a, b in zip(times[ours], times[theirs], strict=True)], target)


if __name__ == "__main__":
    main()
