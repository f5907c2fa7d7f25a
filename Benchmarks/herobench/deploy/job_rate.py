"""The rate of short jobs that get a runner's code, against that of jobs with a `directory`."""

import argparse
import contextlib
import secrets
import statistics
from datetime import datetime
from typing import Any

from live_nodes import job, wait_for

from .django_site import RUNNER, DjangoSite

SETTINGS, TARGET = {"workers": "cluster", "concurrency": 8}, 0.95


def rate(site: DjangoSite, runner: str, count: int) -> float:
    """Releases all jobs at once."""
    batch, fields = secrets.token_hex(8), {} if runner == RUNNER else {"directory": str(site.state)}
    submitted = [job(f"{batch}-{n}", runner, "true", context_id=batch, **fields) for n in range(count)]
    site.call("runner.pause", name=runner)
    site.call("jobs.submit", jobs=submitted)
    site.call("runner.resume", name=runner)
    site.call("job.result", job_id=f"{batch}-{count - 1}")

    def ended() -> list[dict[str, Any]]:
        found = site.call("jobs.query", context_id=batch, limit=1000)["jobs"]
        return found if all(each.get("completed_at") for each in found) else []

    jobs = wait_for("the jobs to end", ended)
    if [each["status"] for each in jobs] != ["completed"] * count:
        raise SystemExit(f"no figure: not all of {count} jobs of runner {runner} have completed")
    first, last = min(each["started_at"] for each in jobs), max(each["completed_at"] for each in jobs)
    return count / (datetime.fromisoformat(last) - datetime.fromisoformat(first)).total_seconds()


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    rates: dict[str, list[float]] = {RUNNER: [], "plain": []}
    site = DjangoSite(binary, options.store, stack, runners=dict.fromkeys(rates, SETTINGS))
    site.commit()
    site.apply()
    for runner in rates:
        site.call("runner.move", name=runner, node=site.nodes[0].name)
        rate(site, runner, options.jobs)
    for number in range(1 if options.quick else 10):
        for runner in sorted(rates, reverse=number % 2 == 1):
            rates[runner].append(rate(site, runner, options.jobs))
    ratios = [code / plain for code, plain in zip(*rates.values(), strict=True)]
    ratio, code, plain = map(statistics.median, (ratios, *rates.values()))
    print(f"  with code / with a directory: {ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f}; target {TARGET})")
    print(f"  that is {code:.0f} and {plain:.0f} jobs/s")
    return ratio >= TARGET
