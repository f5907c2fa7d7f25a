"""The marks with which a worker dates its output."""

import unittest

from hero_supervisor._output_times import OutputClock


class OutputTimesTests(unittest.TestCase):
    def test_a_short_attempt_has_none_and_a_long_one_a_bounded_number(self) -> None:
        now = 0.0
        clock = OutputClock(lambda: now)
        clock.note("stderr", 5)
        self.assertIsNone(clock.marks())
        for line in range(9000):
            now = line + (600 if line >= 77 else 0)
            clock.note("stdout", 1)
        marks = clock.marks() or []
        self.assertIn(len(marks), range(400, 1001))
        self.assertIn([677_000, 77, 5], marks)
