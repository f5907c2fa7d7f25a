"""Logging in a task's process."""

from __future__ import annotations

import contextlib
import logging
import sys
import traceback
from collections.abc import Iterator, Mapping
from typing import Any, Callable, Optional

from . import _task_secrets
from .errors import JobFailed
from .task_context import WAIT_LOGGER, WARNING_LOGGER, TaskContext, is_retry

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
INTERRUPTED = "the task timed out or was stopped"
#: It is looked up on use, because `dictConfig` disables the loggers that exist when the app calls it.
_LOGGER = "hero_supervisor.task"


class _JobLogFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        if record.name == _LOGGER and record.exc_info:
            return self.formatException(record.exc_info)  # A job's own log need not name the job.
        return super().format(record)


@contextlib.contextmanager
def defaults(level: str, tell_worker: Callable[[str], None]) -> Iterator[None]:
    """Logs to stderr, unless the app configures logging before the block ends."""
    handler = logging.lastResort = logging.StreamHandler()
    handler.setFormatter(_JobLogFormatter(LOG_FORMAT))
    if not logging.root.handlers:
        logging.root.setLevel(level)
    yield
    logging.basicConfig(handlers=[handler])

    def forward(record: logging.LogRecord) -> bool:
        tell_worker(record.getMessage())
        return True

    for name in WAIT_LOGGER, WARNING_LOGGER:
        logging.getLogger(name).addFilter(forward)


def error_scope() -> contextlib.AbstractContextManager[Any]:
    """Keeps one task's Sentry tags, user and breadcrumbs out of the events of the next."""
    return getattr(sys.modules.get("sentry_sdk"), "isolation_scope", contextlib.nullcontext)()


def has_listeners() -> bool:
    """Whether failures reach Sentry or one of the application's own handlers."""
    loggers = [logging.root, *map(logging.root.manager.loggerDict.get, [_LOGGER, "hero_supervisor"])]
    handlers = [handler for logger in loggers for handler in getattr(logger, "handlers", ())]
    return "sentry_sdk" in sys.modules or any(handler is not logging.lastResort for handler in handlers)


def log_death(name: str, identity: Mapping[str, str], reason: str, fields: Mapping[str, Any]) -> None:
    """Logs a failure whose own process could not."""
    error = JobFailed(f"task {name}: {reason}")
    extra = {"task_name": name, "job_id": identity["HERO_JOB_ID"], "attempt": int(identity["HERO_ATTEMPT"]), **fields}
    if sentry := sys.modules.get("sentry_sdk"):
        sentry.capture_exception((JobFailed, error, None), extras=extra)
    logging.getLogger(_LOGGER).error("task %s failed", name, exc_info=error, extra=extra)


def log_failure(name: str, context: Optional[TaskContext], error: BaseException, fields: Mapping[str, Any]) -> None:
    """Logs the exception once. Its traceback reaches the job's stderr whatever handlers the app has set."""
    trace = error.__traceback__
    while trace and trace.tb_next and trace.tb_frame.f_globals.get("__package__") == __package__:
        trace = trace.tb_next
    level, verb = (logging.INFO, "asked for a retry") if is_retry(error) else (logging.ERROR, "failed")
    extra = {"task_name": name, "job_id": context and context.id, "attempt": context and context.attempt, **fields}
    shown = _task_secrets.exception(error)
    if level == logging.ERROR and (sentry := sys.modules.get("sentry_sdk")):
        # Since version 3, Sentry makes no events of log records by default. If it does, it drops the duplicate.
        _task_secrets.mask_sentry_events()
        sentry.capture_exception((type(shown), shown, trace), extras=extra)
    if context and context._logged and context._logged[0] is error:
        logger = logging.getLogger(context._logged[1])
    else:
        logger = logging.getLogger(_LOGGER)
        logger.log(level, f"task %s {verb}", name, exc_info=(type(shown), shown, trace), extra=extra)
    if not (logger.isEnabledFor(level) and _writes_to_stderr(logger, level)):
        traceback.print_exception(type(error), error, trace)


def _writes_to_stderr(logger: logging.Logger, level: int) -> bool:
    for handler in logger.handlers:
        if getattr(handler, "stream", None) is sys.stderr and handler.level <= level and not handler.filters:
            return True
    return bool(logger.propagate and logger.parent and _writes_to_stderr(logger.parent, level))
