"""A PostgreSQL server (scripts/postgres), which stops itself should this process be killed."""

import contextlib
import os
import subprocess
import tempfile

from .node import free_port


class Server:
    def __init__(self, stack: contextlib.ExitStack, *settings: str, home: str | None = None) -> None:
        """Starts it below `home`, or in a temporary directory."""
        home = home or stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-"))
        os.chmod(home, 0o755)
        self.directory, self.port, self._settings = os.path.join(home, "postgres"), free_port(), settings
        self.url = f"postgresql://hero@127.0.0.1:{self.port}/hero"
        stack.callback(self.stop)
        self.start()

    def start(self) -> None:
        command = ["scripts/postgres", "start", self.directory, str(self.port), *self._settings]
        subprocess.run(command, check=True, env=os.environ | {"POSTGRES_OWNER": str(os.getpid())})

    def stop(self) -> None:
        subprocess.run(["scripts/postgres", "stop", self.directory], check=True)
