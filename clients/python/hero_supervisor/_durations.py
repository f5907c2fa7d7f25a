"""Durations, in the notation of the node's configuration."""

from __future__ import annotations

import math
import re
from datetime import timedelta
from typing import Union

#: Seconds, a `timedelta`, or text such as `"1h 30m"`.
Duration = Union[float, str, timedelta]

_UNITS = {
    "w|wks?|weeks?": 604800,
    "d|days?": 86400,
    "h|hrs?|hours?": 3600,
    "m|mins?|minutes?": 60,
    "s|secs?|seconds?": 1,
    "ms|msecs?|milliseconds?": 0.001,
}
_NUMBER = r"\d+(?:\.\d*)?|\.\d+"
_TEXT = re.compile("".join(rf"(?:({_NUMBER}) *(?:{names}) *)?" for names in _UNITS), re.IGNORECASE)
_PLAIN = re.compile(rf"\+?(?:{_NUMBER})(?:e[+-]?\d+)?", re.IGNORECASE)
#: Other tools read "1M" as a month.
_AMBIGUOUS = re.compile(r"[\d. ]M(?![A-Za-z])")
YEAR = 365 * 86400


def seconds(value: object) -> float:
    problem = f'expected seconds, a timedelta or a duration such as "1h 30m", got {value!r}'
    if isinstance(value, timedelta):
        value = value.total_seconds()
    elif isinstance(value, str) and _PLAIN.fullmatch(value.strip()):
        value = float(value)
    elif isinstance(value, str):
        match = _TEXT.fullmatch(value.strip())
        if not match or not match[0] or _AMBIGUOUS.search(match[0]):
            raise ValueError(problem)
        value = sum(float(count) * unit for count, unit in zip(match.groups("0"), _UNITS.values()))
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise TypeError(problem)
    if not 0 <= value < math.inf:
        raise ValueError(f"a duration must be finite and not negative, got {value!r} seconds")
    return value


def delay(value: Duration) -> float:
    """Like `seconds`, within the range that nodes accept."""
    if (length := seconds(value)) > YEAR:
        raise ValueError(f"expected at most 365 days, got {value!r}")
    return length
