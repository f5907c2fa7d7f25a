"""Tasks that leave things behind in their process."""

import asyncio
import contextlib
import os
import sys
import threading
import time

from hero_supervisor import App

app = App("untidy", patience=60)
ticks, resumed, pools = set(), [], []


async def pool(name):
    while True:
        ticks.add(name)
        await asyncio.sleep(0)


@app.on_process_start
async def start():
    if "hero_supervisor.testing" not in sys.modules:
        pools.append(asyncio.create_task(pool("hook")))


@app.task
async def open_pool():
    pools.append(asyncio.create_task(pool("lazy")))


@app.task
def execute(code):
    exec(code)


async def slow():
    own = os.environ["HERO_JOB_ID"]
    try:
        while os.environ["HERO_JOB_ID"] == own:
            await asyncio.sleep(0)
        resumed.append(own)
    finally:
        print("ended in", os.environ.get("HERO_JOB_ID"))


async def in_thread():
    """Its thread outlives its cancellation, however late that comes."""
    cancelled = threading.Event()
    try:
        await asyncio.to_thread(lambda: cancelled.wait() and time.sleep(0.2))
    finally:
        cancelled.set()


async def fails():
    await asyncio.sleep(0)
    raise KeyError("fails")


@app.task
async def fan_out(how):
    if how == "create_task":
        pools.append(asyncio.create_task(slow()))
        await fails()
    with contextlib.suppress(KeyError if how == "caught" else ()):
        await asyncio.gather(in_thread() if how == "thread" else slow(), fails())


@app.task
async def look():
    print("looking")
    ticks.clear()
    for _ in range(5):
        await asyncio.sleep(0)
    return {"pid": os.getpid(), "pools": sorted(ticks), "resumed": resumed}
