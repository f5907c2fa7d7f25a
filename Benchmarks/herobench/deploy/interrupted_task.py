"""What a restart of a Python worker service costs a task that outlasts `stop_grace`."""

import argparse
import contextlib
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

from live_nodes import ROOT, wait_for

from ..large_jobs import submit
from ..load import job
from ..node import Node, until

GRACE, TARGET = 2, 5


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    node = Node.standalone(binary)
    # A clean stop could wait for the task.
    stack.callback(node.discard)
    home = node.directory / "shop"
    home.mkdir()
    shutil.copy(Path(__file__).with_name("shop.py"), home)
    (home / "hero_supervisor").symlink_to(ROOT / "clients/python/hero_supervisor")
    (home / "events").touch()

    def cli(*arguments: str, stdin: str = "") -> None:
        variables = os.environ | {"HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": node.secret}
        done = subprocess.run([binary, *arguments], input=stdin, env=variables, capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"no figure: {' '.join(arguments)} failed\n{done.stderr}")

    def events(kind: str) -> list[dict[str, float]]:
        lines = (home / "events").read_text().split("\n")[:-1]
        return [event for event in map(json.loads, lines) if event["event"] == kind]

    command = "exec python3 -m hero_supervisor worker shop:app --concurrency 1"
    service = {"runner": "shop", "worker": True, "directory": str(home), "command": command, "stop_grace": f"{GRACE}s"}
    file = {"name": "shop", "runners": {"shop": {"workers": "remote"}}, "services": {"workers": service}}
    cli("apply", "-f", "-", stdin=json.dumps(file))
    submit(node, [job("long", "task", '{"task": "long"}') | {"runner": "shop", "timeout": 3600}])
    until(30, "the task does not start", lambda: events("started"))

    restarted = time.time()
    cli("service", "restart", "workers")
    try:
        wait_for("the task", lambda: len(events("started")) > 1, options.patience)
    except AssertionError:
        print(f"  the task did not start again within {options.patience} s (target {TARGET})")
        return False
    first, second = events("started")
    wait, used = second["time"] - events("free")[-1]["time"], first["attempts_left"] - second["attempts_left"]
    print(f"  the task started again {wait:.2f} s after a worker was free (target {TARGET})")
    print(f"  that is {second['time'] - restarted:.1f} s after the restart began, with a stop_grace of {GRACE} s")
    print(f"  attempts used: {used} (target 0)")
    return wait <= TARGET and used == 0
