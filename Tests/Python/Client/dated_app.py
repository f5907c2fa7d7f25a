"""Tasks that report their run's time, and the steps of a computed array."""

import asyncio
import json
import os
import pathlib

from hero_supervisor import App, Retry, current_task

app = App("dated", patience=60)
arrivals = {}


def seen():
    at = current_task().scheduled_at
    return [at and at.isoformat(), os.environ.get("HERO_DATE")]


@app.task
def plain():
    return seen()


@app.task
async def awaited():
    return await asyncio.to_thread(seen)


@app.task(backoff=0)
def retried():
    print(json.dumps(seen()))
    if current_task().attempt == 1:
        raise Retry
    return seen()


@app.task
async def meet(name, count):
    """Ends only if so many calls are in one process at once."""
    present, complete = arrivals.setdefault(name, ([], asyncio.Event()))
    present.append(None)
    if len(present) == count:
        complete.set()
    await complete.wait()
    return seen()


@app.task
def items(values):
    return values


@app.task
async def member():
    await asyncio.sleep(0.02)
    if current_task().attempt == 1 and os.environ["HERO_INDEX"] == "2":
        raise Retry(after=0)
    return [os.environ["HERO_INDEX"], os.environ["HERO_ITEM"]]


@app.task
def merge():
    return [json.loads(path.read_text()) for path in sorted(pathlib.Path().glob("**/result"))]
