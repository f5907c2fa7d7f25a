"""Debian's HAProxy with a file from deploy/ or the manual, in which only addresses and paths are replaced."""

import csv
import re
import socket

from live_nodes import ROOT, wait_for

TCP_RECIPE = "autoscaling.md"


def text_block(page):
    [block] = re.findall(r"```text\n(.*?)```", (ROOT / "docs/operations" / page).read_text(), re.S)
    return block


class Balancer:
    """`certificate` is a file with the frontend's certificate and key, and `ca` verifies nodes that use HTTPS."""

    def __init__(self, sandbox, recipe, nodes, certificate=None, ca=None):
        port = sandbox.port()
        self.address, self.socket = f"127.0.0.1:{port}", sandbox.path / f"haproxy-{port}.sock"
        text = text_block(recipe) if recipe == TCP_RECIPE else (ROOT / "deploy" / recipe).read_text()
        text = re.sub(r"  server (node|n1) \S+\n", text_block("keys-and-tls.md"), text)
        text = re.sub(r"bind :\d+", f"bind {self.address}", text)
        text = text.replace("/etc/haproxy/hero.example.pem", str(certificate))
        text = text.replace("/etc/ssl/hero-cluster-ca.pem", str(ca))
        servers = {str(number): f"  server {node.name} {node.address}\n" for number, node in enumerate(nodes, 1)}
        text, count = re.subn(r"  server \D+(\d) \S+:8082\n", lambda match: servers.get(match[1], ""), text)
        backends = text.count("option httpchk")
        assert count == 3 * backends and len(re.findall(r"^ +server ", text, re.M)) == backends * len(nodes)
        config = self.socket.with_suffix(".cfg")
        config.write_text(f"global\n  stats socket {self.socket}\n{text}")
        sandbox.spawn(config.stem, ["/usr/sbin/haproxy", "-db", "-n", "200", "-f", config])
        wait_for("HAProxy", self.socket.exists)

    def column(self, name):
        """Returns a column of HAProxy's statistics for each node of the first backend."""
        with socket.socket(socket.AF_UNIX) as connection:
            wait_for("HAProxy's statistics", lambda: connection.connect_ex(str(self.socket)) == 0)
            connection.sendall(b"show stat -1 4 -1\n")
            with connection.makefile() as lines:
                rows = list(csv.DictReader(lines))
        return {row["svname"]: row[name] for row in rows if row["# pxname"] == rows[0]["# pxname"]}

    def wait_for(self, **states):
        """Waits until nodes are UP, DOWN, or NOLB, which means that they get no new calls."""
        wait_for(lambda: f"{states}: {self.column('status')}", lambda: states.items() <= self.column("status").items())
