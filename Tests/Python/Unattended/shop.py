"""The Python tasks. A service runs those of the runner `orders`, and a separate worker those of `mail`."""

import random
import time

from hero_supervisor import App

LOG_BYTES = 24_000
app = App("orders")


@app.task
def square(number):
    print(random.randbytes(LOG_BYTES // 2).hex())
    time.sleep(number % 4)
    return number * number
