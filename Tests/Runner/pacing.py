"""Lets the further workers start a test only while the machine has CPU time to spare.

Nodes, their clients and waiting tests all poll, so a test that is slowed down also needs more CPU time. The best number
of concurrent tests therefore depends on the machine's speed, and on the tests at hand.
"""

import fcntl
import os
import statistics
import time
from collections.abc import Callable
from pathlib import Path

CORES = len(os.sched_getaffinity(0))
# These workers never wait, so that the tests progress beside any other load.
STEADY_WORKERS = 2 * CORES
RUNNABLE_LIMIT = 1.5 * CORES
# In seconds. A waiting worker already holds its next tests, which must not be left to the end of the run.
LONGEST_WAIT = 120


def runnable_threads() -> float:
    """The mean number of other threads that run or wait for a core, over the next quarter of a second."""

    def sample() -> int:
        time.sleep(0.05)
        return int(Path("/proc/loadavg").read_text().split()[3].partition("/")[0]) - 1

    return statistics.fmean(sample() for _ in range(5))


def wait_for_turn(
    worker: int, shared: Path, measure: Callable[[], float] = runnable_threads, seconds: float = LONGEST_WAIT
) -> None:
    """`worker` counts from 0, and `shared` is a directory that is the same for all workers."""
    if worker < STEADY_WORKERS:
        return
    deadline = time.monotonic() + seconds
    # One worker at a time, so that each measures the load of the previous one's test.
    with open(shared / "pacing.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        while measure() > RUNNABLE_LIMIT and time.monotonic() < deadline:
            pass
