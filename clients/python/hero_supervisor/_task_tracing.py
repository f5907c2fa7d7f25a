"""Continues OpenTelemetry traces, if the application has imported that library."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from typing import Any, Optional

from ._version import __version__
from .task_context import Retry, TaskContext

#: The job's variable for the `tracestate` of W3C Trace Context, for which nodes have no field.
STATE_VARIABLE = "TRACESTATE"


def is_in_use() -> bool:
    return "opentelemetry.trace" in sys.modules


def _propagator() -> Any:
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    return TraceContextTextMapPropagator()


def current_headers() -> dict[str, str]:
    """Returns the `traceparent` and any `tracestate` of the current span, or nothing if there is none."""
    headers: dict[str, str] = {}
    if is_in_use():
        _propagator().inject(headers)
    return headers


@contextlib.contextmanager
def span(task: TaskContext, state: Optional[str]) -> Iterator[None]:
    """Makes one attempt the current span, as a child of the span in which the call was submitted."""
    from opentelemetry import trace

    headers = {name: text for name, text in (("traceparent", task.traceparent), ("tracestate", state)) if text}
    attributes = {
        "messaging.system": "hero_supervisor",
        "messaging.operation.type": "process",
        "messaging.destination.name": task.runner,
        "messaging.message.id": task.id,
        "hero_supervisor.attempt": task.attempt,
    }
    with trace.get_tracer("hero_supervisor", __version__).start_as_current_span(
        task.name,
        _propagator().extract(headers),
        trace.SpanKind.CONSUMER,
        attributes,
        record_exception=False,
        set_status_on_exception=False,
    ) as current:
        try:
            yield
        except BaseException as error:  # OpenTelemetry would not record a timeout, which is no `Exception`.
            current.record_exception(error)
            if not isinstance(error, Retry):
                current.set_status(trace.Status(trace.StatusCode.ERROR, type(error).__name__))
            raise
