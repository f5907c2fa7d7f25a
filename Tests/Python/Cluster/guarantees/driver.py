"""Plays one plan."""

import threading
import time
from concurrent.futures import FIRST_EXCEPTION, Future, wait

from .plans import EVENTS, SETTINGS
from .scene import Scene
from .work import Work

# For how many seconds an event lasts after the next one has tried to begin, which may have to wait for its end.
OVERLAP = 8


def play(plan, sandbox, new_store, work=Work, **settings):
    needs_volumes = any(EVENTS[step.event].needs_volumes for step in plan.steps)
    scene = Scene(sandbox, new_store, plan.store, SETTINGS[plan.settings] | settings, work, needs_volumes)
    scene.work.arrange()
    played = []
    for group in plan.groups():
        events = [EVENTS[step.event](scene, step.target) for step in group]
        scene.work.before_events()
        for event in events:
            event.prepare()
        scene.note(f"== {' + '.join(event.title for event in events)}")
        overlap(*events) if len(events) == 2 else run(scene, *events)
        scene.settle()
        played += events
    scene.note("== checks")
    scene.work.check(played)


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
