"""Undoes the orders after the last event, lets all work end, and completes the history."""

import re
import time
from datetime import datetime

import ledger
from live_nodes import wait_for

from . import reports
from .cases import UNFINISHED
from .feature import for_all
from .history import TASKS, Outcome, Span, SpentAttempt
from .invariants import FIRING_SECONDS, firing_times


def finish(scene, work, events):
    drains_last(scene)
    for_all(work.cases, lambda case: case.check())
    work.end_running_jobs()
    for event in events:
        event.verify()
    for node in filter(scene.is_drained, scene.cluster.nodes):
        scene.call("node.drain", node=node.name, undo=True)
        del scene.drains[node]
    for_all(work.cases, lambda case: case.check_after_jobs())
    work.await_progress()
    await_recovery(scene)
    stop_work(scene, work)
    scene.history.outcomes = outcomes(scene)
    scene.history.spent_attempts = list(spent_attempts(scene))
    scene.history.progress |= work.streams.successes()
    scene.history.entries = ledger.entries(work.app)
    if work.codebase:
        scene.history.code_sightings.extend(work.codebase.starts())
        scene.history.migrations = list(work.codebase.migrations())


def drains_last(scene):
    for node in filter(scene.is_drained, scene.cluster.nodes):
        assert scene.call("node.status", node=node.name)["draining"], f"the drain of {node.name} was forgotten"
        wait_for(f"{node.name} to own no runner", lambda node=node: node.name not in scene.owners().values())


def await_recovery(scene):
    history = scene.history
    scene.note("== all is well")

    def is_reported():
        history.well.end = time.time()
        return not list(reports.recovery_is_reported(history))

    history.well = Span()
    scene.linger(is_reported, history.well.start + reports.WEBHOOK_RECOVERY)


def stop_work(scene, work):
    def jobs(**filters):
        return [job["id"] for job in scene.call("jobs.query", fields=["status"], limit=1000, **filters)["jobs"]]

    def last_firing():
        return max(firing_times(jobs(runner="own")), default=0)

    probed = scene.history.probed
    probed.close()
    work.streams.stop()
    scene.linger(lambda: last_firing() > probed.end - FIRING_SECONDS, time.time())
    # A firing that began before the pause stores its run after it, so pause between two firings.
    scene.linger(lambda: last_firing() + FIRING_SECONDS > time.time() + 2, last_firing() + FIRING_SECONDS)
    scene.call("schedule.pause", name="pipeline")
    scene.linger(lambda: not any(jobs(status=status) for status in UNFINISHED * 2), time.time() + scene.patience)


def spent_attempts(scene):
    for name in [name for name in scene.history.outcomes if re.fullmatch(TASKS, name)]:
        for attempt in scene.call("job.get", job_id=name)["attempts"]:
            if attempt.get("cause") not in (None, "interrupted"):
                yield SpentAttempt(name, datetime.fromisoformat(attempt["started_at"]).timestamp(), attempt["cause"])


def outcomes(scene):
    def outcome(job):
        times = [job.get(key) and datetime.fromisoformat(job[key]).timestamp() for key in fields[1:]]
        has_log = job["status"] == "completed" and job["id"] in scene.history.submissions
        return Outcome(job["status"], *times, scene.call("job.logs", job_id=job["id"])["data"] if has_log else None)

    fields = ["status", "started_at", "completed_at"]
    return {job["id"]: outcome(job) for job in scene.node.jobs(fields=fields)}
