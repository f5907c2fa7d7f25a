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

from . import _task_unset
from ._task_equality import difference

#: What pydantic writes instead of a secret.
_MASK = "**********"


class Hints:
    """A value arrives equal or is refused, and one without a hint is left as it is. Every failure is a `TypeError`."""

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

    def load_call(self, payload: str, arguments: tuple[Any, Any]) -> tuple[Any, Any]:
        """:param arguments: the payload's `args` and `kwargs`, which a hook may have changed."""
        call = json.loads(_task_unset.from_text(payload))
        sent = call.get("args", []), call.get("kwargs", {})
        is_unchanged = tuple(map(_task_unset.without_marks, sent)) == arguments
        return self._convert_call(_load, *(sent if is_unchanged else arguments))

    def dump_result(self, value: Any) -> Any:
        return self._convert(_dump, "return", value)

    def load_result(self, text: str) -> Any:
        return self._convert(_load, "return", json.loads(_task_unset.from_text(text)))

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
            if name in self._adapters:
                return how(self._adapters[name], value)
            return _task_unset.without_marks(value) if how is _load else value
        except NameError as error:
            raise TypeError(f"cannot resolve the type hints of {self._name}: {error}") from None
        except ValueError as error:
            what = "the result" if name == "return" else f"argument {name!r}"
            raise TypeError(f"cannot convert {what} of {self._name}: {error}") from None


def _dump(adapter: Any, given: Any) -> Any:
    """Returns the first JSON form from which the receiver would build an equal value."""
    value, problem = adapter.validate_python(given), None
    for write in _FORMS:
        try:
            plain = write(adapter, value, given)
            _task_unset.mark(value, plain)
            copy = _build(adapter, plain)
            guessed = _task_unset.guessed_field(copy, plain)
            _task_unset.restore(copy, plain)
            if not (found := difference(value, copy) or guessed and f"field {guessed} would not be read back"):
                return plain
            problem = problem or ValueError(found)
        except ValueError as error:
            problem = problem or error
    raise problem or ValueError()


def _as_given(adapter: Any, value: Any, given: Any) -> Any:
    from pydantic_core import to_jsonable_python

    if _MASK in str(adapter.dump_python(value, mode="json")):
        raise ValueError("a secret must not be stored with the job")
    return to_jsonable_python(given, by_alias=True, round_trip=True)


def _as_validated(**options: bool) -> Callable[[Any, Any, Any], Any]:
    return lambda adapter, value, given: adapter.dump_python(value, mode="json", round_trip=True, **options)


def _without_defaults(adapter: Any, value: Any, given: Any) -> Any:
    plain = _as_validated(by_alias=True)(adapter, value, given)
    _task_unset.omit_defaults(value, plain)
    return plain


_FORMS = (
    _as_validated(by_alias=True),
    _without_defaults,  # A validator would convert a default that is sent.
    _as_validated(by_alias=False),  # An alias may apply to output only.
    _as_given,  # A hint's validator would convert the value again.
)


def _build(adapter: Any, plain: Any) -> Any:
    # Strict models accept a string for a UUID or a date only from JSON text.
    return adapter.validate_json(json.dumps(_task_unset.without_marks(plain)))


def _load(adapter: Any, plain: Any) -> Any:
    value = _build(adapter, plain)
    _task_unset.restore(value, plain)
    return value
