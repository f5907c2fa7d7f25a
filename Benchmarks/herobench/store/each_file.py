"""`job run --each-file` over 2,000 files beside 200. Each job copies its 4 KiB file to an artifact, which is saved."""

import contextlib
import os
import tempfile
import time
from pathlib import Path
from typing import Any

from ..figures import row
from . import cli, nodes


def measure(run: Any, stack: contextlib.ExitStack) -> None:
    node = nodes.start(run.binary, nodes.sqlite(os.path.join(run.home, "each-file.db")), stack)

    def seconds(count: int) -> float:
        # New contents every time, since the store would skip those that it has.
        files = {f"{number}.in": os.urandom(4096) for number in range(count)}
        with tempfile.TemporaryDirectory(dir=run.home) as home:
            for name, data in files.items():
                Path(home, name).write_bytes(data)
            flags = ["--each-file", f"{home}/*.in", "--artifact", "*.out", "--output", f"{home}/out", "--flatten"]
            started = time.monotonic()
            cli.run(run.binary, node, "job", "run", "--runner", "bench", *flags, 'cp "$HERO_ITEM" "$HERO_ITEM.out"')
            elapsed = time.monotonic() - started
            if {path.stem: path.read_bytes() for path in Path(home, "out").iterdir()} != files:
                raise SystemExit("no figure: the artifacts differ from the inputs")
        return elapsed

    few, many = (2, 20) if run.is_quick else (200, 2000)
    rounds = [(seconds(few), seconds(many)) for _ in range(run.rounds)]
    row(f"--each-file, {few} files", [small for small, _ in rounds], "-", " s")
    row(f"--each-file, {many} files", [large for _, large in rounds], "-", " s")
    row(f"{many} files / {few}", [large / small for small, large in rounds], "at most 12")
