"""An app with hooks and retries, which runs on a worker and in the test modes."""

import asyncio
import contextvars
import datetime

from hero_supervisor import App, Retry, current_task

app = App("hooked", patience=60)
tenant = contextvars.ContextVar("tenant", default="none")
events = []


@app.on_process_start
async def connect():
    events[:] = ["start"]


@app.around_task
def record(task):
    events.append(f"before {task.id}")
    try:
        yield
    except Exception as error:
        events.append(type(error).__name__)
        raise


@app.task
def execute(code):
    scope = dict(globals())
    exec(code, scope)
    return scope.get("returned")


@app.task
async def switch(name, pause=0):
    previous = tenant.get()
    tenant.set(name)
    try:
        if pause:
            print("started")
        await asyncio.sleep(pause)
    finally:
        if pause:
            await asyncio.sleep(0.01)
            print("cleaned up")
    return previous


@app.task(backoff=0)
def again(after):
    if current_task().attempt == 1:
        raise Retry(after=after)
    return [current_task().id, current_task().attempt]


@app.task(retry_on=["failed", "signal"], backoff=0)
def today():
    return datetime.date.today()
