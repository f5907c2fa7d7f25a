"""How much a file or log of 200 MB adds to a node's peak memory. Each measurement has a new node and store."""
import contextlib
import filecmp
import os
import time
from pathlib import Path
from typing import Any

from ..figures import row
from ..node import Node, resident_mib
from . import cli, nodes


def file(binary: str, node: Node, source: Path) -> None:
    """Uploads an input, and downloads it again as an artifact."""
    options = ["--runner", "bench", "--input", str(source), "--artifact", "copy"]
    cli.run(binary, node, "job", "run", *options, f"mv {source.name} copy")


def log(binary: str, node: Node, source: Path) -> None:
    """Writes a job's stdout, and reads it back."""
    cli.run(binary, node, "job", "submit", "--runner", "bench", "--id", "log", "--arg", str(source), 'cat "$1"')
    with open(node.directory / "copy", "wb") as copy:
        cli.run(binary, node, "job", "logs", "log", "--follow", output=copy)


def measure(store: str, run: Any, stack: contextlib.ExitStack) -> None:
    megabytes = 5 if run.is_quick else 200
    source = Path(run.home, "large")
    source.write_bytes(os.urandom(megabytes * 1_000_000))  # Random, so that no chunk repeats.
    stack.callback(source.unlink)
    for transfer in file, log:
        growth, seconds = [], []
        for _ in range(run.rounds):
            with contextlib.ExitStack() as round_stack:
                node = start(store, run, round_stack)
                before, started = resident_mib(node.pid), time.monotonic()
                transfer(run.binary, node, source)
                seconds.append(time.monotonic() - started)
                growth.append(resident_mib(node.pid, "VmHWM") - before)
                if not filecmp.cmp(source, node.directory / "copy", shallow=False):
                    raise SystemExit(f"no figure: the {transfer.__name__} came back changed")
        row(f"{transfer.__name__} of {megabytes} MB, {store}: added memory", growth, "at most 32", " MiB")
        row(f"{transfer.__name__} of {megabytes} MB, {store}: round trip", seconds, "-", " s")


def start(store: str, run: Any, stack: contextlib.ExitStack) -> Node:
    settings = {"sqlite": {"path": "jobs.db"}}
    if store == "postgres":
        settings = nodes.postgres(run.postgres.create("large"))
        stack.callback(run.postgres.drop, "large")
    node = Node.standalone(run.binary, nodes.RUNNERS, store=settings, jobs={"max_output_bytes": 256 << 20})
    stack.callback(node.stop)
    cli.run(run.binary, node, "job", "run", "--runner", "bench", "true")
    return node
