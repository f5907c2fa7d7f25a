"""A PostgreSQL server for one test class."""

import os
import subprocess

from live_nodes import ROOT, Sandbox


class Database:
    """Started when it is made. `add_cleanup` receives the function that stops and removes it."""

    def __init__(self, add_cleanup):
        sandbox = Sandbox()
        add_cleanup(sandbox.close)
        self.port, self._directory = str(sandbox.port()), sandbox.path / "postgres"
        sandbox.callback(self.stop)
        self.start()

    def start(self):
        self._script("start", self._directory, self.port, "fsync=off")

    def stop(self):
        self._script("stop", self._directory)

    def _script(self, *arguments):
        environment = {**os.environ, "POSTGRES_OWNER": str(os.getpid())}
        subprocess.run([ROOT / "scripts/postgres", *arguments], env=environment, cwd="/", check=True)
