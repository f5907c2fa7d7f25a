"""The events in which `apply` alone deploys a new version of a runner's code."""

import random

from .applying import Applying
from .codebase import Codebase
from .history import Release


class CodeDeployment(Applying):
    title, deploys_code, runner = "Deployment", True, Codebase.runner
    # For how long `prepare` runs if another event should meet it.
    overlap_seconds = 3

    @classmethod
    def may_overlap(cls, earlier):
        # One would wait for the other.
        return super().may_overlap(earlier) and not earlier.deploys_code

    def prepare(self):
        super().prepare()
        self.codebase = self.scene.work.codebase
        self.codebase.await_services()

    def begin(self):
        self.launch_new()

    def launch_new(self, flaw=None):
        self.launch(self.codebase.add_version(flaw, self.overlap_seconds if self.other else 0), flaw)

    def launch(self, version, flaw):
        scene = self.scene
        if self.other:
            scene.allow(("service_halted", f"{self.runner}.*"), ("service_failing", f"{self.runner}.*"))
        elif flaw == "service":
            scene.allow(("service_halted", self.runner), ("service_failing", self.runner))
        release = scene.add(scene.history.code_releases, Release(version, flaw, may_fail=self.may_fail))
        self.apply(release, self.codebase.files[version])

    def recover(self):
        self.await_end()

    def await_end(self):
        """From then on only one version may run, unless a node keeps its processes without hearing of that."""
        self.await_outcome()
        release = self.release
        if not release.is_undone:
            self.codebase.version = release.version
        if not (self.other and self.other.isolates_node):
            release.close()
        self.codebase.submit_jobs(release.version)

    def conclude(self):
        self.codebase.await_services()
        self.codebase.await_use(self.release.ended_at)


class BadCodeDeployment(CodeDeployment):
    """Three versions fail, each at another step. An overlapping event meets only one of them."""

    title = "Bad deployment"
    flaws = ("prepare", "before_update", "service")

    def begin(self):
        self.launch_new(random.Random(self.other.name()).choice(self.flaws) if self.other else self.flaws[0])

    def recover(self):
        self.await_failure()
        for flaw in () if self.other else self.flaws[1:]:
            self.launch_new(flaw)
            self.await_failure()

    def await_failure(self):
        self.await_end()
        output = self.log.read_text()
        assert self.other or f"the flaw of {self.release.version}" in output, f"apply does not show it: {output}"


CODE_DEPLOYMENTS = (CodeDeployment, BadCodeDeployment)
