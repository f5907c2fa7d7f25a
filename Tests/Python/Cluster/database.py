"""Stops the PostgreSQL server behind a store, and starts it again."""

import contextlib
import functools
import os
import signal
import subprocess
import time
from pathlib import Path

from harness import sql
from live_nodes import ENVIRONMENT, ROOT, wait_for


@contextlib.contextmanager
def outage(store):
    """The block begins as soon as the server has started to shut down, so that little of any lease has passed."""
    url = store["postgres"]["url"]
    data, port = Path(sql(url, "SHOW data_directory")), sql(url, "SHOW port")
    pid_file = data / "postmaster.pid"

    def is_stopping():
        try:
            return "stopping" in pid_file.read_text()
        except FileNotFoundError:
            return True

    os.kill(int(pid_file.read_text().split()[0]), signal.SIGINT)
    try:
        wait_for("the database to shut down", is_stopping)
        yield
    finally:
        wait_for("the database to exit", lambda: not pid_file.exists())
        subprocess.run([ROOT / "scripts/postgres", "start", data.parent, port], check=True, cwd="/", env=ENVIRONMENT)


@contextlib.contextmanager
def stall(store):
    """Freezes the server, whose connections stay open."""
    data = Path(sql(store["postgres"]["url"], "SHOW data_directory"))
    postmaster = int((data / "postmaster.pid").read_text().split()[0])
    with contextlib.ExitStack() as stack:

        def freeze(pid):
            os.kill(pid, signal.SIGSTOP)
            stack.callback(os.kill, pid, signal.SIGCONT)

        # A stopped postmaster neither starts nor reaps children.
        freeze(postmaster)
        wait_for("the postmaster to stop", lambda: "(stopped)" in Path(f"/proc/{postmaster}/status").read_text())
        for child in Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text().split():
            freeze(int(child))
        yield


def wait_for_renewals(url, nodes, count=2):
    """Waits until each node has renewed its lease `count` more times."""

    def beats():
        return set(sql(url, "SELECT name, session, beat FROM hero_nodes WHERE NOT is_over").split())

    def renewed_since(before):
        time.sleep(0.3)  # Each query starts a process.
        return {row.split("|")[0] for row in beats() - before} >= {node.name for node in nodes}

    for _ in range(count):
        wait_for("lease renewals", functools.partial(renewed_since, beats()))
