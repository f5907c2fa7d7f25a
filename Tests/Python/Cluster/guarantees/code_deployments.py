"""The events in which `apply` alone deploys a new version of a runner's code."""

import random
import time

from .event import Event
from .history import Release


class CodeDeployment(Event):
    title, deploys_code = "Deployment", True
    # For how long `prepare` runs if another event should meet it.
    overlap_seconds = 3

    @classmethod
    def may_overlap(cls, earlier):
        # One would replace the other.
        return super().may_overlap(earlier) and not earlier.deploys_code

    def prepare(self):
        super().prepare()
        self.codebase = self.scene.work.codebase
        self.runner = self.codebase.runner
        self.codebase.await_service()
        self.former = self.scene.call("runner.get", name=self.runner)["release"]

    def begin(self):
        self.launch()

    def launch(self, flaw=None):
        scene = self.scene
        version = self.codebase.add_version(flaw, self.overlap_seconds if self.other else 0)
        self.release = scene.add(scene.history.code_releases, Release(version, flaw))
        if self.other or flaw == "service":
            scene.allow(("service_halted", self.runner), ("service_failing", self.runner))
        self.apply(version)
        self.wait_for("the deployment to begin", lambda: self.process.poll() is not None or self.has_begun())

    def has_begun(self):
        return "next_release" in (self.scene.peek("runner.get", name=self.runner) or {})

    def apply(self, version):
        name = f"apply-code-{version}"
        self.log = self.scene.sandbox.path / f"{name}.log"
        self.process = self.scene.command("apply", "-f", self.codebase.files[version], log=name)

    def repeat_until_applied(self, version):
        deadline = time.monotonic() + self.scene.patience
        while status := self.process.wait(self.scene.patience):
            assert self.other and time.monotonic() < deadline, f"apply exited with {status}: {self.log.read_text()}"
            time.sleep(1)
            self.apply(version)

    def recover(self):
        self.repeat_until_applied(self.release.version)
        self.codebase.version = self.release.version
        self.end()

    def end(self):
        """From now on only one version may run, unless a node keeps its processes without hearing of that."""
        if not (self.other and self.other.isolates_node):
            self.release.close()
        self.scene.note(f"the deployment of {self.release.version} has ended")
        self.codebase.submit_jobs(self.release.version)

    def conclude(self):
        self.codebase.await_service()


class BadCodeDeployment(CodeDeployment):
    """Three versions fail, each at another step. An overlapping event meets only one of them."""

    title = "Bad deployment"
    flaws = ("prepare", "before_update", "service")

    def begin(self):
        self.launch(random.Random(self.other.name()).choice(self.flaws) if self.other else self.flaws[0])

    def recover(self):
        self.await_failure()
        for flaw in () if self.other else self.flaws[1:]:
            self.launch(flaw)
            self.await_failure()

    def await_failure(self):
        """Another event may interrupt the command or its undoing. The operator then applies the former file."""
        status, output = self.process.wait(self.scene.patience), self.log.read_text()
        assert status != 0, f"a version whose {self.release.flaw} fails was deployed: {output}"
        runner, service = (self.scene.call(f"{kind}.get", name=self.runner) for kind in ("runner", "service"))
        assert runner["release"] == self.former, f"a failed deployment has changed the release: {runner}"
        is_undone = status == 1 and "next_release" not in runner and service["release"] == self.former
        if not self.other:
            assert is_undone, f"apply has not undone it: {output}{runner}\n{service}"
            assert f"the flaw of {self.release.version}" in output, f"apply does not show what failed: {output}"
        elif not is_undone or service["state"] != "running":
            self.apply(self.codebase.version)
            self.repeat_until_applied(self.codebase.version)
        self.end()


CODE_DEPLOYMENTS = (CodeDeployment, BadCodeDeployment)
