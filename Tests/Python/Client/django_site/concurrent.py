"""Async tasks that a worker imports only on their first call."""

import asyncio

from asgiref.sync import sync_to_async

from hero_supervisor.django import get_app

from .tasks import api, insert, session

arrived = []


@get_app().around_task
def record(task):
    yield
    if task.name.endswith(".meet"):
        print("hook:", session.func() == task.result)


@api.task
async def meet(count, leaves_a_transaction=False):
    """Returns its database session once so many calls have arrived."""
    arrived.append(own := await sync_to_async(session.func)())
    if leaves_a_transaction:
        await sync_to_async(insert.func)("shared", leaves_it_open=True)
    print("started")
    while len(arrived) < count:
        await asyncio.sleep(0.05)
    return own
