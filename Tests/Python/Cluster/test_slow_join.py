"""A node that peers already see as a member, but that is not ready yet."""

import signal
import time

from harness import Cluster
from live_nodes import wait_for


def test_it_gets_its_share_of_the_configured_runners(sandbox):
    # This queue belongs on n2. With more of them, one successful move would cause another try.
    cluster = Cluster(sandbox, {"sqlite": {}}, 1, {"runners": [{"name": "c1"}]})
    n1, n2 = cluster.nodes[0], cluster.add()
    n2.launch()
    log = sandbox.path / "n2.log"
    while "cluster port open" not in log.read_text():
        assert n2.process.poll() is None
        time.sleep(0.001)
    # While it crawls through its join, it refuses the runners that its peer offers.
    for _ in range(100):
        n2.process.send_signal(signal.SIGSTOP)
        time.sleep(0.02)
        n2.process.send_signal(signal.SIGCONT)
        time.sleep(0.0002)
    wait_for("its share", lambda: any(row["name"] == "n2" and row["runners"] for row in n1.call("cluster.members")))
