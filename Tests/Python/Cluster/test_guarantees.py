"""Checks every feature and event of docs/guarantees.md. Each event gets one cluster with all features in use."""

import itertools
import traceback
from concurrent.futures import ThreadPoolExecutor

import pytest
from guarantees import jobs, queues, settings
from guarantees.events import EVENTS, OUTAGES, SETTINGS
from guarantees.scene import Feature, Scene
from live_nodes import ROOT, STORES
from volumes import Volume

FEATURES = {
    value.title: value
    for module in (settings, queues, jobs)
    for value in vars(module).values()
    if isinstance(value, type) and issubclass(value, Feature) and value.title
}
KINDS = {"SQLite": ["sqlite"], "PostgreSQL": ["postgres"], "Both": ["sqlite", "postgres"]}
IMPOSSIBLE = [("Database outage", "sqlite"), ("Move to PostgreSQL", "postgres")]
CHECKS = {
    "Holds": "check",
    "Waits": "check_waiting",
    "Lost": "check_lost",
    "Reset": "check_reset",
    "Overlaps": "check_overlapping",
}


def section(heading):
    return (ROOT / "docs/guarantees.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]


def table(heading):
    lines = [line for line in section(heading).splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]


def promises(kind):
    """Expands the manual's rule and its exceptions for a store, as {feature: {event: cell}}."""
    groups = {}
    for group in section("Features").split("\n### ")[1:]:
        name, *lines = group.splitlines()
        groups[name] = [line.removeprefix("- ") for line in lines if line.startswith("- ")]
    rule = {event: "Holds" for event, _ in table("Events")}
    cells = {title: dict(rule) for titles in groups.values() for title in titles}
    for store, names, events, result in table("Exceptions"):
        if kind not in KINDS[store] or result == "Reruns":
            continue
        titles = [title for name in names.split("; ") for title in groups.get(name, [name])]
        for title, event in itertools.product(titles, events.split("; ")):
            assert cells[title][event] == "Holds", f"two exceptions for {title} and {event}"
            cells[title][event] = result
    return cells


def reruns(kind, event):
    """The running work that starts again. That comes on top of any other exception."""
    rows = [row for row in table("Exceptions") if row[3] == "Reruns"]
    return {title for store, title, events, _ in rows if kind in KINDS[store] and event in events.split("; ")}


def each(features, step):
    """Runs a step of all features concurrently, and returns the failures."""

    def attempt(feature):
        try:
            step(feature)
        except Exception:
            return f"{feature.title}: {traceback.format_exc(-3)}"

    with ThreadPoolExecutor(len(FEATURES)) as pool:
        return list(filter(None, pool.map(attempt, features)))


@pytest.mark.parametrize("kind", STORES)
def test_the_manual_lists_every_feature_and_event(kind):
    assert {title: list(row) for title, row in promises(kind).items()} == dict.fromkeys(FEATURES, list(EVENTS))


def cases():
    for event, kind in itertools.product(EVENTS, STORES):
        if (event, kind) not in IMPOSSIBLE:
            is_timing = SETTINGS.get(EVENTS[event], {}).get("detects_quickly")
            yield pytest.param(event, kind, marks=[pytest.mark.timing] if is_timing else [])


@pytest.mark.parametrize("event, kind", list(cases()))
def test_guarantees(sandbox, new_store, kind, event):
    volume = Volume(sandbox, sandbox.path / "n1", 64) if event == "Full disk" else None
    scene = Scene(sandbox, kind, new_store, **SETTINGS.get(EVENTS[event], {}))
    scene.volume = volume
    scene.reruns = reruns(kind, event)
    promised = {FEATURES[title](scene): row[event] for title, row in promises(kind).items()}
    [firings] = [feature for feature in promised if isinstance(feature, settings.Firings)]
    [finished] = [feature for feature in promised if isinstance(feature, jobs.Finished)]

    def check(feature):
        getattr(feature, CHECKS[promised[feature]])()

    def report(failures):
        if failures:
            pytest.fail("\n".join(failures), pytrace=False)

    report(each(promised, lambda feature: feature.arrange()))
    if EVENTS[event] not in OUTAGES:
        finished.end()
        finished.wait("job")
    finish = EVENTS[event](scene)
    # The cluster works again, and a job that should wait has had the time to start wrongly.
    firings.wait_for_more()
    early = [feature for feature in promised if finish and feature.is_busy]
    report(each(early, check))
    if finish:
        finish()
    failures = each([feature for feature in promised if feature not in early], check)
    if waiting := [feature for feature, cell in promised.items() if cell == "Waits"]:
        scene.cluster.start(scene.owner)
        firings.wait_for_more()
        failures += each(waiting, lambda feature: feature.check())
    kept = [feature for feature, cell in promised.items() if cell != "Lost"]
    report(failures or each(kept, lambda feature: feature.check_starts()))
