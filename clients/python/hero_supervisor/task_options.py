"""The options of tasks: their types, their checks, and their translation into fields of `Job`."""

from __future__ import annotations

import contextlib
import difflib
import logging
import os
import re
import weakref
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta, timezone
from typing import Any, Callable, Optional, TypedDict, Union

from . import _other_names, _retries, _task_repeats, _task_tracing
from ._durations import YEAR, Duration, delay, seconds
from ._task_names import qualified_name
from .task_context import TaskFailure, current_task
from .task_results import TaskGroup, TaskResult
from .types import FileSet, LocalPath

#: Nodes know no exception classes, so a worker reports one that should be retried as this status, `EX_TEMPFAIL`.
RETRY_STATUS = 75
#: The job's variable that names those classes. It is empty if the job has `max_attempts` without `retry_on`.
RETRY_VARIABLE = "HERO_RETRY_ON"
#: The job's variable that names its `on_final_failure` task. It is empty if there is none, or if its job exists.
HANDLER_VARIABLE = "HERO_ON_FINAL_FAILURE"
#: The job's variable with Django's exact `run_after`, if that has microseconds or no zone.
RUN_AFTER_VARIABLE = "HERO_RUN_AFTER"

_TRACEPARENT = re.compile(r"[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}")
_MAP_CONTEXT = re.compile(r"map-[0-9a-f]{32}")
#: This process's groups by their `context_id`, which is easily mistaken for a dependency.
named_groups: weakref.WeakValueDictionary[str, TaskGroup[Any]] = weakref.WeakValueDictionary()

_Dependency = Union[str, TaskResult[Any], TaskGroup[Any]]
_Condition = Union[str, int, type[BaseException]]
_Check = Callable[[Any], Any]


class TaskOptions(TypedDict, total=False):
    """The fields of `Job`, which describes them, with more convenient types."""

    runner: str
    id: str
    caller_id: str
    context_id: str
    timeout: Duration
    env_vars: Mapping[str, str]
    priority: Optional[int]
    #: A `timedelta`, or text such as `"10m"`, counts from the submission.
    run_at: Union[datetime, timedelta, str, None]
    start_before: Union[datetime, timedelta, str, None]
    after: Union[_Dependency, Iterable[_Dependency], None]
    on_failure: Optional[str]
    limit: Optional[Mapping[str, Any]]
    unique: Optional[Mapping[str, Any]]
    traceparent: Optional[str]
    retries: Optional[int]
    max_attempts: Optional[int]
    retry_on: Union[_Condition, Iterable[_Condition], None]
    #: A duration is the first delay.
    backoff: Union[Duration, Mapping[str, Any], None]
    args: Optional[Sequence[str]]
    stdin: Union[bytes, LocalPath, None]
    inputs: Union[Sequence[LocalPath], FileSet, None]
    artifacts: Optional[Sequence[str]]
    input_from: Optional[Mapping[str, Union[str, TaskResult[Any]]]]
    secret_env: Optional[Mapping[str, str]]
    #: A task of the same app, or its name. It receives a `TaskFailure` once the call has failed for good.
    on_final_failure: Union[Callable[[TaskFailure], Any], str, None]


class TimingOptions(TypedDict, total=False):
    """The fields of a schedule."""

    cron: str
    every: Duration
    time_zone: str
    jitter: Duration
    overlap: str
    catch_up: str
    late_after: Duration
    warn_after: Duration


class DefinitionOptions(TaskOptions, TimingOptions, total=False):
    """What `App.task` takes."""


def _instance(what: str, *kinds: type) -> _Check:
    def check(value: Any) -> Any:
        if isinstance(value, bool) or not isinstance(value, kinds):
            raise TypeError(f"expected {what}, got {value!r}")
        return value

    return check


_text = _instance("a string", str)
_dictionary = _instance("a dictionary", Mapping)


def _number(low: float, high: float, is_whole: bool = True) -> _Check:
    what = f"{'an integer' if is_whole else 'a number'} from {low} to {high}"

    def check(value: Any) -> Any:
        if not low <= _instance(what, int, float)(value) <= high or is_whole and value % 1:
            raise ValueError(f"expected {what}, got {value!r}")
        return value

    return check


def _choice(*choices: str) -> _Check:
    def check(value: Any) -> Any:
        if value not in choices:
            raise ValueError(f"expected one of {', '.join(choices)}, got {value!r}")
        return value

    return check


def _matching(pattern: Union[str, re.Pattern[str]], what: str) -> _Check:
    def check(value: Any) -> Any:
        if not re.match(pattern, _text(value)):
            raise ValueError(f"expected {what}, got {value!r}")
        return value

    return check


