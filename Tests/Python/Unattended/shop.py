"""The Python tasks. A service runs those of the runner `orders`, and a separate worker those of `mail`."""

import os
import random
import time
from pathlib import Path
from hero_supervisor import App, current_task

LOG_BYTES = 24_000
app = App("orders")


def record(word):
    with Path(__file__).with_name("ledger").open("a") as ledger:
        ledger.write(f"{word} {current_task().id} {os.environ.get('HERO_NODE', 'worker')} {time.time()}\n")


@app.task
def square(number):
    record("start")
    print(random.randbytes(LOG_BYTES // 2).hex())
    time.sleep(number % 4)
    record("end")
    return number * number
