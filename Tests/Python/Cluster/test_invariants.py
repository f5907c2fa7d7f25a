"""Gives each invariant of the combination test histories that it must reject, and similar ones to accept."""

import pytest
from guarantees.history import (
    JOBS,
    LEASED,
    NO_CODE,
    PINNED,
    UNPINNED,
    Alert,
    Excuse,
    History,
    LostRuns,
    Migration,
    MinorityCall,
    Outcome,
    Ownership,
    Pause,
    Problem,
    Release,
    Sighting,
    Span,
    SpentAttempt,
    Status,
    clock,
    handover,
)
from guarantees.invariants import INVARIANTS, violations
from ledger import Entry

END, WEB = 4000, "service:web"
RUN = "pipeline@1970-01-01T00:01:40Z"
DOWN, FAILING = ("node_down", "n1"), ("jobs_failing", "own")


def history_with(changes):
    """A calm hour, in which `job` and the firings have completed, and then the changes."""
    history = History(margin=10, probed=Span(start=0, end=END), well=Span(start=END - 100, end=END))
    history.progress = {probe: list(range(0, END, 2)) for probe in ("own", WEB)}
    history.statuses = [Status(moment, "n2", {}) for moment in range(0, END, 2)]
    history.submissions["job"], history.outcomes["job"] = 1, Outcome("completed", 2, 3, "1\nend 1\n")
    ran("job", "start n1 2, end n1 3")(history)
    for moment in range(0, END, 10):
        run = f"pipeline@1970-01-01T{clock(moment)}Z"
        history.outcomes[run] = Outcome("completed", moment, moment + 1, None)
        history.entries += [Entry("start", f"{run}.{step}", "n1", moment) for step in ("work", "clean")]
    for change in changes:
        change(history)
    return history


def add(field, *items):
    return lambda history: getattr(history, field).extend(items)


def put(field, name, value):
    return lambda history: getattr(history, field).update({name: value})


def gone(name):
    return lambda history: history.outcomes.pop(name)


def ran(name, text):
    """Replaces a job's or service's entries in the ledger."""

    def change(history):
        own = [Entry(word, name, node, float(time)) for word, node, time in map(str.split, text.split(","))]
        history.entries = [entry for entry in history.entries if entry.job != name] + own

    return change


def logged(text, ended=200):
    return put("outcomes", "job", Outcome("completed", 2, ended, text))


def overlapped(name, first, second):
    return ran(name, f"start n1 {first}, overlap n2 {second}, start n2 {second}, end n2 {second + 1}")


def killed(node, moment, **fields):
    return add("excuses", Excuse(place=node, start=moment, end=moment + 10, **fields))


def once(text, status="completed"):
    """A job that may start only once, and has ended at 105."""
    outcome = Outcome(status, 2, 105, "end 0\n")
    return [ran("once-0", text), put("submissions", "once-0", 1), put("outcomes", "once-0", outcome)]


def asked_minority(code, has_effect=False):
    return add("minority_calls", MinorityCall(100, "n1", "runner.update", code, has_effect))


def owned(**after):
    return add("ownerships", Ownership(100, {"own": "n1", "spread": "n1"}, after))


def backlog(urgent, ordinary):
    starts = [ran(name, f"start n2 {moment}") for name, moment in (("urgent", urgent), ("plain", ordinary)) if moment]
    return [*starts, put("backlogs", "urgent", ["plain"])]


def still(probe, start, end):
    return put("progress", probe, [moment for moment in range(0, END, 2) if not start < moment < end])


def paused(start, end, **fields):
    return add("pauses", Pause(start=start, end=end, **fields))


def listed(key, start, end, text=""):
    return lambda history: [each.items.update({key: text}) for each in history.statuses if start <= each.time <= end]


def alerted(key, start, end=None):
    return add("alerts", Alert(start, True, *key, ""), *([Alert(end, False, *key, "")] if end else []))


