"""Whether retention.max_bytes shrinks a large PostgreSQL store, and then holds under new work."""

import argparse
import contextlib
import tempfile
import time

from . import quick
from .load import job
from .node import Node
from .store.servers import Postgres

DATABASE = "sized"
# Shares of the limit: the size at the start, what the new work adds, and the range that the size must keep.
FILL, GROWTH, LOWEST, HIGHEST = 1.2, 0.06, 0.95, 1.05
# The manual allows ten minutes between two checks.
PATIENCE_SECONDS = 900
# What the limit counts for a job's small columns and index entries.
OVERHEAD = 512
COLUMNS = ("payload", "environment", "result", "args", "stdout", "stderr")
JOB_BYTES = f"{OVERHEAD} + " + " + ".join(f"coalesce(pg_column_size({name}), 0)" for name in COLUMNS)


def printing(name: str, runner: str, size: int) -> dict[str, object]:
    """A job whose output PostgreSQL cannot compress."""
    return job(name, "shell", f"head -c {size} /dev/urandom >&2") | {"runner": runner, "context_id": ""}


class Store:
    """Measures the live data with SQL of its own. The runner `old` has the clones, and `new` the later work."""

    def __init__(self, server: Postgres, stack: contextlib.ExitStack) -> None:
        self.url = server.create(DATABASE)
        self._connection = stack.enter_context(server.connect(DATABASE))
        self._clones = self._clone_bytes = 0

    def _number(self, query: str) -> int:
        row = self._connection.execute(query).fetchone()
        return int(row[0] or 0) if row else 0

    def _bytes(self, runner: str) -> int:
        pieces = "SELECT sum(pg_column_size(stdout) + pg_column_size(stderr)) FROM hero_pieces WHERE job = j.id"
        return self._number(
            f"SELECT sum({JOB_BYTES} + coalesce(({pieces}), 0)) FROM hero_jobs j WHERE runner = '{runner}'"
        )

    def clone(self, count: int) -> None:
        """Replaces the job `model` with clones, whose `seq` counts from the oldest."""
        self._clones, self._clone_bytes = count, self._bytes("old")
        changed = {"id": "'old-' || i", "job": "'old-' || i", "seq": "i"}
        for name in ("created_at", "updated_at", "started_at", "completed_at"):
            changed[name] = f"{name} - ({count} - i) * INTERVAL '10 ms'"
        for table in ("hero_jobs", "hero_pieces"):
            columns = self._connection.execute(f"SELECT * FROM {table} LIMIT 0").description or []
            values = ", ".join(changed.get(column.name, column.name) for column in columns)
            self._connection.execute(f"INSERT INTO {table} SELECT {values} FROM {table}, generate_series(1, {count}) i")
        self._connection.execute("DELETE FROM hero_jobs WHERE id = 'model'")
        self._connection.execute("VACUUM ANALYZE")

    def _clones_from_oldest(self) -> int:
        """Reads one index entry, because a count would compete with the node. `has_only_lost_oldest` confirms it."""
        query = "SELECT seq FROM hero_jobs WHERE runner = 'old' ORDER BY status, created_at LIMIT 1"
        oldest = self._number(query)
        return self._clones - oldest + 1 if oldest else 0

    def live_bytes(self) -> int:
        return self._clones_from_oldest() * self._clone_bytes + self._bytes("new")

    def disk_bytes(self) -> int:
        return self._number("SELECT pg_database_size(current_database())")

    def has_only_lost_oldest(self, new_jobs: int) -> bool:
        return self._number("SELECT count(*) FROM hero_jobs") == self._clones_from_oldest() + new_jobs


