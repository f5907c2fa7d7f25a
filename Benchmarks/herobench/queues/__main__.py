"""Empty Python tasks beside Celery and Dramatiq on Redis with `appendfsync always`, and PgQueuer on PostgreSQL.

A drain starts with a full queue and a warm worker, and ends when the store has recorded every end. Each contender gets
as many tasks as it drained in `--seconds` before. Each round starts every contender afresh, one at a time.
"""

import argparse
import contextlib
import os
import tempfile

from .. import processes, quick
from ..node import free_port, wait_for

NAMES = (
    "sqlite sqlite-async postgres postgres-async celery dramatiq dramatiq-32 pgqueuer pgqueuer-512 earlier"
).split()


def start_redis(home: str, stack: contextlib.ExitStack) -> int:
    port = free_port()
    command = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", home, "--save", ""]
    server = processes.start([*command, "--appendonly", "yes", "--appendfsync", "always", "--logfile", "redis.log"])
    stack.callback(processes.end, server)
    wait_for(port, server)
    os.environ["HERO_BENCH_REDIS"] = f"redis://127.0.0.1:{port}/0"
    return int(server.pid)


def main() -> None:
    parser = argparse.ArgumentParser(prog="Benchmarks/queues", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CONTENDER", help=f"any of {', '.join(NAMES)}")
    parser.add_argument("--binary", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="the length of a drain (default: 2)")
    parser.add_argument("--against", metavar="BINARY", help="the node of the contender `earlier`")
    parser.add_argument("--against-package", metavar="DIR", default="", help="its clients/python")
    options = quick.parse(parser, rounds=1, seconds=0.1)
    options.names = options.names or [name for name in NAMES if name != "earlier" or options.against]
    if options.rounds < 1 or not set(options.names) <= set(NAMES) or "earlier" in options.names and not options.against:
        parser.error("--rounds must be at least 1, each contender must exist, and `earlier` needs --against")
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        os.chmod(home, 0o755)
        with open(os.environ.setdefault("HERO_BENCH_MARKS", f"{home}/marks"), "wb") as marks:
            marks.truncate(4_000_000)
        redis = start_redis(home, stack)
        # The apps read both variables when they are imported.
        from . import drains

        drains.measure(options, home, redis)


if __name__ == "__main__":
    main()
