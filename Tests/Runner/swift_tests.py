"""Presents each Swift Testing function as a pytest item. The tests of a suite or target share one process."""

import functools
import json
import os
import re
import signal
import subprocess
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from parts import BUNDLE, BUNDLE_COMMAND, ROOT, SWIFT, is_listed, part_of


@dataclass
class Result:
    outcome: str = "not started"
    messages: list[str] = field(default_factory=list)
    started: float = 0
    seconds: float = 0
    skipped_cases: int = 0


def without_location(test):
    return re.sub(r"/[^/]+\.swift:\d+:\d+$", "", test)


def skip_reason(text):
    found = re.search(r'(?:skipped|seconds): "(.*)"$', text, re.S)
    return found[1] if found else "no reason given"


def read_events(lines, results):
    """Fills in `results`, which are keyed by test id, from Swift Testing's event stream."""
    for line in lines:
        try:
            record = json.loads(line)
        except json.JSONDecodeError:
            continue  # The process ended in the middle of this line.
        event = record["payload"]
        result = results.get(without_location(event.get("testID", "")))
        if record["kind"] != "event" or result is None:
            continue
        now, messages = event["instant"]["absolute"], event.get("messages", [])
        symbols = {message["symbol"] for message in messages}
        if event["kind"] == "testStarted":
            result.outcome, result.started = "not finished", now
        elif event["kind"] == "issueRecorded":
            result.messages += [message["text"] for message in messages]
        elif event["kind"] == "testCaseCancelled":
            result.skipped_cases += 1
        elif event["kind"] == "testSkipped" or (
            event["kind"] == "testEnded" and symbols & {"skip", "fail"} == {"skip"}
        ):
            result.outcome, result.messages = "skipped", [skip_reason(messages[0]["text"])]
        elif event["kind"] == "testEnded":
            result.outcome, result.seconds = "failed" if "fail" in symbols else "passed", now - result.started


class Suite:
    """The tests that run in one process, when pytest reaches the first of them."""

    def __init__(self, name, seed):
        self.name, self.seed, self.output = name, seed, ""

    def results(self, session):
        if not hasattr(self, "_results"):
            items = [item for item in session.items if getattr(item, "suite", None) is self]
            self._results = {item.function: Result() for item in items}
            self._run(items[0].name)
        return self._results

    def _run(self, sample):
        environment = os.environ | ({"HERO_SEED": self.seed} if self.seed else {})
        if part_of(sample) in ("unit", "simulations", "seeds"):
            # A seed replays a model only if sets and dictionaries iterate in the same order.
            environment["SWIFT_DETERMINISTIC_HASHING"] = "1"
        # The long tests run the cases of a suite side by side, since each waits for minutes.
        width = os.environ.get("HERO_TEST_WIDTH_IN_SUITE")
        environment["SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH"] = width or "1"
        names = "|".join(re.escape(test.removeprefix(self.name)) for test in self._results)
        with tempfile.TemporaryDirectory() as directory:
            events, log = Path(directory, "events"), Path(directory, "log")
            options = ["--parallel" if width else "--no-parallel", "--quiet"]
            options += ["--filter", f"^{re.escape(self.name)}(?:{names})"]
            options += ["--event-stream-output-path", events, "--event-stream-version", "0"]
            # A pipe would stay open as long as any process that a test has left behind.
            with log.open("wb") as output:
                process = subprocess.Popen(
                    [*BUNDLE_COMMAND, *options],
                    cwd=ROOT,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                )
            try:
                status = process.wait()
            finally:
                stop(process)
                self.output = log.read_text(errors="replace")
                read_events(events.read_text(errors="replace").splitlines() if events.exists() else [], self._results)
        if status != 0 and all(result.outcome in ("passed", "skipped") for result in self._results.values()):
            for result in self._results.values():
                result.outcome, result.messages = "failed", [f"the suite's process exited with status {status}"]


def stop(process):
    process.send_signal(signal.SIGINT)
    try:
        process.wait(30)
    except subprocess.TimeoutExpired:
        process.kill()


class SwiftTest(pytest.Item):
    def __init__(self, *, function, suite, **arguments):
        super().__init__(**arguments)
        self.function, self.suite = function, suite
        self.seconds = 0
        if is_listed(function, "timing"):
            self.add_marker(pytest.mark.timing)

    def runtest(self):
        result = self.suite.results(self.session)[self.function]
        self.seconds = result.seconds
        if result.outcome == "skipped":
            pytest.skip(result.messages[0])
        if result.outcome != "passed":
            self.add_report_section("call", "stdout", self.suite.output[-20_000:])
            pytest.fail("\n".join(result.messages) or f"{result.outcome}: the suite's process ended", pytrace=False)
        if result.skipped_cases:
            # The events do not say why.
            pytest.skip(f"{result.skipped_cases} of its cases were skipped")

    def reportinfo(self):
        return self.path, 0, self.name


class SwiftTests(pytest.File):
    """Collects the tests of the built bundle, and the additional runs of Tests/seeds.txt."""

    def collect(self):
        if not BUNDLE.exists():
            raise self.CollectError("the Swift tests are not built; run scripts/compile --build-tests")
        listed = subprocess.check_output([*BUNDLE_COMMAND, "--list-tests"], text=True).splitlines()
        functions = [without_location(line) for line in listed]
        lines = (ROOT / "Tests/seeds.txt").read_text().splitlines()
        seeds = [line.split(maxsplit=1) for line in lines if line and not line.startswith("#")]
        built = {function.partition(".")[0] for function in functions}
        # A renamed test must not silently lose its place in a list.
        if built >= set(SWIFT["integration_targets"]):
            for pattern in [*SWIFT["timing"], *SWIFT["integration"], *SWIFT["first"], *(row[1] for row in seeds)]:
                if not any(re.match(pattern, function) for function in functions):
                    raise self.CollectError(f"no Swift test matches {pattern}")
        suite = functools.cache(Suite)
        for seed, pattern in [(None, ""), *seeds]:
            for function in filter(re.compile(pattern).match, functions):
                # A process takes longer to start than most suites of unit tests take to run.
                prefix = re.match(r"\w+\." if part_of(function) == "unit" else r"\w+\.(\w+/)?", function)[0]
                name = function + (f"[seed {seed}]" if seed else "")
                yield SwiftTest.from_parent(self, name=name, function=function, suite=suite(prefix, seed))
