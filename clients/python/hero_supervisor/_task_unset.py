"""Carries which fields of pydantic models were never set, so that `exclude_unset` means the same on arrival.

Leaving such a field out would lose a value from a default factory, and hide it from readers of plain JSON. So it is
sent, with a tab between its key and the colon, which every JSON parser skips. In memory, the key has a suffix instead.
"""

from __future__ import annotations

import dataclasses
import json
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any, Optional

_SUFFIX = "\0\1\2"
_WRITTEN, _ESCAPED = '"\t:', json.dumps(_SUFFIX)[1:] + ":"


def to_text(text: str) -> str:
    """Turns the suffixes in encoded JSON into tabs."""
    return text.replace(_ESCAPED, _WRITTEN)


def from_text(text: str) -> str:
    """Undoes `to_text`. A JSON string cannot contain a raw tab."""
    return text.replace(_WRITTEN, _ESCAPED)


def is_model(value: Any) -> bool:
    return hasattr(value, "__pydantic_fields_set__") and not isinstance(value, type)


def without_marks(plain: Any) -> Any:
    if isinstance(plain, dict):
        return {str(key).removesuffix(_SUFFIX): without_marks(item) for key, item in plain.items()}
    return list(map(without_marks, plain)) if isinstance(plain, list) else plain


def mark(value: Any, plain: Any) -> None:
    """Marks the unset fields in a value's JSON."""
    for model, name, fields, key in list(_model_fields(value, plain)):
        if name not in model.__pydantic_fields_set__:
            items = [(other + _SUFFIX if other == key else other, item) for other, item in fields.items()]
            fields.clear()
            fields.update(items)  # In the same order.


def omit_defaults(value: Any, plain: Any) -> None:
    """Removes the unset fields from a value's JSON, except those whose factory might return another value."""
    for model, name, fields, key in list(_model_fields(value, plain)):
        if name not in model.__pydantic_fields_set__ and not type(model).model_fields[name].default_factory:
            del fields[key]


def has_varying_default(field: Any) -> bool:
    """A function such as `date.today` may agree with the sent value in the sender, and not in the receiver."""
    return bool(field.default_factory) and not isinstance(field.default_factory, type)


def guessed_field(value: Any, plain: Any) -> Optional[str]:
    """Names a field of a newly built value that got a varying default, because its key in the JSON was ignored."""
    for model, name, _, _ in _model_fields(value, plain):
        if name not in model.__pydantic_fields_set__ and has_varying_default(type(model).model_fields[name]):
            return name
    return None


def restore(value: Any, plain: Any) -> None:
    """Unsets the fields of a value that are marked in the JSON from which it was built."""
    for model, name, _, key in _model_fields(value, plain):
        if key.endswith(_SUFFIX):
            model.__pydantic_fields_set__.discard(name)


def _model_fields(value: Any, plain: Any) -> Iterator[tuple[Any, str, dict[str, Any], str]]:
    """Walks a value and its JSON together. Yields each model, a field's name, the model's JSON and the field's key."""
    if getattr(value, "__pydantic_root_model__", False):
        yield from _model_fields(value.root, plain)
    elif isinstance(plain, list) and isinstance(value, (list, tuple, deque)):
        for pair in zip(value, plain):
            yield from _model_fields(*pair)
    elif isinstance(plain, dict) and isinstance(value, Mapping):
        # A `TypedDict` may order its keys differently, and other keys may have become strings.
        has_same_keys = all(key in plain for key in value)
        for pair in zip(value.values(), [plain[key] for key in value] if has_same_keys else plain.values()):
            yield from _model_fields(*pair)
    elif isinstance(plain, dict):
        for name, alias in _field_names(value):
            keys = (key + suffix for key in (alias, name) if key for suffix in ("", _SUFFIX))
            if key := next((key for key in keys if key in plain), None):
                yield from _model_fields(getattr(value, name, None), plain[key])
                if is_model(value):
                    yield value, name, plain, key


def _field_names(value: Any) -> list[tuple[str, Optional[str]]]:
    kind = type(value)
    if fields := getattr(kind, "model_fields" if is_model(value) else "__pydantic_fields__", None):
        return [(name, field.serialization_alias) for name, field in fields.items()]
    return [(field.name, None) for field in dataclasses.fields(kind)] if dataclasses.is_dataclass(kind) else []
