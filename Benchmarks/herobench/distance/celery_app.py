"""Celery's producer and a worker with a thread for each slot: `python -m herobench.distance.celery_app URL SLOTS`."""

import os
import sys
import time

import celery  # type: ignore[import-not-found]


def wait_and_print(number: int) -> None:
    time.sleep(1)
    os.write(1, f"{number} {time.monotonic()}\n".encode())


def enqueue(url: str, numbers: range) -> None:
    with celery.Celery(broker=url) as app:
        for number in numbers:
            app.send_task("wait_and_print", [number])


if __name__ == "__main__":
    worker = celery.Celery(broker=sys.argv[1])
    worker.task(name="wait_and_print")(wait_and_print)
    worker.worker_main(["--quiet", "worker", "--pool=threads", f"--concurrency={sys.argv[2]}", "--loglevel=error"])
