"""Procrastinate's producer and worker: `python -m herobench.distance.procrastinate_app URL SLOTS CONNECTIONS`."""

import asyncio
import logging
import sys
import time
from typing import Any

import procrastinate  # type: ignore[import-not-found]
import psycopg_pool  # type: ignore[import-not-found]

COMPLETED_QUERY = "SELECT count(*) FROM procrastinate_jobs WHERE status = 'succeeded'"


async def print_line(number: int) -> None:
    print(number, time.monotonic(), flush=True)


def make_pool(**options: object) -> Any:
    """By default, each statement costs three more round trips: a check of the connection, BEGIN and COMMIT."""
    overrides = {"check": None, "configure": lambda connection: connection.set_autocommit(True)}
    return psycopg_pool.AsyncConnectionPool(**options | overrides)


def make_app(url: str, connections: int = 1) -> Any:
    connector = procrastinate.PsycopgConnector(pool_factory=make_pool, conninfo=url, min_size=connections)
    app = procrastinate.App(connector=connector)
    app.task(name="print_line")(print_line)
    return app


async def install(url: str) -> None:
    async with make_app(url).open_async() as app:
        await app.schema_manager.apply_schema_async()


async def enqueue(url: str, numbers: range) -> None:
    async with make_app(url).open_async() as app:
        await app.tasks["print_line"].batch_defer_async(*({"number": number} for number in numbers))


async def work(url: str, slots: int, connections: int) -> None:
    async with make_app(url, connections).open_async() as app:
        await app.run_worker_async(concurrency=slots)


if __name__ == "__main__":
    # It warns about an app in the main module, which matters only for tasks without an explicit name.
    logging.getLogger("procrastinate.blueprints").setLevel(logging.ERROR)
    asyncio.run(work(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
