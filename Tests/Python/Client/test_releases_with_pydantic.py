"""Gives generated values to this package and to those of earlier releases, which come from git history."""

import dataclasses
import importlib
import importlib.util
import shutil
import subprocess
import sys

import pytest
from cluster import ROOT
from generated_values import SEED, Generator
from pydantic import BaseModel
from pydantic_core import to_jsonable_python

import hero_supervisor

RELEASES = {"0.3.0": "52209536", "0.4.0": "cd1a2cfd", "0.5.0": "d31e702b"}
FAILED = object()


@pytest.fixture(scope="module", params=RELEASES)
def earlier(request, tmp_path_factory):
    """A release's package, imported under another name."""
    commit, directory = RELEASES[request.param], tmp_path_factory.mktemp("release")
    command = ["git", "-C", ROOT, "archive", f"{commit}:clients/python/hero_supervisor"]
    if not shutil.which("git") or (archive := subprocess.run(command, capture_output=True)).returncode:
        pytest.skip(f"the release {commit} is not in this clone; run: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    spec = importlib.util.spec_from_file_location(f"hero_supervisor_{commit}", directory / "__init__.py")
    package = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(package)
    return package


def content(value):
    """Returns the public data of a value, without its types."""
    if isinstance(value, BaseModel) or dataclasses.is_dataclass(value):
        return content(vars(value))
    if isinstance(value, dict):
        return {str(key): content(item) for key, item in value.items()}
    if isinstance(value, (list, tuple, set)):
        return [content(item) for item in (sorted(value, key=str) if isinstance(value, set) else value)]
    return value if value == b"\xff" else to_jsonable_python(value)


def deliver(package, uses_pydantic, hint, value):
    """Returns the content that a task receives as its argument, and that its caller receives as a result."""
    received = []

    def take(value):
        received.append(value)

    def give():
        return value

    def attempt(action):
        try:
            return content(action())
        except (TypeError, package.JobFailed):
            return FAILED

    take.__annotations__, give.__annotations__ = {"value": hint}, {"return": hint}
    app = package.App("a", pydantic=uses_pydantic)
    with importlib.import_module(f"{package.__name__}.testing").eager():
        argument = attempt(lambda: app.task(take).submit(value).result() or received[0])
        return argument, attempt(lambda: app.task(give).submit().result())


@pytest.mark.parametrize("uses_pydantic", [True, False])
def test_what_a_release_completed_still_completes(earlier, uses_pydantic):
    right = 0
    for seed in range(SEED * 1000, SEED * 1000 + 150):
        hint, make = Generator(seed, odd_share=0.3).hint(seed % 3)
        value = make()
        before, now = (deliver(package, uses_pydantic, hint, value) for package in (earlier, hero_supervisor))
        case = f"seed {seed}: {value!r} as {hint}"
        assert before[1] is FAILED or now[1] is not FAILED, case
        for old, new in zip(before, now):
            if old == content(value):
                right += 1
                assert new == old, case
    assert right > 20
