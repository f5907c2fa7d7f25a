"""A backlog of short jobs runs in windows. Each job must fare as if it had run alone."""

import collections
import itertools
import json
import random
import secrets
import statistics
import sys
from datetime import datetime

import pytest
from harness import WITH_CLIENT, Cluster, submit
from live_nodes import BINARY, KEY, job, wait_for

TASKS = """
import os, time
from hero_supervisor import App, current_task
app = App("r")

def note(word):
    with open(os.environ["LEDGER"], "a") as ledger:
        ledger.write(f"{word} {current_task().id} {current_task().attempt}\\n")

@app.task(name="act")
def act(kind):
    note("start")
    print(current_task().id, os.environ.get("S", "none"))
    if kind in ("slow", "hang"):
        time.sleep(0.15 if kind == "slow" else 600)
    note("end")
    if kind == "crash" and current_task().attempt == 1:
        os._exit(3)
    if kind == "fail":
        raise ValueError("planned")
    return os.environ.get("S", "")[:7]
"""
SCRIPT = """echo start $HERO_JOB_ID $HERO_ATTEMPT >>$LEDGER; echo $HERO_JOB_ID ${{S:-none}}; {0}
echo end $HERO_JOB_ID $HERO_ATTEMPT >>$LEDGER; {1}"""
SCRIPTS = {"slow": ("sleep 0.15", ""), "hang": ("sleep 600", ""), "fail": ("", "exit 1")}
SCRIPTS["crash"] = ("", "[ $HERO_ATTEMPT != 1 ] || kill -9 $$")
#: What a job does, and its options.
SPECIALS = {
    "slow": ("slow", {}),
    "timeout": ("hang", {"timeout": 0.5}),
    "stopped": ("hang", {}),
    "fail": ("fail", {}),
    "crash": ("crash", {"retry_on": ["failed", "signal"], "backoff": {"seconds": 0.01}}),
    "once": ("short", {"max_attempts": 1}),
    "limited": ("slow", {"limit": {"key": "k", "concurrency": 1}}),
}
Entry = collections.namedtuple("Entry", "word job attempt")


