"""Runs the Python package's tests and the documented examples of earlier releases with the current package and node."""

import fnmatch
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

import tomllib
from live_nodes import BINARY, ENVIRONMENT, ROOT, Sandbox

CHANGES = Path(__file__).with_name("changed-expectations.toml")
# The commit of each release, the directory of its package's tests, and the program that runs its examples.
RELEASES = {
    "0.2.0": ("ac63b3cb", "clients/python/tests", "Tests/Docs/check"),
    "0.3.0": ("52209536", "Tests/Python/Client", "Tests/Python/Docs/check"),
    "0.4.0": ("cd1a2cfd", "Tests/Python/Client", "Tests/Python/Docs/check"),
    "0.5.0": ("d31e702b", "Tests/Python/Client", "Tests/Python/Docs/test_pages.py"),
}
WITHOUT_PYTEST = ("0.2.0", "0.3.0", "0.4.0")
PACKAGE = "clients/python/hero_supervisor"
# These compare the package with other files of their own commit or with git history, and start no node.
SOURCE_CHECKS = {"test_contract", "test_releases_with_pydantic"}
TIMEOUT_SECONDS = 900


@dataclass
class Program:
    """A test module or a page. Its `name` begins with the release."""

    name: str
    command: list
    directory: Path
    search_path: str

    def run(self):
        """Returns a summary, and the name and text of each failure."""
        variables = {"HERO_BINARY": str(BINARY), "PYTHONPATH": self.search_path, "PYTHONDONTWRITEBYTECODE": "1"}
        # SIGINT lets a test stop its nodes.
        limit = ["timeout", "--foreground", "-s", "INT", "-k", "30", str(TIMEOUT_SECONDS)]
        done = subprocess.run(
            ["env", "--default-signal=INT", *limit, *self.command],
            cwd=self.directory,
            env=ENVIRONMENT | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
        )
        summary, failures = (self.read_page if self.name.endswith(".md") else self.read_tests)(done.stdout)
        if not summary or (done.returncode and not failures):
            return "did not finish", [(self.name, f"exit status {done.returncode}\n{done.stdout}")]
        return summary, failures

    def read_tests(self, output):
        release = self.name.partition("/")[0]
        reports = re.findall(r"^={70}\n(\w+: \S+ \((\S+?)\).*?)(?=^={70}\n|^-{70}\nRan )", output, re.M | re.S)
        ran = re.search(r"^Ran ([1-9]\d* tests?) in .*\n\n.*?(skipped=\d+|$)", output, re.M)
        return ran and ", ".join(filter(None, ran.groups())), [(f"{release}/{test}", text) for text, test in reports]

    def read_page(self, output):
        page = re.escape(self.name.partition("/")[2])
        reports = re.findall(rf"^{page}:(\d+): (.*?)(?=^{page}:\d+: |^manual: |\Z)", output, re.M | re.S)
        return "manual: 1 pages" in output and "examples", [(f"{self.name}:{line}", text) for line, text in reports]


class PytestProgram(Program):
    """Reads pytest's JUnit report, and gives failures the same names as `Program`."""

    def __init__(self, name, python, test, tree):
        self.report = tree / f"{name.replace('/', '-')}.xml"
        command = [python, "-m", "pytest", "--numprocesses=0", "--tb=short", f"--junit-xml={self.report}", test]
        super().__init__(name, command, tree, "")

    def read_tests(self, output):
        cases = list(ElementTree.parse(self.report).iter("testcase")) if self.report.exists() else []
        failures = [
            (".".join([self.name, *case.get("classname").split(".")[1:], case.get("name")]), outcome.text)
            for case in cases
            for outcome in case
            if outcome.tag in ("failure", "error")
        ]
        skipped = sum(case.find("skipped") is not None for case in cases)
        return cases and f"{len(cases)} tests" + (f", skipped={skipped}" if skipped else ""), failures

    def read_page(self, output):
        has_run, failures = self.read_tests(output)
        _, examples = super().read_page("\n".join(text for _, text in failures))
        return has_run and "examples", examples


