"""What must hold after any sequence of events. Each invariant is a pure function that yields a history's violations."""

import itertools
import math
import re
from datetime import datetime

from ledger import Entry

from . import reports
from .history import FIRST_VERSION, NO_CODE, ONCE, PINNED, SERVICE, TASKS, WORKERS, Excuse, Span, clock

FIRING_SECONDS = 10
# How long the cluster may take to repair itself after the database has lost commits.
REPAIR_SECONDS = 20
# How long after the commit of its start an attempt may write to the ledger.
LAUNCH_SECONDS = 5
# After how long a result that has not been acknowledged is written to its node's disk.
SPOOL_SECONDS = 1
UNAVAILABLE = -32005


def no_job_is_lost(history):
    for name, submitted in history.submissions.items():
        if name not in history.outcomes and not any(loss.has(submitted) for loss in history.losses + history.rollbacks):
            yield f"{name} was acknowledged at {clock(submitted)}, and is gone"


def jobs_end_as_they_ran(history):
    entries = history.entries_by_name()
    for name in sorted(history.submissions.keys() & history.outcomes.keys()):
        outcome, words = history.outcomes[name], [entry.word for entry in entries.get(name, [])]
        if outcome.status == "completed":
            ends = [entry.time for entry in entries.get(name, []) if entry.word == "end"]
            lost_end = any(span.has(end) for span in history.rollbacks for end in ends)
            if not ends:
                yield f"{name} is completed, but never ran to its end"
            elif holes(outcome.log, lost_end) > sum(ran_during(outcome, span) for span in history.rollbacks):
                yield f"{name} has the log {outcome.log!r}"
        elif outcome.status != "failed" or not (words[-1:] == ["fail"] or was_made_to_fail(history, name, words)):
            yield f"{name} has not completed: {outcome}"


def holes(log, may_lack_end=False):
    """Counts the missing stretches of a log that has the lines 1 to N, and then `end N`."""
    if may_lack_end and re.fullmatch(r"(\d+\n)*", log):
        return 1 + holes(f"{log}end {(log.split() or [0])[-1]}\n")
    if not re.fullmatch(r"(\d+\n)*end \d+\n", log):
        return math.inf
    *numbers, last = map(int, re.findall(r"\d+", log))
    steps = [later - earlier for earlier, later in itertools.pairwise([0, *numbers, last + 1])]
    return sum(step > 1 for step in steps) if min(steps) > 0 else math.inf


def ran_during(outcome, span):
    return bool(outcome.started) and outcome.started < span.end and span.start < outcome.ended


def was_made_to_fail(history, name, words):
    outcome = history.outcomes[name]
    if name in history.stops and history.stops[name] <= outcome.ended + 0.001:
        return True
    if re.fullmatch(ONCE, name) and was_interrupted(history, name):
        return True
    return not words and outcome.started and any(outcome.started < at < outcome.ended for at in history.lost_scripts)


def was_interrupted(history, name):
    """A job that may start only once fails where another would start again, even before it has written its start."""
    outcome, own = history.outcomes[name], [entry for entry in history.entries if entry.job == name]
    starts, failure = [entry for entry in own if entry.word == "start"], Entry("start", name, "", outcome.ended)
    if not starts:
        return any(excuse.covers(name) and ran_during(outcome, excuse) for excuse in history.excuses)
    return any(excuses(history, excuse, own, starts[-1], failure) for excuse in history.excuses)


def some_jobs_start_only_once(history):
    """Only a store that has forgotten the first start may repeat it."""
    for name, own in history.entries_by_name().items():
        starts = [entry for entry in own if entry.word == "start" and re.fullmatch(ONCE, name)]
        for earlier, later in itertools.pairwise(starts):
            restores = [excuse for excuse in history.excuses if excuse.forgets]
            if any(excuses(history, excuse, own, earlier, later) for excuse in restores):
                continue
            if not any(span.has(earlier.time, LAUNCH_SECONDS) for span in history.rollbacks):
                yield f"{name} started on {earlier.node}, and again on {later.node} at {clock(later.time)}"


def firing_times(names):
    runs = [name for name in names if name.startswith("pipeline@") and name.endswith("Z")]
    return {datetime.fromisoformat(run.partition("@")[2]).timestamp(): run for run in sorted(runs)}


