"""The generated pages of the reference match the program and openrpc.json."""

import subprocess

from live_nodes import BINARY, ENVIRONMENT, ROOT


def test_the_generated_pages_are_current():
    environment = ENVIRONMENT | {"HERO_BINARY": str(BINARY)}
    done = subprocess.run([ROOT / "scripts/reference", "--check"], env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
