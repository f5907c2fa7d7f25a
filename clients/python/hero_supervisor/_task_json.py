"""The JSON encoding of tasks' arguments and results."""

from __future__ import annotations

import json

from . import _task_unset

#: The executor of every task's job.
EXECUTOR = "task"

_encode = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode


def encode(value: object, what: str) -> str:
    """:raise TypeError: if JSON cannot represent the value, or would turn one of its keys into a string."""
    try:
        text = _encode(value)
        _check_keys(value)
    except (TypeError, ValueError) as error:
        raise TypeError(f"{what} must be JSON: {error}") from None
    # A lone surrogate, as in an undecodable file name, becomes a JSON escape.
    return _task_unset.to_text(text).encode("utf-8", "backslashreplace").decode()


def _check_keys(value: object) -> None:
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                raise TypeError(f"keys must be strings, got {key!r}")
            _check_keys(item)
    elif isinstance(value, (list, tuple)):
        for item in value:
            _check_keys(item)


def task_name(payload: str) -> str:
    """Returns the task that a payload calls, or nothing if it is malformed."""
    try:
        return str(json.loads(payload)["task"])
    except (ValueError, TypeError, KeyError, RecursionError):
        return ""
