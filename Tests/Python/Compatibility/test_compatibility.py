"""This build keeps the last release's interfaces, and opens every release's data. See README.md in this directory."""

import pytest
from live_nodes import ROOT, Sandbox

from . import stored_data, swift_names
from .facts import breaks
from .parts import DATA, INTERFACES, Stores
from .recorded import LAST_RELEASE, RELEASES, corrected, recorded_facts, removals


def marks(part):
    """The cases of a PostgreSQL part share their worker's server."""
    return [pytest.mark.xdist_group(f"compatibility-{part}")] if "postgres" in part else []


DATA_CASES = [
    pytest.param(part, release, id=f"{part}-{release.name}", marks=marks(part))
    for part in DATA
    for release in RELEASES
    if part != "init" or not stored_data.is_first_format(release)
]


@pytest.fixture(scope="module")
def stores():
    with Sandbox() as sandbox:
        yield Stores(sandbox)


def check(part, release, current):
    recorded = corrected(release, recorded_facts(release, part))
    assert recorded, f"{release.name} has no facts about {part}"
    if part == "swift":
        current |= swift_names.still_callable(recorded, current)
    if problems := breaks(recorded, current):
        pytest.fail("\n  ".join([f"{part}, {len(recorded)} facts of {release.name}:", *problems]), pytrace=False)


@pytest.mark.parametrize("part", INTERFACES)
def test_interface(part):
    check(part, LAST_RELEASE, set(INTERFACES[part](ROOT)))


def test_each_removal_names_a_recorded_interface():
    facts = [f"{LAST_RELEASE.name}: {fact}" for part in INTERFACES for fact in recorded_facts(LAST_RELEASE, part)]
    assert [line for line, pattern in removals().items() if not any(map(pattern.fullmatch, facts))] == []


@pytest.mark.parametrize("part, release", DATA_CASES)
def test_data(part, release, stores):
    check(part, release, set(DATA[part](release, stores)))
