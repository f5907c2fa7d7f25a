"""One-line shell jobs in four slots: on the owner, on a peer and on a remote worker, beside xargs and Gearman."""
import argparse
import collections
import contextlib
import functools
import os
import subprocess
import time

from .. import processes
from ..figures import Figures, row
from ..load import SLICES, Load, in_turn
from ..node import Node, free_port, wait_for
from ..processor_time import Stopwatch, clock
from .capacity import SLOTS, jobs_per_second, own_queue
from .hero import Cluster
from .hosts import Hosts

SCRIPT = "echo done"
FIGURE = "shell jobs in four slots"
RATIOS = [
    ("local", "xargs", "0.7"),
    ("local", "Gearman", "1.5"),
    ("worker", "local", "0.8"),
    ("peer", "local", "0.8"),
    ("local", "earlier", "-"),
]


def lines_per_second(command: list[str], count: int) -> float:
    """Times a command that runs the script once for each line of its input."""
    started = time.monotonic()
    output = subprocess.run(command, input=b"x\n" * count, stdout=subprocess.PIPE, check=True).stdout
    seconds = time.monotonic() - started
    if output.count(b"done") != count:
        raise SystemExit(f"no figure: {command[0]} returned {output.count(b'done')} of {count} results")
    return count / seconds


def start_gearman(stack: contextlib.ExitStack) -> list[str]:
    """Starts an in-memory server and its workers, and returns the client's command."""
    port = free_port()
    server = processes.start(["gearmand", "--listen=127.0.0.1", f"--port={port}", "--log-file=/dev/null"])
    stack.callback(processes.end, server)
    wait_for(port, server)
    client = ["gearman", "-h", "127.0.0.1", "-p", str(port), "-f", "shell"]
    for _ in range(SLOTS):
        # A worker fails if its command exits before the job's data is written to it.
        stack.callback(processes.end, processes.start([*client, "-w", "--", "sh", "-c", f"read _; {SCRIPT}"]))
    return [*client, "-n"]


def start_worker(binary: str, node: Node, stack: contextlib.ExitStack) -> None:
    command = [binary, "worker", "--runner", "bench", "--concurrency", str(SLOTS)]
    variables = {
        "HERO_ENDPOINTS": f"127.0.0.1:{node.port}",
        "HERO_SECRET": node.secret,
        "HERO_DATA_DIR": str(node.directory / "worker"),
    }
    worker = processes.start(command, env=os.environ | variables, stderr=subprocess.DEVNULL)
    stack.callback(worker.wait)
    stack.callback(worker.terminate)


def measure(
    options: argparse.Namespace, hosts: Hosts, stack: contextlib.ExitStack, home: str, figures: Figures
) -> None:
    def standalone(binary: str, workers: str) -> Node:
        runner = {"name": "bench", "concurrency": SLOTS, "workers": workers}
        return stack.enter_context(Node.standalone(binary, [runner]))

    pair = Cluster(options.binary, home, hosts.loopback(2), stack, slots=[0, SLOTS])
    owners = {
        "local": standalone(options.binary, "local"),
        "worker": standalone(options.binary, "remote"),
        "peer": own_queue(pair.nodes[0], workers="cluster"),
    } | {build.name: standalone(build.binary, "local") for build in options.builds[1:]}
    start_worker(options.binary, owners["worker"], stack)
    contenders = {name: functools.partial(jobs_per_second, node, SCRIPT) for name, node in owners.items()}
    contenders["xargs"] = functools.partial(lines_per_second, ["xargs", f"-P{SLOTS}", "-n1", "sh", "-c", SCRIPT])
    contenders["Gearman"] = functools.partial(lines_per_second, start_gearman(stack))

    count, rates, owner_times = 40 if options.quick else 3000, collections.defaultdict(list), []
    for turn in range(options.rounds):
        seconds = dict.fromkeys(contenders, 0.0)
        watches = {name: Stopwatch(owners[name].pid) for name in ("local", "earlier") if name in owners}
        owner_time = 0.0
        for part in range(SLICES):
            for name in in_turn(contenders, turn + part):
                if name in watches:
                    watches[name].start()
                before = clock(owners["peer"].pid)
                seconds[name] += count / SLICES / contenders[name](count // SLICES)
                if name == "peer":
                    owner_time += clock(owners["peer"].pid) - before
                if name in watches:
                    watches[name].stop()
        owner_times.append(owner_time / count * 1e6)
        for name, total in seconds.items():
            rates[name].append(count / total)
        for name, watch in watches.items():
            load = Load(rates[name][-1], None, None, watch.per_call(count, is_coarse=True))
            figures.add(FIGURE, "node" if name == "local" else name, load)
    figures.show(FIGURE)
    for name, values in rates.items():
        row(f"jobs per second: {name}", values, "-")
    for first, second, target in RATIOS:
        if second in rates:
            row(f"{first} / {second}", [a / b for a, b in zip(rates[first], rates[second], strict=True)], target)
    row("the owner's CPU time for a job that runs on a peer", owner_times, "-", " us")
