"""A package index on loopback that counts its requests."""

import contextlib
import functools
import http.server
import re
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from live_nodes import ROOT

PACKAGES = ["Django", "gunicorn", "psycopg[binary]"]
PINS = ROOT / "Tests/Python/requirements/integrations.txt"


@functools.cache
def wheels() -> list[Path]:
    """Downloads them from PyPI once for each set of pins."""
    directory = ROOT / ".build/benchmark-wheels"
    stamp, wanted = directory / "packages", f"{sys.version}\n{PACKAGES}\n{PINS.read_text()}"
    if not stamp.exists() or stamp.read_text() != wanted:
        for path in directory.glob("*"):
            path.unlink()
        download = ["download", "--quiet", "--only-binary=:all:", f"--constraint={PINS}", f"--dest={directory}"]
        with tempfile.TemporaryDirectory() as venv:
            subprocess.run([sys.executable, "-m", "venv", venv], check=True)
            subprocess.run([f"{venv}/bin/pip", *download, *PACKAGES], check=True)
        stamp.write_text(wanted)
    return sorted(directory.glob("*.whl"))


class PackageIndex:
    def __init__(self, directory: Path, stack: contextlib.ExitStack) -> None:
        # A directory's listing is a valid page of a simple index.
        for wheel in wheels():
            project = directory / re.sub(r"[_.]+", "-", wheel.name.partition("-")[0]).lower()
            project.mkdir(parents=True)
            (project / wheel.name).symlink_to(wheel)
        self.requests: list[str] = []
        requests = self.requests

        class Handler(http.server.SimpleHTTPRequestHandler):
            def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
                requests.append(self.path)

            def log_error(self, format: str, *args: object) -> None:
                """pip also asks for a newer version of itself."""

        handler = functools.partial(Handler, directory=str(directory))
        server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}/"
