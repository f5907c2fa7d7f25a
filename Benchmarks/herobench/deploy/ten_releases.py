"""Whether calls fail, or runs mix releases, while each deployment changes what its programs expect of each other."""

import argparse
import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from live_nodes import PATIENCE

from .django_site import RUNNER, WORKERS, DjangoSite

# A run starts each second, so one of them spans the moment at which a release becomes the current one.
CALL_INTERVAL, RUN_INTERVAL = 0.25, 1
STEPS = {"write": {"command": "cat version; sleep 2"}, "read": {"after": ["write"], "command": "cat version"}}


class Load:
    def __init__(self, site: DjangoSite) -> None:
        self._site, self.ended = site, threading.Event()
        #: The id of each request's task, or None if the request failed.
        self.calls: list[str | None] = []
        self.runs: list[str] = []

    def keep_calling(self) -> None:
        """Like a load balancer, it passes over a copy that takes no connection."""
        nodes = itertools.cycle(self._site.nodes)
        while not self.ended.wait(CALL_INTERVAL):
            responses = (self._site.get(next(nodes), "/mail") for _ in self._site.nodes)
            self.calls.append(next((each for each in responses if each is not None), {}).get("task"))

    def keep_running(self) -> None:
        while not self.ended.wait(RUN_INTERVAL):
            self.runs.append(self._site.call("template.run", name="report")["id"])


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    templates = {"report": {"runner": RUNNER, "steps": STEPS}}
    site = DjangoSite(binary, options.store, stack, services={"workers": WORKERS}, templates=templates)
    site.commit()
    site.apply()
    load, commits = Load(site), []
    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(load.keep_calling), pool.submit(load.keep_running)]
        try:
            for _ in range(options.releases):
                site.commit()
                site.apply()
                commits.append(site.call("runner.get", name=RUNNER)["released_at"])
        finally:
            load.ended.set()
        for client in clients:
            client.result()

    def output(name: str | None) -> Any:
        return name and site.call("job.result", job_id=name, wait_seconds=PATIENCE).get("success")

    failed = sum(output(name) is None for name in load.calls)
    versions = [{output(f"{run}.{step}") for step in STEPS} for run in load.runs]
    mixed = sum(len(found) > 1 or None in found for found in versions)
    reads = [site.call("job.get", job_id=f"{run}.read") for run in load.runs]
    spanning = sum(any(read["created_at"] < at < (read["started_at"] or "") for at in commits) for read in reads)
    print(f"  failed calls: {failed} of {len(load.calls)} in {options.releases} deployments (target 0)")
    print(f"  runs that mixed releases or failed: {mixed} of {len(load.runs)} (target 0); {spanning} spanned a release")
    if not spanning:
        raise SystemExit("no figure: no run spanned a release")
    return not failed and not mixed
