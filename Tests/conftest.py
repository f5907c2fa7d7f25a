"""Selects, groups, orders and paces the tests for pytest-xdist."""

import sys
from pathlib import Path

import pacing
import pytest
from parts import ROOT, SWIFT_TABLE, TIERS, is_listed, is_selected, part_of
from swift_tests import SwiftTest, SwiftTests

# Without its cache of rewritten assertions, each worker takes seconds longer to collect the tests.
sys.dont_write_bytecode = False
CONTINUES_GROUP = pytest.StashKey[bool]()


def pytest_addoption(parser):
    parser.addoption("--tier", default="all", choices=TIERS)
    parser.addoption("--only", action="append", default=[], help="a part, or any text of a test's id")


def pytest_collect_file(file_path, parent):
    return SwiftTests.from_parent(parent, path=file_path) if file_path == SWIFT_TABLE else None


def id_of(item):
    return (
        item.name if isinstance(item, SwiftTest) else f"{item.path.relative_to(ROOT)}::{item.nodeid.partition('::')[2]}"
    )


def shared_setup(item):
    """Names what the test shares with others, so that one worker runs them all; None if it shares nothing."""
    if isinstance(item, SwiftTest):
        return item.suite.name.rstrip("./") + (item.suite.seed or "")
    scopes = {definitions[-1].scope for definitions in item._fixtureinfo.name2fixturedefs.values()}
    return item.path.stem if scopes & {"module", "class"} else None


def start_order(item):
    """Long groups start first, and single tests last, so that all workers end at about the same time."""
    is_long = is_listed(id_of(item), "first") or part_of(id_of(item)) == "guarantees"
    return not is_long, item.get_closest_marker("xdist_group") is None


@pytest.hookimpl(tryfirst=True)  # Before xdist reads the groups, and appends them to the ids.
def pytest_collection_modifyitems(config, items):
    items[:] = [item for item in items if is_selected(id_of(item), config.option.tier, config.option.only)]
    for item in items:
        item.user_properties.append(("id", id_of(item)))
        if item.get_closest_marker("xdist_group") is None and (group := shared_setup(item)):
            item.add_marker(pytest.mark.xdist_group(group))
    items.sort(key=start_order)


@pytest.hookimpl(wrapper=True, tryfirst=True)  # Before the test's timeout starts.
def pytest_runtest_protocol(item, nextitem):
    worker = getattr(item.config, "workerinput", {}).get("workerid")
    # A wait within a group would leave its nodes running.
    if worker and not item.stash.get(CONTINUES_GROUP, False):
        pacing.wait_for_turn(int(worker.removeprefix("gw")), Path(item.config.option.basetemp).parent)
    if nextitem and (group := item.get_closest_marker("xdist_group")):
        nextitem.stash[CONTINUES_GROUP] = group == nextitem.get_closest_marker("xdist_group")
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if isinstance(item, SwiftTest) and call.when == "call":
        # Otherwise the first test would be charged with its whole suite.
        report.duration = item.seconds
    return report
