"""Nodes of this machine for tests: a cluster with files and ports of its own, which leaves nothing behind."""

from __future__ import annotations

import contextlib
import os
import secrets
import signal
import subprocess
import time
import unittest
from typing import Any, Callable

import live_nodes
from hero_supervisor import Client, HeroError

ROOT, BINARY = live_nodes.ROOT, live_nodes.BINARY
PACKAGE = ROOT / "clients/python"


def free_port(test: unittest.TestCase) -> int:
    """A port on which nothing listens, reserved until the test ends."""
    sandbox = live_nodes.Sandbox()
    test.addCleanup(sandbox.close)
    return sandbox.port()


def eventually(holds: Callable[[], Any], what: str, seconds: float = 60) -> Any:
    """What `holds` answers once it is true; a node that cannot answer yet is asked again."""
    deadline = time.monotonic() + seconds
    while True:
        last: Any = None
        try:
            last = holds()
            if last:
                return last
        except HeroError as error:
            last = error
        if time.monotonic() > deadline:
            raise AssertionError(f"{what}: not within {seconds} s; last: {last!r}")
        time.sleep(0.05)


class Node(live_nodes.Node):
    def __init__(self, sandbox: live_nodes.Sandbox, name: str, configuration: dict[str, Any]) -> None:
        super().__init__(sandbox, BINARY, name, configuration)
        self.directory, self._own = self.data, self.variables
        self.endpoint = f"{'https' if 'tls' in configuration.get('api', {}) else 'http'}://{self.address}"

    def start(self) -> None:
        """Does not wait. The node gets the settings that a test has put in the environment."""
        self.variables = {**os.environ, **self._own}
        self.launch()

    def stop(self, how: signal.Signals = signal.SIGKILL) -> None:
        """Ends the node; its guard ends its jobs."""
        self.process.send_signal(how)
        self.process.wait(timeout=60)


class Cluster:
    """Started when it is made; `stop` must be called.

    A silent node fails only after 10 s or more, so that a test survives a stall. A killed one fails in a second.

    :param by_tls: whether nodes are called by TLS, and ask for certificates of clients.
    :param settings: further sections of the configuration.
    """

    def __init__(self, count: int = 3, *, by_tls: bool = False, **settings: Any) -> None:
        self._sandbox = live_nodes.Sandbox()
        self.directory = self._sandbox.path
        self.key = secrets.token_hex(32)
        with contextlib.ExitStack() as on_failure:
            on_failure.enter_context(self._sandbox)
            self._start(count, by_tls, settings)
            on_failure.pop_all()

    def _start(self, count: int, by_tls: bool, settings: dict[str, Any]) -> None:
        seeds = [f"127.0.0.1:{self._sandbox.port()}" for _ in range(count)]
        configuration = {
            "store": {"sqlite": {"path": "jobs.db"}},
            "cluster": {
                "name": "python-tests",
                "profile": "wan",
                "seeds": seeds,
                "keys": [secrets.token_hex(32)],
            },
            "auth": {"admin_secrets": [self.key]},
            **settings,
        }
        #: What clients need besides the key.
        self.options: dict[str, str] = {}
        if by_tls:
            configuration["api"] = {"tls": self._make_certificates()}
        self.nodes = [
            Node(self._sandbox, f"n{number}", configuration | {"cluster": configuration["cluster"] | {"listen": seed}})
            for number, seed in enumerate(seeds, 1)
        ]
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            with Client(node.endpoint, self.key, **self.options) as client:
                eventually(
                    lambda: (status := client.cluster_status()).ready and status.members["alive"] == count,
                    f"{node.name} is ready and knows all others",
                )

    def _make_certificates(self) -> dict[str, str]:
        def certs(*arguments: object) -> None:
            subprocess.run([BINARY, "cluster", "certs", *arguments], check=True, stdout=subprocess.DEVNULL)

        authority = self.directory / "authority"
        certs("init", "--out", authority)
        certs("issue", "node", "--authority", authority, "--ip", "127.0.0.1")
        certs("issue", "client", "--authority", authority)
        ca, node, client = f"{authority}/ca.pem", f"{authority}/node", f"{authority}/client"
        self.options = {"ca_file": ca, "tls_certificate": f"{client}.pem", "tls_key": f"{client}.key"}
        return {"certificate": f"{node}.pem", "key": f"{node}.key", "client_ca": ca}

    @property
    def endpoints(self) -> list[str]:
        return [node.endpoint for node in self.nodes]

    def stop(self) -> None:
        self._sandbox.close()
