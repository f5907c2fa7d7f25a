"""Tasks keep what the application and the command line have chosen for Python, on each of its versions."""

import sys

from script_case import SHARING, ScriptCase

from hero_supervisor import App, testing

SOURCE = """
import asyncio, os, sys, warnings

class Loop(asyncio.SelectorEventLoop):
    def add_reader(self, file, *callback):
        os.set_blocking(file if isinstance(file, int) else file.fileno(), False)  # As uvloop does.
        super().add_reader(file, *callback)

with warnings.catch_warnings():
    warnings.simplefilter("ignore", DeprecationWarning)

    class Policy(asyncio.DefaultEventLoopPolicy):
        def new_event_loop(self):
            return Loop()

    first = asyncio.get_event_loop()
    exec(os.environ.get("CHOICE", ""))

@app.on_process_start
async def start():
    global of_hook
    of_hook = asyncio.get_running_loop()

@app.task
async def loop(size):
    assert of_hook is asyncio.get_running_loop()
    return "first" if of_hook is first else type(of_hook).__name__, "x" * size

@app.task
def flags():
    return [sys.flags.optimize, sys.flags.dev_mode, sys._xoptions.get("own"), "ignore::UserWarning" in sys.warnoptions]
"""


class InterpreterTests(ScriptCase):
    source = SOURCE

    def test_the_workers_flags_apply(self):
        flags = "-OO", "-X", "dev", "-X", "own=1", "-W", "ignore::UserWarning"
        self.serve(command=[*flags, "-m", "hero_supervisor", "worker", "script"])
        self.assertEqual(self.result(self.job("flags")), [2, True, "1", True])

    def test_tasks_run_on_the_loop_that_the_app_has_chosen(self):
        self.addCleanup(self.environment.pop, "CHOICE")
        for choice, kind, options in [
            ("asyncio.set_event_loop_policy(Policy())", "Loop", ()),
            ("asyncio.set_event_loop_policy(Policy()); asyncio.run(asyncio.sleep(0))", "Loop", ()),
            ("asyncio.set_event_loop(Loop())", "Loop", SHARING),
            ("asyncio.run(asyncio.sleep(0))", "first", ()),
        ]:
            with self.subTest(choice):
                self.environment["CHOICE"] = choice
                self.serve(*options)
                self.assertEqual(self.result(self.job("loop", 900_000)), [kind, "x" * 900_000])


if sys.version_info >= (3, 14):

    def test_a_hint_may_name_what_only_a_type_checker_imports():
        @App("hinted").task
        def total(numbers: Sequence[int], start: sys.Missing = 0) -> Total:  # noqa: F821
            return sum(numbers, start)

        with testing.eager():
            assert total.options(priority=1).submit([1, 2]).result() == 3
            assert total.map([[1], [2, 3]]).result() == [1, 5]
