"""Nodes of earlier releases, and the two ways to change their version."""

import os
import re
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from live_nodes import BINARY, PATIENCE, Node, wait_for

OLD_BINARY = Path(os.environ["HERO_OLD_BINARY"]).resolve()
# The release before the previous one, which cannot share a cluster with this version.
OLDER_BINARY = Path(os.environ["HERO_OLDER_BINARY"]).resolve()
PREVIOUS_RELEASE, NEW_RELEASE = "0.6.0", "0.7.0"
PREVIOUS_PROTOCOL, NEW_PROTOCOL = 9, 10
DIRECTIONS = [("up", BINARY), ("back", OLD_BINARY)]
# Each of three nodes goes up and back. An old member always remains, or new work would end the way back.
ROUND_TRIP = ["up-n1", "up-n2", "back-n1", "up-n3", "back-n2", "back-n3"]
# Stands in for the installed program, so that a test can act while the node runs neither version.
DELAYED_PROGRAM = """#!/usr/bin/python3 -IS
import os, sys, time
if "--check-restart" not in sys.argv:
    open({gap!r}, "w").close()
    while os.path.exists({gap!r}):
        time.sleep(0.02)
os.execv({binary!r}, sys.argv)
"""


def present(node):
    return {member["name"] for member in node.call("cluster.members") if member["state"] in ("alive", "suspect")}


def expect_oldest_release(nodes, release):
    def found():
        return {node.call("cluster.status")["oldest_release"] for node in nodes}

    wait_for(lambda: f"data for {release}, not {found()}", lambda: found() == {release})


def expect_refusal(node, binary, protocol):
    """Starts a stopped node with a release that would misread its data."""
    node.binary = binary
    log = node.sandbox.path / f"{node.name}.log"
    start = log.stat().st_size if log.exists() else 0
    Node.launch(node)
    status, text = node.process.wait(PATIENCE), log.read_bytes()[start:].decode()
    assert status == 2 and f"a newer release: it needs protocol {protocol}," in text, f"exit status {status}"


def running_version(node):
    return re.search(r'hero_build_info.*\bversion="(.*?)"', node.http("GET", "/metrics")[1])[1]


class InstalledNode(Node):
    """A node whose program has a fixed path, at which either version can be installed."""

    def __init__(self, sandbox, binary, name, config):
        super().__init__(sandbox, binary, name, config)
        self.program, self.gap = sandbox.path / f"{name}.program", sandbox.path / f"{name}.gap"
        self.install(binary)

    def install(self, binary):
        self.binary = binary
        self.program.unlink(missing_ok=True)
        self.program.symlink_to(binary)

    def delay_program(self):
        """The next start creates the file `gap`, and waits until it is deleted."""
        self.program.unlink()
        self.program.write_text(DELAYED_PROGRAM.format(gap=str(self.gap), binary=str(self.binary)))
        self.program.chmod(0o755)

    def launch(self, wrapper=()):
        self.process = self.sandbox.spawn(self.name, [*wrapper, self.program, "node"], **self.variables)


class Cluster:
    def __init__(self, sandbox, store, size=3, binary=OLD_BINARY, **job_settings):
        addresses, keys = [f"127.0.0.1:{sandbox.port()}" for _ in range(size)], [secrets.token_hex(32)]
        self.nodes, self.restarting, self.lock = [], None, threading.Lock()
        for index, address in enumerate(addresses):
            name = f"n{index + 1}"
            config = {"store": store, "secrets": {"keys": ["5e" * 32]}}
            config["jobs"] = {"resources": {"cpus": 16, "memory": "8GiB", "gpus": [f"gpu-of-{name}"]}} | job_settings
            if size > 1:
                config["cluster"] = {"listen": address, "seeds": addresses[:index], "keys": keys}
            self.nodes.append(InstalledNode(sandbox, binary, name, config).start())
        self.wait_until_whole()

    def wait_until_whole(self):
        wait_for("all members at every node", lambda: all(len(present(node)) == len(self.nodes) for node in self.nodes))

    def round_trip(self):
        """Yields the name, the node and the program of each step."""
        for step in ROUND_TRIP:
            direction, name = step.split("-")
            yield step, next(node for node in self.nodes if node.name == name), dict(DIRECTIONS)[direction]

    @contextmanager
    def replacing(self, node, binary):
        with self.lock:
            self.restarting = node
        node.install(binary)
        yield
        assert len(present(node)) == len(self.nodes), f"{node.name} became ready with only {present(node)}"
        self.wait_until_whole()
        version = node.cli("--version").stdout.split()[-1]
        running = running_version(node)
        assert running == version, f"{node.name} runs {running} instead of {version}"
        self.restarting = None

    def replace(self, node, binary):
        with self.replacing(node, binary):
            node.stop()
            node.start()

    @contextmanager
    def restart_in_place(self, node, binary):
        """Runs the block between the two programs. As in a package upgrade, the command is the installed version's."""
        with self.replacing(node, binary), ThreadPoolExecutor() as pool:
            node.delay_program()
            command = pool.submit(node.cli, "cluster", "restart", node.name)
            try:
                wait_for("the end of the former program", lambda: node.gap.exists() or command.done())
                assert node.gap.exists(), f"{node.name} has not restarted: {command.result().stdout}"
                yield
            finally:
                node.gap.unlink(missing_ok=True)
            command.result()
            node.install(binary)
            assert node.process.poll() is None, f"{node.name} has exited with status {node.process.returncode}"

    def keep_watching(self, ended):
        """Checks that all nodes but the restarting one stay in one cluster."""
        while not ended.wait(0.1):
            with self.lock:
                running = set(self.nodes) - {self.restarting}
                for node in running:
                    missing = {other.name for other in running} - present(node)
                    assert not missing, f"{node.name} has lost {missing}"

    @contextmanager
    def under_load(self, workload):
        with ThreadPoolExecutor() as pool:
            background = [pool.submit(workload.keep_submitting), pool.submit(self.keep_watching, workload.ended)]
            try:
                workload.wait_for_progress()
                yield
            finally:
                workload.ended.set()
                for task in background:
                    task.result()
