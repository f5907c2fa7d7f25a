"""What all deployments have in common: one `apply` is accepted, and the cluster does the rest."""

import time

from .event import Event
from .invariants import deployments_end_by_themselves, violations


class Applying(Event):
    # A runner whose history lists the deployment.
    runner = None

    def prepare(self):
        super().prepare()
        self.known_plans = {plan["id"] for plan in self.list_plans(self.scene.call)}

    def list_plans(self, call):
        return call("deployment.list", runner=self.runner) or []

    @property
    def is_disturbed(self):
        return bool(self.other)

    @property
    def may_fail(self):
        """Whether the other event can end a migration or keep a new copy from starting, which undoes a good version."""
        other = self.other
        return bool(other) and (
            other.is_outage or other.refuses_writes or other.adds_node or "service_failing" in other.problems
        )

    def apply(self, release, file):
        self.release, self.file, self.plan_id = release, file, None
        self.run_command()
        self.wait_for("the plan", lambda: self.process.poll() is not None or self.find_plan(self.scene.peek))

    def run_command(self):
        name = f"apply-{self.runner}-{self.release.version}"
        self.log = self.scene.sandbox.path / f"{name}.log"
        self.process = self.scene.command("apply", "-f", self.file, log=name)

    def find_plan(self, call):
        if not self.plan_id:
            new = [plan["id"] for plan in self.list_plans(call) if plan["id"] not in self.known_plans]
            self.known_plans.update(new)
            self.plan_id = next(iter(new), None)
        return self.plan_id

    def is_accepted(self):
        """Repeats the command only if another event has kept it from storing its plan."""
        status = self.process.poll()
        if status and not self.plan_id:
            # The node that lists the plans may be the last to know.
            time.sleep(1)
        if not self.find_plan(self.scene.call) and status:
            assert self.other, f"apply exited with {status}: {self.log.read_text()}"
            self.run_command()
        return self.plan_id

    def plan(self):
        return self.scene.peek("deployment.get", id=self.plan_id) or {}

    def has_ended(self):
        if self.other and self.other.needs_standby and not self.other.is_over.is_set():
            # The database may yet forget the end.
            return False
        self.release.outcome = self.plan().get("outcome")
        return self.release.outcome

    def await_outcome(self):
        scene, release = self.scene, self.release
        self.wait_for(lambda: f"the plan: {self.log.read_text()}", self.is_accepted)
        scene.linger(self.has_ended, time.time() + scene.patience)
        release.ended_at = time.time()
        scene.note(f"the deployment of {release.version} has {release.outcome or 'not ended'}")
        # Later steps would only time out.
        found = violations(scene.history, [deployments_end_by_themselves])
        assert not found, f"{found}\n{self.plan()}\n{self.log.read_text()}"
        status, output = self.process.wait(scene.patience), self.log.read_text()
        assert status or not release.is_undone, f"apply exited with 0, although it was undone: {output}"
        assert self.is_disturbed or status == int(release.is_undone), f"apply exited with {status}: {output}"
