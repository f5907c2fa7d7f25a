"""An app that uses pydantic and Sentry."""

from __future__ import annotations

import dataclasses
import json
from datetime import datetime
from decimal import Decimal
from uuid import UUID

import pydantic
import sentry_sdk

from hero_supervisor import App

app = App("rich", pydantic=True, patience=60)


class PrintingTransport(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            print(json.dumps([event["extra"]["task_name"], event.get("tags")]))


@app.on_process_start
def report_errors():
    sentry_sdk.init(transport=PrintingTransport(), auto_enabling_integrations=False, release="test")


@app.task
def order(key: UUID, /, *lines: Line, note=None, **times: datetime) -> Order:
    return Order(orderKey=key, lines=list(lines), at=times["at"])


@app.task
def log_in(password: pydantic.SecretStr):
    pass


@app.task
def fail(tag: str):
    sentry_sdk.set_tag(tag, "set")
    raise KeyError(tag)


@dataclasses.dataclass
class Line:
    price: Decimal


class Order(pydantic.BaseModel, strict=True):
    key: UUID = pydantic.Field(alias="orderKey")
    lines: list[Line]
    at: datetime
