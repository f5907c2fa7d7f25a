"""Checks a node's webhooks against PyPI's standardwebhooks: webhook_checks.py BINARY CHECK."""

import base64
import contextlib
import email.utils
import http.server
import json
import os
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

from live_nodes import Node, Sandbox, wait_for
from standardwebhooks import Webhook

BINARY = os.path.abspath(sys.argv[1])
ENVIRONMENT = {"PATH": "/usr/bin:/bin", "HERO_DATA_DIR": "n1"}


def secret(length=32):
    return "whsec_" + base64.b64encode(bytes(range(length))).decode()


def run(*command):
    return subprocess.run(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=True).stdout


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["content-length"]))
        self.time = time.monotonic()
        status, headers = self.server.responses.pop(0) if self.server.responses else (204, {})
        self.server.requests.append(self)
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()


class Receiver(http.server.ThreadingHTTPServer):
    """Returns the given responses, then 204."""

    def __init__(self, *responses, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.responses, self.requests = list(responses), []
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}/"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()


@contextlib.contextmanager
def node(*hooks, wrapper=()):
    """Starts a node, runs a job, and waits for each webhook's first attempt."""
    hooks = [{"name": f"h{i}", "secret": secret(), "allow_private": True, **hook} for i, hook in enumerate(hooks)]
    started = Node(sandbox, BINARY, "n1", {"auth": {}, "runners": [{"name": "r"}], "webhooks": hooks}).start(wrapper)
    end_job()
    wait_for("the first attempts", lambda: all(status["delivered"] + status["failed"] for status in statuses()))
    yield
    started.stop()


def end_job():
    run(BINARY, "job", "run", "--runner", "r", "--executor", "echo", "text")


def statuses():
    return json.loads(run(BINARY, "webhook", "list", "--json"))


def signatures():
    receivers = {text: Receiver() for n in (24, 31, 32) for text in (secret(n), secret(n).rstrip("="))}
    with node(*({"url": receiver.url, "secret": text} for text, receiver in receivers.items())):
        for text, receiver in receivers.items():
            request = receiver.requests[0]
            assert Webhook(text).verify(request.body, dict(request.headers))["type"] == "job.completed"
        assert request.headers["user-agent"].startswith("hero-supervisor/")
    assert "whsec_" not in Path("n1.log").read_text()


def secret_warning():
    receiver, text = Receiver(), bytes(range(16)).hex()
    with node({"url": receiver.url, "secret": text}):
        Webhook(text.encode()).verify(receiver.requests[0].body, dict(receiver.requests[0].headers))
    assert "is not whsec_ followed by base64" in Path("n1.log").read_text()


def retry_after():
    short = Receiver((429, {"Retry-After": "2"}))
    long = Receiver((503, {"Retry-After": email.utils.formatdate(time.time() + 3600, usegmt=True)}))
    with node({"url": short.url}, {"url": long.url}):
        end_job()
        wait_for("the deliveries", lambda: statuses()[0]["delivered"] == 2)
        assert short.requests[1].time - short.requests[0].time >= 2
        assert len(long.requests) == 1 and statuses()[1]["waiting"] == 2


def gone():
    receiver, control = Receiver((410, {})), Receiver((500, {}))
    with node({"url": receiver.url}, {"url": control.url}):
        end_job()
        wait_for("the deliveries", lambda: statuses()[1]["delivered"] == 2)
        assert len(receiver.requests) == 1 and "disabled" in statuses()[0]["problem"]
    with node({"url": receiver.url}):
        wait_for("the deliveries", lambda: statuses()[0]["delivered"] == 3)


def ca_file():
    os.mkdir("system")
    for name, path in ("server", "system/ca-certificates.crt"), ("other", "other.crt"):
        options = f"-subj /CN={name} -addext subjectAltName=IP:127.0.0.1 -keyout {name}.key -out {path}"
        run(*f"openssl req -x509 -newkey ed25519 -nodes {options}".split())
    run("openssl", "rehash", "system")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("system/ca-certificates.crt", "server.key")
    url = Receiver(tls=tls).url
    # In the node's own mount namespace, the server's certificate is a system CA.
    wrapper = ["unshare", "--mount", "sh", "-c", 'mount --bind system /etc/ssl/certs && exec "$@"', "sh"]
    hooks = [{"url": url, "ca_file": path} for path in (None, "system/ca-certificates.crt", "other.crt")]
    with node(*hooks, wrapper=wrapper):
        assert [status["delivered"] for status in statuses()] == [1, 1, 0], statuses()


if __name__ == "__main__":
    os.umask(0o077)
    with Sandbox() as sandbox:
        os.chdir(sandbox.path)
        globals()[sys.argv[2]]()
