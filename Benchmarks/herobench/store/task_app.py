"""The app that the `tasks` parts serve and call. As a program, it prints the rates of `map` and `submit`."""
import sys
import time
from collections.abc import Callable

from hero_supervisor import App, TaskFailure, TaskResult

app = App("bench")


@app.task
def empty(_: object = None) -> None:
    pass


@app.task
def sleep(seconds: float) -> None:
    time.sleep(seconds)


@app.task
def give_up(failure: TaskFailure) -> None:
    pass


def rate(way: Callable[[int], None], count: int) -> float:
    started = time.monotonic()
    way(count)
    return count / (time.monotonic() - started)


def with_map(count: int) -> None:
    empty.map(range(count)).result(120)


def with_handler(count: int) -> None:
    """Also waits for the last second job, so that no work is left for the next measurement."""
    group = empty.options(on_final_failure=give_up).map(range(count))
    group.result(120)
    app.get(f"on-failure.{group.calls[-1].id}").result(120)


def with_submit(count: int) -> None:
    calls: list[TaskResult[None]] = [empty.submit() for _ in range(count)]
    for call in calls:
        call.result(120)


if __name__ == "__main__":
    with_map(100)
    print(rate(with_map, int(sys.argv[1])), rate(with_submit, int(sys.argv[1]) // 2))