def _list(check: _Check) -> _Check:
    return lambda value: [check(item) for item in _instance("a list", list, tuple, set, frozenset)(value)]


def _values(check: _Check) -> _Check:
    return lambda value: {_text(name): check(item) for name, item in _dictionary(value).items()}


def _variables(value: Any) -> dict[str, str]:
    """Takes whatever `dict` does, as `Job` does."""
    try:
        variables = dict(value)
    except (TypeError, ValueError):
        raise TypeError(f"expected a dictionary, got {value!r}") from None
    return {_text(name): _text(text) for name, text in variables.items()}


def _unless_empty(check: _Check) -> _Check:
    """For the fields that `Job` leaves out if they are empty, whatever their type."""
    return lambda value: check(value) if value else None


def _fields(checks: Mapping[str, _Check], *required: str) -> _Check:
    def check(value: Any) -> dict[str, Any]:
        checked = {}
        for name, item in _dictionary(value).items():
            if name not in checks:
                own = _other_names.OPTIONS.get(name)
                close = [own] if own in checks else difflib.get_close_matches(str(name), checks, 1)
                hint = f"did you mean {close[0]!r}?" if close else f"expected one of {', '.join(checks)}"
                raise TypeError(f"unknown option {name!r}; {hint}")
            try:
                checked[name] = None if item is None else checks[name](item)
            except (TypeError, ValueError) as error:
                raise (TypeError if isinstance(error, TypeError) else ValueError)(f"{name}: {error}") from None
        for name in required:
            if name not in checked:
                raise TypeError(f"{name!r} is missing")
        return checked

    return check


def _whole_seconds(low: int, high: int) -> _Check:
    return lambda value: int(_number(low, high)(seconds(value)))


def _time(value: Any) -> Any:
    what = 'a datetime, a timedelta, a duration such as "10m" or a time such as "2031-05-01T10:00Z"'
    if not isinstance(_instance(what, datetime, timedelta, str)(value), str):
        return value
    with contextlib.suppress(ValueError):
        return timedelta(seconds=seconds(value))
    # Nodes accept many notations of a time of day and its zone, and check them at the submission.
    return _matching(r"\s*\d{4}-\d\d?-\d\d?", what)(value)


def _job_id(value: Any) -> Any:
    return value.id if isinstance(value, TaskResult) else _instance("a submitted call or a job ID", str)(value)


def _handler(value: Any) -> Any:
    if hasattr(value, "module_path"):  # One of Django's tasks.
        return value.module_path
    return value if hasattr(value, "submit") else _instance("a task or its name", str)(value)


def handler_name(options: Mapping[str, Any]) -> str:
    handler = options.get("on_final_failure") or ""
    return handler if isinstance(handler, str) else str(handler.name)


def _dependencies(value: Any) -> list[str]:
    if isinstance(value, TaskGroup):
        value = value.calls  # Iterating over the group would wait for its values.
    if isinstance(value, str) and (value in named_groups or _MAP_CONTEXT.fullmatch(value)):
        logging.getLogger("hero_supervisor.submission").warning(
            "after=%r waits for a job with that ID, not for the group with that context_id; pass the group", value
        )
    if isinstance(value, str) or not isinstance(value, Iterable):
        return [_job_id(value)]
    return [job_id for item in value for job_id in _dependencies(item)]


def _conditions(value: Any) -> list[_Condition]:
    if isinstance(value, type) and issubclass(value, BaseException):
        return [value]
    if isinstance(value, str) and re.fullmatch(r"\+?[0-9]+", value):
        return _conditions(int(value))
    if isinstance(value, str):
        return [_choice("failed", "timeout", "signal")(value)]
    if isinstance(value, Iterable):
        return [condition for item in value for condition in _conditions(item)]
    return [_number(1, 255)(_instance("an exception class, an outcome or an exit status", int, float)(value))]


_backoff = _fields(
    {
        "kind": _choice("constant", "linear", "exponential"),
        "seconds": delay,
        "factor": _number(1, 100, is_whole=False),
        "max_seconds": delay,
        "jitter": _number(0, 1, is_whole=False),
    }
)
_state = _choice("created", "queued", "running", "completed", "failed", "timeout")
_path = _instance("a path", str, os.PathLike)
_rate = _fields({"starts": _number(1, 10_000), "seconds": delay}, "starts")

