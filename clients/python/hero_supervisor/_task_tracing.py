"""Continues OpenTelemetry traces, if the application has imported that library."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from . import _task_secrets
from ._version import __version__
from .task_context import TaskContext, is_retry

#: The job's variables for the W3C headers for which nodes have no field.
VARIABLES = {"tracestate": "TRACESTATE", "baggage": "BAGGAGE"}


def is_in_use() -> bool:
    return "opentelemetry.trace" in sys.modules


def _propagator() -> Any:
    from opentelemetry.baggage.propagation import W3CBaggagePropagator
    from opentelemetry.propagators.composite import CompositePropagator
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    return CompositePropagator([TraceContextTextMapPropagator(), W3CBaggagePropagator()])


def current_headers() -> dict[str, str]:
    """Returns whichever of `traceparent`, `tracestate` and `baggage` the current context has."""
    headers: dict[str, str] = {}
    if is_in_use():
        _propagator().inject(headers)
    return headers


@contextlib.contextmanager
def span(task: TaskContext, variables: Mapping[str, str]) -> Iterator[None]:
    """Makes one attempt the current span, as a child of the span in which the call was submitted, with its baggage."""
    from opentelemetry import context

    headers = {"traceparent": task.traceparent, **{name: variables.get(key) for name, key in VARIABLES.items()}}
    present = {name: text for name, text in headers.items() if text}
    token = context.attach(_propagator().extract(present, context.Context()))
    try:
        with _attempt_span(task):
            yield
    finally:
        context.detach(token)


@contextlib.contextmanager
def _attempt_span(task: TaskContext) -> Iterator[None]:
    from opentelemetry import trace

    attributes = {
        "messaging.system": "hero_supervisor",
        "messaging.operation.type": "process",
        "messaging.destination.name": task.runner,
        "messaging.message.id": task.id,
        "hero_supervisor.attempt": task.attempt,
    }
    with trace.get_tracer("hero_supervisor", __version__).start_as_current_span(
        task.name,
        kind=trace.SpanKind.CONSUMER,
        attributes=attributes,
        record_exception=False,
        set_status_on_exception=False,
    ) as current:
        try:
            yield
        except BaseException as error:  # OpenTelemetry would not record a timeout, which is no `Exception`.
            current.record_exception(_task_secrets.exception(error))
            if not is_retry(error):
                current.set_status(trace.Status(trace.StatusCode.ERROR, type(error).__name__))
            raise
