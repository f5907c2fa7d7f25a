"""The events in which an operator installs a new version of the application on each machine, and applies its file."""

import itertools
import random
import re
import time

from service_probes import wait_for_state

from .event import Event
from .history import WEB, Release


class Deployment(Event):
    """A long task runs throughout, so it outlasts the `stop_grace` of each worker that has it."""

    title, deploys, needs_own_directories = "Deployment", True, True
    flags = ()
    numbers = itertools.count()

    @classmethod
    def may_overlap(cls, earlier):
        # One would replace the other.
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
        self.release = scene.add(scene.history.releases, Release(version, flaw, is_disturbed=bool(self.other)))
        if self.other:
            # The other event may keep a new copy from starting, after the old one has stopped.
            scene.allow(*itertools.product(("service_halted", "service_failing"), application.services))
            if self.other.refuses_writes:
                scene.pause(WEB)
        self.apply(version, *self.flags)
        self.wait_for("the definition to be stored", lambda: self.process.poll() is not None or self.is_stored(version))

    def apply(self, version, *flags):
        # A machine may have joined since the last attempt.
        self.application.install()
        name = f"apply-{version}"
        self.log = self.scene.sandbox.path / f"{name}.log"
        self.process = self.scene.command("apply", "-f", self.application.file(version), *flags, log=name)

    def is_stored(self, version):
        return (self.scene.peek("service.get", name="web") or {}).get("directory") == self.application.directory(
            version
        )

    def repeat_until_applied(self, version):
        deadline = time.monotonic() + self.scene.patience
        while status := self.process.wait(self.scene.patience):
            assert self.other and time.monotonic() < deadline, f"apply exited with {status}: {self.log.read_text()}"
            time.sleep(1)
            self.apply(version)

    def recover(self):
        self.repeat_until_applied(self.release.version)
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

    title, flags = "Bad deployment", ("--undo-on-failure",)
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
        self.repeat_until_undone()
        if not self.other:
            self.await_services()
            self.application.await_workers()
            self.launch(self.flaws[1])
            self.repeat_until_undone()

    def repeat_until_undone(self):
        """A command that could not restore everything says so. The operator then applies the former file first."""
        deadline, former = time.monotonic() + self.scene.patience, self.application.version
        while not self.is_undone():
            assert self.other and time.monotonic() < deadline, f"apply has not undone it: {self.log.read_text()}"
            self.apply(former)
            self.repeat_until_applied(former)
            self.launch(self.release.flaw)
        if not self.other:
            self.release.close()
            if self.pause:
                self.pause.close()

    def is_undone(self):
        status, output = self.process.wait(self.scene.patience), self.log.read_text()
        assert status != 0, f"a version whose {self.release.flaw} cannot work was deployed: {output}"
        return status == 1 and bool(re.search(r"\brestored: ", output)) and "not restored: " not in output


DEPLOYMENTS = (Deployment, BadDeployment)