class Observer:
    """Samples the size as a share of the limit, and prints each kind of item that `status` lists."""

    def __init__(self, node: Node, store: Store, limit: int) -> None:
        self._node, self._store, self._limit = node, store, limit
        self.alarms: set[str] = set()

    def share(self) -> float:
        for item in self._node.rpc("cluster.attention", {})["items"]:
            if item["kind"] not in self.alarms:
                self.alarms.add(item["kind"])
                print(f"  status: {item['text']}: {item['detail']}", flush=True)
        return self._store.live_bytes() / self._limit

    def seconds_until_within_limit(self) -> float:
        started = time.monotonic()
        while (share := self.share()) > 1:
            if time.monotonic() - started > PATIENCE_SECONDS:
                log = self._node.log()[-2000:]
                raise SystemExit(f"{log}\nthe size is still {share:.4f} of the limit after {PATIENCE_SECONDS} s")
            time.sleep(1)
        return time.monotonic() - started


def run(node: Node, new: dict[str, object]) -> None:
    if "error" in (result := node.rpc("job.run", {"job": new})):
        raise SystemExit(f"no figure: a job has failed: {result['error'][:200]}")


def work(node: Node, observer: Observer, seconds: int, size: int) -> list[float]:
    """Adds `size` bytes with one job a second, and returns the share of the limit before each job."""
    started, shares = time.monotonic(), []
    for number in range(seconds):
        time.sleep(max(0, started + number - time.monotonic()))
        shares.append(observer.share())
        run(node, printing(f"new-{number}", "new", size // seconds))
    return shares


def measure(options: argparse.Namespace, limit: int, stack: contextlib.ExitStack) -> bool:
    store = Store(Postgres(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")), stack), stack)
    settings = {
        "store": {"postgres": {"url": store.url}},
        "retention": {"days": 0, "max_jobs": options.jobs + options.seconds, "max_bytes": limit},
        "jobs": {"max_output_bytes": 1 << 30},
    }
    node = stack.enter_context(Node.standalone(options.binary, [{"name": "old"}, {"name": "new"}], **settings))
    run(node, printing("model", "old", int(limit * FILL / options.jobs) - OVERHEAD))
    node.process.terminate()
    node.process.wait()
    store.clone(options.jobs)
    sizes = f"{store.live_bytes() / 1e9:.3g} GB of live data, {store.disk_bytes() / 1e9:.3g} GB on disk"
    print(f"{options.jobs:,} jobs, {sizes}; the limit is {options.gigabytes:g} GB", flush=True)

    node.start_until_ready()
    observer = Observer(node, store, limit)
    print(f"  within the limit {observer.seconds_until_within_limit():.0f} s after the start", flush=True)
    shares = work(node, observer, options.seconds, int(limit * GROWTH))
    seconds = observer.seconds_until_within_limit()
    shares.append(observer.share())
    node.stop()
    is_in_order = store.has_only_lost_oldest(new_jobs=options.seconds)
    print(
        f"  while {options.seconds} s of work added {GROWTH:.0%}: {min(shares):.3f} to {max(shares):.3f} of the limit"
    )
    print(f"  within the limit {seconds:.0f} s after the work; {store.disk_bytes() / 1e9:.3g} GB on disk")
    print(f"  only the oldest jobs were deleted: {'yes' if is_in_order else 'no'}; alarms: {len(observer.alarms)}")
    print(f"  the target is {LOWEST} to {HIGHEST} of the limit, without an alarm")
    return min(shares) >= LOWEST and max(shares) <= HIGHEST and is_in_order and not observer.alarms


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--gigabytes", type=float, default=5, help="the limit")
    parser.add_argument("--jobs", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=int, default=720, help="of new work")
    options = quick.parse(parser, gigabytes=0.005, jobs=1000, seconds=3)
    limit = int(options.gigabytes * 1e9)
    if options.jobs < 100 or options.seconds < 1:
        parser.error("--jobs must be at least 100, and --seconds at least 1")
    if limit < options.jobs * OVERHEAD:
        parser.error(f"a job takes at least {OVERHEAD} bytes; lower --jobs, or raise --gigabytes")
    with contextlib.ExitStack() as stack:
        if not measure(options, limit, stack):
            quick.missed_target(options, "the target was missed")


if __name__ == "__main__":
    main()
