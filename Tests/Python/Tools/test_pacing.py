"""When a worker of pytest may start its next test."""

import itertools

import pacing
from pacing import RUNNABLE_LIMIT, STEADY_WORKERS

BUSY = RUNNABLE_LIMIT + 1


def test_a_further_worker_waits_for_spare_cpu_time(tmp_path):
    loads = iter([BUSY, BUSY, RUNNABLE_LIMIT, BUSY])
    pacing.wait_for_turn(STEADY_WORKERS, tmp_path, loads.__next__)
    assert list(loads) == [BUSY]


def test_a_steady_worker_does_not_wait(tmp_path):
    loads = iter([BUSY])
    pacing.wait_for_turn(STEADY_WORKERS - 1, tmp_path, loads.__next__)
    assert list(loads) == [BUSY]


def test_the_wait_ends_on_a_machine_that_stays_busy(tmp_path):
    loads = itertools.count(BUSY)
    pacing.wait_for_turn(STEADY_WORKERS, tmp_path, loads.__next__, seconds=0)
    assert next(loads) == BUSY + 1
