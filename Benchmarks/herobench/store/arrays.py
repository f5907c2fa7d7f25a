"""An array of 10,000 shell jobs beside GNU parallel. Both run 16 at a time in /bin/sh and print outputs in order.

GNU parallel runs a fifth as many, to keep the part short.
"""
import contextlib
import os
import subprocess
import time
from collections.abc import Callable
from typing import Any

from ..figures import row
from . import cli, nodes


def measure(run: Any, stack: contextlib.ExitStack) -> None:
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "arrays.db")), stack)

    def array(count: int) -> bytes:
        options = ["--runner", "bench", "--no-strict", "--array", f"1-{count}"]
        return cli.run(run.binary, node, "job", "run", *options, "echo $HERO_INDEX")

    def parallel(count: int) -> bytes:
        environment = {**os.environ, "HOME": run.home, "PARALLEL_SHELL": "/bin/sh"}
        command = ["parallel", "--plain", "--jobs", "16", "--keep-order", "echo {}"]
        return subprocess.check_output(command, input=numbers(count), env=environment)

    count = 50 if run.is_quick else 10_000
    rounds = [(rate(array, count), rate(parallel, count // 5)) for _ in range(run.rounds)]
    row(f"job run --array 1-{count}", [ours for ours, _ in rounds], "-", " /s")
    row(f"GNU parallel, {count // 5} jobs", [theirs for _, theirs in rounds], "-", " /s")
    row("array / GNU parallel", [ours / theirs for ours, theirs in rounds], "at least 2")


def numbers(count: int) -> bytes:
    return b"".join(b"%d\n" % number for number in range(1, count + 1))


def rate(command: Callable[[int], bytes], count: int) -> float:
    started = time.monotonic()
    output = command(count)
    seconds = time.monotonic() - started
    if output != numbers(count):
        raise SystemExit(f"no figure: unexpected output of {command.__name__}: {output[:200]!r}")
    return count / seconds
