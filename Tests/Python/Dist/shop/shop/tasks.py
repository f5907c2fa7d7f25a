"""A Celery task that records its end in Redis. Run as a program, it submits tasks until standard input closes."""

import os
import select
import sys
import time
from pathlib import Path

import redis
from celery import Celery

VERSION = Path("version").read_text().strip()
app = Celery("shop")
records = redis.Redis.from_url(os.environ["CELERY_BROKER_URL"])


@app.task(name="work")
def work(name):
    time.sleep(2)
    records.rpush("done", f"{name} {VERSION}")


if __name__ == "__main__":
    number = 0
    # A little more than the six pool processes can take, so that every worker always has running tasks.
    while not select.select([sys.stdin], [], [], 0.3)[0]:
        number += 1
        work.delay(f"{sys.argv[1]}-{number}")
        print(f"{sys.argv[1]}-{number}", flush=True)