def allowed(key, start=100, end=300):
    return add("allowed_problems", Problem(*key, start=start, end=end))


def reported(key, start):
    return [allowed(key), listed(key, start, 300), alerted(key, start, 310)]


def lost_between(start, end):
    """`job` is lost at 95, and `status` names this period."""
    text = f"commits from between 1970-01-01T{clock(start)}Z and 1970-01-01T{clock(end)}Z are missing"
    return [gone("job"), put("submissions", "job", 95), ROLLBACK, allowed(COMMITS), listed(COMMITS, 110, END, text)]


def deployed(releases, sightings, flaw, working, fields):
    """The programs that are `working` have the right version a minute later."""
    fields = {"outcome": "failed" if flaw else "succeeded"} | fields
    release = Release("v2", flaw, start=100, end=120, ended_at=120, **fields)
    later = [Sighting(180, 181, name, "v1" if release.is_undone else "v2") for name in working]
    return lambda history: [add(releases, release)(history), add(sightings, *later)(history)]


def released(flaw=None, working=("web", "workers"), **fields):
    return deployed("releases", "sightings", flaw, working, fields)


def seen(name, version, moment):
    return add("sightings", Sighting(moment, moment + 0.1, name, version))


def shipped(flaw=None, working=("service", "job"), **fields):
    return deployed("code_releases", "code_sightings", flaw, working, fields)


def migrated(version, node, moment, is_overlap=False):
    return add("migrations", Migration(moment, node, version, is_overlap))


def used(name, version, moment, seconds=0.1):
    return add("code_sightings", Sighting(moment, moment + seconds, name, version))


def spent(moment):
    return add("spent_attempts", SpentAttempt("shop-0", moment, "lost"))


def worker(node, version, text):
    return ran(f"service:workers:{node}:{version}", text.replace(" at ", f" {node} "))


FAILED = put("outcomes", "job", Outcome("failed", 2, 3, None))
TWICE = ran("job", "start n1 2, start n2 101, end n2 102")
THRICE = ran("job", "start n1 2, start n1 101, start n1 202, end n1 203")
ENDED_TWICE = ran("job", "start n1 2, end n1 98, start n2 101, end n2 102")
# It finishes during an outage that began at 80, and its node stops at 100.
HELD = [ran("job", "start n1 2, end n1 90, start n2 101, end n2 102"), add("episodes", Span(start=80, end=120))]
OVERLAP = ran("job", "start n1 2, overlap n2 101, start n2 101, end n2 102")
CRASH = [allowed(DOWN), add("required_problems", Problem(*DOWN, 15, must_stay=True, start=100, end=300))]
ALONE = [allowed(DOWN), add("required_problems", Problem(*DOWN, 15, webhook_delay=45, start=100, end=300))]
LOST_DISK = add("allowed_problems", LostRuns("run_lost", start=100))
STANDSTILL = [still("own", 100, 300), paused(100, 300)]
ROLLBACK = add("rollbacks", Span(start=90, end=100))
LINK, COMMITS = ("link_down", "n3"), ("commits_lost", "database")
LICENSED, HANDOVER = "service:licensed", add("excuses", handover("service:licensed", "n1", 98, 102))
RESTORED, BAD_WEB = ran(f"{WEB}:v1", "start n1 2, start n1 110"), ran(f"{WEB}:v2", "fail n1 102, fail n1 103")
UNDONE_BY_FAULT = shipped(may_fail=True, outcome="failed")
INTERRUPTED, NEW_WORKER = ran("shop-0", "start n1 95, start n2 104"), worker("n1", "v2", "start at 105")

