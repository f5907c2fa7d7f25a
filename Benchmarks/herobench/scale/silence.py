"""How long a silent peer keeps a job, with the default leases."""

import argparse
import contextlib
import os
import signal
import time

from ..cluster.capacity import own_queue
from ..figures import row
from ..load import job
from ..node import until
from .fleet import Database, Fleet


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    store = Database(stack).store("silence")
    if options.quick:
        store["postgres"]["lease_seconds"] = 15
    fleet = Fleet(options.binary, store, stack).grow(1, slots=0).grow(2)
    owner, silent = own_queue(fleet.nodes[0], workers="cluster"), fleet.nodes[1]
    owner.rpc("jobs.submit", {"jobs": [job("j", "shell", "[ $HERO_NODE = n3 ] || sleep 600") | {"timeout": 900}]})
    until(60, "the job does not start", lambda: owner.rpc("job.get", ["j"])["status"] == "running")
    fleet.grow(3)
    os.kill(silent.pid, signal.SIGSTOP)
    started = time.monotonic()
    # One call would time out before the node lease ends.
    wait = {"job_id": "j", "wait_seconds": 30}
    until(300, "the job does not end", lambda: "result" in owner.answer("job.result", wait))
    if "success" not in (result := owner.rpc("job.result", ["j"])):
        raise SystemExit(f"no figure: {result}")
    row("until a silent peer's job has run elsewhere", [time.monotonic() - started], "126", " s")
