"""The harness's own rules: who may opt out of patience, and what a freeze leaves alone."""

import json
import signal
from pathlib import Path

import pytest
from freezes import Signals
from harness import LONG_LEASE, PATIENT_PROFILE, QUICK_DETECTION, SAFE_LEASE, Cluster, paused, with_lease
from live_nodes import wait_for

# No node is started, so nothing connects.
STORE = {"postgres": {"url": "dbname=unused"}}


def test_a_cluster_is_patient_unless_its_store_has_a_lease(sandbox):
    for store, lease in (STORE, LONG_LEASE), (with_lease(STORE, SAFE_LEASE), SAFE_LEASE):
        config = json.loads(Cluster(sandbox, store, size=0).add().config.read_text())
        assert (config["cluster"]["profile"], config["store"]["postgres"]["lease_seconds"]) == (PATIENT_PROFILE, lease)


def test_only_a_timing_test_may_opt_out(sandbox):
    cluster = Cluster(sandbox, STORE, size=0)
    for config in QUICK_DETECTION, {"store": with_lease(STORE, SAFE_LEASE - 1)}:
        with pytest.raises(AssertionError, match="pytest.mark.timing"):
            cluster.add(config=config)
    with pytest.raises(AssertionError, match="pytest.mark.timing"):
        cluster.runner("r", cluster.add(), lease_seconds=SAFE_LEASE - 1)


def test_a_freeze_does_not_end_a_pause(sandbox):
    process = sandbox.spawn("sleep", ["sleep", "600"])
    signals = Signals(process)
    with paused(process):
        assert signals.freeze(0) is None

    thaw = signals.freeze(0.2)
    process.send_signal(signal.SIGSTOP)
    thaw.join()
    wait_for("the pause", lambda: "(stopped)" in Path(f"/proc/{process.pid}/status").read_text())
