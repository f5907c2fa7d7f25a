"""Keeps the secrets of a process's tasks out of what it gives to logging handlers, Sentry and traces.

The worker masks the job's own log. These receivers bypass it, and usually send their data to other systems.
"""

from __future__ import annotations

import contextlib
import logging
import sys
import traceback
import weakref
from collections.abc import Iterable
from datetime import datetime
from typing import Any, Optional, cast

from ._exception_groups import is_group
from ._masked_values import masked, reveals
from ._masking import Mask

#: The parts of a Sentry event that hold the application's data. The others are IDs, which must stay valid.
_EVENT_PARTS = ("exception", "threads", "logentry", "message", "extra", "breadcrumbs", "request", "tags", "user")
#: The fields of a log record that describe where it was made, or that are masked in their own way.
_OWN_FIELDS = vars(logging.LogRecord("", 0, "", 0, "", (), None)).keys() - {"exc_text", "stack_info"}

_secrets: set[str] = set()
#: It covers earlier tasks too, whose threads may still run and use it. So it is replaced, never changed.
_mask = Mask()
_is_in_sentry = False


def admit(secrets: Iterable[str]) -> None:
    """Masks these values for as long as the process lives."""
    global _mask
    if new := set(secrets) - _secrets:
        if not _secrets:
            _mask_log_records()
        _secrets.update(new)
        mask = Mask(new)
        mask.patterns |= _mask.patterns
        _mask = mask
    mask_sentry_events()


def exception(error: BaseException) -> BaseException:
    """Returns the exception, or if its report would show a secret, a stand-in with the same class name and frames."""
    if not _secrets:
        return error
    report = "".join(traceback.format_exception(type(error), error, None))
    return error if _mask.text(report) == report else _stand_in(error, set())


def _stand_in(error: BaseException, seen: set[int]) -> BaseException:
    def linked(other: Optional[BaseException]) -> Optional[BaseException]:
        return None if other is None or id(other) in seen else _stand_in(other, seen)

    seen.add(id(error))
    kind, text = type(error), "<unprintable>"
    with contextlib.suppress(Exception):
        text = str(error)
    lines = [text, *map(str, getattr(error, "__notes__", ()))]
    if is_group(error):
        members = cast(Any, error).exceptions
        lines += ["".join(traceback.format_exception(type(one), one, one.__traceback__)) for one in members]
    namesake = type(kind.__name__, (Exception,), {"__module__": kind.__module__, "__qualname__": kind.__qualname__})
    copy: BaseException = namesake(_mask.text("\n".join(lines)))
    copy.__cause__, copy.__context__ = linked(error.__cause__), linked(error.__context__)
    copy.__suppress_context__ = error.__suppress_context__
    return copy.with_traceback(error.__traceback__)


def _mask_log_records() -> None:
    """Every logger and handler passes a record through `filter`. A record factory would run before `extra` is added."""
    apply_filters = logging.Filterer.filter
    done: weakref.WeakSet[logging.LogRecord] = weakref.WeakSet()

    def filter_masked(self: logging.Filterer, record: logging.LogRecord) -> Any:
        if record not in done:
            _mask_record(record)
            done.add(record)
        verdict: object = apply_filters(self, record)
        if verdict and self.filters:  # They may have added fields, or since Python 3.12 returned another record.
            _mask_record(verdict if isinstance(verdict, logging.LogRecord) else record)
        return verdict

    logging.Filterer.filter = filter_masked  # type: ignore[method-assign]


def _mask_record(record: logging.LogRecord) -> None:
    fields = vars(record)
    for name in fields.keys() - _OWN_FIELDS:
        value = fields[name]
        if (shown_name := masked(_mask, name)) != name:
            del fields[name]
        fields[shown_name] = masked(_mask, exception(value) if issubclass(type(value), BaseException) else value)
    if not isinstance(record.msg, str) and not record.args:
        record.msg = masked(_mask, record.msg)  # Structured loggers pass a dictionary, and their formatters expect it.
    else:
        try:
            message = record.getMessage()
        except Exception:  # `logging` reports that, with both parts.
            record.msg, record.args = masked(_mask, record.msg), masked(_mask, record.args)
        else:
            if reveals(_mask, [message, record.msg, record.args]):
                record.msg, record.args = _mask.text(message), ()
    if record.exc_info and (error := record.exc_info[1]) is not None and (shown := exception(error)) is not error:
        record.exc_info = type(shown), shown, record.exc_info[2]


def mask_sentry_events() -> None:
    """Events also have local variables and breadcrumbs. Call it whenever a task may have imported Sentry."""
    global _is_in_sentry
    if _secrets and not _is_in_sentry and (scope := sys.modules.get("sentry_sdk.scope")):
        _is_in_sentry = True
        scope.add_global_event_processor(_masked_event)


def _masked_event(event: dict[str, Any], hint: object) -> dict[str, Any]:
    return {**event, **{part: _masked(event[part], 20) for part in _EVENT_PARTS if part in event}}


def _masked(value: Any, depth: int) -> Any:
    if value is None or isinstance(value, (int, float, datetime)):
        return value
    if depth and isinstance(value, dict):
        return {name: _masked(item, depth - 1) for name, item in value.items()}
    if depth and isinstance(value, (list, tuple)):
        return [_masked(item, depth - 1) for item in value]
    try:
        text = value if isinstance(value, str) else repr(value)
    except Exception:
        return value
    return value if (shown := _mask.text(text)) == text else shown
