"""What a cluster promises when nobody looks after it. `Scene.play` checks alerts and progress during each fault."""

import itertools
import os
import shutil
from datetime import datetime

import ledger
import pytest
from faults import FAULTS
from live_nodes import ROOT, Sandbox, wait_for
from scene import AFTERMATH, Scene
from volumes import MIB

STORE = os.environ["HERO_UNATTENDED_STORE"]
SECONDS = float(os.environ.get("HERO_UNATTENDED_SECONDS", 900))
KEPT = ROOT / ".build/unattended" / STORE


def keep_logs(directory):
    shutil.rmtree(KEPT, ignore_errors=True)
    KEPT.mkdir(parents=True)
    for pattern in ("*.log", "*.jsonl", "postgres/log", "app/ledger"):
        for file in directory.glob(pattern):
            shutil.copy(file, KEPT)


@pytest.fixture(scope="module")
def scene():
    known = {fault.__name__: fault for fault in FAULTS[STORE]}
    names = os.environ.get("HERO_FAULTS", "").split() or known
    assert set(names) <= set(known), f"the faults for {STORE} are: {' '.join(known)}"
    with Sandbox() as sandbox:
        sandbox.callback(keep_logs, sandbox.path)
        scene = Scene(sandbox, STORE, int(os.environ.get("HERO_SEED", 1)))
        scene.play([known[name] for name in names], SECONDS)
        yield scene


def test_every_acknowledged_job_has_its_result(scene):
    assert scene.workload.results == scene.workload.acknowledged


def seconds(text):
    return datetime.fromisoformat(text).timestamp()


def test_only_a_step_that_wrote_to_a_full_disk_failed_its_run(scene):
    failures = scene.receiver.events("job.failed", "job.timeout")
    runs = {
        event["job"].removesuffix(".fetch") for event in failures
        if event["job"].endswith(".fetch") and scene.episode_at(seconds(event["at"])).full
    }
    assert [event for event in failures if event["job"].split(".")[0] not in runs] == []


def test_finished_work_did_not_run_again(scene):
    def is_explained(end, start):
        return any(scene.episode_at(entry.time).explains_repeat(end, start) for entry in (end, start))

    repeats = ledger.repeats(scene.site.app)
    scene.note(f"{len(repeats)} finished jobs started again")
    assert [(scene.episode_at(pair[0].time).name, pair) for pair in repeats if not is_explained(*pair)] == []


def test_every_alert_was_true(scene):
    opened = [(scene.episode_at(seconds(event["since"])), event) for event in scene.receiver.events("problem.opened")]
    assert [(episode.name, event) for episode, event in opened if not episode.explains_problem(event)] == []
def test_every_firing_ran_the_whole_pipeline_or_was_reported_as_failed(scene):
    def gaps():
        times = map(datetime.fromisoformat, scene.workload.runs(also=["job.failed"]))
        return [f"{a} and {b}" for a, b in itertools.pairwise(times) if (b - a).total_seconds() != 10]

    now = datetime.now().astimezone()
    wait_for("the schedule to catch up", lambda: datetime.fromisoformat(scene.workload.runs()[-1]) > now)
    wait_for(lambda: f"the runs between {gaps()}", lambda: not gaps())
    steps = {f"report@{time}.{step}" for time in scene.workload.runs() for step in ("fetch", "count", "last", "merge")}
    wait_for(lambda: f"the steps {steps - scene.receiver.completed()}", lambda: steps <= scene.receiver.completed())


def test_every_problem_opened_and_then_resolved(scene):
    scene.expect_recovery()
    histories = {}
    for event in scene.receiver.events("problem.opened", "problem.resolved"):
        histories.setdefault((event["kind"], event["subject"], event["problem"]), []).append(event["event"])
    rest = {key: events for key, events in histories.items() if events != ["problem.opened", "problem.resolved"]}
    listed = {(each["kind"], each["subject"]) for each in scene.survivor.ask("cluster.problems")["problems"]}
    for (kind, subject, problem), events in rest.items():
        assert kind == AFTERMATH[STORE] and events == ["problem.opened"], (kind, subject, problem, events)
    wait_for("the last resolutions", lambda: set(scene.receiver.open_problems()) <= listed)


def test_an_unplugged_node_blamed_no_peer(scene):
    assert scene.false_alarms == []


@pytest.mark.skipif(STORE == "sqlite", reason="it runs on both sides of a partition")
def test_a_single_service_never_ran_twice(scene):
    overlaps = scene.site.app / "overlaps"
    assert not overlaps.exists(), overlaps.read_text()


@pytest.mark.skipif(SECONDS < 600, reason="caches and retention need minutes to fill")
def test_resource_use_levels_off(scene):
    third = len(scene.samples) // 3
    earlier, last = scene.samples[:-third], scene.samples[-third:]
    written = last[-1]["written"] - earlier[-1]["written"]
    # Use depends on which runners a node owns, so the end is compared with the earlier peak.
    allowed = {"memory": 4 * MIB, "descriptors": 8, "processes": 8, "disk": written // 4}
    growth = {key: min(each[key] for each in last[-2:]) - max(each[key] for each in earlier) for key in allowed}
    scene.note(f"growth in the last third: {growth}; allowed: {allowed}")
    assert {key: value for key, value in growth.items() if value > allowed[key]} == {}


def test_nodes_stop_cleanly_and_leave_no_workspace(scene):
    for machine in scene.site.machines:
        machine.stop()
        assert list(machine.data.glob("work/*")) == []
