"""The events that kill the command line, the runner's owner or the database at each step of a deployment."""

import contextlib
import subprocess
from pathlib import Path

from harness import sql
from live_nodes import ENVIRONMENT, ROOT

from .code_deployments import CodeDeployment
from .events import DatabaseOutage, Kill


class InterruptedDeployment(CodeDeployment):
    """It deploys one version for each step, or only for the step that a plan names in place of a node."""

    is_exclusive = is_combination = is_disturbed = True
    # The steps of `deployment.get` that wait for a program, with the flaw of the version that is interrupted there.
    steps = dict.fromkeys(("preparing", "updating_stores", "migrating", "updating"))

    def begin(self):
        assert self.wanted in ("n1", *self.steps), f"{self.name()} has the steps {', '.join(self.steps)}"
        for step in self.steps if self.wanted == "n1" else [self.wanted]:
            self.interrupt(self.reach(step))
            self.conclude()

    def reach(self, step):
        """Returns the closed gate at which the deployment waits."""
        codebase, flaw = self.codebase, self.steps[step]
        version = codebase.add_version(flaw, changes_store=step == "updating_stores")
        place = (codebase.version, "updating") if step == "restoring" else (version, step)
        gate = codebase.close_gate(*place)
        self.launch(version, flaw)
        self.wait_for(lambda: f"the plan: {self.log.read_text()}", self.is_accepted)

        def is_waiting():
            plan = self.plan()
            assert not plan.get("outcome"), f"the deployment has skipped the step {step}: {plan}"
            return plan.get("step") == step and codebase.has_reached_gate(*place)

        self.wait_for(lambda: f"the step {step}: {self.plan()}", is_waiting)
        self.scene.note(f"the deployment of {version} is {step}")
        return gate

    def interrupt(self, gate):
        """Returns once the deployment has ended, and the fault is repaired."""
        raise NotImplementedError

    def recover(self):
        pass


class CliKillInDeployment(InterruptedDeployment):
    def interrupt(self, gate):
        self.scene.note("apply gets SIGKILL")
        self.process.kill()
        self.process.wait()
        gate.open()
        self.await_end()


class OwnerKillInDeployment(InterruptedDeployment):
    """The owner stays down until another node has ended the deployment."""

    needs_peer_with, absent_voters = ("sqlite", "postgres"), 1

    def interrupt(self, gate):
        scene = self.scene
        kill = Kill(scene, self.wait_for("an owner", lambda: scene.owners().get(self.runner)))
        kill.prepare()
        migration = scene.call("deployment.get", id=self.plan_id)["runners"][0]["migration"] or {}
        loses_migration = (migration.get("state"), migration.get("node")) == ("running", kill.target.name)
        kill.begin()
        if loses_migration:
            # Its gate stays closed, so a process that survives its node overlaps any later migration.
            self.release.may_fail = True
        else:
            gate.open()
        self.await_end()
        kill.recover()
        scene.settle()


class DatabaseKill(DatabaseOutage):
    seconds = 3

    @contextlib.contextmanager
    def outage(self):
        url = self.scene.database["postgres"]["url"]
        directory, port = Path(sql(url, "SHOW data_directory")).parent, sql(url, "SHOW port")
        script, options = ROOT / "scripts/postgres", dict(check=True, cwd="/", env=ENVIRONMENT)
        subprocess.run([script, "kill", directory], **options)
        try:
            yield
        finally:
            subprocess.run([script, "start", directory, port], **options)


class DatabaseKillInDeployment(InterruptedDeployment):
    """The step's programs finish while the database is down, well within the node lease."""

    stores = ("postgres",)

    def interrupt(self, gate):
        kill = DatabaseKill(self.scene, "n1")
        kill.prepare()
        kill.begin()
        gate.open()
        kill.recover()
        self.await_end()


class BadVersions:
    title = "Bad deployment"
    steps = {
        "preparing": "service",
        "updating_stores": "before_update",
        "migrating": "before_update",
        "updating": "service",
        "restoring": "service",
    }


class CliKillInBadDeployment(BadVersions, CliKillInDeployment):
    pass


class OwnerKillInBadDeployment(BadVersions, OwnerKillInDeployment):
    pass


class DatabaseKillInBadDeployment(BadVersions, DatabaseKillInDeployment):
    pass


INTERRUPTIONS = (
    *(CliKillInDeployment, OwnerKillInDeployment, DatabaseKillInDeployment),
    *(CliKillInBadDeployment, OwnerKillInBadDeployment, DatabaseKillInBadDeployment),
)
