"""Django's database connections and transactions. A worker uses them only if the application has loaded Django."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import functools
import logging
import sys
import threading
from typing import Any, Callable, Generic, Optional, TypeVar

from .task_context import Resolver

T = TypeVar("T")

#: What libpq reports for a transaction that is open and has not failed.
_IN_TRANSACTION = 2
#: The default size of a pool of psycopg.
_POOL_SIZE = 4

#: The databases whose uncommitted writes have been logged.
_warned: set[str] = set()


def before_task(resolve: Resolver) -> None:
    if is_loaded():
        _in_database_threads(_close_broken, resolve)


def after_task(resolve: Resolver) -> bool:
    """Returns whether the task has left an `atomic` block open. Closing its connection has rolled that back."""
    if not is_loaded():
        return False
    left_open: list[Any] = []
    # The task's outcome stands. A lasting problem is raised by the next `before_task`.
    with contextlib.suppress(Exception):
        _in_database_threads(functools.partial(_close_obsolete, left_open), resolve)
    return bool(left_open)


async def in_own_thread(function: Callable[[], Any]) -> Any:
    """Runs a function in a new thread, which also serves the async queries of the coroutines that it waits for."""
    from asgiref.sync import ThreadSensitiveContext, sync_to_async

    async with ThreadSensitiveContext():
        return await sync_to_async(function)()


def close_all() -> bool:
    """Closes this thread's connections. Returns whether that has rolled back an `atomic` block."""
    was_open = False
    for connection in _connections():
        was_open |= connection.in_atomic_block
        with contextlib.suppress(Exception):  # The task's outcome stands.
            connection.close()
    return was_open


def pool_warnings(calls: int) -> list[str]:
    """Names each connection pool that is too small for so many calls in one process."""
    warnings = []
    for alias, database in sys.modules["django.conf"].settings.DATABASES.items() if is_loaded() else ():
        if pool := database.get("OPTIONS", {}).get("pool"):
            given = {} if pool is True else pool
            if (size := given.get("max_size") or given.get("min_size", _POOL_SIZE)) < calls:
                warnings.append(
                    f"the pool of database {alias!r} has only {size} connections for {calls} calls in a process, "
                    f"so calls can time out; set its max_size to {calls}, or use --async-concurrency {size}"
                )
    return warnings


def is_loaded() -> bool:
    return "django.db" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


def _in_database_threads(action: Callable[[], None], resolve: Resolver) -> None:
    action()
    if threading.active_count() > 1:
        from asgiref.sync import sync_to_async

        resolve(sync_to_async(action)())  # Async queries use the connections of asgiref's thread.


def _connections() -> list[Any]:
    """Returns those that this thread has used. Creating the others would fail if their driver is not installed."""
    import django
    from django import db

    if django.VERSION >= (4, 1):
        return list(db.connections.all(initialized_only=True))
    return [db.connections[alias] for alias in db.connections if hasattr(db.connections._connections, alias)]


def _close_obsolete(left_open: list[Any]) -> None:
    for connection in _connections():
        connection.queries_log.clear()
        if connection.in_atomic_block:
            left_open.append(connection)
            connection.close()
        else:
            connection.close_if_unusable_or_obsolete()


def _close_broken() -> None:
    """Without the check, each persistent connection would fail one task after a restart of the database."""
    from django import db

    for connection in _connections():
        with contextlib.suppress(db.Error):
            connection.close_if_unusable_or_obsolete()
            if connection.connection is not None and not connection.is_usable():
                connection.close()


class _Deferred(Generic[T]):
    """A callback for the items of consecutive calls of `defer`, if any rollback drops all of them or none."""

    def __init__(self, action: Callable[[list[T]], None], savepoints: set[str], previous: Optional[_Deferred[T]]):
        self.action, self.savepoints, self.previous = action, savepoints, previous
        self.items: list[T] = []

    def __call__(self) -> None:
        if self.items:
            self.action(self.items)

    @classmethod
    def add(cls, connection: Any, action: Callable[[list[T]], None], item: T) -> None:
        active = set(connection.savepoint_ids) - {None}
        last = connection.run_on_commit[-1][1] if connection.run_on_commit else None
        if not isinstance(last, cls) or last.action != action:
            last = None
        # Savepoints that have been released no longer tell two callbacks apart.
        while last and (previous := last.previous) and last.savepoints & active == previous.savepoints & active:
            previous.items += last.items
            last.items, last = [], previous
        if not last or not active <= last.savepoints:
            last = cls(action, active, last)
            connection.on_commit(last)
        last.items.append(item)


def defer(action: Callable[[list[T]], None], item: T) -> bool:
    """Calls `action` once the open transactions of all databases have committed. Returns `False` if there are none.

    It may get the items of several calls at once. Their order among the transaction's other callbacks is kept.

    :raise TransactionManagementError: inside an `atomic` block whose commit Django would not report.
    """
    from django.db import connections, transaction

    pending = set()
    for connection in _connections():
        # The transaction in which `TestCase` wraps a test does not exist in production, and never commits.
        is_atomic = any(not getattr(block, "_from_testcase", False) for block in connection.atomic_blocks)
        # Django runs the callbacks when autocommit is turned on again, which it never is with this setting.
        if is_atomic and not connection.settings_dict["AUTOCOMMIT"]:
            raise transaction.TransactionManagementError(
                f"cannot submit a task after the commit, because autocommit is off for database {connection.alias!r} "
                "and Django does not report manual commits; submit it after commit(), or use atomic() with autocommit"
            )
        if is_atomic:
            pending.add(connection.alias)
        else:
            _warn_of_manual_transaction(connection)

    def committed(alias: str) -> None:
        pending.discard(alias)
        if not pending:
            action([item])

    for alias in list(pending):
        connection = connections[alias]
        # A test may run only some of the callbacks, with `captureOnCommitCallbacks`.
        if len(pending) == 1 and not getattr(connection.atomic_blocks[0], "_from_testcase", False):
            _Deferred.add(connection, action, item)
        else:
            connection.on_commit(functools.partial(committed, alias))
    return bool(pending)


def _warn_of_manual_transaction(connection: Any) -> None:
    # A check that fails, as on a broken connection, must not stop a task that may not use this database.
    with contextlib.suppress(Exception):
        if connection.alias not in _warned and _has_manual_writes(connection):
            _warned.add(connection.alias)
            logging.getLogger("hero_supervisor.submission").warning(
                "a task is submitted without waiting for the uncommitted writes to database %r, because autocommit "
                "is off and Django does not report manual commits; if it needs them, submit it after commit()",
                connection.alias,
            )


def _has_manual_writes(connection: Any) -> bool:
    if connection.connection is None or connection.autocommit or connection.in_atomic_block:
        return False
    if connection.vendor != "postgresql":
        return bool(getattr(connection.connection, "in_transaction", False))  # SQLite begins one with the first write.
    if connection.connection.info.transaction_status != _IN_TRANSACTION:
        return False
    with connection.cursor() as cursor:
        # A transaction gets an ID with its first write.
        cursor.execute("SELECT txid_current_if_assigned() IS NOT NULL")
        return bool(cursor.fetchone()[0])
