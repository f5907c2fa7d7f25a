"""How long the processes of jobs outlive kill -9 of their node, beside sending that signal to each of them."""

import argparse
import contextlib
import os
import select
import signal
import tempfile
import time
from pathlib import Path

from .. import processes
from ..figures import Figures, row
from ..load import in_turn, job
from ..node import Node, until

JOBS = 16
TRIALS_PER_ROUND = 4
TARGET_MS = 100
PATIENCE_SECONDS = 30


class Jobs:
    """Scripts that ignore SIGTERM. Each has a child in another session, which a signal to its process group misses."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self._stack, self._descriptors = stack, list[int]()
        self._pids = Path(stack.enter_context(tempfile.NamedTemporaryFile(prefix="hero-bench-")).name)
        report = f"echo $$ >>{self._pids}; exec sleep 600"
        self.script = f"trap '' TERM; setsid sh -c '{report}' & {report}"

    def wait_until_running(self) -> None:
        until(120, "the jobs do not start", lambda: len(self._pids.read_text().split()) == 2 * JOBS)
        for pid in self._pids.read_text().split():
            self._descriptors.append(os.pidfd_open(int(pid)))
            self._stack.callback(os.close, self._descriptors[-1])
        self._stack.callback(self.kill)
        time.sleep(0.2)  # The last ones are still in execve(2).
        if select.select(self._descriptors, [], [], 0)[0]:
            raise SystemExit("no figure: a process exited by itself")

    def kill(self) -> None:
        for descriptor in self._descriptors:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(descriptor, signal.SIGKILL)

    def wait_until_dead(self) -> None:
        for descriptor in self._descriptors:
            if not select.select([descriptor], [], [], PATIENCE_SECONDS)[0]:
                raise SystemExit(f"no figure: a process is still alive after {PATIENCE_SECONDS} s")


def milliseconds(binary: str, victim: str) -> float:
    """The time from the first signal until the last process has exited."""
    with contextlib.ExitStack() as stack:
        jobs = Jobs(stack)
        if victim == "node":
            node = stack.enter_context(Node.standalone(binary, [{"name": "bench", "concurrency": JOBS}]))
            node.rpc("jobs.submit", {"jobs": [job(f"j{number}", "shell", jobs.script) for number in range(JOBS)]})
            kill = node.process.kill
        else:
            for _ in range(JOBS):
                stack.callback(processes.end, processes.start(["sh", "-c", jobs.script]))
            kill = jobs.kill
        jobs.wait_until_running()
        started = time.monotonic()
        kill()
        jobs.wait_until_dead()
        return (time.monotonic() - started) * 1000


def measure(options: argparse.Namespace, _: Figures) -> None:
    times: dict[str, list[float]] = {"node": [], "processes": []}
    for trial in range(options.rounds * (1 if options.quick else TRIALS_PER_ROUND)):
        for victim in in_turn(times, trial):
            times[victim].append(milliseconds(options.binary, victim))
    row(f"kill -9 of a node, until its {JOBS} jobs are dead", times["node"], f"at most {TARGET_MS}", " ms")
    row("kill -9 of each of their processes (baseline)", times["processes"], "-", " ms")
    row("node / baseline", [a / b for a, b in zip(times["node"], times["processes"], strict=True)], "-")
