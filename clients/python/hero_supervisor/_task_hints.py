"""Converts arguments and results to and from JSON values by their type hints, with pydantic."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import functools
import importlib.util
import json
import typing
from collections.abc import Mapping, Sequence
from typing import Any, Callable, NamedTuple, Optional

from . import _task_unset
from ._signatures import signature
from ._task_equality import difference
from ._task_loss import loss
from .task_context import warn_worker

#: What pydantic writes instead of a secret.
_MASK = "**********"


class Hints:
    """A value without a hint is left as it is. Every failure is a `TypeError`."""

    def __init__(self, function: Callable[..., Any], name: str) -> None:
        if not importlib.util.find_spec("pydantic"):
            raise ImportError("pydantic=True needs pydantic 2; install hero-supervisor[pydantic]")
        self._function, self._name = function, name
        self._signature = signature(function)
        #: The parameters, or "return", whose change has been logged.
        self._warned: set[str] = set()

    @functools.cached_property
    def _adapters(self) -> dict[str, Any]:
        """Built on first use, because a hint may name a class that is defined after the task."""
        from pydantic import TypeAdapter

        hints = typing.get_type_hints(self._function, include_extras=True)
        return {name: TypeAdapter(hint) for name, hint in hints.items() if hint not in (Any, object)}

    def dump_call(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Any, Any]:
        return self._convert_call(self._dump, args, kwargs)

    def load_call(self, payload: str, arguments: tuple[Any, Any]) -> tuple[Any, Any]:
        """:param arguments: the payload's `args` and `kwargs`, which a hook may have changed."""
        call = json.loads(_task_unset.from_text(payload))
        sent = call.get("args", []), call.get("kwargs", {})
        is_unchanged = tuple(map(_task_unset.without_marks, sent)) == arguments
        return self._convert_call(self._load, *(sent if is_unchanged else arguments))

    def dump_result(self, value: Any) -> Any:
        return self._convert(self._dump, "return", value)

    def load_result(self, text: str) -> Any:
        return self._convert(self._load, "return", json.loads(_task_unset.from_text(text)))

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
            return how(name, value)
        except NameError as error:
            raise TypeError(f"cannot resolve the type hints of {self._name}: {error}") from None
        except ValueError as error:
            raise TypeError(f"cannot convert {self._describe(name)}: {error}") from None

    def _describe(self, name: str) -> str:
        return f"the result of {self._name}" if name == "return" else f"argument {name!r} of {self._name}"

    def _dump(self, name: str, value: Any) -> Any:
        if name not in self._adapters:
            return value
        # A task that returns has done its work, and must not be reported as failed.
        form = _best_form(self._adapters[name], value, may_lose=name == "return")
        if form.change and name not in self._warned:
            self._warned.add(name)
            warn_worker(f"{self._describe(name)} does not arrive equal: {form.change}")
        return form.plain

    def _load(self, name: str, plain: Any) -> Any:
        if name not in self._adapters:
            return _task_unset.without_marks(plain)
        value = _build(self._adapters[name], plain)
        _task_unset.restore(value, plain)
        return value


class _Form(NamedTuple):
    """A value's JSON, what the receiver would build from it, and how that differs from the value."""

    plain: Any
    copy: Any
    change: Optional[str]


def _best_form(adapter: Any, given: Any, may_lose: bool) -> _Form:
    """Returns the first form that arrives equal, or else the first that is acceptable."""
    value = adapter.validate_python(given)
    changed: list[_Form] = []
    problems: list[Exception] = []
    for write in _FORMS:
        try:
            form = _read_back(adapter, value, write(adapter, value, given))
        except Exception as error:  # A validator may raise anything for a form that it does not expect.
            problems.append(error)
            continue
        if not form.change:
            return form
        changed.append(form)
        if write is _FORMS[0] and write(adapter, value, given) != _task_unset.without_marks(form.plain):
            break  # It contains an iterator, which the other forms would find empty.
    refusals = []
    for form in changed:
        if not (refusal := _refusal(value, form, may_lose)):
            return form
        refusals.append(ValueError(refusal))
    raise (refusals or problems)[0]


def _read_back(adapter: Any, value: Any, plain: Any) -> _Form:
    _task_unset.mark(value, plain)
    copy = _build(adapter, plain)
    guessed = _task_unset.guessed_field(copy, plain)
    _task_unset.restore(copy, plain)
    try:
        change = difference(value, copy)
    except Exception as error:
        change = f"comparing it with its copy raised {type(error).__name__}"
    return _Form(plain, copy, change or guessed and f"field {guessed} would not be read back")


def _refusal(value: Any, form: _Form, may_lose: bool) -> Optional[str]:
    lost = None
    with contextlib.suppress(Exception):  # What cannot be compared is not known to be lost.
        lost = loss(value, form.copy)
    if _MASK in str(form.plain) and form.copy != value:
        return "it contains a secret, which would arrive masked; use secret_env" if may_lose or not lost else lost
    return None if may_lose else lost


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