def every_firing_runs(history):
    runs, entries = firing_times(history.outcomes), history.entries_by_name()
    # A firing is stored after it is due.
    lost = history.losses + [Span(start=span.start - history.margin, end=span.end) for span in history.rollbacks]
    for start, end in itertools.pairwise(sorted([history.probed.start, *runs, history.probed.end])):
        if any(part.end - part.start > FIRING_SECONDS for part in Span(start=start, end=end).without(lost)):
            yield f"no firing between {clock(start)} and {clock(end)}"
    for moment, run in runs.items():
        if any(loss.has(moment) for loss in history.losses):
            continue
        work, clean = (entries.get(f"{run}.{step}", []) for step in ("work", "clean"))
        if history.outcomes[run].status != "completed":
            steps = {f"{run}.work": work, f"{run}.clean": clean}
            if not any(was_made_to_fail(history, name, own) for name, own in steps.items() if name in history.outcomes):
                yield f"{run} has not completed: {history.outcomes[run]}"
        elif not work or not clean or clean[-1].time < work[0].time:
            yield f"{run} has not run its steps in order"


def attempts_exclude_each_other(history):
    """Each attempt and copy holds a lock for as long as any of its processes lives, and does not wait for it."""
    for entry in history.entries:
        splits = (excuse for excuse in history.excuses if excuse.splits and excuse.covers(entry.job))
        if entry.word != "overlap" or any(split.has(entry.time, history.margin) for split in splits):
            continue
        if not meets_orphan(history, entry):
            yield f"{entry.job} started on {entry.node} at {clock(entry.time)} while it still ran"


def meets_orphan(history, overlap):
    """Whether the database has just forgotten the start of the attempt that still runs."""
    if overlap.job.startswith(SERVICE):
        return False
    starts = [entry.time for entry in history.entries if (entry.word, entry.job) == ("start", overlap.job)]
    earlier = max((moment for moment in starts if moment < overlap.time), default=-math.inf)
    spans = [span for span in history.rollbacks if span.has(earlier, LAUNCH_SECONDS)]
    return any(0 < overlap.time - span.end <= REPAIR_SECONDS + history.margin for span in spans)


def orphans_are_killed(history):
    for name, span in history.orphans.items():
        if span.end - span.start > REPAIR_SECONDS + history.margin:
            yield f"{name} lost its row at {clock(span.start)}, and still ran at {clock(span.end)}"


def every_rerun_has_its_own_excuse(history):
    known = [*history.excuses, *interruptions(history)]
    for name, own in history.entries_by_name().items():
        starts = [entry for entry in own if entry.word == "start"]
        reruns = [(a, b) for a, b in itertools.pairwise(starts) if not a.time < history.retries.get(name, 0) < b.time]
        choices = [
            {number for number, excuse in enumerate(known) if excuses(history, excuse, own, *rerun)}
            | {("rollback", span.start) for span in history.rollbacks if is_forgotten(history, span, own, *rerun)}
            | {("undo", each.version) for each in history.releases if is_restored(history, each, *rerun)}
            for rerun in reruns
        ]
        if not can_differ(choices):
            yield f"{name} ran again: " + ", ".join(f"{each.word} on {each.node} at {clock(each.time)}" for each in own)


def excuses(history, excuse, entries, earlier, later):
    if not excuse.covers(earlier.job) or not re.fullmatch(excuse.place, earlier.node):
        return False
    if earlier.time > excuse.end or later.time < excuse.start or excuse.moves and earlier.node == later.node:
        return False
    known_until = excuse.start if excuse.forgets else later.time
    told = history.acknowledgements.get(earlier.job, [])
    if any(earlier.time < recorded and known < known_until for recorded, known in told):
        return False
    return all(end >= results_lost_from(history, excuse, earlier.job) for end in finishes(entries, earlier, later))


def finishes(entries, earlier, later):
    """When an attempt ran to its end. One that a signal reached before it had exited has not finished."""
    own = [entry for entry in entries if earlier.time < entry.time < later.time]
    if any(entry.word == "signal" for entry in own):
        return []
    return [entry.time for entry in own if entry.word in ("end", "fail")]


def spool_seconds(history):
    return SPOOL_SECONDS + history.margin / 5


def results_lost_from(history, excuse, name):
    """The time since which a job may have finished, and still start again."""
    if excuse.forgets or excuse.discards and re.fullmatch(excuse.discards, name):
        # A healthy cluster stores an outcome immediately, whether or not a client asks for it.
        trouble = next((episode.start for episode in history.episodes if episode.has(excuse.start)), excuse.start)
        return trouble - spool_seconds(history)
    # A service that exits has no result to keep.
    if name.startswith(SERVICE):
        return -math.inf
    return excuse.start - spool_seconds(history) if excuse.is_crash else math.inf


