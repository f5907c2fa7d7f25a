"""arq's producer and worker: `python -m herobench.distance.arq_app URL SLOTS`."""

import asyncio
import sys
import time

import arq  # type: ignore[import-not-found]


async def wait_and_print(_: object, number: int) -> None:
    await asyncio.sleep(1)
    print(number, time.monotonic(), flush=True)


def enqueue(url: str, numbers: range) -> None:
    async def run() -> None:
        async with await arq.create_pool(arq.connections.RedisSettings.from_dsn(url)) as redis:
            for number in numbers:
                await redis.enqueue_job("wait_and_print", number)

    asyncio.run(run())


if __name__ == "__main__":
    settings = arq.connections.RedisSettings.from_dsn(sys.argv[1])
    # With the default delay of 0.5 s, free slots would stay empty.
    arq.Worker([wait_and_print], redis_settings=settings, max_jobs=int(sys.argv[2]), poll_delay=0.05).run()
