"""A private loopback network, which can drop or reject the packets between nodes."""

import contextlib
import ctypes
import itertools
import os
import shutil
import subprocess

import pytest

CLONE_NEWNET = 0x40000000
FIRST_GROUP = 61000
OWN_NAMESPACE = "/proc/thread-self/ns/net"
# Packets are dropped on arrival, because their sender would otherwise get an error.
# The connection's mark covers replies. The packet's covers a connection whose tracking an earlier cut has left stale.
RULES = """table ip cut {{
  chain sent {{
    type filter hook output priority 0
    {marks}
  }}
  chain received {{
    type filter hook input priority 0
    {verdicts}
  }}
}}
"""
DROP = ["{match} drop"]
# The reset belongs to the connection that it rejects.
REJECT = ["{match} tcp flags & rst == rst accept", "{match} meta l4proto tcp reject with tcp reset"]
REJECT += ["{match} meta l4proto udp reject"]


def rules(routes, mark, verdicts):
    """Each route is the group of a sender, and a port."""
    marks = [f"meta skgid {group} th dport {port} meta mark set {mark} ct mark set {mark}" for group, port in routes]
    lines = [line.format(match=f"{kind} mark {mark}") for kind in ("meta", "ct") for line in verdicts]
    return RULES.format(marks="\n".join(marks), verdicts="\n".join(lines))


class Network:
    """Moves the calling thread, with the threads and processes that it starts, into a new network namespace.

    The thread returns when the sandbox closes. The namespace has no name, so it ends with its last process.
    """

    def __init__(self, sandbox):
        libc, self.marks = ctypes.CDLL(None), itertools.count(1)
        former = os.open(OWN_NAMESPACE, os.O_RDONLY)
        sandbox.callback(os.close, former)
        if not all(map(shutil.which, ("ip", "nft"))) or libc.unshare(CLONE_NEWNET):
            pytest.skip("network namespaces need root, ip and nft")

        @sandbox.callback
        def leave():
            assert libc.setns(former, CLONE_NEWNET) == 0

        self.namespace = os.readlink(OWN_NAMESPACE)
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        try:
            self.nft(rules([(1, 2)], 1, DROP + REJECT), "--check")
        except subprocess.CalledProcessError:
            pytest.skip("network namespaces need nftables with connection tracking to drop packets")

    def group(self, node):
        """All nodes have the same address, so a socket's group identifies the sender."""
        return FIRST_GROUP + int(node.name.removeprefix("n"))

    def wrapper(self, node):
        return ["setpriv", f"--regid={self.group(node)}", "--keep-groups"]

    def start(self, cluster):
        """Starts the nodes of a `harness.Cluster` so that they can be cut off."""
        for node, address in zip(cluster.nodes, cluster.seeds, strict=True):
            node.peers = address
            node.start(self.wrapper(node))
        cluster.start()

    @contextlib.contextmanager
    def cut(self, node, peers, ports=(), verdicts=DROP):
        """Separates a node from some peers, and from further ports."""
        links = [*((node, peer) for peer in peers), *((peer, node) for peer in peers)]
        routes = [(self.group(sender), receiver.peers.rpartition(":")[2]) for sender, receiver in links]
        self.nft(rules(routes + [(self.group(node), port) for port in ports], next(self.marks), verdicts))
        try:
            yield
        finally:
            self.nft("delete table ip cut\n")

    def nft(self, script, *flags):
        assert os.readlink(OWN_NAMESPACE) == self.namespace, "this thread is outside the test's network"
        subprocess.run(["nft", *flags, "--file", "-"], input=script, text=True, check=True)
