"""The task for Hero Supervisor's Python worker."""

import time

from hero_supervisor import App

app = App("bench")


@app.task
def print_line(number: int) -> None:
    print(number, time.monotonic())
