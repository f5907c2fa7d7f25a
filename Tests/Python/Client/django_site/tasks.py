import datetime
import decimal

import django
from asgiref.sync import sync_to_async
from django.db import connection

if django.VERSION >= (6,):
    from django import tasks as api
else:
    import django_tasks as api


@api.task
def session():
    with connection.cursor() as cursor:
        cursor.execute("select pg_backend_pid()")
        return cursor.fetchone()[0]


@api.task
async def async_session():
    return await sync_to_async(session.func)()


@api.task(takes_context=True)
def flaky(context, name):
    if context.attempt == 1:
        raise ConnectionError(name)
    return context.task_result.id, name


@api.task
def fail():
    raise decimal.Overflow("too much")


@api.task
def today():
    return datetime.date.today()