_JOB: dict[str, _Check] = {
    **dict.fromkeys(["runner", "id", "caller_id", "context_id"], _text),
    **dict.fromkeys(["run_at", "start_before"], _time),
    **dict.fromkeys(["args", "artifacts"], _unless_empty(_list(_text))),
    **dict.fromkeys(["created_at", "updated_at"], lambda value: value),  # The node sets them.
    "env_vars": _variables,
    "secret_env": _unless_empty(_values(_text)),
    "timeout": delay,
    "priority": _number(-100, 100),
    "after": _dependencies,
    "on_failure": _choice("fail", "run", "wait"),
    "limit": _fields({"key": _text, "concurrency": _number(1, 10_000), "rate": _rate}, "key"),
    "unique": _fields({"key": _text, "while": _list(_state), "for": delay}, "key"),
    "traceparent": _matching(_TRACEPARENT, "a W3C traceparent"),
    "retries": lambda value: value,  # It is checked together with `max_attempts`.
    "max_attempts": _number(1, 1000),
    "retry_on": _conditions,
    "backoff": lambda value: _backoff(value) if isinstance(value, Mapping) else {"seconds": delay(value)},
    "stdin": _instance("bytes or a path", bytes, str, os.PathLike),
    "inputs": _unless_empty(lambda value: value if isinstance(value, (str, os.PathLike)) else list(map(_path, value))),
    "on_final_failure": _handler,
    "input_from": _unless_empty(_values(_job_id)),
}
TIMING: dict[str, _Check] = {
    "cron": _matching(r"\s*(\w+=\S+\s+)?(@.+|\S+(\s+\S+){4,5})\s*$", "five or six fields, or a name such as @daily"),
    "every": _whole_seconds(1, YEAR),
    "time_zone": _text,
    "jitter": _whole_seconds(0, 86400),
    "overlap": _choice("queue", "skip", "replace", "allow"),
    "catch_up": _choice("none", "one", "all"),
    "late_after": _whole_seconds(1, YEAR),
    "warn_after": _whole_seconds(0, YEAR),
}


def _options(checks: Mapping[str, _Check]) -> _Check:
    check_each = _fields(checks)

    def check(value: Any) -> Any:
        without_retries(checked := check_each(value))
        return checked

    return check


#: Each returns the options in their normal form, or raises `TypeError` or `ValueError`.
check_options = _options(_JOB)
check_timing = _fields(TIMING)
check_definition = _options({**_JOB, **TIMING})


def without_retries(options: Mapping[str, Any]) -> Mapping[str, Any]:
    """Replaces `retries` by the fields that it stands for."""
    if (retries := options.get("retries")) is None:
        return options
    fields = _retries.fields(retries, options.get("max_attempts"), options.get("retry_on"))
    return {**options, **fields, "retries": None}


def merged(*layers: Mapping[str, Any]) -> dict[str, Any]:
    """Later options override earlier ones. `retries` and `max_attempts` also override each other."""
    options: dict[str, Any] = {}
    for layer in layers:
        for name, other in ("retries", "max_attempts"), ("max_attempts", "retries"):
            if layer.get(name) is not None:
                options.pop(other, None)
        options.update(layer)
    return options


def lacks_retry_on(options: Mapping[str, Any]) -> bool:
    options = without_retries(options)
    return options.get("retry_on") is None and bool((options.get("max_attempts") or 1) > 1 or options.get("backoff"))


def job_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Turns checked options into the fields of a job that is submitted now."""
    fields = {name: value for name, value in without_retries(options).items() if value is not None}
    for name, offset in _task_repeats.offsets(fields).items():
        fields[name] = datetime.now(timezone.utc) + offset
    classes = [item for item in fields.get("retry_on", ()) if isinstance(item, type)]
    if classes:
        fields["retry_on"] = [item for item in fields["retry_on"] if item not in (*classes, RETRY_STATUS)]
        fields["retry_on"].append(RETRY_STATUS)
    # With an ID, the job must equal the one that release 0.2.0 stored for the same call.
    if classes or lacks_retry_on(fields) and "id" not in fields:
        names = ",".join(sorted(map(qualified_name, classes)))
        fields["env_vars"] = {**fields.get("env_vars", {}), RETRY_VARIABLE: names}
    if "on_final_failure" in options:
        fields.pop("on_final_failure", None)
        fields["env_vars"] = {**fields.get("env_vars", {}), HANDLER_VARIABLE: handler_name(options)}
    if "traceparent" not in options:
        _continue_trace(fields)
    return fields


def _continue_trace(fields: dict[str, Any]) -> None:
    headers = _task_tracing.current_headers()
    variables = {variable: headers[name] for name, variable in _task_tracing.VARIABLES.items() if name in headers}
    # Unlike the trace, variables are part of a job's identity, and a repeated call may come from another trace.
    if variables and "id" not in fields:
        fields["env_vars"] = {**variables, **fields.get("env_vars", {})}
    if "traceparent" in headers:
        fields["traceparent"] = headers["traceparent"]
    elif (parent := current_task()) and _TRACEPARENT.match(parent.traceparent or ""):
        fields["traceparent"] = parent.traceparent
