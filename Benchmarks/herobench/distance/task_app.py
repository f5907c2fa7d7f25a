"""The tasks for Hero Supervisor's Python worker."""

import asyncio
import time

from hero_supervisor import App

app = App("bench")


@app.task
def print_line(number: int) -> None:
    print(number, time.monotonic())


@app.task
async def print_line_async(number: int) -> None:
    print(number, time.monotonic())


@app.task
async def wait_and_print(number: int) -> None:
    await asyncio.sleep(1)
    print(number, time.monotonic())
