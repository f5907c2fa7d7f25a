"""Stops the PostgreSQL server behind a store, and starts it again."""

import contextlib
import os
import signal
import subprocess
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