def is_forgotten(history, rollback, entries, earlier, later):
    """Whether the start or the outcome of a job's attempt was among the lost commits."""
    if earlier.job.startswith(SERVICE) or later.time < rollback.end:
        return False
    told = history.acknowledgements.get(earlier.job, [])
    if any(earlier.time < recorded and known < rollback.start for recorded, known in told):
        return False
    ends = [entry.time for entry in entries if entry.word in ("end", "fail") and entry.time > earlier.time]
    has_ended = any(rollback.start - history.margin < end < rollback.end for end in ends)
    return has_ended or rollback.has(earlier.time, LAUNCH_SECONDS)


def launches(history, release, names, each=False):
    """The first entry, or each one, of each copy and version that was launched during a release."""
    found = {}
    for entry in history.entries:
        if entry.word in ("start", "fail") and release.has(entry.time, LAUNCH_SECONDS):
            found.setdefault((entry.job, each and entry.time), entry)
    return [entry for entry in found.values() if re.fullmatch(names, entry.job)]


def interruptions(history):
    """A task may start again each time that a release replaces the worker which runs it."""
    for release in history.releases:
        # A node that restarts during a release returns to the former version, and so replaces its worker twice.
        for entry in launches(history, release, WORKERS, each=release.is_disturbed):
            yield Excuse(TASKS, place=entry.node, start=release.start, end=entry.time)


def is_restored(history, release, earlier, later):
    """Whether a copy starts again because a bad version has replaced it. A fault may keep that one from launching."""
    if not release.is_undone or not earlier.job.startswith(SERVICE) or not release.has(later.time, LAUNCH_SECONDS):
        return False
    copy, _, version = earlier.job.rpartition(":")
    if version != version_at(history.releases, release.start):
        return False
    replacements = launches(history, release, f"{copy}:{release.version}")
    if release.is_disturbed or any(earlier.time < entry.time < later.time for entry in replacements):
        return True
    return is_undone_while_stopping(history, release, copy, version, later.time)


def is_undone_while_stopping(history, release, copy, version, moment):
    """The service that works is undone at any point of its update, so one of its copies may get no successor."""
    service = copy.removeprefix(SERVICE).partition(":")[0]

    def copies(version):
        found = launches(history, release, f"{SERVICE}{service}:(.*:)?{version}")
        return {entry.job.rpartition(":")[0] for entry in found if version == release.version or entry.time <= moment}

    return service != release.flaw and copies(version) - copies(release.version) == {copy}


def can_differ(choices, used=frozenset()):
    """Whether each set can contribute another member."""
    return not choices or any(can_differ(choices[1:], used | {choice}) for choice in choices[0] - used)


def the_pinned_service_stays(history):
    for entry in history.entries:
        if entry.job == PINNED and entry.node != "n1":
            yield f"the pinned service ran on {entry.node} at {clock(entry.time)}"


def a_minority_changes_nothing(history):
    for call in history.minority_calls:
        if call.code != UNAVAILABLE or call.has_effect:
            response = f"error {call.code}" if call.code else "success"
            effect = "has taken effect" if call.has_effect else "had no effect"
            yield f"{call.method} on the cut-off {call.node} returned {response} at {clock(call.time)}, and {effect}"


def a_blip_moves_no_runner(history):
    for moment, before, after in history.ownerships:
        if moved := {name: (owner, after[name]) for name, owner in before.items() if after.get(name, owner) != owner}:
            yield f"runners had moved by {clock(moment)}: {moved}"


def urgent_jobs_go_first(history):
    for urgent, backlog in history.backlogs.items():
        starts = [entry for entry in history.entries if entry.word == "start" and entry.job in {urgent, *backlog}]
        if starts and (first := min(starts, key=lambda entry: entry.time)).job != urgent:
            yield f"{first.job} started on {first.node} at {clock(first.time)}, before {urgent}"


def version_at(releases, moment):
    deployed = [release.version for release in releases if not release.is_undone and release.end <= moment]
    return [FIRST_VERSION, *deployed][-1]


def wrong_versions(sightings, releases, may_reach):
    """`may_reach` tells whether a bad release may reach the program of a name before it is undone."""
    wrong = {}
    for seen in sightings:
        running = [each for each in releases if each.start <= seen.end and seen.start <= each.end]
        arriving = [each.version for each in running if not each.is_undone or may_reach(each, seen.name)]
        if seen.version not in (version_at(releases, seen.start), *arriving):
            wrong.setdefault((seen.name, seen.version), f"{seen.name} had {seen.version} at {clock(seen.start)}")
    return wrong.values()


