"""The time from `cluster join` until the new node starts a job that was waiting for a slot."""

import argparse
import contextlib
import json
import os
import shlex
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from . import processes, quick
from .node import free_port, until
from .postgres import Server

TARGET_SECONDS = 10


class Member:
    """A node with one slot, and its command line."""

    def __init__(self, binary: str, home: Path, name: str, stack: contextlib.ExitStack) -> None:
        self._binary, self._home, self._name, self._stack = binary, home, name, stack
        self._environment = {key: value for key, value in os.environ.items() if not key.startswith("HERO_")}
        self._environment |= {"HERO_DATA_DIR": str(home / name), "HERO_JOBS_SLOTS": "1"}

    def attempt(self, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        command = [self._binary, *words]
        return subprocess.run(command, env=self._environment, input=stdin, capture_output=True, text=True, timeout=120)

    def run(self, *words: str, stdin: str = "") -> str:
        done = self.attempt(*words, stdin=stdin)
        if done.returncode != 0:
            raise SystemExit(f"no figure: `{' '.join(words[:2])}` failed on {self._name}\n{done.stderr}")
        return done.stdout

    def set_up_and_start(self, *words: str, stdin: str = "") -> str:
        addresses = ["--api", f"127.0.0.1:{free_port()}", "--cluster", f"127.0.0.1:{free_port()}"]
        output = self.run("cluster", *words, "--name", self._name, *addresses, "--json", stdin=stdin)
        with open(self._home / f"{self._name}.log", "w") as log:
            node = processes.start([self._binary, "node"], env=self._environment, stderr=log)
        self._stack.callback(processes.end, node)
        return output


def measure(binary: str, nodes: int, stack: contextlib.ExitStack) -> list[float]:
    """Adds nodes one by one. Each job keeps its slot, so only a new node can start the next."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    first = Member(binary, home, "n0", stack)
    token = json.loads(first.set_up_and_start("init", "--postgres", Server(stack).url))["token"]
    until(120, "the first node is not ready", lambda: "default" in first.attempt("runner", "list").stdout, 0.2)
    for _ in range(nodes + 1):
        first.run("job", "submit", f'touch {shlex.quote(str(home))}/"$HERO_NODE.started"; exec sleep 3600')
    until(120, "the first node starts no job", (home / "n0.started").exists)
    times = []
    for name in [f"n{number + 1}" for number in range(nodes)]:
        began = time.monotonic()
        Member(binary, home, name, stack).set_up_and_start("join", "-", stdin=token)
        until(120, f"{name} starts no job", (home / f"{name}.started").exists)
        times.append(time.monotonic() - began)
    return times


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--nodes", type=int, default=5, help="how many nodes join (default: 5)")
    options = quick.parse(parser, nodes=1)
    if not 1 <= options.nodes <= 30:
        parser.error("--nodes must be from 1 to 30")
    with contextlib.ExitStack() as stack:
        times = measure(options.binary, options.nodes, stack)
    print(f"seconds from join to the first job: median {statistics.median(times):.1f}, longest {max(times):.1f}")
    if max(times) > TARGET_SECONDS:
        quick.missed_target(options, f"the target is {TARGET_SECONDS} s")


if __name__ == "__main__":
    main()
