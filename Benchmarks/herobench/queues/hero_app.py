"""As a program, it prints the median seconds from `submit` to the result."""

import itertools
import statistics
import sys
import time

from hero_supervisor import App

from .marks import mark

app = App("bench")


@app.task(name="plain")
def plain(number: int) -> None:
    mark(number)


@app.task(name="shared")
async def shared(number: int) -> None:
    mark(number)


if __name__ == "__main__":
    times = [time.monotonic()]
    for number in range(int(sys.argv[1]), int(sys.argv[2])):
        plain.submit(number).result(60)
        times.append(time.monotonic())
    print(statistics.median(after - before for before, after in itertools.pairwise(times)))
