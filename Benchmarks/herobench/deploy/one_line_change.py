"""What a one-line change and its rollback cost, once the dependencies are installed."""

import argparse
import contextlib
import statistics
import time

from .. import processor_time
from .django_site import RUNNER, DjangoSite

CPU_TARGET, START_TARGET, ROLLBACK_TARGET = 2, 5, 2


def deploy(site: DjangoSite) -> tuple[float, int, float]:
    """Returns the CPU time of the busiest node with its descendants, the index's requests and the first start."""

    def used() -> list[float]:
        return [processor_time.total(node.process.pid).seconds for node in site.nodes]

    version, requests = site.commit(), len(site.index.requests)
    before, begun = used(), time.time()
    site.apply()
    seconds = max(after - earlier for earlier, after in zip(before, used(), strict=True))
    expect_version(site, version)
    return seconds, len(site.index.requests) - requests, site.first_start(version, begun)


def roll_back(site: DjangoSite, version: str) -> float:
    begun = time.time()
    site.run("runner", "rollback", RUNNER)
    expect_version(site, version)
    return site.first_start(version, begun)


def expect_version(site: DjangoSite, version: str) -> None:
    if (found := site.versions()) != {version}:
        raise SystemExit(f"no figure: the versions {found} run instead of {version}")


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    site = DjangoSite(binary, options.store, stack)
    seconds, requests, start = deploy(site)
    print(f"  first deployment: {seconds:.1f} s of CPU time, {requests} requests, first copy after {start:.1f} s")
    if not requests:
        raise SystemExit("no figure: the first installation did not use the index")
    rounds = [(*deploy(site), roll_back(site, "1")) for _ in range(options.rounds)]
    cpu, _, starts, rollbacks = zip(*rounds, strict=True)
    later = len(site.index.requests) - requests
    print(f"  requests to the index: {later} (target 0)")
    figures = {
        "CPU time on the busiest node": (cpu, CPU_TARGET),
        "until the first new copy starts": (starts, START_TARGET),
        "until a rollback's does": (rollbacks, ROLLBACK_TARGET),
    }
    for title, (values, target) in figures.items():
        print(f"  {title}: {statistics.median(values):.2f} s ({min(values):.2f} to {max(values):.2f}; target {target})")
    return not later and all(statistics.median(values) <= target for values, target in figures.values())
