"""The events in which an operator installs a new version of the application on each machine, and applies its file."""

import itertools
import random

from service_probes import wait_for_state

from .application import Application
from .applying import Applying
from .history import WEB, Release


class Deployment(Applying):
    """A long task runs throughout, so it outlasts the `stop_grace` of each worker that has it."""

    title, deploys, needs_own_directories = "Deployment", True, True
    runner = Application.runner
    numbers = itertools.count()

    @classmethod
    def may_overlap(cls, earlier):
        # One would wait for the other.
        return super().may_overlap(earlier) and not earlier.deploys

    def prepare(self):
        super().prepare()
        work = self.scene.work
        self.application = application = work.application
        application.install()
        application.await_workers()
        self.task = f"{application.runner}-long-{next(self.numbers)}"
        self.gate = work.gate(self.task)
        work.gates.append(self.gate)
        work.submit_scripts(application.runner, {self.task: application.task(work.script(self.gate))}, executor="task")
        self.wait_for("the task to start", lambda: work.starts(self.task))

    def begin(self):
        self.launch()

    def launch(self, flaw=None):
        scene, application = self.scene, self.application
        version = application.add_version(flaw)
        release = Release(version, flaw, is_disturbed=self.is_disturbed, may_fail=self.may_fail)
        scene.add(scene.history.releases, release)
        if self.other:
            # The other event may keep a new copy from starting, after the old one has stopped.
            scene.allow(*itertools.product(("service_halted", "service_failing"), application.services))
            if self.other.refuses_writes:
                scene.pause(WEB)
        application.install()
        self.apply(release, application.file(version))

    def has_ended(self):
        # A machine may have joined meanwhile.
        self.application.install()
        return super().has_ended()

    def recover(self):
        self.await_outcome()
        if not self.release.is_undone:
            self.application.version = self.release.version
        if not self.other:
            self.release.close()

    def conclude(self):
        """A node that the other event has taken away catches up only now."""
        self.application.install()
        self.await_services()
        self.release.close()
        self.gate.open()
        self.expect("the task to end", lambda: self.scene.call("job.status", job_id=self.task)["completed_at"])

    def await_services(self):
        application = self.application
        for name in application.services:
            service = wait_for_state(self.scene.node, name, patience=self.scene.patience)
            assert service["directory"] == application.directory(application.version), service


class BadDeployment(Deployment):
    """In one version the workers fail before they fetch, and in the next `web` cannot start.

    The other service works, so it has to be restored too. An overlapping event meets only one of these versions.
    """

    title = "Bad deployment"
    flaws = ("workers", "web")

    def begin(self):
        self.launch(random.Random(self.other.name()).choice(self.flaws) if self.other else self.flaws[0])

    def launch(self, flaw):
        scene, runner = self.scene, self.application.runner
        scene.allow(("service_halted", flaw), ("service_failing", flaw))
        has_one_worker = sum(not scene.is_drained(node) for node in scene.cluster.nodes) == 1
        self.pause = None
        if flaw == "web":
            self.pause = scene.pause(WEB)
        elif has_one_worker or self.other and (self.other.is_outage or self.other.takes_node):
            self.pause = scene.pause(runner)
            scene.allow(("queue_unserved", runner))
        super().launch(flaw)

    def recover(self):
        self.await_undo()
        if not self.other:
            self.await_services()
            self.application.await_workers()
            self.launch(self.flaws[1])
            self.await_undo()

    def await_undo(self):
        super().recover()
        if not self.other:
            output = self.log.read_text()
            assert "restored: " in output and "not restored: " not in output, f"apply does not report it: {output}"
            if self.pause:
                self.pause.close()


DEPLOYMENTS = (Deployment, BadDeployment)
