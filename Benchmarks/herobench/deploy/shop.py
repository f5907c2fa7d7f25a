"""The application that the workers serve. The benchmark installs a copy of it for each version."""

import json
import socket
import time
from pathlib import Path

from hero_supervisor import App, current_task

app = App("shop")


def record(event: str, **fields: int) -> None:
    with open("events", "a") as events:
        events.write(json.dumps({"event": event, "time": time.time(), **fields}) + "\n")


@app.on_process_start
def record_start() -> None:
    if Path("events").exists():
        record("free")


@app.task(name="long")
def long() -> None:
    task = current_task()
    assert task
    # An interruption that does not count raises both numbers.
    record("started", attempts_left=task.max_attempts - task.attempt)
    time.sleep(3600)


@app.task(name="short")
def short() -> list[str]:
    time.sleep(1)
    return [Path("version").read_text(), socket.gethostname()]
