"""An app that prints its OpenTelemetry spans, and one task with pydantic."""

import asyncio
import json
import os
import time
from typing import Optional

import pydantic
from opentelemetry import baggage, trace
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

from hero_supervisor import App

app = App("traced", patience=60)
arrived = []


class Printer(SpanProcessor):
    def on_end(self, span):
        own = span.context
        ids = {"trace": own.trace_id, "span": own.span_id, "parent": span.parent and span.parent.span_id}
        print(json.dumps({**ids, "state": dict(own.trace_state), "status": span.status.status_code.name}))
        if span.name.endswith("reveal"):
            with open("reveal.span", "w") as file:  # The job's log would mask it anyway.
                file.write(span.to_json())


@app.on_process_start
def export_spans():
    provider = TracerProvider()
    provider.add_span_processor(Printer())
    trace.set_tracer_provider(provider)


@app.task
async def outer(timeout):
    return (await inner.options(timeout=timeout).asubmit()).id


@app.task
def inner():
    print("started")
    time.sleep(300)


@app.task
def reveal():
    raise ValueError(f"bad token {os.environ['TOKEN']}")


@app.task
async def carried(depth):
    return (await carried.asubmit(depth - 1)).id if depth else dict(baggage.get_all())


@app.task
async def together(count):
    arrived.append(None)
    while len(arrived) < count:
        await asyncio.sleep(0.05)
    return baggage.get_baggage("tenant")


class Change(pydantic.BaseModel):
    title: Optional[str] = None
    body: Optional[str] = None


@app.task(pydantic=True)
def patch(change: Change) -> Change:
    print(change.model_dump(exclude_unset=True))
    return change
