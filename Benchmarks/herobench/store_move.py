"""Time and peak resident memory of moving a node's finished jobs to PostgreSQL, for two sizes."""

import argparse
import contextlib
import os
import subprocess
import tempfile
import time

from . import quick
from .export_memory import fill
from .node import Node, resident_mib
from .store.servers import Postgres

TIME_TARGET = 12
MEMORY_TARGET = 1.5


def move(binary: str, jobs: int, server: Postgres) -> tuple[float, float]:
    """Returns the seconds that the command takes, and the node's peak in MiB."""
    database = f"move{jobs}"
    url = server.create(database)
    with Node.standalone(binary, retention={"max_jobs": jobs}) as node:
        node.kill()
        fill(node, jobs)
        node.start()
        environment = {name: value for name, value in os.environ.items() if not name.startswith("HERO_")}
        environment |= {"HERO_SECRET": node.secret, "HERO_ENDPOINTS": f"127.0.0.1:{node.port}"}
        while subprocess.run([binary, "health", "--ready"], env=environment, capture_output=True).returncode != 0:
            if node.process.poll() is not None:
                raise SystemExit(f"no figure: the node has exited\n{node.log()}")
            time.sleep(0.1)
        with tempfile.TemporaryFile("w+") as output:
            started, peak = time.monotonic(), 0.0
            words = [binary, "store", "move", "--yes", "--postgres", url]
            command = subprocess.Popen(words, env=environment, stdout=output, stderr=output)
            # Each execve(2) resets the kernel's own peak.
            while command.poll() is None and node.process.poll() is None:
                with contextlib.suppress(AttributeError, OSError):
                    peak = max(peak, resident_mib(node.pid, "VmHWM"))
                time.sleep(0.02)
            seconds = time.monotonic() - started
            command.kill()
            output.seek(0)
            printed = output.read()
        with server.connect(database) as connection:
            if command.wait() != 0 or connection.execute("SELECT count(*) FROM hero_jobs").fetchone()[0] != jobs:
                raise SystemExit(f"no figure: the move has failed\n{printed}{node.log()}")
    server.drop(database)
    estimate = printed.partition("down for about ")[2].partition(".")[0]
    print(f"{jobs:,} jobs: {seconds:.1f} s (the plan said {estimate}), {peak:.0f} MiB", flush=True)
    return seconds, peak


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--jobs", type=int, default=1_000_000)
    options = quick.parse(parser, jobs=100)
    if options.jobs < 10:
        parser.error("--jobs must be at least 10")
    with contextlib.ExitStack() as stack:
        server = Postgres(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")), stack)
        small, large = (move(options.binary, jobs, server) for jobs in (options.jobs // 10, options.jobs))
    seconds, memory = large[0] / small[0], large[1] / small[1]
    print(f"time {seconds:.1f} times (at most {TIME_TARGET}), memory {memory:.2f} times (at most {MEMORY_TARGET})")
    if seconds > TIME_TARGET or memory > MEMORY_TARGET:
        quick.missed_target(options, "the target was missed")


if __name__ == "__main__":
    main()
