"""Submits as many tasks as its argument says, in two ways. Prints the seconds of Django's `enqueue`, then of `map`."""

import importlib
import sys
import time

from hero_supervisor import App


def call(number: int) -> None:
    """No worker runs it."""


def main(count: int) -> None:
    django, conf, db = map(importlib.import_module, ["django", "django.conf", "django.db"])
    conf.settings.configure(
        INSTALLED_APPS=["hero_supervisor.django"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
        TASKS={"default": {"BACKEND": "hero_supervisor.django.backend.HeroBackend", "OPTIONS": {"runner": "parked"}}},
    )
    django.setup()
    theirs = importlib.import_module("django.tasks" if django.VERSION >= (6,) else "django_tasks").task(call)
    ours = App("parked").task(name="call")(call)
    for size in 1, count:  # The first round opens the connections.
        start = time.monotonic()
        with db.transaction.atomic():
            for number in range(size):
                theirs.enqueue(number)
        middle = time.monotonic()
        ours.map(range(size))
    print(middle - start, time.monotonic() - middle)


if __name__ == "__main__":
    main(int(sys.argv[1]))
