"""PgQueuer's worker: `python -m herobench.queues.pgqueuer_app URL [BATCH]`."""

import sys
from typing import Any

import asyncpg  # type: ignore[import-not-found]
import uvloop  # type: ignore[import-not-found]
from pgqueuer import AsyncpgDriver, PgQueuer  # type: ignore[import-not-found]

from .marks import mark


async def work(url: str, batch: str | None = None) -> None:
    queuer = PgQueuer(AsyncpgDriver(await asyncpg.connect(url)))

    @queuer.entrypoint("mark")
    async def run(job: Any) -> None:
        mark(int(job.payload))

    await (queuer.run(batch_size=int(batch)) if batch else queuer.run())


if __name__ == "__main__":
    uvloop.run(work(*sys.argv[1:]))
