"""Masks secrets in arbitrary objects. Those belong to the application, so they are copied and never changed."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import inspect
import logging
from collections.abc import Iterator, Mapping
from types import ModuleType
from typing import Any

from ._masking import Mask, MaskedStream

_BYTES = bytes, bytearray, memoryview
_COLLECTIONS = list, tuple, set, frozenset, collections.deque
#: Their attributes lead to the whole program, and no serializer follows them.
_OPAQUE = type, ModuleType, logging.Logger
#: Through how many objects the search follows attributes. Containers do not count.
_OBJECT_DEPTH = 4
#: A container that is nested more deeply is treated like any other object.
_COPY_DEPTH = 50


def reveals(mask: Mask, value: object) -> bool:
    """Whether a formatter or serializer could find a secret in the value's text, items or attributes."""
    pending: collections.deque[tuple[Any, int]] = collections.deque([(value, 0)])
    seen = {}
    while pending:
        one, depth = pending.popleft()
        if one is None or type(one) is bool or (id(one), not depth) in seen:
            continue
        seen[id(one), not depth] = one  # While it is referenced, its ID is not reused.
        if any(mask.text(text) != text for text in _texts(one, is_attribute=depth > 0)):
            return True
        with contextlib.suppress(Exception):  # What cannot be read here cannot be read by a handler either.
            if _is(one, Mapping):
                pending += [(part, depth) for pair in list(one.items()) for part in pair]
            elif _is(one, _COLLECTIONS):
                pending += [(item, depth) for item in list(one)]
        with contextlib.suppress(Exception):
            if depth < _OBJECT_DEPTH and not _is(one, _OPAQUE):
                pending += [(item, depth + 1) for item in _attributes(one)]
    return False


def masked(mask: Mask, value: Any, parents: tuple[int, ...] = ()) -> Any:
    """Returns the value itself if it reveals no secret. Otherwise a container is copied, with the same shape."""
    if not reveals(mask, value):
        return value
    if id(value) in parents:
        return "..."
    if type(value) is str:
        return mask.text(value)
    if _is(value, _BYTES):
        return MaskedStream(mask).feed(bytes(value), is_last=True)
    if len(parents := (*parents, id(value))) <= _COPY_DEPTH:
        with contextlib.suppress(Exception):
            if _is(value, Mapping):
                return {masked(mask, key, parents): masked(mask, item, parents) for key, item in list(value.items())}
            if _is(value, _COLLECTIONS):
                build = getattr(value, "_make", None) or next(kind for kind in _COLLECTIONS if _is(value, kind))
                return build([masked(mask, item, parents) for item in list(value)])
    return _StandIn(mask, value)


def _is(value: object, kinds: Any) -> bool:
    """`isinstance` would evaluate a lazy object, such as the user of a Django request."""
    return issubclass(type(value), kinds)


def _texts(value: Any, is_attribute: bool) -> Iterator[str]:
    if _is(value, _BYTES):
        with contextlib.suppress(ValueError):  # The view was released.
            yield bytes(value).decode(errors="replace")
    elif type(value) is str:
        yield value
    # Showing an object can run a query, which is not done for one that the application has not logged itself.
    elif type(value) not in (dict, *_COLLECTIONS) and (not is_attribute or _is(value, (str, BaseException))):
        for show, method in (repr, "__repr__"), (str, "__str__"), (format, "__format__"):
            if getattr(type(value), method) is not getattr(object, method):
                with contextlib.suppress(Exception):
                    yield show(value)


def _attributes(value: Any) -> list[Any]:
    if dataclasses.is_dataclass(type(value)):  # It may have slots.
        return [getattr(value, field.name, None) for field in dataclasses.fields(value)]
    return list(object.__getattribute__(value, "__dict__").values()) if type(value).__dictoffset__ else []


class _StandIn(str):
    """An object's masked text, which every serializer accepts. Filters and formatters can still read its attributes."""

    __slots__ = "_mask", "_original"
    _mask: Mask
    _original: Any

    def __new__(cls, mask: Mask, original: object) -> _StandIn:
        text = "<unprintable>"
        with contextlib.suppress(Exception):
            text = str(original)
        self = super().__new__(cls, mask.text(text))
        self._mask, self._original = mask, original
        return self

    def __repr__(self) -> str:
        return self._mask.text(repr(self._original))

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._original, name)
        if inspect.isroutine(found):
            return lambda *args, **kwargs: masked(self._mask, found(*args, **kwargs))
        return masked(self._mask, found)

    def __reduce_ex__(self, protocol: object) -> tuple[type[str], tuple[str]]:
        """Handlers that pickle a record must not send the original."""
        return str, (str(self),)
