"""Ends asyncio tasks reliably. Before Python 3.12, `asyncio.wait_for` may lose a cancellation."""

from __future__ import annotations

import asyncio


async def cancel(*tasks: asyncio.Task[None]) -> None:
    """Cancels the tasks repeatedly, until they have ended."""
    while pending := [task for task in tasks if task.cancel()]:
        await asyncio.wait(pending, timeout=0.1)
