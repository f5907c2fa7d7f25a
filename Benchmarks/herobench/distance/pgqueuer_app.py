"""PgQueuer's producer and worker: `python -m herobench.distance.pgqueuer_app URL SLOTS CONNECTIONS`."""

import sys
import time
from typing import Any

import asyncpg  # type: ignore[import-not-found]
import uvloop  # type: ignore[import-not-found]
from pgqueuer import AsyncpgDriver, AsyncpgPoolDriver, PgQueuer, Queries  # type: ignore[import-not-found]

COMPLETED_QUERY = "SELECT count(*) FROM pgqueuer_log WHERE status = 'successful'"


async def install(url: str) -> None:
    connection = await asyncpg.connect(url)
    await Queries(AsyncpgDriver(connection)).install()
    await connection.close()


async def enqueue(url: str, numbers: range) -> None:
    connection, count = await asyncpg.connect(url), len(numbers)
    payloads = [b"%d" % number for number in numbers]
    await Queries(AsyncpgDriver(connection)).enqueue(["print_line"] * count, payloads, [0] * count)
    await connection.close()


async def skip_reset(_: object) -> None:
    """By default, asyncpg spends a round trip on resetting each connection that returns to its pool."""


async def work(url: str, slots: int, connections: int) -> None:
    if connections == 1:
        driver = AsyncpgDriver(await asyncpg.connect(url))
    else:
        pool = await asyncpg.create_pool(url, min_size=connections, max_size=connections, reset=skip_reset)
        driver = AsyncpgPoolDriver(pool)
    queuer = PgQueuer(driver)

    @queuer.entrypoint("print_line")
    async def print_line(job: Any) -> None:
        print(job.payload.decode(), time.monotonic(), flush=True)

    # PgQueuer allows no larger batch.
    await queuer.qm.run(batch_size=slots // 2, max_concurrent_tasks=slots)


if __name__ == "__main__":
    uvloop.run(work(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
