"""What the loss of a node costs: the adoption of all its runners as there are more of them, and a client's way to the next
node when one hangs."""
import contextlib
import math
import os
import signal
import subprocess
import time

from .. import report
from ..figures import GROWTH, number, row
from ..load import job
from ..node import until
from ..processor_time import Stopwatch

from .hero import SECRET, Cluster
from .many_runners import BATCH, registration

SIZES = (1, 10, 100, 1000, 3000, 6000, 10_000)


def measure(options, hosts, stack, home, figures):
    pair, costs = hosts.make(2), {}
    for count in SIZES[:3] if options.quick else SIZES:
        with contextlib.ExitStack() as nodes:
            times, ms = adopt(Cluster(options.binary, f"{home}-{count}", pair, nodes), count)
        costs[count] = ms
        # Sizes that are less than ten times apart differ too little to tell growth from noise.
        verdict = "grows" if ms > costs.get(count / 10, math.inf) * 10 * GROWTH else ""
        cells = {"CPU, ms": number(ms), "us per runner": number(ms * 1000 / count), "": verdict}
        report.show({"runners": f"{count:,}", **times, **cells})
    # The plot shows the total, because the fixed cost of a failover dominates the cost for each of a few runners.
    report.plot("failover", costs.items(), "runners to adopt", "CPU time, ms")
    hang(Cluster(options.binary, home, pair, stack))


def adopt(cluster, count):
    """Kills the owner of `count` runners. Returns the cells with the delays, and the heir's processor time in ms."""
    owner, heir = cluster.nodes
    names = [f"r{n:05}" for n in range(count)]
    for start in range(0, count, BATCH):
        owner.batch([registration(name) for name in names[start : start + BATCH]])
    until(60, "the peer does not know all runners", lambda: heir.runners() == count)
    stopwatch = Stopwatch(heir.pid)
    stopwatch.start()
    started = time.monotonic()
    owner.kill()
    wanted = {"secret": SECRET, "job": {**job("first", "echo"), "runner": names[-1]}}
    until(120, "no job runs", lambda: "result" in heir.answer("job.run", wanted))
    first = time.monotonic() - started
    # Polling costs the heir processor time, so it is frequent only where the adoption is short.
    pause = max(0.01, count / 50_000)
    until(120, "runners have no owner", lambda: heir.rpc("cluster.status")["runners"]["unavailable"] == 0, pause)
    everything = time.monotonic() - started
    stopwatch.stop()
    times = {"a job of the last one, s": number(first), "all adopted, s": number(everything)}
    return times, stopwatch.per_call(1, is_coarse=True) / 1000


def hang(cluster):
    # Of two nodes, only the first is a majority by itself.
    far, near = cluster.nodes
    far.rpc(*registration("r"))
    environment = {
        **os.environ,
        "HERO_SECRET": SECRET,
        "HERO_ENDPOINTS": ",".join(f"{node.host.address}:{node.port}" for node in (near, far)),
    }

    def command(*words):
        return subprocess.Popen(
            [cluster.binary, *words], env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    waiter = command("job", "run", "--runner", "r", "--id", "slow", "sleep 1")
    until(30, "the job is not there", lambda: "result" in far.answer("job.status", ["slow"]))
    near.process.send_signal(signal.SIGSTOP)
    started = time.monotonic()
    for words, process, aim in (("a read", command("job", "status", "slow"), 5.5), ("a wait", waiter, 12)):
        if process.wait(60):
            raise SystemExit(f"no figure: {words} failed")
        row(
            f"{words} at a node that hangs is answered by the next after",
            [time.monotonic() - started],
            f"at most {aim}",
            " s",
        )
