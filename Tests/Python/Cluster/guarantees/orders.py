"""An operator's orders. Once one has visibly taken effect, no later event may undo it."""

import itertools
import random
import time

from harness import members, wait_for_postgres

from .event import Event
from .history import ALL, SERVICES, TASKS, UNPINNED


class Move(Event):
    title = "Move"

    def prepare(self):
        super().prepare()
        self.backlog = self.scene.work.queue_backlog(self.target)

    def conclude(self):
        if self.backlog:
            self.backlog.end()

    def begin(self):
        self.move(besides=[self.target])

    def recover(self):
        self.move(besides=[self.target, self.heir])

    def move(self, besides):
        scene = self.scene
        # A service may be back with the next move before it has started anywhere else.
        scene.excuse(UNPINNED)
        scene.former_owners |= set(scene.owners().values())
        for runner in scene.work.runners:

            def has_moved(runner=runner):
                heirs = [node for node in scene.available if not scene.is_drained(node)]
                self.heir = next((node for node in heirs if node not in besides), None) or next(iter(heirs), None)
                scene.heirs[runner] = self.heir and self.heir.name
                if self.heir and not self.other:
                    return scene.call("runner.move", name=runner, node=self.heir.name) or True
                if self.heir:
                    scene.peek("runner.move", name=runner, node=self.heir.name)
                    return scene.owners().get(runner) == self.heir.name or time.sleep(1)

            self.wait_for(f"{runner} to move", has_moved)


class Join(Event):
    title, adds_node, needs_own_directories = "Join", True, True
    # A node that starts later than this after another may be its replacement.
    group_seconds = 20

    @classmethod
    def may_overlap(cls, earlier):
        return super().may_overlap(earlier) and not earlier.store_afterwards

    def prepare(self):
        super().prepare()
        time.sleep(max(self.scene.last_start + self.group_seconds - time.time(), 0))
        self.token = self.scene.node.cli("cluster", "token", "create").stdout.strip()
        self.newcomer = self.scene.cluster.new_node()

    def begin(self):
        scene = self.scene
        scene.note(f"{self.newcomer.name} joins")
        self.wait_for("the token to be accepted", self.set_up)
        self.newcomer.configure(scene.cluster.config)
        # It may take the place of a member that is down.
        for problem in scene.history.required_problems:
            if problem.kind == "node_down":
                problem.close()
        self.newcomer.launch()

    def set_up(self):
        try:
            self.newcomer.join(self.token, self.scene.is_shared)
            return True
        except AssertionError:
            if not self.other:
                raise
            time.sleep(1)

    def recover(self):
        self.wait_for(f"{self.newcomer.name} to be ready", self.newcomer.is_ready)
        self.scene.cluster.nodes.append(self.newcomer)


class Emptying(Event):
    """A command that moves a node's runners, and then waits for its jobs."""

    takes_node, problems = True, ("service_unplaced",)

    def choose(self):
        scene = self.scene
        self.target = scene.take(self.target, [node for node in scene.cluster.nodes if not scene.is_drained(node)])
        # Its workers are services, and interrupt the tasks that outlast their `stop_grace`.
        scene.excuse(f"{SERVICES}|{TASKS}", place=self.target.name)

    def launch(self, *arguments):
        scene, self.arguments, self.process = self.scene, arguments, None

        def is_empty():
            if not self.process or self.process.poll() and self.other:
                self.process = time.sleep(1 if self.process else 0) or scene.command(*arguments)
            assert not self.process.poll(), f"{arguments} exited with status {self.process.returncode}"
            drained = self.target.process
            status = scene.peek("node.status", node=self.target.name)
            if status and (status["state"] == "decommissioned" or status["draining"]):
                scene.drains[self.target] = drained
                return not (status["holds"] or {}).get("runners")

        self.wait_for("the runners to move", is_empty)


class Drain(Emptying):
    title = "Drain"

    def begin(self):
        self.choose()
        try:
            self.launch("cluster", "drain", self.target.name, "--wait")
        finally:
            self.scene.release(self.target)

    def recover(self):
        self.scene.work.end_running_jobs()
        self.finish(self.process, *self.arguments, unless=lambda: not self.scene.is_drained(self.target))


class Decommission(Emptying):
    title, removes_node, absent_voters = "Decommission", True, 1

    def begin(self):
        self.choose()
        self.launch("cluster", "decommission", self.target.name)

    def recover(self):
        scene = self.scene
        scene.work.end_running_jobs()
        self.finish(self.process, *self.arguments)
        assert self.target.process.wait(scene.patience) == 0
        scene.cluster.nodes.remove(self.target)
        self.wait_for("the others to forget it", lambda: self.other or self.target.name not in members(scene.node))


class StoreMove(Event):
    title, stores, store_afterwards = "Move to PostgreSQL", ("sqlite",), "postgres"
    problems = ("service_unplaced", "node_alone", "node_down", "queue_unserved")

    @classmethod
    def may_overlap(cls, earlier):
        # A node that is set up for SQLite during the move would be left behind.
        return super().may_overlap(earlier) and not earlier.adds_node

    def prepare(self):
        super().prepare()
        self.scene.create_database()
        self.process = None
        self.arguments = ("store", "move", "--postgres", self.scene.url, "--yes")
        if "node_lease" in self.scene.settings:
            self.arguments += ("--node-lease", f"{self.scene.postgres_lease}s")

    def begin(self):
        scene = self.scene
        if self.other:
            self.launch()
            # The next event meets any step of the move.
            time.sleep(random.Random(self.other.name()).uniform(0, 3))
        else:
            assert scene.call("store.move", postgres=scene.url)["state"] == "waiting"
            assert scene.call("store.move", cancel=True)["state"] == "cancelled"

    def launch(self):
        self.scene.work.end_running_jobs()
        self.pause = self.scene.pause(ALL, is_ordered=True)
        self.scene.excuse(SERVICES)
        self.services_follow_takeover()
        self.owners = self.scene.owners()
        self.process = self.scene.command(*self.arguments)

    def recover(self):
        scene = self.scene
        if not self.process:
            self.launch()
        self.finish(self.process, *self.arguments)
        self.pause.close()
        scene.is_shared = True
        if not self.other:
            wait_for_postgres(*scene.cluster.nodes)
            # Configured runners are shared out again for a while after any start.
            kept = {name: owner for name, owner in self.owners.items() if name != "default"}.items()
            self.wait_for(lambda: f"the owners {kept}: {scene.owners()}", lambda: kept <= scene.owners().items())


