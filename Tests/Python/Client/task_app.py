"""The app that test_tasks and test_conformance_tasks serve."""

import asyncio

from hero_supervisor import App

app = App("tasks")


@app.task
def add(a: int, b: int) -> int:
    """Adds."""
    return a + b


@app.task(name="double", timeout=100)
async def double(value):
    await asyncio.sleep(0)
    return value * 2


@app.task
def execute(code):
    scope = {}
    exec(code, scope)
    return scope.get("returned")
