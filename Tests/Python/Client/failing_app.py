"""Tasks whose final failure is handled, and periodic ones."""

import dataclasses
import os
import signal
import time

from hero_supervisor import App, Retry, current_task

app = App("failing", patience=60)


@app.task
def report(failure):
    return dataclasses.asdict(failure)


@app.task(on_final_failure=report, backoff=0)
def attempt(how, note=None):
    task = current_task()
    print(task.attempt, task.max_attempts, task.is_last_attempt)
    if how == "retry":
        raise Retry("again")
    if how == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    if how == "sleep":
        time.sleep(300)
    return note


@app.task(cron="0 0 1 1 *", start_before="200ms", on_final_failure="failing_app.report", runner="periodic")
def yearly():
    return "ran"
