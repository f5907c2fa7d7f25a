"""Compares a value with the copy that a task or its caller would receive."""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Iterator, Mapping
from datetime import datetime
from enum import Enum
from typing import Any, Optional

from ._task_unset import has_varying_default, is_model

_MISSING = object()


def difference(sent: Any, received: Any, path: str = "", is_inside: bool = False) -> Optional[str]:
    """Describes the first difference, without the values, which may be secret.

    :param is_inside: whether it is part of an object. Elsewhere a tuple may arrive as a list, as it does without hints.
    """
    what = f"field {path.lstrip('.')}" if path else "it"
    if sent is received or isinstance(sent, Iterator):  # An iterator can be read only once.
        return None
    if sent is _MISSING or received is _MISSING:
        return f"{what} would be {'added' if sent is _MISSING else 'lost'}"
    if (own := _attributes(sent)) is not None:
        other = _attributes(received) or {}
        if not _has_same_class(sent, received):
            lost = f", without {', '.join(names)}" if (names := [name for name in own if name not in other]) else ""
            return f"{what} is a {type(sent).__name__}, but would arrive as {type(received).__name__}{lost}"
        parts = [(f"{path}.{name}", own.get(name, _MISSING), other.get(name, _MISSING)) for name in {**own, **other}]
        return _first(parts, True) or (_difference_in_model(sent, received, path) if is_model(sent) else None)
    if isinstance(sent, Mapping) and isinstance(received, Mapping):
        keys = {**sent, **received}
        parts = [(f"{path}[{key!r}]", sent.get(key, _MISSING), received.get(key, _MISSING)) for key in keys]
        return _first(parts, is_inside)
    if _are_like_sequences(sent, received, is_inside) and len(sent) == len(received):
        return _first([(f"{path}[{index}]", *pair) for index, pair in enumerate(zip(sent, received))], is_inside)
    if _are_equal(sent, received):
        return None
    if hasattr(sent, "get_secret_value"):
        return f"{what} is a secret, which would arrive masked; use secret_env"
    if type(sent) is not type(received):
        return f"{what} is a {type(sent).__name__}, but would arrive as {type(received).__name__}"
    return f"{what} would arrive with another value; it may be excluded, or be changed by a serializer or a validator"


def _first(parts: list[tuple[str, Any, Any]], is_inside: bool) -> Optional[str]:
    return next(filter(None, (difference(sent, received, path, is_inside) for path, sent, received in parts)), None)


def _attributes(value: Any) -> Optional[dict[str, Any]]:
    """Returns the state of a model, a dataclass, or an object that has no equality of its own."""
    if is_model(value):
        fields = {name: value.__dict__.get(name, _MISSING) for name in type(value).model_fields}
        return {**fields, **(value.__pydantic_extra__ or {}), **(value.__pydantic_private__ or {})}
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name, _MISSING) for field in dataclasses.fields(value)}
    has_equality = type(value).__eq__ is not object.__eq__ or isinstance(value, (Enum, type))
    return None if has_equality else getattr(value, "__dict__", None)


def _has_same_class(sent: Any, received: Any) -> bool:
    first, second = (
        getattr(value, "__pydantic_generic_metadata__", {}).get("origin") or type(value) for value in (sent, received)
    )
    return first is second


def _difference_in_model(sent: Any, received: Any, path: str) -> Optional[str]:
    for name, field in type(sent).model_fields.items():
        what, is_set = f"field {f'{path}.{name}'.lstrip('.')}", name in sent.__pydantic_fields_set__
        if is_set != (name in received.__pydantic_fields_set__):
            return f"{what} would arrive as {'unset' if is_set else 'set'}"
        if field.exclude and has_varying_default(field) and getattr(sent, name):
            return f"{what} is excluded, so its default_factory would run again"
    return None


def _are_like_sequences(sent: Any, received: Any, is_inside: bool) -> bool:
    kinds = list, tuple, deque
    if is_inside:
        return any(isinstance(sent, kind) and isinstance(received, kind) for kind in kinds)
    return isinstance(sent, kinds) and isinstance(received, kinds)


def _are_equal(sent: Any, received: Any) -> bool:
    if isinstance(sent, datetime) and isinstance(received, datetime) and sent.tzinfo and received.tzinfo:
        return not sent - received  # In the hour that a clock change repeats, `==` is false for different zones.
    try:
        return bool(sent == received or sent != sent and received != received)  # The second is for NaN.
    except ValueError:  # An array compares each element.
        return bool((sent == received).all())
