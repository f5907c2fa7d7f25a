import datetime
import decimal
import importlib
import sys

import django
from asgiref.sync import sync_to_async
from django.db import connection, transaction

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


@api.task
def only_once():
    pass


@api.task
def leave(status):
    sys.exit(status)


@api.task
def insert(value, leaves_it_open=False):
    if leaves_it_open:
        transaction.atomic().__enter__()
    with connection.cursor() as cursor:
        cursor.execute("insert into rows values (%s)", [value])


@api.task
def report(failure):
    return [failure.name, failure.cause]


# Django 6.0 passes no options on.
if django.VERSION[:2] != (6, 0):

    @api.task(timeout=500, on_final_failure=report)
    def limited():
        raise KeyError


def announce(task_result, **_):
    print("signal:", task_result.status)


importlib.import_module(f"{api.__name__}.signals").task_finished.connect(announce)
