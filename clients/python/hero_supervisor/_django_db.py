"""Django's database connections and transactions. A worker uses them only if the application has loaded Django."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import functools
import sys
import threading
from typing import Callable

from .task_context import Resolver


def before_task(resolve: Resolver) -> None:
    _in_database_threads(_close_broken, resolve)


def after_task(resolve: Resolver) -> None:
    # The task's outcome stands. A lasting problem is raised by the next `before_task`.
    with contextlib.suppress(Exception):
        _in_database_threads(_close_obsolete, resolve)


def _in_database_threads(action: Callable[[], None], resolve: Resolver) -> None:
    if "django.db" not in sys.modules or not sys.modules["django.conf"].settings.configured:
        return
    action()
    if threading.active_count() > 1:
        from asgiref.sync import sync_to_async

        resolve(sync_to_async(action)())  # Async queries use the connections of asgiref's thread.


def _close_obsolete() -> None:
    from django import db

    db.reset_queries()
    db.close_old_connections()


def _close_broken() -> None:
    """Without the check, each persistent connection would fail one task after a restart of the database."""
    from django import db

    for connection in db.connections.all():
        with contextlib.suppress(db.Error):
            connection.close_if_unusable_or_obsolete()
            if connection.connection is not None and not connection.is_usable():
                connection.close()


def on_commit(action: Callable[[], None]) -> None:
    """Calls `action` once the open transactions of all databases have committed, or now if there is none."""
    from django import db

    # The transaction in which `TestCase` wraps a test does not exist in production, and never commits.
    pending = {
        connection.alias
        for connection in db.connections.all(initialized_only=True)
        if any(not getattr(block, "_from_testcase", False) for block in connection.atomic_blocks)
    }

    def committed(alias: str) -> None:
        pending.discard(alias)
        if not pending:
            action()

    if not pending:
        action()
    for alias in list(pending):
        db.connections[alias].on_commit(functools.partial(committed, alias))
