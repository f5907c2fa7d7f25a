"""Checks docs/guarantees.md: each event with every feature, and some pairs. `make test-long` has all pairs."""

import itertools

import pytest
from guarantees import driver, plans
from guarantees.features import FEATURES, Windows, promises, table
from guarantees.plans import EVENTS, PAIRED, Plan
from live_nodes import STORES

# These events meet every feature only in the long run, as `STORE/features/EVENT`.
ONLY_IN_LONG_RUN = {
    "sqlite": "broken-link drain full-restart hung-disk move rolling-restart slow-starts".split()
    + "blip firewall partition peer-restart".split(),
    "postgres": "broken-link drain failover hung-disk join long-absence restart restart-in-place".split()
    + "blip firewall outage-restart".split(),
}
# These meet the workload of the pairs instead, which also checks their reports and pauses.
ALONE = [
    *(f"postgres/patient/{name}" for name in ("failover", "lossy-failover", "broken-link", "outage-restart,firewall")),
    "sqlite/patient/peer-restart",
    "sqlite/patient-lan/blip,firewall",
    "sqlite/patient-lan/partition",
]
# Add a pair that has found a fault, unless a cheaper test shows that fault. Each order occurs here.
PAIRS = [
    "postgres/patient-distant/move,restart-in-place",
    "postgres/patient/move,silent-host",
    "postgres/patient/drain+upgrade",
    "sqlite/patient/drain,store-move",
    "sqlite/patient/stop-runner+restart-in-place",
    "postgres/patient/stop-job+kill",
    "sqlite/patient/remove-runner+kill",
    "postgres/patient/pause-runner+full-restart",
    "postgres/patient/2/join,kill",
    "postgres/patient/2/join,hung-disk",
    "sqlite/patient/2/failing-jobs+move",
    "sqlite/patient/2/bad-deployment,deployment,bad-code-deployment,code-deployment",
]


@pytest.mark.parametrize("kind", STORES)
def test_the_manual_lists_every_feature_and_event(kind):
    assert sorted(promises(kind)) == sorted(FEATURES)
    listed = {row[0] for heading in ("Events", "Orders", "Reports") for row in table(heading)}
    assert listed == {event.title for event in EVENTS.values()}


def case(plan, name):
    is_timed = plan.values.get("profile", "lan") == "lan" or plan.steps[0].event == "slow-starts"
    return pytest.param(plan, id=name, marks=[pytest.mark.timing] if is_timed else [])


def single_events():
    played = [plan for plan in plans.single_events() if plan.steps[0].event not in ONLY_IN_LONG_RUN[plan.store]]
    return [case(plan, f"{plan.steps[0].event}-{plan.store}") for plan in played]


@pytest.mark.parametrize("plan", single_events())
def test_every_feature(sandbox, new_store, plan):
    driver.play(plan, sandbox, new_store)


@pytest.mark.parametrize("plan", single_events())
def test_a_backlog_of_short_jobs(sandbox, new_store, plan):
    driver.play(plan, sandbox, new_store, Windows)


@pytest.mark.parametrize("plan", [case(Plan.parse(text), text) for text in ALONE])
def test_an_event_alone(sandbox, new_store, plan):
    driver.play(plan, sandbox, new_store)


@pytest.mark.parametrize("text", PAIRS)
def test_a_pair(sandbox, new_store, text):
    driver.play(Plan.parse(text), sandbox, new_store)


@pytest.mark.parametrize("plan", plans.interruptions(), ids=str)
def test_an_interrupted_deployment(sandbox, new_store, plan):
    driver.play(plan, sandbox, new_store)


def test_every_event_is_played_here():
    played = [*(each.values[0] for each in single_events()), *map(Plan.parse, ALONE + PAIRS), *plans.interruptions()]
    assert {step.event for plan in played for step in plan.steps} == set(EVENTS)


def test_a_sqlite_plan_keeps_its_majority():
    for text in "2/kill", "kill+kill", "silent-host", "5/silent-host+kill", "2/store-move,silent-host", "2/join,blip":
        Plan.parse(f"sqlite/defaults/{text}")
    for text in "2/silent-host", "2/full-restart", "4/partition+restart", "decommission,blip":
        with pytest.raises(ValueError):
            Plan.parse(f"sqlite/defaults/{text}")


def test_every_possible_pair_has_a_plan_on_each_store_that_its_text_repeats():
    pairs = plans.pairs(seed=1)
    found = {kind: {tuple(s.event for s in plan.steps) for plan in pairs if plan.store == kind} for kind in STORES}
    on_sqlite = set(PAIRED) - {"database-outage", "failover", "lossy-failover", "brief-silence"}
    on_sqlite -= {"outage-restart", "cut-off-peer"}
    on_postgres = set(PAIRED) - {"store-move", "partition", "peer-restart"}
    assert found["postgres"] == set(itertools.product(on_postgres, repeat=2))
    after_the_move = {("store-move", name) for name in on_postgres}
    assert found["sqlite"] == set(itertools.product(on_sqlite - {"store-move"}, on_sqlite)) | after_the_move
    assert {plan.size for plan in pairs} == {2, 3, 4, 5, 6}
    for plan in [*plans.single_events(), *plans.interruptions(), *pairs, *plans.sequences(seed=1, count=20)]:
        assert Plan.parse(str(plan)) == plan


def test_a_failure_shrinks_to_the_events_that_cause_it():
    def play(plan):
        return "failure" if {"move", "kill"} <= {step.event for step in plan.steps} else None

    plan = Plan.parse("sqlite/defaults/drain+restart,move+kill@owner,restore")
    assert plans.shrink(plan, "failure", play) == (Plan.parse("sqlite/defaults/move,kill@owner"), "failure")
