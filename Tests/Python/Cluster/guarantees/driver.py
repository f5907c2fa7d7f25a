"""Plays one plan."""

import functools
import threading
import time
from concurrent.futures import FIRST_EXCEPTION, Future, wait

from .features import Features
from .plans import EVENTS, EVERY_FEATURE
from .scene import Scene
from .work import Work

# For how many seconds an event lasts after the next one has tried to begin, which may have to wait for its end.
OVERLAP = 8


def play(plan, sandbox, new_store, features=Features):
    work = functools.partial(features, event=plan.events[0]) if plan.settings == EVERY_FEATURE else Work
    scene = Scene(sandbox, new_store, plan, plan.values, work)
    scene.work.arrange()
    played = []
    for group in plan.groups():
        events = [EVENTS[step.event](scene, step.target) for step in group]
        scene.work.before_events()
        with scene.episode(), scene.faults:
            for event in events:
                event.prepare()
            scene.note(f"== {' + '.join(event.title for event in events)}")
            overlap(*events) if len(events) == 2 else run(scene, *events)
            scene.settle()
            for event in events:
                event.conclude()
            scene.work.await_progress()
        played += events
    scene.note("== checks")
    violations = scene.work.check(played)
    assert not violations, "\n".join([f"violations: {len(violations)}", *violations])


def run(scene, event):
    event.begin()
    scene.work.during(event)
    event.recover()


def overlap(first, second):
    first.other, second.other = second, first
    first.begin()
    has_begun = threading.Event()

    def follow():
        second.begin()
        has_begun.set()
        # Both faults are in effect for a moment.
        time.sleep(2)
        second.recover()
        second.is_over.set()

    def recover():
        if has_begun.wait(OVERLAP):
            time.sleep(2)
        first.recover()
        first.is_over.set()

    # Either recovery may need the other.
    for done in wait([in_background(follow), in_background(recover)], return_when=FIRST_EXCEPTION).done:
        done.result()


def in_background(function):
    """Unlike a pool's, the thread does not delay the report of the other's failure."""
    future = Future()

    def call():
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    return future
