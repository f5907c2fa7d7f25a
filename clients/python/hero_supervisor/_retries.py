"""`retries`, which means what `--retries` does on the command line."""

from __future__ import annotations

from typing import Any

_MOST = 999


def fields(retries: Any, max_attempts: object, retry_on: Any) -> dict[str, Any]:
    """Returns the fields of a job that it stands for."""
    if max_attempts is not None:
        raise TypeError("pass either retries or max_attempts, not both")
    if type(retries) is not int or not 0 <= retries <= _MOST:
        kind = ValueError if type(retries) is int else TypeError
        raise kind(f"retries: expected an integer from 0 to {_MOST}, got {retries!r}")
    return {"max_attempts": retries + 1, "retry_on": ["failed", "timeout", "signal"] if retry_on is None else retry_on}
