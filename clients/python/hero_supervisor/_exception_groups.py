"""Looks inside exception groups, such as those of `asyncio.TaskGroup`."""

from __future__ import annotations

from typing import Any, cast


def is_group(error: BaseException) -> bool:
    """The name also matches the backport that AnyIO and Trio raise before Python 3.11."""
    return any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)


def members(error: BaseException) -> list[BaseException]:
    """Returns everything in a group and its nested groups, starting with the exception itself."""
    inner = cast(Any, error).exceptions if is_group(error) else ()
    return [error, *(member for one in inner for member in members(one))]


def leaves(error: BaseException) -> list[BaseException]:
    """Returns the members that are not groups."""
    return [member for member in members(error) if not is_group(member)]