def only_the_deployed_version_runs(history):
    """A bad version never reaches the schedule."""
    yield from wrong_versions(history.sightings, history.releases, lambda _, name: name != "schedule")


def nothing_runs_without_its_code(history):
    for seen in history.code_sightings:
        if seen.version == NO_CODE:
            yield f"a {seen.name} started without prepared and migrated code at {clock(seen.end)}"


def only_the_deployed_code_runs(history):
    """Code that is undone never reaches a job, and reaches the service only if no earlier step fails."""

    def may_reach(release, name):
        return name == "service" and release.flaw in (None, "service")

    sightings = [seen for seen in history.code_sightings if seen.version != NO_CODE]
    yield from wrong_versions(sightings, history.code_releases, may_reach)


def deployments_end_by_themselves(history):
    """No command follows an accepted `apply`, so a halted or endless deployment would stay that way."""
    for release in history.releases + history.code_releases:
        allowed = ["failed"] if release.flaw else ["succeeded", *(["failed"] if release.may_fail else [])]
        if release.outcome not in allowed:
            yield f"{release.version} has {release.outcome or 'not ended'}, but should have {' or '.join(allowed)}"


def deployments_leave_a_working_version(history):
    for releases, sightings, names in (
        (history.releases, history.sightings, ("web", "workers")),
        (history.code_releases, history.code_sightings, ("service", "job")),
    ):
        for release, name in itertools.product(releases, names):
            wanted = (name, version_at(releases, release.end))
            if not any((seen.name, seen.version) == wanted and seen.end >= release.ended_at for seen in sightings):
                yield f"no {name} had {wanted[1]} after the deployment of {release.version}"


def migrations_exclude_each_other(history):
    for each in history.migrations:
        if each.is_overlap:
            yield f"that of {each.version} started on {each.node} at {clock(each.time)} while another still ran"


def migrations_run_once(history):
    """Only a database that has forgotten the start or the outcome may repeat one."""
    for earlier, later in itertools.combinations(history.migrations, 2):
        is_forgotten = any(earlier.time < span.end < later.time for span in history.rollbacks)
        if earlier.version == later.version and not is_forgotten:
            yield f"that of {later.version} ran on {earlier.node}, and again on {later.node} at {clock(later.time)}"


def a_bad_version_halts_at_its_first_copy(history):
    for release in history.releases:
        nodes = [entry.node for entry in launches(history, release, f"{SERVICE}{release.flaw}:(.*:)?{release.version}")]
        if len(nodes) > 1 and not release.is_disturbed:
            yield f"{release.version} has replaced {release.flaw} on {', '.join(nodes)}"


def deployments_spend_no_attempts(history):
    for release in history.releases:
        # Its long task starts before the command, and earlier events may still cost older tasks an attempt.
        start = next((episode.start for episode in history.episodes if episode.has(release.start)), release.start)
        for attempt in () if release.is_disturbed else history.spent_attempts:
            if start <= attempt.started <= release.end:
                yield f"{attempt.job} has spent its attempt of {clock(attempt.started)}: {attempt.cause}"


def gaps_are_bounded(history):
    for probe in history.progress:
        pauses = [pause for pause in history.pauses if pause.covers(probe)]
        for gap in history.gaps(probe):
            excess = max((part.end - part.start for part in gap.without(pauses)), default=0)
            if excess > history.margin:
                what = f"{probe} was down" if probe.startswith(SERVICE) else f"no job of {probe} succeeded"
                yield f"{what} from {clock(gap.start)} to {clock(gap.end)}, which is {excess:.0f} s too long"


INVARIANTS = (
    no_job_is_lost,
    jobs_end_as_they_ran,
    every_firing_runs,
    attempts_exclude_each_other,
    orphans_are_killed,
    every_rerun_has_its_own_excuse,
    some_jobs_start_only_once,
    the_pinned_service_stays,
    a_minority_changes_nothing,
    a_blip_moves_no_runner,
    urgent_jobs_go_first,
    only_the_deployed_version_runs,
    nothing_runs_without_its_code,
    only_the_deployed_code_runs,
    deployments_end_by_themselves,
    deployments_leave_a_working_version,
    migrations_exclude_each_other,
    migrations_run_once,
    a_bad_version_halts_at_its_first_copy,
    deployments_spend_no_attempts,
    gaps_are_bounded,
    reports.problems_are_true,
    reports.faults_are_reported,
    reports.lost_periods_are_named,
    reports.standstills_are_reported,
    reports.recovery_is_reported,
)


def violations(history, invariants=INVARIANTS):
    return [f"{invariant.__name__}: {text}" for invariant in invariants for text in invariant(history)]
