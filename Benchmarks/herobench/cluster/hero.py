"""Clusters of Hero Supervisor, with default settings and encrypted gossip."""
import os
import subprocess

from .. import processes
from ..node import Node, free_port, until

SECRET = "key-of-the-benchmark"


def key_setting(binary, home):
    """Generates a cluster key in the new directory `home`, and returns the value for `cluster.keys`."""
    os.makedirs(home)
    path = os.path.join(home, "gossip.keys")
    subprocess.run([binary, "cluster", "keygen", "--file", path], check=True, stdout=subprocess.DEVNULL)
    return [f"file:{path}"]


class Cluster:
    """Nodes that know each other. The first two are the seeds. `slots` has each node's `jobs.slots`."""

    def __init__(self, binary, home, hosts, stack, runners=(), slots=(), resources=None, store=None):
        self.binary, self.nodes = binary, []
        self._stack, self._runners, self._slots = stack, list(runners), slots
        self._resources, self._store = resources, store
        endpoints = [f"{host.address}:{free_port()}" for host in hosts]
        self.settings = {"name": "benchmark", "keys": key_setting(binary, home), "seeds": endpoints[:2]}
        for host, endpoint in zip(hosts, endpoints):
            self.add(host, endpoint)
        for node in self.nodes:
            node.start()
        self.wait_for_members()

    def add(self, host, endpoint=None):
        """Adds a node without starting it."""
        settings = {
            "cluster": {**self.settings, "listen": endpoint or f"{host.address}:{free_port()}"},
            # The load generator asks for job.status as clients of the contract do, without a key.
            "auth": {"admin_secrets": [SECRET], "open_methods": True},
            "runners": self._runners,
        }
        if self._store:
            settings["store"] = self._store
        if self._slots:
            settings["jobs"] = {"slots": self._slots[len(self.nodes)]}
        if self._resources:
            settings.setdefault("jobs", {})["resources"] = self._resources
        node = Node(self.binary, settings, f"n{len(self.nodes) + 1}", host, processes.DIES_WITH_PARENT)
        self.nodes.append(node)
        self._stack.callback(node.discard)
        return node

    def wait_for_members(self, seconds=30):
        """Waits until all live nodes know each other."""
        live = [node for node in self.nodes if node.is_alive]
        until(seconds, "the nodes do not find each other", lambda: all(node.is_complete(len(live)) for node in live))
