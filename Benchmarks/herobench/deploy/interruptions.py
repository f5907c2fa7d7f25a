"""Whether interrupted deployments end on one working version, without a second command."""

import argparse
import contextlib
import itertools
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from live_nodes import ENVIRONMENT, ROOT, wait_for

from .django_site import RUNNER, DjangoSite

STEPS = ("preparing", "migrating", "updating")
# Whether the version is broken, and the step at which it is interrupted. Their number has no factor in common with
# that of the victims, so each meets each.
MOMENTS = [*((is_broken, step) for step in STEPS for is_broken in (False, True)), (True, "restoring")]


@contextlib.contextmanager
def killed(site: DjangoSite, victim: str, command: subprocess.Popen[bytes]) -> Iterator[None]:
    """The database returns immediately, and the owner only after the block."""
    if victim == "CLI":
        command.kill()
    elif victim == "database":
        [directory] = site.sandbox.path.glob("postgres-*")
        for arguments in ["kill", directory], ["start", directory, directory.name.removeprefix("postgres-")]:
            subprocess.run([ROOT / "scripts/postgres", *arguments], check=True, cwd="/", env=ENVIRONMENT)
    else:
        name = site.call("get_runner_status", actor_id=RUNNER)["node"]
        [owner] = [node for node in site.nodes if node.name == name]
        owner.process.kill()
        owner.process.wait()
    yield
    if victim == "owner":
        owner.start()
    site.await_members(site.nodes)


class Series:
    def __init__(self, site: DjangoSite) -> None:
        self._site, self._working = site, site.commit()
        site.apply()

    def _latest(self) -> dict[str, Any]:
        return self._site.call("deployment.list", runner=RUNNER, limit=1)[0]

    def _reach(self, step: str, former: str) -> dict[str, Any]:
        """Returns the new plan at this step, or at a later one if it was too short to be seen."""
        earlier = ["locking", "updating_stores", *itertools.takewhile(lambda each: each != step, [*STEPS, "undoing"])]

        def reached() -> dict[str, Any] | None:
            plan = self._latest()
            return plan if plan["id"] != former and plan["step"] not in earlier else None

        return wait_for(f"the step {step}", reached)

    def interrupt(self, victim: str, is_broken: bool, step: str) -> bool:
        site, former, begun = self._site, self._latest()["id"], time.monotonic()
        version, command = site.commit(is_broken), site.launch("apply", "-f", "hero.yaml")
        plan = self._reach(step, former)
        if plan["outcome"]:
            raise SystemExit(f"no figure: the deployment has ended before the step {step}: {plan}")
        with killed(site, victim, command), contextlib.suppress(AssertionError):
            wait_for("the end", lambda: self._latest()["outcome"])
        command.kill()
        ended = self._latest()
        outcome, migration = ended["outcome"], ended["runners"][0]["migration"] or {}
        if outcome == "succeeded":
            self._working = version
        # The owner runs the migration, which is not repeated.
        may_fail = is_broken or victim == "owner" and migration.get("state") in ("running", "failed")
        is_right = outcome == "failed" and may_fail or outcome == "succeeded" and not is_broken
        with contextlib.suppress(AssertionError):
            wait_for("one version", lambda: site.versions() == {self._working})
        found = site.versions()
        print(
            f"  {version}. {'broken' if is_broken else 'good'}, {victim} killed while {plan['step']}: {outcome}; "
            f"version {', '.join(sorted(map(str, found)))} runs after {time.monotonic() - begun:.0f} s",
            flush=True,
        )
        return is_right and found == {self._working}


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    series = Series(DjangoSite(binary, options.store, stack))
    victims = ["CLI", "owner", *(["database"] if options.store == "postgres" else [])]
    cases = itertools.islice(zip(itertools.cycle(victims), itertools.cycle(MOMENTS)), options.interruptions)
    # After a failure, the next deployment would be a second command.
    ended = len(list(itertools.takewhile(bool, (series.interrupt(victim, *moment) for victim, moment in cases))))
    print(f"  {ended} of {options.interruptions} ended on one working version without a second command (target all)")
    return ended == options.interruptions