# By the one invariant that must reject them.
BAD = {
    "no_job_is_lost": {
        "a job is deleted": [gone("job")],
        "it was submitted after the loss of a disk": [gone("job"), add("losses", Span(start=0, end=0.5))],
        "it was submitted before the standby fell behind": [gone("job"), ROLLBACK],
        "it was submitted after the promotion": [gone("job"), put("submissions", "job", 101), ROLLBACK],
    },
    "jobs_end_as_they_ran": {
        "a job fails": [FAILED],
        "it fails before its stop": [FAILED, put("stops", "job", 50)],
        "it fails although it had its script": [FAILED, add("lost_scripts", 2.5)],
        "a job that may start only once fails without an event": once("start n1 2", "failed"),
        "another node is killed": [*once("start n1 2", "failed"), killed("n2", 100)],
        "it had finished before the stop": [*once("start n1 2, end n1 99", "failed"), killed("n1", 100)],
        "an ordinary job fails with its node": [FAILED, ran("job", "start n1 2"), killed("n1", 2.5)],
        "it stays queued": [put("outcomes", "job", Outcome("queued", None, None, None)), put("stops", "job", 2)],
        "it completes without its end": [ran("job", "start n1 2")],
        "its log has a hole": [put("outcomes", "job", Outcome("completed", 2, 3, "1\n3\nend 3\n"))],
        "it had ended before the lost commits": [logged("1\n3\nend 3\n", ended=80), ROLLBACK],
        "one failover leaves two holes": [logged("1\n3\nend 4\n"), ROLLBACK],
        "it repeats a line": [logged("1\n1\n2\nend 2\n"), ROLLBACK],
        "it cuts off the log": [logged("1\n"), ROLLBACK],
    },
    "every_firing_runs": {
        "a firing is missing": [gone(RUN)],
        "the last one is missing": [gone(f"pipeline@1970-01-01T{clock(END - 10)}Z")],
        "one is missing after the lost commits": [gone(RUN), add("rollbacks", Span(start=80, end=95))],
        "one is missing before them": [gone(RUN), add("rollbacks", Span(start=115, end=130))],
        "a run fails": [put("outcomes", RUN, Outcome("failed", 100, 101, None))],
        "its clean-up comes first": [ran(f"{RUN}.clean", "start n1 99")],
    },
    "attempts_exclude_each_other": {
        "an excused attempt finds the lock taken": [OVERLAP, killed("n1", 100)],
        "a lost disk has forgotten the first attempt": [OVERLAP, killed("n1", 100, forgets=True)],
        "it does long after a restore": [OVERLAP, killed("n1", 50, splits=True)],
        "the standby knew of the first attempt": [OVERLAP, killed("n1", 100), ROLLBACK],
        "the forgotten attempt should be dead": [overlapped("job", 95, 140), ROLLBACK],
        "a service runs twice after lost commits": [overlapped(WEB, 95, 101), killed("n1", 100), ROLLBACK],
    },
    "orphans_are_killed": {"a job runs on without its row": [put("orphans", "lost", Span(start=100, end=131))]},
    "every_rerun_has_its_own_excuse": {
        "no event": [TWICE],
        "another node is killed": [TWICE, killed("n3", 100)],
        "the kill comes later": [TWICE, killed("n1", 200)],
        "the kill came earlier": [ran("job", "start n1 200, start n2 300, end n2 301"), killed("n1", 100)],
        "two reruns for one kill": [THRICE, killed("n1", 100)],
        "the outcome was acknowledged": [
            ENDED_TWICE,
            killed("n1", 100, is_crash=True),
            put("acknowledgements", "job", [(98, 99)]),
        ],
        "it had finished just before a stop": [ENDED_TWICE, killed("n1", 100)],
        "it finished while its node was silent": [ENDED_TWICE, killed("n1", 95)],
        "its result was held at a restart": [*HELD, killed("n1", 100)],
        "it was held at a crash": [*HELD, killed("n1", 100, is_crash=True)],
        "only other results outlast their lease": [*HELD, killed("n1", 100, discards="other")],
        "it had finished before the absence": [
            ran("job", "start n1 2, end n1 95, start n2 200"),
            killed("n1", 100, discards=JOBS),
        ],
        "a signal reached only its next attempt": [
            ran("job", "start n1 2, end n1 98, start n2 101, end n2 102, signal n2 103"),
            killed("n1", 100),
        ],
        "it ran throughout the lost commits": [TWICE, ROLLBACK],
        "it had ended long before them": [ran("job", "start n1 2, end n1 3, start n2 101"), ROLLBACK],
        "its outcome was acknowledged before them": [
            ran("job", "start n1 2, end n1 88, start n2 101"),
            put("acknowledgements", "job", [(88, 89)]),
            ROLLBACK,
        ],
        "it runs again before the promotion": [ran("job", "start n1 92, end n1 93, start n2 95"), ROLLBACK],
        "it started after the promotion": [ran("job", "start n1 106, start n2 110, end n2 111"), ROLLBACK],
        "two reruns for one promotion": [ran("job", "start n1 95, start n1 101, start n1 105, end n1 106"), ROLLBACK],
        "lost commits restart a service": [ran(WEB, "start n1 95, start n1 101"), ROLLBACK],
        "it had no job lease to lose": [ran("own-0", "start n1 2, start n1 101"), killed("n1", 100, names=LEASED)],
        "a service restarts": [ran(WEB, "start n1 2, start n1 101"), killed("n1", 100, names=JOBS)],
        "it restarts instead of moving": [ran(WEB, "start n1 2, start n1 101"), killed("n1", 100, moves=True)],
        "a service restarts long after its runner's handover": [ran(LICENSED, "start n2 200, start n3 300"), HANDOVER],
        "it restarts twice for one handover": [ran(LICENSED, "start n2 2, start n3 101, start n2 102"), HANDOVER],
        "it ran on the former owner": [ran(LICENSED, "start n1 2, start n3 101"), HANDOVER],
        "it belongs to another runner": [ran(WEB, "start n2 2, start n3 101"), HANDOVER],
        "a worker restarts when runners move": [
            worker("n1", "v1", "start at 2, start at 101"),
            killed("n1", 100, names=UNPINNED),
        ],
        "a deployment restarts the old version": [released(), RESTORED, ran(f"{WEB}:v2", "start n1 102")],
        "it starts the new one twice": [released(), ran(f"{WEB}:v2", "start n1 102, start n1 110")],
        "an undo restarts a copy that was not replaced": [
            released("workers"),
            worker("n1", "v2", "fail at 102"),
            worker("n2", "v1", "start at 2, start at 110"),
        ],
        "it restarts two of the other service that were not replaced": [
            released("web"),
            worker("n1", "v1", "start at 2, start at 110"),
            worker("n2", "v1", "start at 2, start at 111"),
        ],
        "it restarts one twice": [released("web"), BAD_WEB, ran(f"{WEB}:v1", "start n1 2, start n1 110, start n1 112")],
        "it restarts one much later": [released("web"), BAD_WEB, ran(f"{WEB}:v1", "start n1 2, start n1 200")],
        "it restarts another service": [released("web", is_disturbed=True), ran(PINNED, "start n1 2, start n1 110")],
        "a deployment interrupts a job that is no task": [released(), NEW_WORKER, TWICE],
        "it interrupts a task of another worker": [released(), worker("n2", "v2", "start at 105"), INTERRUPTED],
        "the new worker loses a task": [released(), NEW_WORKER, ran("shop-0", "start n1 106, start n2 110")],
    },
    "some_jobs_start_only_once": {
        "it starts again after a crash": [
            *once("start n1 2, start n2 101, end n2 102"),
            killed("n1", 100, is_crash=True),
        ],
    },
    "the_pinned_service_stays": {"it moves": [ran(PINNED, "start n1 2, start n2 101"), killed("n1", 100)]},
    "a_minority_changes_nothing": {
        "an edit succeeds": [asked_minority(None, has_effect=True)],
        "it succeeds and is lost": [asked_minority(None)],
        "it is refused but takes effect": [asked_minority(-32005, has_effect=True)],
        "it gets an error that clients do not repeat": [asked_minority(-32603)],
    },
    "a_blip_moves_no_runner": {"one moves": [owned(own="n1", spread="n2")]},
    "urgent_jobs_go_first": {"it is overtaken": backlog(101, 100), "it never starts": backlog(None, 100)},
    "only_the_deployed_version_runs": {
        "the old version outlasts a deployment": [released(), seen("workers", "v1", 121)],
        "the schedule keeps it": [released(), seen("schedule", "v1", 121)],
        "the new one runs before it": [released(), seen("web", "v2", 99)],
        "a bad version outlasts its undo": [released("web"), seen("workers", "v2", 121)],
        "it reaches the schedule meanwhile": [released("web"), seen("schedule", "v2", 110)],
    },
    "nothing_runs_without_its_code": {
        "a job": [used("job", NO_CODE, 50)],
        "a service, during a deployment": [shipped(), used("service", NO_CODE, 110)],
    },
    "only_the_deployed_code_runs": {
        "a job gets the old code after a deployment": [shipped(), used("job", "v1", 121)],
        "a copy keeps it": [shipped(), used("service", "v1", 121)],
        "a job gets bad code": [shipped("service"), used("job", "v2", 110)],
        "a copy keeps bad code": [shipped("service"), used("service", "v2", 121)],
        "a copy starts although the migration fails": [shipped("before_update"), used("service", "v2", 110)],
        "a job gets code that a fault undoes": [UNDONE_BY_FAULT, used("job", "v2", 110)],
        "a copy keeps it after the undo": [UNDONE_BY_FAULT, used("service", "v2", 121)],
    },
    "deployments_end_by_themselves": {
        "it waits for a second command": [shipped(may_fail=True, outcome=None)],
        "its undo fails": [shipped("service", may_fail=True, outcome="halted")],
        "that of a directory does": [released("web", is_disturbed=True, outcome="halted")],
        "a good version fails although only the command was killed": [shipped(outcome="failed")],
        "a bad version succeeds": [shipped("before_update", outcome="succeeded")],
    },
    "deployments_leave_a_working_version": {
        "the service stays down after an undo": [shipped("service", working=["job"]), used("service", "v1", 99)],
        "no job starts": [shipped(working=["service"]), used("job", "v2", 110)],
        "the workers stay down": [released("workers", working=["web"])],
    },
    "migrations_exclude_each_other": {
        "one outlives its node": [migrated("v2", "n1", 105), migrated("v3", "n2", 205, is_overlap=True)],
        "one outlives its lost commit": [migrated("v2", "n1", 95), migrated("v2", "n2", 105, True), ROLLBACK],
    },
    "migrations_run_once": {
        "a new owner repeats one": [migrated("v2", "n1", 105), migrated("v2", "n2", 110), killed("n1", 106)],
    },
    "a_bad_version_halts_at_its_first_copy": {
        "two workers fail": [released("workers"), worker("n1", "v2", "fail at 102"), worker("n2", "v2", "fail at 104")],
    },
    "deployments_spend_no_attempts": {
        "a task is lost": [released(), spent(105)],
        "it had started just before": [released("web"), add("episodes", Span(start=90, end=130)), spent(95)],
    },
    "gaps_are_bounded": {
        "jobs stand still": [still("own", 100, 112)],
        "they do beyond the bound": [still("own", 100, 134), paused(100, 121)],
        "they never resume": [still("own", END - 20, END)],
        "a service is down while only jobs may be": [still(WEB, 100, 120), paused(100, 121, names=JOBS)],
    },
    "problems_are_true": {
        "a false item": [listed(DOWN, 100, 102)],
        "a false alert": [alerted(DOWN, 100, 110)],
        "the wrong node": [allowed(("node_down", "n3")), listed(DOWN, 100, 102)],
        "an alert about another link": [allowed(("link_down", "n1|n2")), alerted(LINK, 100, 110)],
        "a failover has lost nothing": [allowed(("database_unavailable", None)), listed(COMMITS, 100, 102)],
        "a run after the lost disk": [LOST_DISK, listed(("run_lost", "turns@1970-01-01T00:01:41Z"), 110, 120)],
        "long after the fault": [allowed(DOWN), listed(DOWN, 100, 400)],
    },
    "faults_are_reported": {
        "only in status": [*CRASH, listed(DOWN, 102, 300)],
        "only by the webhook": [*CRASH, alerted(DOWN, 102, 310)],
        "too late": [*CRASH, *reported(DOWN, 130)],
        "a lone node delays its status too": [*ALONE, *reported(DOWN, 140)],
        "status drops it": [*CRASH, listed(DOWN, 102, 104), alerted(DOWN, 102, 310)],
        "it is resolved too soon": [*CRASH, listed(DOWN, 102, 300), alerted(DOWN, 102, 120)],
        "as another problem": [*CRASH, *reported(FAILING, 102)],
    },
    "lost_periods_are_named": {"it begins too late": lost_between(96, 100), "it ends too soon": lost_between(70, 80)},
    "standstills_are_reported": {
        "only in status": [*STANDSTILL, allowed(FAILING), listed(FAILING, 160, 300)],
        "only by the webhook": [*STANDSTILL, allowed(FAILING), alerted(FAILING, 160, 310)],
        "too late": [*STANDSTILL, *reported(FAILING, 180)],
        "about another runner": [*STANDSTILL, *reported(("jobs_failing", "other"), 160)],
        "a service is down": [still(WEB, 100, 300), paused(100, 300)],
    },
    "recovery_is_reported": {
        "an item stays": [listed(("runners_unavailable", ""), 100, END)],
        "status does not respond": [lambda history: history.statuses.clear()],
        "an alert stays open": [allowed(DOWN), alerted(DOWN, 100)],
        "it is resolved too late": [allowed(DOWN), alerted(DOWN, 100, END - 10)],
    },
}
GOOD = {
    "both codes run during a deployment": [shipped(), used("service", "v2", 105), used("job", "v1", 118, seconds=5)],
    "bad code is tried and undone": [shipped("service"), used("service", "v2", 110), used("job", "v1", 121)],
    "a fault undoes good code": [UNDONE_BY_FAULT, used("service", "v2", 110), used("job", "v1", 121)],
    "it undoes a good directory": [released(is_disturbed=True, may_fail=True, outcome="failed"), RESTORED],
    "migrations take turns": [migrated("v2", "n1", 105), migrated("v3", "n2", 106)],
    "a forgotten migration is repeated": [migrated("v2", "n1", 95), migrated("v2", "n1", 105), ROLLBACK],
    "nothing happens": [],
    "a disk is lost": [gone("job"), gone(RUN), add("losses", Span(start=0, end=105))],
    "a submission and a firing are lost": [gone("job"), put("submissions", "job", 95), gone(RUN), ROLLBACK],
    "the end of a log is lost": [ran("job", "start n1 2, end n1 95"), logged("1\n"), ROLLBACK],
    "a part of a log is lost": [logged("1\n4\nend 4\n"), ROLLBACK],
    "the lost period is named": lost_between(90, 100),
    "a job's lease ends": [TWICE, killed("n1", 100, names=LEASED)],
    "an outcome is lost": [ENDED_TWICE, put("acknowledgements", "job", [(98, 99)]), ROLLBACK],
    "a start is lost": [overlapped("job", 95, 101), put("orphans", "lost", Span(start=100, end=120)), ROLLBACK],
    "lost commits stay listed": [allowed(COMMITS), listed(COMMITS, 110, END), alerted(COMMITS, 110)],
    "either end of a link is named": [allowed(("link_down", "n1|n3")), alerted(LINK, 100, 110)],
    "a job is stopped": [FAILED, put("stops", "job", 2.5)],
    "a job is made to fail": [FAILED, ran("job", "start n1 2, fail n1 3")],
    "a job is retried": [ENDED_TWICE, put("acknowledgements", "job", [(98, 99)]), put("retries", "job", 100)],
    "a kill interrupts a job": [TWICE, killed("n1", 100), put("acknowledgements", "job", [(102, 103)])],
    "the outcome before a retry is read late": [TWICE, killed("n1", 100), put("acknowledgements", "job", [(1, 3)])],
    "two kills do": [THRICE, killed("n1", 100), killed("n1", 200)],
    "a crash precedes the write of a result": [ENDED_TWICE, killed("n1", 100, is_crash=True)],
    "a held result outlasts its lease": [*HELD, killed("n1", 100, discards=JOBS)],
    "a signal precedes the exit": [
        ran("job", "start n1 2, end n1 100.1, signal n1 100.2, start n2 101, end n2 102"),
        killed("n1", 100),
    ],
    "a restored cluster runs a job too": [OVERLAP, killed("n1", 100, forgets=True, splits=True)],
    "a job that may start only once is interrupted": [*once("start n1 2", "failed"), killed("n1", 100)],
    "a restore repeats it": [*once("start n1 2, start n2 101, end n2 102"), killed("n1", 100, forgets=True)],
    "a minority refuses an edit": [asked_minority(-32005)],
    "runners stay through a blip": [owned(own="n1", spread="n1", new="n2")],
    "an urgent job goes first": backlog(100, 101),
    "a service moves": [ran(WEB, "start n1 2, start n2 101"), killed("n1", 100, moves=True)],
    "a service follows its runner's handover": [ran(LICENSED, "start n2 2, start n3 101"), HANDOVER],
    "a deployment interrupts a task": [released(), NEW_WORKER, INTERRUPTED],
    "both versions run during it": [released(), seen("workers", "v1", 119), seen("workers", "v2", 101)],
    "the new one runs afterwards": [released(), seen("web", "v2", 200), seen("schedule", "v2", 200)],
    "a bad version is undone": [released("web"), BAD_WEB, RESTORED, seen("web", "v2", 102), seen("web", "v1", 200)],
    "the undo meets a stopping worker": [released("web"), BAD_WEB, worker("n1", "v1", "start at 2, start at 110")],
    "a fault keeps it from launching": [released("web", is_disturbed=True), RESTORED],
    "a fault costs a task an attempt": [released(is_disturbed=True), spent(105)],
    "an earlier one does": [released(), spent(50)],
    "jobs wait for a lease": [still("own", 100, 126), paused(100, 121)],
    "a crash is reported": [*CRASH, *reported(DOWN, 102)],
    "a lone node delays its alert": [*ALONE, listed(DOWN, 102, 300), alerted(DOWN, 140, 310)],
    "a run on a lost disk stays listed": [LOST_DISK, listed(("run_lost", "turns@1970-01-01T00:01:40Z"), 110, END)],
    "no node is left to report it": [*CRASH, *STANDSTILL, add("blackouts", Span(start=100, end=290))],
    "failing jobs are reported": [*STANDSTILL, *reported(FAILING, 160)],
    "the cause of a standstill is reported": [*STANDSTILL, *reported(DOWN, 102)],
    "a standstill is ordered": [still("own", 100, 300), paused(100, 300, is_ordered=True)],
}


def test_every_invariant_has_a_bad_history():
    assert list(BAD) == [invariant.__name__ for invariant in INVARIANTS]


@pytest.mark.parametrize("invariant, case", [(invariant, case) for invariant in BAD for case in BAD[invariant]])
def test_a_bad_history_is_rejected(invariant, case):
    found = violations(history_with(BAD[invariant][case]))
    assert {violation.partition(":")[0] for violation in found} == {invariant}, found


@pytest.mark.parametrize("case", GOOD)
def test_a_good_history_is_accepted(case):
    assert violations(history_with(GOOD[case])) == []
