"""Shell jobs on a confined node beside an unconfined one, in alternating slices."""
import contextlib
import time
from typing import Any

from ..figures import row
from ..node import Node
from . import cli


def measure(run: Any, stack: contextlib.ExitStack) -> None:
    runners = [{"name": "bench", "concurrency": 4}]
    nodes = [stack.enter_context(Node.standalone(run.binary, runners, jobs={"confine": on})) for on in (False, True)]
    slices, count = (1, 20) if run.is_quick else (4, 750)

    def seconds(node: Node) -> float:
        started = time.monotonic()
        cli.run(run.binary, node, "job", "run", "--runner", "bench", "--array", f"1-{count}", "true")
        return time.monotonic() - started

    def rates() -> list[float]:
        times = [[seconds(node) for node in nodes] for _ in range(slices)]
        return [slices * count / sum(pair[index] for pair in times) for index in (0, 1)]

    rounds = [rates() for _ in range(run.rounds)]
    row("unconfined shell jobs", [plain for plain, _ in rounds], "-", " /s")
    row("confined / unconfined", [confined / plain for plain, confined in rounds], "at least 0.85")
