"""The command line, as a client of a node under measurement."""
import os
import subprocess
from typing import IO

from ..node import Node


def run(binary: str, node: Node, *arguments: str, output: IO[bytes] | None = None) -> bytes:
    """Runs a command in the node's temporary directory. Returns its stdout, unless that goes to `output`."""
    environment = {**os.environ, "HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": node.secret}
    result = subprocess.run(
        [binary, *arguments],
        cwd=node.directory,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=output or subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    if result.returncode:
        raise SystemExit(f"no figure: {' '.join(arguments)} failed\n{result.stderr[-2000:].decode(errors='replace')}")
    return result.stdout
