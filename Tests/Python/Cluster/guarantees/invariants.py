"""What must hold after any sequence of events."""

import itertools
from collections import defaultdict
from datetime import datetime

import ledger
from live_nodes import RPCError, wait_for

from .feature import for_all
from .scene import EVERYWHERE

NOT_FOUND = -32002
# The problems that stay listed for minutes after their cause has ended.
AFTERMATH = {"lease_too_short", "run_lost", "run_out_of_order"}


def check(scene, work, events):
    drains_last(scene)
    for_all(work.cases, lambda case: case.check())
    work.end_running_jobs()
    for event in events:
        event.verify()
    for node in filter(scene.is_drained, scene.cluster.nodes):
        scene.call("node.drain", node=node.name, undo=True)
    for_all(work.cases, lambda case: case.check_after_jobs())
    jobs_end_with_whole_logs(scene, work)
    every_firing_runs(scene, work)
    attempts_are_excused(scene, work)
    services_run(scene, work)
    problems_are_true(scene, work)


def drains_last(scene):
    for node in filter(scene.is_drained, scene.cluster.nodes):
        assert scene.call("node.status", node=node.name)["draining"], f"the drain of {node.name} was forgotten"
        wait_for(f"{node.name} to own no runner", lambda node=node: node.name not in scene.owners().values())


def ended(scene, name):
    """Waits for a job's end. Returns None if it was on a lost disk."""

    def get():
        try:
            return scene.call("job.get", job_id=name)
        except RPCError as error:
            assert error.code == NOT_FOUND and scene.loses_jobs, f"an acknowledged job is lost: {error}"

    def describe():
        return f"the end of {get()}: {scene.call('job.history', job_id=name)}"

    wait_for(describe, lambda: (get() or {}).get("status") not in ("created", "queued", "running"), scene.patience)
    return get()


def jobs_end_with_whole_logs(scene, work):
    for name in work.jobs:
        job = ended(scene, name)
        if not job or name in work.may_fail:
            continue
        assert job["status"] == "completed", f"{job}: {scene.call('job.history', job_id=name)}"
        log = scene.call("job.logs", job_id=name)["data"]
        count = log.count("\n") - 1
        assert log == "".join(f"{n}\n" for n in range(1, count + 1)) + f"end {count}\n", f"{name} has the log {log!r}"


def every_firing_runs(scene, work):
    def firings():
        page = scene.call("jobs.query", runner="own", fields=["status"], limit=1000)
        return sorted(job["id"] for job in page["jobs"] if job["id"].startswith("pipeline@") and job["id"][-1] == "Z")

    def steps():
        times = [datetime.fromisoformat(name.partition("@")[2]) for name in firings()]
        return {(later - earlier).total_seconds() for earlier, later in itertools.pairwise(times)}

    newest = max(firings(), default="")
    wait_for("a firing", lambda: max(firings(), default="") > newest or is_recent(newest, work))
    scene.call("schedule.pause", name="pipeline")
    # A lost disk takes firings and steps with it, and a restore follows a pause of the schedule.
    if scene.loses_jobs:
        return
    if not scene.was_restored:
        wait_for(lambda: f"the missing firings among {firings()}", lambda: steps() <= {work.firing_seconds})
    for run in firings():
        assert ended(scene, run)["status"] == "completed", scene.call("job.get", job_id=run)
        assert work.starts(f"{run}.work")[0].time < work.starts(f"{run}.clean")[-1].time, f"{run} was not cleaned up"


def is_recent(firing, work):
    time = firing and datetime.fromisoformat(firing.partition("@")[2])
    return time and (datetime.now().astimezone() - time).total_seconds() < work.firing_seconds


def attempts_are_excused(scene, work):
    entries = defaultdict(list)
    for entry in ledger.entries(work.app):
        entries[entry.job].append(entry)
    for name, own in entries.items():
        # Both sides of a SQLite cluster fire a schedule, and a node without its disk knows of no firing.
        if "@" in name and (scene.was_split or scene.loses_jobs):
            continue
        overlaps = [entry for entry in own if entry.word == "overlap"]
        # A restore does not wait for the workers of the former cluster.
        assert not overlaps or scene.was_restored, f"attempts overlapped: {own}"
        for earlier, later in itertools.pairwise(entry for entry in own if entry.word == "start"):
            is_excused = any(
                place in (earlier.node, EVERYWHERE) and earlier.time < end and start < later.time
                for place, start, end in scene.interruptions
            )
            is_retried = earlier.time < work.retries.get(name, 0) < later.time
            assert is_excused or is_retried, f"a job ran again: {own}: {scene.peek('job.history', job_id=name)}"


def has_copy(probe):
    # A copy that has overlapped another holds no lock.
    return probe.is_running() or "overlap" in probe.starts()


def services_run(scene, work):
    for name, probe in work.services.items():

        def runs_or_is_reported(name=name, probe=probe):
            if scene.call("service.get", name=name)["state"] == "running":
                return has_copy(probe)
            is_reported = name in [problem["subject"] for problem in scene.call("cluster.problems")["problems"]]
            return is_reported and name == "pinned" and scene.first not in scene.cluster.nodes

        wait_for(lambda name=name: f"{scene.call('service.get', name=name)} to run", runs_or_is_reported)
        assert "overlap" not in probe.starts() or scene.was_split, f"copies of {name} overlapped"
    assert set(work.services["pinned"].starts()) == {scene.first.name}, "the pinned service has moved"


def problems_are_true(scene, work):
    false = [each for key, each in work.seen_problems.items() if scene.true_problems.isdisjoint([key, key[0]])]
    assert not false, f"false problems: {false}"

    def remaining():
        problems = scene.call("cluster.problems")["problems"]
        unplaced = [] if scene.first in scene.cluster.nodes else ["pinned"]
        return [each for each in problems if each["kind"] not in AFTERMATH and each["subject"] not in unplaced]

    wait_for(lambda: f"the end of {remaining()}", lambda: not remaining())
