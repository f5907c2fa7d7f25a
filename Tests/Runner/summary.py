"""Reads pytest's JUnit files, and prints the skipped tests, the failed ones with their commands, and the totals."""

import os
import shlex
from collections import defaultdict
from pathlib import Path
from xml.etree import ElementTree

# One long test, and features that the kernel or the container may lack. Each is a part of a reason or of an id.
EXPECTED_SKIPS = [
    "make test-long ONLY=Autobahn",
    "no writable cgroup v2",
    "needs user namespaces",
    "needs Landlock",
    "no user namespace can be made",
    "SupervisorAPITests.OrphanProcessTests/",  # Its cases that need a user namespace.
    "needs fanotify(7)",
    "needs a file system with chattr +i",
    "the file system has no unnamed files",
    "this machine has no IPv6",
    "this machine does not let root mount",
    "only root may mount",
    "needs a small disk",
    "this machine cannot run",
    "cannot mount a tmpfs",
    "needs a mount here",
    "a mount namespace needs",
    "network namespaces need",
    "needs root and strace",
]
EXPECTED_WITHOUT_ROOT = [
    "root",
    "needs namespaces",
    "SupervisorAPITests.KeyAbuseTests/",
    "SupervisorAPITests.ShortageTests/",
]
# The variables that change what a test does, and so belong in the command that repeats it.
VARIABLES = ["HERO_SEED", "HERO_FREEZE", "HERO_PYTHONS", "HERO_PYPI"]


def cases(files):
    return [case for file in files for case in ElementTree.parse(file).iterfind(".//testcase[@name]")]


def id_of(case):
    if (given := case.find("properties/property[@name='id']")) is not None:
        return given.get("value")
    path = case.get("file", "")
    module = path.removesuffix(".py").replace("/", ".")
    if not case.get("classname"):
        return path or case.get("name")  # The file could not be collected.
    if not case.get("classname").startswith(module):
        # The test is inherited from a class in another file.
        module = case.get("classname").rpartition(".")[0]
        path = module.replace(".", "/") + ".py"
    return "::".join([path, *case.get("classname").removeprefix(module).split(".")[1:], case.get("name")])


def is_expected(test, reason):
    expected = EXPECTED_SKIPS + (EXPECTED_WITHOUT_ROOT if os.geteuid() != 0 else [])
    return any(text in reason or text in test for text in expected)


def summarize(files: list[Path], command: list[str], problems: list[str]) -> bool:
    """Returns whether the run has passed. With CI=true, an unexpected skip is a failure.

    `command` repeats a test when the test's id is appended. `problems` are failures that belong to no test.
    """
    passed, failed, skipped = 0, {}, defaultdict(list)
    for case in cases(files):
        if failures := case.findall("failure") + case.findall("error"):
            failed[id_of(case)] = failures[0].get("message", "").partition("\n")[0]
        elif (skip := case.find("skipped")) is None:
            passed += 1
        elif os.environ.get("CI") == "true" and not is_expected(id_of(case), skip.get("message", "")):
            failed[id_of(case)] = f"unexpected skip: {skip.get('message')}"
        else:
            skipped[skip.get("message", "no reason given")].append(id_of(case))
    for reason, tests in skipped.items():
        print(f"{len(tests)} skipped: {reason}", *tests, sep="\n    ")
    variables = [f"{name}={shlex.quote(os.environ[name])}" for name in VARIABLES if name in os.environ]
    for test, message in failed.items():
        print(f"✘ {test}: {message}\n    repeat it: {' '.join([*variables, shlex.join([*command, test])])}")
    for problem in problems:
        print(f"✘ {problem}")
    print(f"{passed} passed, {len(failed) + len(problems)} failed, {sum(map(len, skipped.values()))} skipped")
    return not failed and not problems
