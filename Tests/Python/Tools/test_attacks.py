"""A short run of attack_checks.py, which starts its own node. HERO_SEED chooses other attacks."""

import subprocess
import sys

import pytest
from live_nodes import BINARY, ROOT


@pytest.mark.timing
def test_a_node_under_attack_bounds_its_memory_and_latency():
    options = ["--binary", BINARY, "--attackers", "400", "--seconds", "15", "--ms", "5000"]
    command = [sys.executable, ROOT / "Tests/Python/attack_checks.py", *options]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
