"""Assigns each test to one part and one tier, by its id.

A Swift test's id is `Module.Suite/function()`, and a Python test's is `Tests/Python/PATH.py::function[case]`.
"""

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SWIFT_TABLE = ROOT / "Tests/swift-tests.toml"
SWIFT = tomllib.loads(SWIFT_TABLE.read_text())
# `swift test` locks the build directory, so only one could run at a time.
BUNDLE = ROOT / ".build/debug/hero-supervisorPackageTests.xctest"
BUNDLE_COMMAND = [BUNDLE, "--testing-library", "swift-testing"]
LONG = re.findall(r"^[^#\n].*", (ROOT / "Tests/long-tests.txt").read_text(), re.M)
CLIENT = "Tests/Python/Client"
CORE = "Tests/Python/Cluster/test_core_methods.py"

MODELS = "BacklogWindow|LeaseHistory|LeaseHold|NameHistory|ParkedJobs|PlacementHistory|QueueOrder|TransferHistory"
MODELS += "|RenewalHistory"
LIBRARIES = (
    "Catalog|Configuration|EventLoop|ExactText|Execution|HTTPServer|JobModel|JSON|JSONRPC|Queueing|Supervisor"
    "|SupervisorClient|TLS|Terminal"
)
# The first pattern that matches the start of an id decides. The last of each table takes the rest.
PYTHON_PARTS = {
    "core": re.escape(CORE),
    "guarantees": r"Tests/Python/Cluster/test_guarantees\.py",
    "in-place": r"Tests/Python/Cluster/test_in_place\.py",
    "cluster": "Tests/Python/Cluster/",
    "python": CLIENT,
    "compatibility": "Tests/Python/Compatibility/",
    "docs": "Tests/Python/Docs/",
    "model": "Tests/Python/Model/",
    "attacks": r"Tests/Python/Tools/test_attacks\.py",
    "linter": r"Tests/Python/Tools/test_(linter|python_types)\.py",
    "reference": r"Tests/Python/Tools/test_reference\.py",
    "tools": "",
}
SWIFT_PARTS = {
    "seeds": r".*\[seed \d+\]$",
    "simulations": rf"GossipTests\.|\w+\.({MODELS})Tests/",
    "unit": rf"({LIBRARIES})Tests\.",
    "links": r"ClusterTests\.",
    "fuzz": r"FuzzTests\.",
    "shared": r"PostgresJobStoreTests\.|HeroSupervisorTests\.SharedStoreChaosTests/",
    "nodes": r"HeroSupervisorTests\.Cluster(Membership|Chaos|Transfer)?Tests/",
    "faults": r"HeroSupervisorTests\.(Crash|Pause|SharedStore)Tests/",
    "programs": r"HeroSupervisorTests\.",
    "api": "",
}
PARTS = [*SWIFT_PARTS, *PYTHON_PARTS]
TIERS = ["quick", "integration", "long", "all"]
QUICK_PARTS = ["unit", "simulations", "seeds", "api", "core"]


def is_python(test):
    return test.startswith("Tests/")


def part_of(test):
    table = PYTHON_PARTS if is_python(test) else SWIFT_PARTS
    return next(part for part, pattern in table.items() if re.match(pattern, test))


def is_listed(test, list_name):
    """Whether a list of swift-tests.toml has a pattern for this test."""
    return any(re.match(pattern, test) for pattern in SWIFT[list_name])


def tier_of(test):
    """`make test` runs the quick tier, `make test-long` the long one, and `make test-integration` every other test."""
    if any(re.search(pattern, test) for pattern in LONG):
        return "long"
    is_omitted = test.partition(".")[0] in SWIFT["integration_targets"] or is_listed(test, "integration")
    return "quick" if part_of(test) in QUICK_PARTS and not is_omitted else "integration"


def is_selected(test, tier, selectors):
    """A selector is the name of a part, or else any text of an id. Without selectors, the whole tier runs."""
    if tier not in ("all", tier_of(test)):
        return False
    return not selectors or any(part_of(test) == text if text in PARTS else text in test for text in selectors)
