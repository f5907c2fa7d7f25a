"""Services beside supervisord and runit."""

import argparse
import contextlib
import os
import select
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from . import processes, quick
from .cluster.hero import SECRET
from .deployments import celery, gunicorn
from .node import Node, free_port, resident_mib, until

IDLE_SERVICES, LOG_BYTES = 100, 10**9
# Each contender delays the restart of a program that ran for less than a second.
SETTLING_SECONDS = 2.5


class Program:
    """An idle script that reports each of its starts through a named pipe."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
        pipe, self.path = self.directory / "starts", self.directory / "run"
        os.mkfifo(pipe)
        self._starts = stack.enter_context(pipe.open("r+b", buffering=0))
        self.text = f"#!/bin/sh\necho $$ >{pipe}\nexec sleep 3600\n"
        self.path.write_text(self.text)
        self.path.chmod(0o755)

    def next_pid(self) -> int:
        if not select.select([self._starts], [], [], 120)[0]:
            raise SystemExit("a program did not start within 120 s")
        return int(self._starts.readline())


def create(node: Node, name: str, payload: str) -> None:
    node.rpc("service.create", {"name": name, "runner": "bench", "payload": payload})


@contextlib.contextmanager
def peer(name: str, program: Program, count: int) -> Iterator[int]:
    """Runs `count` services under supervisord or runit, and yields its process id."""
    root = program.directory
    if name == "runit":
        for number in range(count):
            (root / f"s{number}").mkdir()
            (root / f"s{number}/run").symlink_to(program.path)
        command, stop = ["runsvdir", root], signal.SIGHUP
    else:
        sections = [f"[program:s{number}]\ncommand={program.path}\nautorestart=true\n" for number in range(count)]
        (root / "conf").write_text(f"[supervisord]\nnodaemon=true\nchildlogdir={root}\n" + "".join(sections))
        command, stop = ["supervisord", "-c", root / "conf"], signal.SIGTERM
    with processes.start(command, cwd=root, stdout=subprocess.PIPE) as process:
        try:
            yield process.pid
        finally:
            process.send_signal(stop)
            # The pipe closes when runit's last runsv has exited too.
            process.communicate()


def pss_mib(pid: int, without: set[int]) -> float:
    """The proportional memory of a process and its descendants."""
    children = {int(word) for file in Path(f"/proc/{pid}/task").glob("*/children") for word in file.read_text().split()}
    words = Path(f"/proc/{pid}/smaps_rollup").read_text().split()
    return int(words[words.index("Pss:") + 1]) / 1024 + sum(pss_mib(child, without) for child in children - without)


def report(title: str, unit: str, figures: dict[str, float], target: float) -> None:
    listed = ", ".join(f"{name} {value:.1f} {unit}" for name, value in figures.items())
    print(f"{title}: {listed}; {figures['hero'] / figures['supervisord']:.3f} of supervisord (target {target})")


def restart(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    programs = {name: Program(stack) for name in ("hero", "supervisord", "runit")}
    create(stack.enter_context(Node.standalone(options.binary)), "idle", programs["hero"].text)
    for name in ("supervisord", "runit"):
        stack.enter_context(peer(name, programs[name], 1))
    pids = {name: program.next_pid() for name, program in programs.items()}
    times: dict[str, list[float]] = {name: [] for name in programs}
    for _ in range(options.rounds):
        time.sleep(SETTLING_SECONDS)
        for name, program in programs.items():
            begun = time.monotonic()
            os.kill(pids[name], signal.SIGKILL)
            pids[name] = program.next_pid()
            times[name].append((time.monotonic() - begun) * 1000)
    report("restart after kill -9", "ms", {name: statistics.median(times[name]) for name in times}, 0.05)


def memory(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    if os.geteuid() != 0:
        print("memory: skipped, since only root can read a launcher's memory")
        return

    count = 3 if options.quick else IDLE_SERVICES

    def settled_mib(pid: int, program: Program) -> float:
        programs = {program.next_pid() for _ in range(count)}
        time.sleep(SETTLING_SECONDS)
        return pss_mib(pid, programs)

    with Node.standalone(options.binary) as node:
        time.sleep(SETTLING_SECONDS)
        program, before = Program(stack), pss_mib(node.pid, set())
        for number in range(count):
            create(node, f"s{number}", program.text)
        figures = {"hero": settled_mib(node.pid, program) - before}
    for name in ("supervisord", "runit"):
        program = Program(stack)
        with peer(name, program, count) as pid:
            figures[name] = settled_mib(pid, program)
    report(f"PSS for {count} idle services (hero: beyond the node's {before:.1f} MiB)", "MiB", figures, 1)


def failover(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    program, nodes, times = Program(stack), {}, []
    seeds, key = [f"127.0.0.1:{free_port()}" for _ in range(3)], os.urandom(32).hex()
    for number, address in enumerate(seeds, 1):
        settings = {"cluster": {"listen": address, "seeds": seeds, "keys": [key]}, "auth": {"admin_secrets": [SECRET]}}
        nodes[f"n{number}"] = stack.enter_context(Node(options.binary, settings, f"n{number}"))

    def start(*stopped: Node) -> None:
        for node in stopped:
            node.start()
        until(120, "the nodes do not find each other", lambda: all(node.is_complete(3) for node in nodes.values()))

    start(*nodes.values())
    nodes["n1"].rpc("register_runner", {"name": "bench", "queue": "bench"})
    create(nodes["n1"], "idle", program.text)
    pid = program.next_pid()
    for _ in range(options.rounds):
        time.sleep(SETTLING_SECONDS)
        copies = nodes["n1"].rpc("service.get", {"name": "idle"})["copies"]
        if len(copies) != 1 or not Path(f"/proc/{pid}").exists():
            raise SystemExit(f"no figure: the service moved by itself: {copies}")
        host, begun = nodes[copies[0]["node"]], time.monotonic()
        host.kill()
        pid = program.next_pid()
        times.append(time.monotonic() - begun)
        start(host)
    print(f"failover with SQLite: median {statistics.median(times):.2f} s, at most {max(times):.2f} (target 2)")


def log(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    program, node = Program(stack), stack.enter_context(Node.standalone(options.binary))
    size = 10**6 if options.quick else LOG_BYTES
    before, begun = node.resident_mib(), time.monotonic()
    create(node, "loud", f"yes {'x' * 99} | head -c {size}\n{program.text}")
    program.next_pid()
    seconds = time.monotonic() - begun
    node.rpc("service.stop", {"name": "loud"})
    added = resident_mib(node.pid, "VmHWM") - before
    dropped = node.rpc("service.logs", {"name": "loud", "tail": 0})["dropped_bytes"] / size
    written = f"{size / 1e9:g} GB of log in {seconds:.1f} s"
    print(f"{written}, {dropped:.0%} dropped: {added:.1f} MiB more at the peak (target 32)")


def main() -> None:
    parts = {part.__name__: part for part in (restart, memory, failover, log, gunicorn, celery)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(parts)} (default: all)")
    options = quick.parse(parser, rounds=1)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if unknown := set(options.parts) - set(parts):
        parser.error(f"unknown part: {', '.join(sorted(unknown))}")
    for name in options.parts or parts:
        with contextlib.ExitStack() as stack:
            parts[name](options, stack)


if __name__ == "__main__":
    main()
