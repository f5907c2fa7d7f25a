"""A chain of 100 shell steps as a template, as a pipeline file and in `make`. Each step logs its number."""

import contextlib
import json
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ..figures import row
from . import cli, nodes


def measure(run: Any, stack: contextlib.ExitStack) -> None:
    home = Path(run.home, "chain")
    home.mkdir()
    node = nodes.start(run.binary, nodes.sqlite(str(home / "jobs.db")), stack)
    log, numbers = home / "log", range(10 if run.is_quick else 100)
    steps = {f"s{n}": {"payload": f"echo {n} >>{log}", "after": [f"s{n - 1}"] if n else []} for n in numbers}
    rules = [f"{name}: {' '.join(step['after'])}\n\t{step['payload']}\n" for name, step in steps.items()]
    (home / "Makefile").write_text("".join(reversed(rules)))
    (home / "pipeline.json").write_text(json.dumps({"steps": steps}))
    template = {"name": "chain", "runner": "bench", "steps": steps}
    (home / "apply.json").write_text(json.dumps({"name": "chain", "templates": [template]}))
    cli.run(run.binary, node, "apply", "-f", f"{home}/apply.json")

    def seconds(action: Callable[[], object]) -> float:
        log.write_text("")
        started = time.monotonic()
        action()
        elapsed = time.monotonic() - started
        if log.read_text().split() != [str(n) for n in numbers]:
            raise SystemExit("no figure: the steps did not run once and in order")
        return elapsed

    def job_run(*flags: str) -> None:
        cli.run(run.binary, node, "job", "run", *flags)

    contenders: dict[str, Callable[[], object]] = {
        "make": lambda: subprocess.run(["make", "-s", "-C", home], check=True),
        "template": lambda: job_run("--template", "chain"),
        "pipeline file": lambda: job_run("--runner", "bench", "--pipeline", f"{home}/pipeline.json"),
    }
    # The first round warms up.
    rounds = [{name: seconds(action) for name, action in contenders.items()} for _ in range(run.rounds + 1)][1:]
    for name in contenders:
        row(f"{len(numbers)} steps, {name}", [1000 * times[name] for times in rounds], "-", " ms")
    for name, target in (("template", "at most 3"), ("pipeline file", "-")):
        row(f"{name} / make", [times[name] / times["make"] for times in rounds], target)
