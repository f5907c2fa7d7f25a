"""The invariants about what `status` and the default webhook report."""

import math
import re
from datetime import datetime

from .history import SERVICE, clock

# The delays of docs/guarantees.md, in seconds.
FAULT_DELAY, STANDSTILL_DELAY, STATUS_RECOVERY, WEBHOOK_RECOVERY = 15, 60, 15, 45
LINK_DELAY, HUNG_DISK_DELAY = 45, 60
# What a node that has lost all its peers, and at least two, adds to them.
LONE_NODE_DELAY = 30
# The items of `status` that describe members and runners. A stalled node makes some of them true, but sends no alert.
STATES = {"node_unresponsive", "node_stopped", "node_drained", "node_not_ready", "link_down", "jobs_in_transfer"}
STATES |= {"runners_unavailable", "runners_paused", "runners_moved", "last_run_failed"}
# The problems that explain why any work stands still. Others must have its runner or service as their subject.
CAUSES = {"node_down", "no_majority", "node_unhealthy", "database_unavailable", "disk_low"}
# For how many seconds docs/reference/problems.md keeps a problem listed after its cause.
AFTERMATH = {"lease_too_short": 300, "run_out_of_order": 3600, "commits_lost": 86400}


def is_allowed(history, key, moment, delay):
    longer = delay + AFTERMATH.get(key[0], 0)
    return any(problem.matches(*key) and problem.has(moment, longer) for problem in history.allowed_problems)


def open_alerts(history, moment):
    latest = {(alert.kind, alert.subject): alert for alert in history.alerts if alert.time <= moment}
    return {key: alert for key, alert in latest.items() if alert.is_open}


def silent_channels(history, start, end, names_it):
    """Returns those of `status` and the webhook that had no such problem at any time in between."""
    listed = [key for status in history.statuses if start <= status.time <= end for key in status.items]
    opened = [(alert.kind, alert.subject) for alert in history.alerts if alert.is_open and start <= alert.time <= end]
    channels = {"status": listed, "the webhook": [*open_alerts(history, start), *opened]}
    return [channel for channel, keys in channels.items() if not any(names_it(*key) for key in keys)]


def late_channels(history, spans, delay, names_it):
    for span in spans:
        if (deadline := span.start + delay + history.margin) <= span.end:
            yield from silent_channels(history, span.start, deadline, names_it)


def problems_are_true(history):
    seen = [("status", each.time, *item) for each in history.statuses for item in each.items.items()]
    opened = [alert for alert in history.alerts if alert.is_open]
    seen += [("the webhook", alert.time, (alert.kind, alert.subject), alert.cause) for alert in opened]
    false = {}
    for channel, moment, key, cause in seen:
        is_state = channel == "status" and key[0] in STATES
        if not is_state and not is_allowed(history, key, moment, STATUS_RECOVERY + history.margin):
            false.setdefault((channel, key), f"{channel} reported {' of '.join(key)} at {clock(moment)}: {cause}")
    yield from false.values()


def faults_are_reported(history):
    for problem in history.required_problems:
        what = f"{problem.kind} of {problem.subject or 'any node'}"
        spans = problem.without(history.blackouts)
        for channel, delay in ("status", problem.delay), ("the webhook", max(problem.delay, problem.webhook_delay)):
            if channel in late_channels(history, spans, delay, problem.matches):
                yield f"{channel} missed {what} after {clock(problem.start)}"
        last = max((status.time for status in history.statuses if problem.has(status.time)), default=None)
        if problem.must_stay and last:
            ever, at_last = (silent_channels(history, at, problem.end, problem.matches) for at in (problem.start, last))
            yield from (f"{each} dropped {what} before {clock(problem.end)}" for each in at_last if each not in ever)


def lost_periods_are_named(history):
    """An operator who submits the jobs of the named periods again must not miss any."""
    causes = {text for each in history.statuses for key, text in each.items.items() if key[0] == "commits_lost"}
    named = [times for cause in causes for times in re.findall(r"between (\S+Z) and (\S+Z)", cause)]
    periods = [[datetime.fromisoformat(text).timestamp() for text in times] for times in named]
    for name, submitted in history.submissions.items() if causes else ():
        if name in history.outcomes or not any(rollback.has(submitted) for rollback in history.rollbacks):
            continue
        is_named = any(start <= submitted <= end + history.margin for start, end in periods)
        if not is_named and not any(loss.has(submitted) for loss in history.losses):
            yield f"{name} was acknowledged at {clock(submitted)} and is gone, but status names {named}"


def standstills_are_reported(history):
    for probe in history.progress:

        def names_it(kind, subject, probe=probe):
            return kind in CAUSES or subject == probe.removeprefix(SERVICE) and kind not in STATES

        exempt = [pause for pause in history.pauses if pause.is_ordered and pause.covers(probe)] + history.blackouts
        for gap in history.gaps(probe):
            for channel in late_channels(history, gap.without(exempt), STANDSTILL_DELAY, names_it):
                yield f"{channel} missed that {probe} stood still from {clock(gap.start)} to {clock(gap.end)}"


def recovery_is_reported(history):
    """Each channel is clear at some time within its delay. `problems_are_true` judges what comes afterwards."""
    start = history.well.start

    def left(keys, moment):
        return sorted(key for key in keys if not is_allowed(history, key, moment, 0))

    deadline = start + STATUS_RECOVERY + history.margin
    listed = [left(status.items, status.time) for status in history.statuses if start < status.time <= deadline]
    if all(listed):
        yield f"status still lists {listed[-1]}" if listed else "status did not respond"
    deadline = min(start + WEBHOOK_RECOVERY + history.margin, history.well.end)
    forgotten = max((loss.end for loss in history.losses), default=-math.inf)
    if keys := left([key for key, alert in open_alerts(history, deadline).items() if alert.time > forgotten], deadline):
        yield f"the webhook got no resolution of {keys}"
