"""A node that has lost its disk and has no seeds, like the first node of a cluster, is found by its peers."""

import signal
import time

import pytest
from harness import QUICK_DETECTION, Cluster, members, settled
from live_nodes import job, wait_for


@pytest.mark.timing
def test_a_restart_that_no_probe_noticed(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), config=QUICK_DETECTION)
    first, *peers = cluster.nodes
    cluster.runner("r", first)
    # Gossip that is still spreading would name the peers to the new process.
    time.sleep(2)
    for peer in peers:
        peer.process.send_signal(signal.SIGSTOP)
    cluster.kill(first)
    cluster.wipe(first)
    first.start()
    for peer in peers:
        peer.process.send_signal(signal.SIGCONT)
    wait_for("the first node to rejoin", lambda: len(members(first)) == 3)
    settled(peers[0], "jobs.submit", jobs=[job("j", "r", "printf done")])
    assert settled(peers[0], "job.result", job_id="j") == {"success": "done"}
