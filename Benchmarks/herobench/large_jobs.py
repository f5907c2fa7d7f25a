"""How long a job that needs a whole node waits on a saturated cluster. The jobs sleep."""

import argparse
import contextlib
import os
import random
import tempfile
import time
from collections.abc import Callable

from .cluster.hero import Cluster
from .cluster.hosts import Host
from .load import job
from .node import Node, until

NODES, CPUS, TARGET = 3, 4, 60
Fields = dict[str, object]


def submit(node: Node, jobs: list[Fields]) -> None:
    if refused := [outcome for outcome in node.rpc("jobs.submit", {"jobs": jobs}) if "error" in outcome]:
        raise SystemExit(f"no figure: {refused[0]}")


def has_started(node: Node, name: str) -> bool:
    return node.rpc("job.get", {"job_id": name}).get("started_at") is not None


def start_long_job(node: Node, resources: Fields, site: str) -> None:
    fields = {"resources": resources, "require": [f"node={site}"], "timeout": 3600}
    submit(node, [job("long", "shell", "exec sleep 3600") | fields])
    until(30, "the long job does not start", lambda: has_started(node, "long"))


def limit_concurrency(node: Node) -> None:
    node.rpc("runner.update", {"name": "bench", "concurrency": 10})


def queue_gpu_job(node: Node) -> None:
    start_long_job(node, {"gpus": 1}, "n3")
    fields = {"resources": {"gpus": 1}, "require": ["node=n3"], "priority": 100}
    submit(node, [job("gpu", "shell", ":") | fields])


CASES: dict[str, Callable[[Node], None]] = {
    "no obstacle": lambda _: None,
    "a runner with concurrency 10": limit_concurrency,
    "an earlier job that waits for a GPU": queue_gpu_job,
    "a long job on the owner": lambda node: start_long_job(node, {"cpus": 1}, "n1"),
}


def measure(binary: str, prepare: Callable[[Node], None], seed: int, patience: int) -> float:
    """Returns the seconds from the large job's submission to its start, or `patience` if that is less."""
    draw = random.Random(seed)
    with contextlib.ExitStack() as stack:
        home = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "cluster")
        hosts = [Host("127.0.0.1") for _ in range(NODES)]
        node = Cluster(binary, home, hosts, stack, resources={"cpus": CPUS, "gpus": 1}).nodes[0]
        node.rpc("register_runner", {"name": "bench", "queue": "bench", "workers": "cluster"})
        node.rpc("runner.move", {"name": "bench", "node": "n1"})
        prepare(node)
        payloads = [f"sleep {draw.uniform(3, 7):.2f}" for _ in range(500)]
        submit(node, [job(str(n), "shell", text) | {"resources": {"cpus": 1}} for n, text in enumerate(payloads)])
        until(30, "the small jobs do not start", lambda: has_started(node, str(NODES * CPUS)), pause=0.2)
        begun = time.monotonic()
        submit(node, [job("large", "shell", ":") | {"resources": {"cpus": CPUS}, "priority": 50}])
        while (waited := time.monotonic() - begun) < patience and not has_started(node, "large"):
            time.sleep(0.2)
        return waited


def compare(options: argparse.Namespace) -> bool:
    """Returns whether the job starts in time in every case and round."""
    longest = 0.0
    for title, prepare in CASES.items():
        patience = 1 if options.quick else 2 * TARGET
        wait = max(measure(options.binary, prepare, seed, patience) for seed in range(options.rounds))
        print(f"longest wait for a whole node (s), {title}: {wait:.0f}, target {TARGET}", flush=True)
        longest = max(longest, wait)
    return longest <= TARGET
