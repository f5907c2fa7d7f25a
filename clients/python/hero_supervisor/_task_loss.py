"""Finds content that a value would lose on its way to a task. A change of type, as from `UUID` to `str`, loses none."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Optional

from ._task_equality import difference
from ._task_unset import is_model

_SEQUENCES = list, tuple, deque


def loss(sent: Any, received: Any, path: str = "") -> Optional[str]:
    """Describes the first public field or item that would be missing, or have other content."""
    if (fields := _public_fields(sent)) is not None:
        return _loss_in_record(sent, fields, received, path)
    if isinstance(sent, Mapping) and isinstance(received, Mapping) and len(sent) == len(received):
        # Keys may have become strings.
        items = [received[key] for key in sent] if sent.keys() == received.keys() else received.values()
        return _first(loss(sent[key], item, f"{path}[{key!r}]") for key, item in zip(sent, items))
    if isinstance(sent, _SEQUENCES) and isinstance(received, _SEQUENCES) and len(sent) == len(received):
        return _first(loss(one, other, f"{path}[{index}]") for index, (one, other) in enumerate(zip(sent, received)))
    is_comparable = type(sent) is type(received) or received is None
    if hasattr(sent, "get_secret_value") or is_comparable and _content(sent) != _content(received):
        return difference(sent, received, path)
    return None


def _first(losses: Iterable[Optional[str]]) -> Optional[str]:
    return next(filter(None, losses), None)


def _public_fields(value: Any) -> Optional[dict[str, Any]]:
    if is_model(value):
        names = [*type(value).model_fields, *(value.__pydantic_extra__ or ())]
    elif dataclasses.is_dataclass(type(value)):
        names = [field.name for field in dataclasses.fields(value)]
    else:
        return None
    return {name: getattr(value, name, None) for name in names if not name.startswith("_")}


def _loss_in_record(sent: Any, fields: Mapping[str, Any], received: Any, path: str) -> Optional[str]:
    declared = type(sent).model_fields if is_model(sent) else {}
    excluded = [name for name in fields if name in declared and declared[name].exclude]
    if (arrived := _public_fields(received)) is None:
        # Under a hint such as `Any`, it arrives as its serializer has written it.
        return _first(_exclusion(path, name) for name in excluded if name in sent.__pydantic_fields_set__)
    if fields.keys() - arrived.keys():
        return difference(sent, received, path)
    replaced = (_exclusion(path, name) for name in excluded if _content(fields[name]) != _content(arrived[name]))
    return _first(replaced) or _first(loss(item, arrived[name], f"{path}.{name}") for name, item in fields.items())


def _exclusion(path: str, name: str) -> str:
    return f"field {f'{path}.{name}'.lstrip('.')} is excluded, so it would be lost"


def _content(value: Any) -> Any:
    from pydantic_core import to_jsonable_python

    if isinstance(value, (set, frozenset)):
        return sorted(repr(_content(item)) for item in value)
    if isinstance(value, Iterator):  # It can be read only once.
        return value
    return to_jsonable_python(value, bytes_mode="base64", fallback=lambda unknown: type(unknown).__name__)
