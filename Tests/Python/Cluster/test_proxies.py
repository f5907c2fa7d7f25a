"""The HTTPS recipes in deploy/, with the real proxies in front of a node from `cluster init`."""

import contextlib
import http.client
import json
import os
import socket
import ssl

import pytest
from live_nodes import PATIENCE, ROOT, Sandbox, wait_for
from test_join import Machine

HOST = "hero.example"
CLIENT = "127.0.0.9"


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        node, public = Machine(sandbox, "n1"), sandbox.path / "public"
        node.init()
        config = json.loads((node.data / "node.json").read_text())
        config["api"] |= {"trusted_proxies": ["127.0.0.1"], "allowed_hosts": [HOST]}
        (node.data / "node.json").write_text(json.dumps(config | {"log": {"audit_file": "audit.log"}}))
        node.run("cluster", "certs", "init", "--out", public)
        node.run("cluster", "certs", "issue", "proxy", "--authority", public, "--dns", HOST, "--ip", "127.0.0.1")
        (public / "both.pem").write_text((public / "proxy.pem").read_text() + (public / "proxy.key").read_text())
        yield node.start()


class Proxy:
    """Runs a recipe with only its addresses and paths replaced."""

    def __init__(self, kind, sandbox, node, ca):
        self.port, self.directory, self.public = sandbox.port(), sandbox.path, node.sandbox.path / "public"
        self.upstream = {"127.0.0.1:8082": node.address, "/etc/ssl/hero-cluster-ca.pem": ca}
        homes = dict.fromkeys(["XDG_CONFIG_HOME", "XDG_DATA_HOME"], str(sandbox.path))
        self.process = sandbox.spawn(kind, getattr(self, kind)(), **homes)
        wait_for(f"{kind} to listen", self.is_listening)

    def recipe(self, name, replacements):
        text = (ROOT / "deploy" / name).read_text()
        for old, new in (self.upstream | replacements).items():
            assert old in text
            text = text.replace(old, str(new))
        (self.directory / name).write_text(text)
        return self.directory / name

    def nginx(self):
        recipe = self.recipe("nginx-https.conf", {
            "listen 443": f"listen 127.0.0.1:{self.port}",
            "/etc/ssl/certs/hero.example.pem": self.public / "proxy.pem",
            "/etc/ssl/private/hero.example.key": self.public / "proxy.key",
        })
        paths = " ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.directory / "main.conf").write_text(
            f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths} include {recipe}; }}"
        )
        return ["/usr/sbin/nginx", "-p", self.directory, "-e", "stderr", "-c", "main.conf"]

    def haproxy(self):
        return ["/usr/sbin/haproxy", "-db", "-n", "100", "-f", self.recipe("haproxy-https.cfg", {
            "bind :443": f"bind 127.0.0.1:{self.port}", "/etc/haproxy/hero.example.pem": self.public / "both.pem",
        })]

    def caddy(self):
        site = f"""{{
              admin off
              auto_https off
            }}
            https://:{self.port} {{
              bind 127.0.0.1
              tls {self.public}/proxy.pem {self.public}/proxy.key"""
        recipe = self.recipe("Caddyfile-https", {HOST + " {": site})
        return ["/usr/bin/caddy", "run", "--adapter", "caddyfile", "--config", recipe]

    def is_listening(self):
        assert self.process.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def status(self, path, headers=None, body=None):
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.port, timeout=PATIENCE, source_address=(CLIENT, 0),
            context=ssl.create_default_context(cafile=self.public / "ca.pem"),
        )
        with contextlib.closing(connection):
            connection.request("POST" if body else "GET", path, body, {"Host": HOST} | (headers or {}))
            return connection.getresponse().status


@pytest.fixture(params=["nginx", "haproxy", "caddy"])
def kind(request):
    return request.param


def test_forwards_jobs_files_and_the_dashboard(kind, sandbox, node):
    proxy = Proxy(kind, sandbox, node, node.data / "ca.pem")
    wait_for("the node to be ready behind the proxy", lambda: proxy.status("/ready") == 200)
    key = {"Authorization": "Bearer " + (node.data / "admin.secret").read_text().strip()}
    assert [proxy.status("/"), proxy.status("/metrics"), proxy.status("/metrics", key)] == [200, 401, 200]
    upgrade = {
        "Connection": "Upgrade", "Upgrade": "websocket", "Origin": f"https://{HOST}",
        "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "==",
    }
    assert proxy.status("/ws", upgrade) == 101

    (sandbox.path / "in").write_bytes(os.urandom(100_000))
    node.run(
        "job", "run", f"--endpoint=https://127.0.0.1:{proxy.port}", f"--ca-file={proxy.public}/ca.pem",
        f"--secret-file={node.data}/admin.secret", "--runner=default", "--input=in", "--artifact=out", "cp in out",
        cwd=sandbox.path,
    )
    assert (sandbox.path / "out").read_bytes() == (sandbox.path / "in").read_bytes()

    # The padding exceeds nginx's default limit.
    call = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "register_runner", "params": {"name": kind, "queue": kind}})
    headers = key | {"Content-Type": "application/json", "X-Forwarded-For": "127.0.0.8"}
    assert proxy.status("/", headers, call + " " * 2**20) == 200
    audit = node.data / "audit.log"
    (line,) = wait_for("the audit line", lambda: [line for line in audit.read_text().splitlines() if kind in line])
    assert CLIENT in line


def test_rejects_a_node_of_another_ca(kind, sandbox, node):
    proxy = Proxy(kind, sandbox, node, node.sandbox.path / "public/ca.pem")

    def status():
        # HAProxy closes the connections in flight when its first check marks the node down.
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            return proxy.status("/ready")

    assert wait_for("a response", status) in (502, 503)
