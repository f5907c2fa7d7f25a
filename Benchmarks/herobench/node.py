"""A node under measurement, standalone or a member of a cluster."""
import json
import os
import re
import select
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from .connection import Connection
from .processor_time import Stopwatch, total

EXECUTORS = {"true": {"command": ["/bin/true"], "payload": "stdin"}}
RUNNERS = [{"name": "bench", "queue": "bench", "concurrency": 16}]
RUNNERS += [{"name": f"runner-{n}", "queue": f"q{n}"} for n in (1, 2, 44)]


def free_port():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def wait_for(port, process):
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        try:
            socket.create_connection(("127.0.0.1", port), 0.2).close()
            return
        except OSError:
            if process.poll() is not None:
                raise SystemExit("a server ended before it listened")
            time.sleep(0.001)
    raise SystemExit("a server did not listen within 120 s")


def until(seconds, complaint, condition, pause=0.01):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"{complaint} within {seconds} s")
        time.sleep(pause)


def call(method, params, number=1):
    return {"jsonrpc": "2.0", "id": number, "method": method, "params": params}


class Node:
    """A node's process, its temporary directory and a connection to it. It can be started again after `kill`.

    `settings` is its configuration, `wrapper` a command prefix, and `host` where it runs (default: loopback)."""

    def __init__(self, binary, settings, name=None, host=None, wrapper=(), tls=False):
        self.name, self.host, self._tls = name or "the node", host, tls
        self.address, self.port = host.address if host else "127.0.0.1", free_port()
        self.directory = Path(tempfile.mkdtemp(prefix="hero-bench-"))
        self.secret = settings.get("auth", {}).get("admin_secrets", [None])[0]
        self.process = self.ready_ms = None
        self.connection = self.connect()
        api = {**settings.get("api", {}), "listen": f"{self.address}:{self.port}"}
        if tls:
            api["tls"] = certificate(binary, self.directory)
        configuration = self.directory / "cluster.json"
        configuration.touch(0o600)
        configuration.write_text(json.dumps({**settings, "api": api}))
        self._command = [*wrapper, *(host.words if host else []), binary, "node", *(["--name", name] if name else [])]
        self._command += ["--config", configuration, "--data-dir", self.directory / "data"]

    @classmethod
    def standalone(cls, binary, runners=RUNNERS, tls=False, wrapper=(), **settings):
        """Starts a node on loopback and waits until it is ready."""
        node = cls(binary, {"executors": EXECUTORS, "runners": runners, **settings}, wrapper=wrapper, tls=tls)
        try:
            node.ready_ms = node.start_until_ready()
        except BaseException:
            node.discard()
            raise
        node.secret = node.secret or (node.directory / "data/admin.secret").read_text().strip()
        node.connection = node.connect()
        return node

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self, environment=None):
        with open(self.directory / "log", "a") as log:
            self.process = subprocess.Popen(self._command, stdin=subprocess.DEVNULL, stderr=log, env=environment)

    def stop(self):
        """Shuts the node down with SIGTERM and removes its directory. Idempotent."""
        try:
            if self.process:
                self.process.terminate()
                self.process.wait(60)
        finally:
            self.discard()

    def restart_ms(self):
        """Shuts the node down cleanly, starts it again, and returns the milliseconds from exec until it is ready."""
        until(10, "a node is not ready", lambda: self.request("GET", "/ready")[0] == 200)
        self.connection.close()
        self.process.terminate()
        self.process.wait(60)
        return self.start_until_ready()

    def start_until_ready(self):
        """Starts the node, and returns the milliseconds from exec until it reports that it is ready, as it does to systemd
        (sd_notify(3)). That comes after it listens, and needs no polling."""
        path = self.directory / "notify"
        path.unlink(missing_ok=True)
        environment = os.environ | {"NOTIFY_SOCKET": str(path)}
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(str(path))
            started = time.monotonic()
            self.start(environment)
            end = os.pidfd_open(self.pid)
            poller = select.poll()
            for descriptor in manager, end:
                poller.register(descriptor, select.POLLIN)
            readable = dict(poller.poll(120_000))
            milliseconds = (time.monotonic() - started) * 1000
            os.close(end)
            if manager.fileno() not in readable or manager.recv(64) != b"READY=1":
                raise SystemExit(f"no figure: a node did not become ready\n{self.log()}")
            return milliseconds

    def discard(self):
        """Kills the node and removes its directory."""
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def log(self):
        return (self.directory / "log").read_text()

    def connect(self, secret=None, retries=True):
        """Returns a new connection, with the admin key by default."""
        return Connection(self.address, self.port, secret or self.secret, self._tls, retries)

    @property
    def pid(self):
        return self.process.pid

    @property
    def is_alive(self):
        return self.process is not None

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None
        self.connection.close()

    def request(self, method, path):
        return self.connection.request(method, path)

    def answer(self, method, params=()):
        """The whole answer, an error too."""
        return self.connection.post(call(method, params))[1]

    def rpc(self, method, params=()):
        answer = self.answer(method, params)
        if "error" in answer:
            raise SystemExit(f"{method} at {self.name}: {answer['error']}")
        return answer["result"]

    def batch(self, calls):
        """Calls of (method, params) in one request."""
        calls = [call(method, params, n) for n, (method, params) in enumerate(calls)]
        for answer in self.connection.post(calls)[1]:
            if "error" in answer:
                raise SystemExit(f"{self.name}: {answer['error']}")

    def metric(self, words):
        text = self.request("GET", "/metrics")[1].decode()
        found = re.findall(rf"^{re.escape(words)} (\S+)$", text, re.MULTILINE)
        return float(found[0]) if found else 0.0

    def resident_mib(self):
        return resident_mib(self.pid)

    def control_groups(self):
        """The directory in which the node has made its own for the control groups of jobs, if it makes any."""
        found = re.search(r"contained by control groups path=(\S+)", self.log())
        return os.path.dirname(found.group(1)) if found else None

    def start_cpu_ms(self):
        """Milliseconds of processor time from exec until the node had nothing to do any more; to be asked first."""
        stopwatch = Stopwatch(self.pid)
        stopwatch.start()
        stopwatch.stop()
        return total(self.pid).seconds * 1000

    def fill(self, jobs):
        """Creates and starts jobs, 500 in a batch."""
        for start in range(0, len(jobs), 500):
            part = jobs[start : start + 500]
            self.batch([("jobs.create", {"secret": self.secret, "job": new}) for new in part])
            self.batch([("job.start", {"secret": self.secret, "job_id": new["id"]}) for new in part])

    def states(self):
        """The state of each member, as this node sees it."""
        return {member["name"]: member["state"] for member in self.rpc("cluster.members")}

    def runners(self):
        """How many runners of the whole cluster this node knows."""
        return self.rpc("cluster.status")["runners"]["total"]

    def failed_calls(self):
        text = self.request("GET", "/metrics")[1].decode()
        return sum(int(n) for n in re.findall(r'^hero_rpc_calls_total\{[^}]*code="-\d+"\} (\d+)$', text, re.MULTILINE))

    def is_complete(self, count):
        """Ready, with a link to each of `count` live members."""
        try:
            return (
                self.request("GET", "/ready")[0] == 200
                and list(self.states().values()).count("alive") == count
                and self.metric("hero_cluster_links") == count - 1
            )
        except OSError:
            return False


def certificate(binary, directory):
    """The section `api.tls` for a node at 127.0.0.1."""
    authority = os.path.join(directory, "authority")
    for words in (["init", "--out", authority], ["issue", "node", "--authority", authority, "--ip", "127.0.0.1"]):
        subprocess.run([binary, "cluster", "certs", *words], check=True, stdout=subprocess.DEVNULL)
    return {"certificate": f"{authority}/node.pem", "key": f"{authority}/node.key"}


def resident_mib(pid, field="VmRSS"):
    with open(f"/proc/{pid}/status") as f:
        return int(re.search(rf"{field}:\s+(\d+)", f.read()).group(1)) / 1024