class Trial:
    """The first node owns the runner. `place` tells who runs its jobs."""

    def __init__(self, sandbox, store, place, slots, seed):
        self.sandbox, self.place, self.slots, self.random = sandbox, place, slots, random.Random(seed)
        self.ledger, self.jobs, self.kinds = sandbox.path / "ledger", [], {}
        self.kills, self.stops, self.urgent = [], set(), {}
        self.ledger.touch()
        config = {"secrets": {"keys": [secrets.token_hex(32)]}, "jobs": {"priority_aging": 0}}
        config["log"] = {"level": "debug", "format": "json"}
        self.cluster = Cluster(sandbox, store, 0, config)
        if place == "peer":
            self.cluster.add(config={"jobs": {"slots": 0}})
        self.cluster.add()
        self.cluster.start(*self.cluster.nodes)
        self.node = self.cluster.nodes[0]
        workers = {"node": "local", "peer": "cluster"}.get(place, "remote")
        self.cluster.runner("r", self.node, workers=workers, concurrency=slots, max_attempts=5)
        for name in "abc":
            self.node.call("secret.set", runner="r", name=name, value=f"value-{name}-of-a-secret")
        (sandbox.path / "tasks.py").write_text(TASKS)
        self.start_worker()

    def start_worker(self):
        command = {
            "python": [sys.executable, "-m", "hero_supervisor", "worker", "tasks"],
            "worker": [BINARY, "worker", "--runner=r"],
        }.get(self.place)
        variables = WITH_CLIENT | {"HERO_ENDPOINTS": self.node.address, "HERO_SECRET": KEY}
        variables["HERO_DATA_DIR"] = str(self.sandbox.path / "worker")
        self.worker = command and self.sandbox.spawn("worker", [*command, f"--concurrency={self.slots}"], **variables)

    def new_job(self, kind, **options):
        name, (action, own) = f"{kind}-{len(self.jobs)}", SPECIALS.get(kind, ("short", {}))
        options |= own | {"env_vars": {"LEDGER": str(self.ledger)}}
        if self.random.random() < 0.2:
            options["secret_env"] = {"S": self.random.choice("abc")}
        if self.place == "python":
            call = json.dumps({"task": "act", "args": [action], "kwargs": {}})
            self.jobs.append(job(name, "r", call, executor="task", **options))
        else:
            self.jobs.append(job(name, "r", SCRIPT.format(*SCRIPTS.get(action, ("", ""))), **options))
        self.kinds[name] = kind
        return self.jobs[-1]

    def fill(self, longest):
        """Each special job follows a stretch of short ones. The higher priority is submitted last."""
        self.node.call("runner.pause", name="r")
        for priority in 0, 1:
            for kind in self.random.sample(list(SPECIALS), len(SPECIALS)):
                for _ in range(self.random.choice([0, longest // 4, longest // 2, longest])):
                    self.new_job("short", priority=priority)
                self.new_job(kind, priority=priority)
        submit(self.node, *self.jobs)
        self.node.call("runner.resume", name="r")

    def entries(self):
        return [Entry(*line.split()) for line in self.ledger.read_text().rpartition("\n")[0].splitlines()]

    def choices(self):
        """When the owner last took each job from its queue. PostgreSQL dates `started_at` by the later write."""
        lines = (self.sandbox.path / f"{self.node.name}.log").read_text().rpartition("\n")[0].splitlines()
        entries = (json.loads(line) for line in lines if "job dequeued" in line)
        return {entry["job"]: datetime.fromisoformat(entry["time"]) for entry in entries}

    def status(self):
        return self.node.call("get_runner_status", actor_id="r")

    def advance_to(self, count):
        """Stops the jobs that wait for it, until so many have started or none is left."""

        def has_advanced():
            status, started = self.status(), {entry.job for entry in self.entries()}
            for name in started - self.stops:
                if self.kinds[name] == "stopped":
                    self.stop(name)
            return len(started) >= count or status["queued"] + status["running"] == 0

        wait_for(lambda: f"{count} jobs to start: {self.status()}", has_advanced)

    def stop(self, name):
        self.stops.add(name)
        self.node.respond("job.stop", {"job_id": name})

    def stop_a_short_job(self):
        started = {entry.job for entry in self.entries()}
        waiting = [each["id"] for each in self.in_order() if each["id"] not in started and "short" in each["id"]]
        if waiting:
            self.stop(self.random.choice(waiting[:30]))

    def pause(self):
        self.node.call("runner.pause", name="r")
        paused = datetime.now().astimezone()
        wait_for("the running jobs to end", lambda: self.advance_to(0) or self.status()["running"] == 0)
        entries = self.entries()
        waiting, started = self.node.jobs(runner="r", status="queued"), {entry.job for entry in entries}
        if not self.kills:
            assert [each for each in waiting if each["id"] not in started and each["attempt"]] == []
        choices = self.choices()
        starts = [choices[each["id"]] for each in self.node.jobs() if each.get("started_at")]
        assert [start for start in starts if start > paused] == []
        assert self.entries() == entries
        self.node.call("runner.resume", name="r")

    def submit_urgent(self):
        urgent = self.new_job("urgent", priority=9)
        submit(self.node, urgent)
        self.urgent[urgent["id"]] = datetime.now().astimezone()

    def kill_worker(self):
        self.worker.kill()
        self.worker.wait()
        self.kills.append(len(self.entries()))
        self.start_worker()

    def in_order(self):
        return sorted((each for each in self.jobs if each["id"] not in self.urgent), key=lambda each: -each["priority"])

    def run(self, longest, *events):
        self.fill(longest)
        events = [self.pause, self.stop_a_short_job, self.stop_a_short_job, self.submit_urgent, *events]
        moments = sorted(self.random.sample(range(len(self.jobs)), len(events)))
        for moment, event in zip(moments, self.random.sample(events, len(events)), strict=True):
            self.advance_to(moment)
            event()
        self.advance_to(len(self.jobs) + 1)
        self.ended = {each["id"]: each for each in self.node.jobs(runner="r")}
        self.check_outcomes()
        self.check_logs()
        self.check_order()
        self.check_concurrency()
        self.check_windows()

    def check_outcomes(self):
        entries, starts = self.entries(), collections.defaultdict(list)
        for place, entry in enumerate(entries):
            if entry.word == "start":
                starts[entry.job].append(place)
        for name, kind in self.kinds.items():
            ended, error = self.ended[name], self.ended[name]["result"].get("error", "")
            # Only a killed worker's last jobs start again without a failure.
            lost = [at for at in starts[name] if any(0 < kill - at <= 2 * 256 * self.slots for kill in self.kills)]
            if name in self.stops and ended["status"] == "failed":
                assert error == "stopped" and len(starts[name]) <= 1 + len(lost), ended
            elif kind == "once":
                assert len(starts[name]) <= 1 and (ended["status"] == "completed" or self.kills), ended
            else:
                expected = 2 if kind == "crash" else 1
                assert ended["status"] == {"timeout": "timeout", "fail": "failed"}.get(kind, "completed"), ended
                assert (1 if self.kills else expected) <= len(starts[name]) <= expected + len(lost), ended
                assert ended["attempt"] == expected or self.kills, ended

    def check_logs(self):
        completed = [each for each in self.jobs if self.ended[each["id"]]["status"] == "completed"]
        for start in range(0, len(completed), 100):
            part = completed[start : start + 100]
            logs = self.node.batch([("job.logs", {"job_id": each["id"]}) for each in part])
            for each, log in zip(part, logs, strict=True):
                secret = each.get("secret_env", {}).get("S")
                assert log["result"]["data"] == f"{each['id']} {'***' if secret else 'none'}\n"
                if self.place == "python":
                    assert json.loads(self.ended[each["id"]]["result"]["success"]) == (
                        f"value-{secret}" if secret else ""
                    )

    def check_order(self):
        firsts = list(dict.fromkeys(entry.job for entry in self.entries()))
        if self.slots == 1:
            planned = [each["id"] for each in self.in_order() if each["id"] in firsts]
            assert [name for name in firsts if name not in self.urgent] == planned
        choices = self.choices()
        for name, submitted in self.urgent.items() if not self.kills else ():
            for other in self.ended.values():
                if other["attempt"] == 1 and other.get("started_at") and other["id"] != name:
                    assert not submitted < choices[other["id"]] < choices[name], other

    def check_concurrency(self):
        """A job that was killed has no end, so it does not count."""
        entries = self.entries()
        ends, running = {entry[1:] for entry in entries if entry.word == "end"}, set()
        for entry in entries:
            if entry[1:] in ends:
                running = running | {entry.job} if entry.word == "start" else running - {entry.job}
                assert len(running) <= self.slots and sum("limited" in name for name in running) <= 1, running

    def check_windows(self):
        """More jobs with one start than there are slots."""
        times = sorted(each["started_at"] for each in self.ended.values() if each.get("started_at"))
        if max(len(list(same)) for _, same in itertools.groupby(times)) > self.slots:
            return
        short = [each for each in self.ended.values() if "short" in each["id"] and each["status"] == "completed"]
        spans = ([datetime.fromisoformat(each[name]) for name in ("started_at", "completed_at")] for each in short)
        seconds = statistics.mean((end - start).total_seconds() for start, end in spans)
        # Two jobs must fit in 20 ms, and a window of two does not show in two slots.
        assert self.place != "python" and seconds > 0.02 / (self.slots + 1), "no window has formed"
        pytest.skip(f"a shell job takes {1000 * seconds:.0f} ms here, which is too long for a window")


@pytest.mark.parametrize(("slots", "seed"), [(1, 1), (2, 2)])
def test_tasks(sandbox, store, slots, seed):
    Trial(sandbox, store, "python", slots, seed).run(120)


@pytest.mark.timing
@pytest.mark.parametrize(("slots", "seed"), [(1, 3), (2, 4)])
def test_tasks_of_a_killed_worker(sandbox, store, slots, seed):
    trial = Trial(sandbox, store, "python", slots, seed)
    trial.node.call("runner.update", name="r", lease_seconds=2)
    trial.run(200, trial.kill_worker, trial.kill_worker)


# On a busy machine, no shell is fast enough for a window.
@pytest.mark.timing
@pytest.mark.parametrize(("slots", "seed"), [(1, 5), (2, 6)])
@pytest.mark.parametrize("place", ["node", "peer", "worker"])
def test_shell_jobs(sandbox, store, place, slots, seed):
    Trial(sandbox, store, place, slots, seed).run(60)
    directories = [path for path in sandbox.path.rglob("work") if path.is_dir()]
    assert directories
    wait_for("the workspaces to go", lambda: not any(any(path.iterdir()) for path in directories))


class Worker:
    """Reports through a node that does not own the runner."""

    def __init__(self, sandbox, store, **settings):
        self.cluster = Cluster(sandbox, store, 2)
        self.owner, self.node = self.cluster.nodes
        self.cluster.runner("r", self.owner, workers="remote", **settings)
        self.numbers = itertools.count()

    def exchange(self, *reports):
        return self.node.call("work.exchange", reports=reports, next={"runner": "r", "worker": "w", "window": 4})

    def take_window(self):
        jobs = []

        def advance():
            submit(self.owner, *(job(f"j{next(self.numbers)}", "r", max_attempts=2) for _ in range(5)))
            jobs[:] = self.exchange(*({"lease": each["lease"], "success": "", "seconds": 0} for each in jobs))["jobs"]
            return len(jobs) == 4

        wait_for("a window", advance)
        assert [each.get("follows") for each in jobs] == [None, True, True, True]
        return jobs


def test_a_refused_report_affects_no_other(sandbox, store):
    worker = Worker(sandbox, store)
    leases, ids = zip(*((each["lease"], each["job"]["id"]) for each in worker.take_window()), strict=True)
    assert worker.node.call("get_runner_status", actor_id="r")["running"] == 1
    worker.node.call("work.finish", lease=leases[0], error="failed")
    reports = [{"success": "late"}, {"success": 7}, {"success": "done"}, {"released": True}]
    result = worker.exchange(*({"lease": lease} | report for lease, report in zip(leases, reports, strict=True)))
    assert {each["lease"]: each["error"]["code"] for each in result["refused"]} == {
        leases[0]: -32003,
        leases[1]: -32602,
    }
    # The second job still has the only slot.
    assert result["jobs"] == []
    jobs = [worker.node.call("job.get", job_id=name) for name in ids]
    assert [(each["status"], each["attempt"]) for each in jobs[1:]] == [("running", 1), ("completed", 1), ("queued", 0)]


@pytest.mark.timing
def test_a_lost_window_uses_no_attempt_and_its_jobs_then_run_alone(sandbox, store):
    worker = Worker(sandbox, store)
    worker.owner.call("runner.update", name="r", lease_seconds=1)
    first = worker.take_window()[0]["job"]["id"]
    for attempt in 2, 3:
        [leased] = wait_for("the end of the leases", lambda: worker.exchange()["jobs"])
        assert (leased["job"]["id"], leased["attempt"], leased["max_attempts"]) == (first, attempt, 3)
    wait_for("the last attempt to be lost", lambda: worker.node.call("job.get", job_id=first)["status"] == "failed")
