"""Converts arguments and results to and from JSON values by their type hints, with pydantic."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import functools
import importlib.util
import inspect
import json
import typing
from collections.abc import Mapping, Sequence
from typing import Any, Callable

#: What pydantic writes instead of a secret.
_MASK = "**********"


class Hints:
    """A value without a hint is left as it is. Every failure is a `TypeError`."""

    def __init__(self, function: Callable[..., Any], name: str) -> None:
        if not importlib.util.find_spec("pydantic"):
            raise ImportError("pydantic=True needs pydantic 2; install hero-supervisor[pydantic]")
        self._function, self._name = function, name
        self._signature = inspect.signature(function)

    @functools.cached_property
    def _adapters(self) -> dict[str, Any]:
        """Built on first use, because a hint may name a class that is defined after the task."""
        from pydantic import TypeAdapter

        hints = typing.get_type_hints(self._function, include_extras=True)
        return {name: TypeAdapter(hint) for name, hint in hints.items() if hint not in (Any, object)}

    def dump_call(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Any, Any]:
        return self._convert_call(_dump, args, kwargs)

    def load_call(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Any, Any]:
        return self._convert_call(_load, args, kwargs)

    def dump_result(self, value: Any) -> Any:
        return self._convert(_dump, "return", value)

    def load_result(self, value: Any) -> Any:
        return self._convert(_load, "return", value)

    def _convert_call(self, how: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Any, Any]:
        # Binding positions and keywords in place of the values tells which parameter takes each.
        bound = self._signature.bind_partial(*range(len(args)), **{key: key for key in kwargs})
        names = {
            place: name
            for name, places in bound.arguments.items()
            for place in (places if isinstance(places, (tuple, dict)) else [places])
        }
        return (
            [self._convert(how, names[index], value) for index, value in enumerate(args)],
            {key: self._convert(how, names[key], value) for key, value in kwargs.items()},
        )

    def _convert(self, how: Callable[..., Any], name: str, value: Any) -> Any:
        try:
            return how(self._adapters[name], value) if name in self._adapters else value
        except NameError as error:
            raise TypeError(f"cannot resolve the type hints of {self._name}: {error}") from None
        except ValueError as error:
            what = "the result" if name == "return" else f"argument {name!r}"
            raise TypeError(f"cannot convert {what} of {self._name}: {error}") from None


def _dump(adapter: Any, value: Any) -> Any:
    value = adapter.validate_python(value)
    plain = adapter.dump_python(value, mode="json", by_alias=True, round_trip=True)
    # Reading it back finds in the sender what the receiver would reject or lose.
    copy = _load(adapter, plain)
    if _MASK in str(plain) and copy != value:
        raise ValueError("it contains a secret, which would arrive masked; use secret_env")
    return plain


def _load(adapter: Any, value: Any) -> Any:
    # Strict models accept a string for a UUID or a date only from JSON text.
    return adapter.validate_json(json.dumps(value))
