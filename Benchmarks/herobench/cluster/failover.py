"""What the loss of a node costs: the adoption of all its runners as there are more of them, and a client's way to the next
node when one hangs."""
import contextlib
import os
import signal
import subprocess
import time

from .. import report
from ..figures import number, row
from ..load import job
from ..node import until
from ..processor_time import Stopwatch

from .hero import SECRET, Cluster
from .many_runners import BATCH, registration


def measure(options, hosts, stack, home, figures):
    pair, points = hosts.make(2), []
    for count in (100, 300) if options.quick else (1000, 3000, 6000, 10_000):
        with contextlib.ExitStack() as nodes:
            points.append((count, adopt(Cluster(options.binary, f"{home}-{count}", pair, nodes), count)))
    report.plot("failover", points, "runners to adopt", "us a runner")
    hang(Cluster(options.binary, home, pair, stack))


def adopt(cluster, count):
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
    until(120, "runners have no owner", lambda: heir.rpc("cluster.status")["runners"]["unavailable"] == 0, 0.2)
    everything = time.monotonic() - started
    stopwatch.stop()
    us = stopwatch.per_call(count, is_coarse=True)
    times = {"a job of the last one, s": number(first), "all adopted, s": number(everything)}
    report.show({"runners": count, **times, "us a runner": number(us)})
    return us


def hang(cluster):
    near, far = cluster.nodes
    far.rpc(*registration("r"))
    environment = {
        **os.environ,
        "HERO_SECRET": SECRET,
        "HERO_ENDPOINTS": ",".join(f"{node.host.address}:{node.port}" for node in cluster.nodes),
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