class RunnerOrder(Event):
    """An order about a runner of its own on the target, which runs one job and has a second one queued."""

    numbers = itertools.count()
    ignores_signals = False

    def prepare(self):
        super().prepare()
        scene, work = self.scene, self.scene.work
        self.runner = f"{self.name()}-{next(self.numbers)}"
        owner = next(node for node in (self.target, *scene.cluster.nodes) if not scene.is_drained(node))
        scene.cluster.runner(self.runner, owner)
        self.gate = work.gate(self.runner)
        self.running = work.submit(
            f"{self.runner}-running", self.runner, self.gate, ignores_signals=self.ignores_signals
        )
        self.queued = work.submit(f"{self.runner}-queued", self.runner)
        self.wait_for("the job to start", lambda: work.starts(self.running))

    def give(self, *arguments):
        """Runs a command that may wait, and repeats it until `is_in_effect`."""
        self.process = None

        def is_given():
            if self.process and self.is_in_effect():
                # What a node shows is on disk a moment later. A stop is, once it has taken a second.
                time.sleep(3 if self.ignores_signals else 1)
                return self.is_in_effect()
            if not self.process or self.process.poll() is not None:
                assert not self.process or self.other or self.is_in_effect(), f"{arguments} had no effect"
                self.scene.work.signal_mark(self.running).unlink(missing_ok=True)
                self.process = time.sleep(1 if self.process else 0) or self.scene.command(*arguments)

        self.wait_for(f"{arguments} to take effect", is_given)
        self.starts = self.count_starts()

    def has_signalled(self):
        """A node that stops sends the job a signal too, but then the command fails."""
        return self.scene.work.signal_mark(self.running).exists() and not self.process.poll()

    def count_starts(self):
        return [len(self.scene.work.starts(job)) for job in (self.running, self.queued)]

    def recover(self):
        if self.other and self.other.refuses_writes and self.other.is_over.wait(self.scene.patience):
            if self.process.poll():
                # A refused order may show its effect without being durable, so the nodes must accept this one.
                self.wait_for("the nodes to be ready", lambda: all(node.is_ready() for node in self.scene.available))
                self.begin()
        self.gate.open()
        status = self.process.wait(self.scene.patience)
        assert status == 0 or self.other, f"the command exited with status {status}"

    def status(self):
        return self.scene.peek("get_runner_status", actor_id=self.runner) or {}


class StopRunner(RunnerOrder):
    title = "Stop a runner"

    def prepare(self):
        super().prepare()
        self.scene.work.add_service(self.runner, self.runner, is_probed=False)

    def is_in_effect(self):
        return self.status().get("state") in ("stopping", "stopped")

    def begin(self):
        self.give("runner", "stop", self.runner)

    def verify(self):
        scene = self.scene
        self.wait_for(lambda: f"the stop to last: {self.status()}", lambda: self.status().get("state") != "stopping")
        assert scene.call("get_runner_status", actor_id=self.runner)["state"] == "stopped", "the stop was forgotten"
        assert self.count_starts() == self.starts, "a stopped runner has started a job"
        self.wait_for("its service to stop", lambda: scene.call("service.get", name=self.runner)["state"] == "stopped")
        scene.call("service.delete", name=self.runner)
        scene.call("start_runner", actor_id=self.runner)


class PauseRunner(RunnerOrder):
    title = "Pause a runner"

    def is_in_effect(self):
        return self.process.poll() == 0

    def begin(self):
        self.give("runner", "pause", self.runner)

    def verify(self):
        assert self.scene.call("runner.get", name=self.runner)["paused"], "the pause was forgotten"
        assert self.count_starts() == self.starts, "a paused runner has started a job"
        self.scene.call("runner.resume", name=self.runner)


class StopJob(RunnerOrder):
    title, ignores_signals = "Stop a job", True

    def is_in_effect(self):
        status = (self.scene.peek("job.status", job_id=self.running) or {}).get("status")
        return self.has_signalled() or status in ("failed", "completed")

    def begin(self):
        self.scene.work.note_stop(self.running)
        self.give("job", "stop", self.running)

    def verify(self):
        assert self.count_starts()[0] == self.starts[0], "a stopped job has started again"


class RemoveRunner(RunnerOrder):
    title, ignores_signals = "Remove a runner", True

    def is_in_effect(self):
        names = self.scene.peek("list_runners")
        return self.has_signalled() or names is not None and self.runner not in names

    def begin(self):
        self.scene.work.note_stop(self.running, self.queued)
        self.give("runner", "remove", self.runner, "--yes")

    def verify(self):
        self.wait_for("the removal to last", lambda: self.runner not in self.scene.call("list_runners"))
        assert self.count_starts() == self.starts, "a removed runner has started a job"


ORDERS = (Move, Join, Drain, Decommission, StoreMove, StopRunner, PauseRunner, StopJob, RemoveRunner)
