"""This build has not removed or changed anything that a release offered. See README.md in this directory."""

import pytest
from live_nodes import ROOT, Sandbox

from . import stored_data, swift_names
from .facts import breaks
from .parts import DATA, INTERFACES, Stores
from .recorded import HERE, RELEASES, corrected, lines, recorded_facts


def in_one_worker(part):
    return pytest.mark.xdist_group(f"compatibility-{part}")


# The cases of a PostgreSQL part share their worker's server.
DATA_CASES = [
    pytest.param(part, release, id=f"{part}-{release.name}", marks=[in_one_worker(part)] if "postgres" in part else [])
    for part in DATA
    for release in RELEASES
    if part != "init" or not stored_data.is_first_format(release)
]


@pytest.fixture(scope="module")
def stores():
    with Sandbox() as sandbox:
        yield Stores(sandbox)


@pytest.fixture(scope="module", params=[pytest.param(part, marks=in_one_worker(part)) for part in INTERFACES])
def interface(request):
    """The name of a part, and its facts about this build."""
    return request.param, frozenset(INTERFACES[request.param](ROOT))


def swift_breaks(recorded, current):
    recorded = recorded | set(lines(HERE / "deprecated-swift.txt"))
    released = {fact for release in RELEASES for fact in recorded_facts(release, "swift")}
    still_true = current | swift_names.still_callable(recorded, current)
    return swift_names.new_cases(recorded, current - released) + breaks(recorded, still_true)


def check(part, release, current):
    recorded = corrected(release, recorded_facts(release, part))
    assert recorded, f"{release.name} has no facts about {part}"
    if problems := (swift_breaks if part == "swift" else breaks)(recorded, current):
        pytest.fail("\n  ".join([f"{part}, {len(recorded)} facts of {release.name}:", *problems]), pytrace=False)


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
def test_interface(interface, release):
    part, current = interface
    check(part, release, current)


@pytest.mark.parametrize("part, release", DATA_CASES)
def test_data(part, release, stores):
    check(part, release, set(DATA[part](release, stores)))
