"""A PostgreSQL server for one test class."""

import os
import subprocess
import tempfile

from cluster import ROOT, free_port


class Database:
    """It is removed when this process ends."""

    def __init__(self):
        self.port, self._directory = str(free_port()), tempfile.mkdtemp(prefix="hero-python-pg-")
        self.start()

    def start(self):
        self._script("start", self._directory, self.port, "fsync=off")

    def stop(self):
        self._script("stop", self._directory)

    def _script(self, *arguments):
        environment = {**os.environ, "POSTGRES_OWNER": str(os.getpid())}
        subprocess.run([ROOT / "scripts/postgres", *arguments], env=environment, cwd="/", check=True)
