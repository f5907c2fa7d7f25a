"""Tasks keep what the application and the command line have chosen for Python, on each of its versions."""

import sys

from hero_supervisor import App, testing

if sys.version_info >= (3, 14):

    def test_a_hint_may_name_what_only_a_type_checker_imports():
        @App("hinted").task
        def total(numbers: Sequence[int], start: sys.Missing = 0) -> Total:  # noqa: F821
            return sum(numbers, start)

        with testing.eager():
            assert total.options(priority=1).submit([1, 2]).result() == 3
            assert total.map([[1], [2, 3]]).result() == [1, 5]