def unpack(commit, tree):
    """Writes the release's files, with the current package in place of its own."""
    tree.mkdir()
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", commit])
    subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)
    shutil.rmtree(tree / PACKAGE)
    shutil.copytree(ROOT / PACKAGE, tree / PACKAGE)
    shutil.copy(ROOT / "clients/python/pyproject.toml", tree / "clients/python")


def interpreter(environment):
    return subprocess.check_output([ROOT / "scripts/pypi", environment, sys.executable], text=True).strip()


def programs(directory):
    with_libraries, with_pytest = interpreter("integrations"), interpreter("runner")
    for release, (commit, tests, checker) in RELEASES.items():
        tree = directory / release
        unpack(commit, tree)
        search_path = f"{tree}/clients/python:{tree}/Tests/Python"
        for module in sorted({path.stem for path in (tree / tests).glob("test_*.py")} - SOURCE_CHECKS):
            if release in WITHOUT_PYTEST:
                python = with_libraries if "_with_" in module else sys.executable
                yield Program(f"{release}/{module}", [python, "-m", "unittest", module], tree / tests, search_path)
            else:
                python = with_libraries if "_with_" in module else with_pytest
                yield PytestProgram(f"{release}/{module}", python, f"{tests}/{module}.py", tree)
        for page in sorted([*tree.glob("*.md"), *tree.glob("docs/**/*.md"), *tree.glob("examples/**/README.md")]):
            if "```console" in page.read_text():
                name = page.relative_to(tree)
                if release in WITHOUT_PYTEST:
                    yield Program(f"{release}/{name}", [sys.executable, checker, name], tree, "")
                else:
                    yield PytestProgram(f"{release}/{name}", with_pytest, f"{checker}::test_page[{name}]", tree)


def program_of(failure):
    """Returns `0.2.0/test_tls` for `0.2.0/test_tls.Tests.test_name`, and `0.2.0/README.md` for `0.2.0/README.md:7`."""
    return re.match(r".*\.md|[^/]*/\w*", failure)[0]


def problems(program, failures, listed):
    """Yields the failures that are not listed, and the listed ones that did not occur."""
    for name, text in failures:
        if not any(name == other and message in text for other, message in listed):
            yield f"{name} failed:\n{text}"
    for name, message in listed:
        if program_of(name) == program and not any(name == other and message in text for other, text in failures):
            yield f"{name} no longer fails with {message!r}. Update {CHANGES.name}."


def check(pattern):
    """Runs the programs whose names match, and returns whether all did what is expected."""
    changes = tomllib.loads(CHANGES.read_text()).get("change", [])
    assert all(change.get("reason") for change in changes), f"each change in {CHANGES.name} needs a reason"
    listed = [(name, change["message"]) for change in changes for name in change["failures"]]

    def run(program):
        summary, failures = program.run()
        found = list(problems(program.name, failures, listed))
        changed = f", {len(failures)} changed" if failures and not found else ""
        print("\n".join([f"{'FAILED' if found else 'ok'}: {program.name}: {summary}{changed}", *found]), flush=True)
        return not found

    with Sandbox() as sandbox, ThreadPoolExecutor(max(2, len(os.sched_getaffinity(0)))) as pool:
        known = {program.name: program for program in programs(sandbox.path)}
        unknown = [name for name, _ in listed if program_of(name) not in known]
        assert not unknown, f"{CHANGES.name} lists {unknown}, which no release has"
        selected = fnmatch.filter(known, pattern)
        assert selected, f"no program matches {pattern}; names look like {next(iter(known))}"
        return all(list(pool.map(run, map(known.get, selected))))


if __name__ == "__main__":
    sys.exit(not check(os.environ.get("HERO_PROGRAMS", "*")))
