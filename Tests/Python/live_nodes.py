"""Real nodes and PostgreSQL servers on loopback, for all Python tests. The client's tests run it on Python 3.9."""

import contextlib
import http.client
import json
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BINARY = Path(os.environ.get("HERO_BINARY") or ROOT / ".build/debug/hero-supervisor").resolve()
STORES = ("sqlite", "postgres")
KEY = "admin-key-for-tests-only"
# Only a failing test waits this long.
PATIENCE = float(os.environ.get("HERO_TEST_PATIENCE", 120))
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("HERO_", "PG"))}
# A test of an outage's error must not wait for it to pass. An empty value restores the default.
ENVIRONMENT["HERO_PATIENCE"] = "0"
# The first copy of a changed service must otherwise last for ten seconds.
ENVIRONMENT["HERO_TEST_TRIAL_SECONDS"] = "0"
# Below the ports of the Swift tests, which stay unreserved while a server of theirs is down.
PORTS = range(8200, 10000)


class RPCError(Exception):
    def __init__(self, method, error):
        super().__init__(f"{method}: {error}")
        self.code = error["code"]


def wait_for(description, condition, patience=PATIENCE):
    """Returns the first true value of `condition()`. `description` may be a function, called on failure."""
    deadline, pause = time.monotonic() + patience, 0.002
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {description() if callable(description) else description}")
        time.sleep(pause)
        pause = min(pause * 2, 0.1)
    return value


def postgres_program(name):
    """Returns the path of a program of the newest PostgreSQL. The `psql` in PATH is a much slower Perl script."""
    found = Path("/usr/lib/postgresql").glob(f"*/bin/{name}")
    path = max(found, key=lambda path: float(path.parts[-3]), default=None)
    assert path, "PostgreSQL is not installed. Run `make test-integration`, which installs it."
    return path


def read_each(paths, read):
    """Returns `read(path)` by path. It skips the temporary files that a running node has renamed since."""
    found = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            found[path] = read(path)
    return found


def job(job_id, runner, payload="", **fields):
    required = dict(executor="shell", caller_id="", context_id="", timeout=0, env_vars={}, created_at="", updated_at="")
    return {"id": job_id, "runner": runner, "payload": payload, **required, **fields}


class Sandbox(contextlib.ExitStack):
    """A temporary directory and the processes that use it. Leaving the `with` block removes both."""

    def __init__(self):
        super().__init__()
        self.path = Path(tempfile.mkdtemp(prefix="hero-")).resolve()
        self.callback(shutil.rmtree, self.path, ignore_errors=True)
        self.path.chmod(0o755)  # PostgreSQL may run as another user.

    def __exit__(self, kind, error, traceback):
        if error:
            for log in sorted(self.path.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-15:], sep="\n", file=sys.stderr)
        return super().__exit__(kind, error, traceback)

    def port(self):
        """Returns a free port. A bound socket that never listens keeps others from it, also during a restart."""
        for port in random.SystemRandom().sample(PORTS, len(PORTS)):
            with socket.socket() as holder, socket.socket(type=socket.SOCK_DGRAM) as udp, contextlib.suppress(OSError):
                # TCP comes first, so that the UDP port of a node that restarts is never touched.
                holder.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                self.enter_context(holder.dup())
                return port
        raise AssertionError(f"no free port in {PORTS}")

    def spawn(self, name, command, **variables):
        with open(self.path / f"{name}.log", "ab") as log:
            process = subprocess.Popen(
                command, env=ENVIRONMENT | variables, cwd=self.path, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def store(self, kind, *server_settings):
        """Returns the `store` section of a configuration, and starts the server that it needs."""
        if kind == "sqlite":
            return {"sqlite": {}}
        postgres_program("initdb")
        script, port = ROOT / "scripts/postgres", self.port()
        directory = self.path / f"postgres-{port}"
        options = dict(check=True, cwd=self.path, env=ENVIRONMENT | {"POSTGRES_OWNER": str(os.getpid())})
        self.callback(subprocess.run, [script, "stop", directory], **options)
        subprocess.run([script, "start", directory, str(port), "fsync=off", *server_settings], **options)
        return {"postgres": {"url": f"postgresql://hero@127.0.0.1:{port}/hero"}}


class Node:
    def __init__(self, sandbox, binary, name, config):
        self.sandbox, self.binary, self.name = sandbox, binary, name
        self.port = sandbox.port()
        self.address = f"127.0.0.1:{self.port}"
        self.data = sandbox.path / name
        self.config = sandbox.path / f"{name}.json"
        self.config.touch(0o600)
        api = {"listen": self.address} | config.get("api", {})
        self.config.write_text(json.dumps({"auth": {"admin_secrets": [KEY]}} | config | {"api": api}))
        self.variables = {"HERO_CONFIG": str(self.config), "HERO_DATA_DIR": str(self.data), "HERO_NODE_NAME": name}
        self.process, self.connect = None, http.client.HTTPConnection

    @property
    def cli_endpoint(self):
        return self.address

    def launch(self, wrapper=()):
        """Starts the process without waiting for it. `wrapper` is a command prefix."""
        self.process = self.sandbox.spawn(self.name, [*wrapper, self.binary, "node"], **self.variables)

    def start(self, wrapper=()):
        self.launch(wrapper)
        wait_for(f"{self.name} to be ready", self.is_ready)
        return self

    def is_ready(self):
        assert self.process.poll() is None, f"{self.name} exited with status {self.process.returncode}"
        try:
            return self.http("GET", "/ready")[0] == 200
        except (ConnectionError, FileNotFoundError):
            return False

    def has_started(self):
        """Whether the node is ready, or only lacks a majority."""
        with contextlib.suppress(ConnectionError, FileNotFoundError):
            return self.is_ready() or "no majority" in self.http("GET", "/ready")[1]
        return False

    def stop(self):
        self.process.terminate()
        status = self.process.wait(PATIENCE)
        assert status == 0, f"{self.name} exited with status {status}"

    def http(self, method, path, body=None, key=KEY):
        with contextlib.closing(self.connect(self.address, timeout=PATIENCE)) as connection:
            headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json"}
            connection.request(method, path, body and body.encode(), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def respond(self, method, params, key=KEY):
        """Returns the whole JSON-RPC response."""
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        return json.loads(self.http("POST", "/", json.dumps(request), key)[1])

    def batch(self, calls):
        """Runs (method, params) pairs concurrently, and returns their responses in the order of the calls."""
        requests = [{"jsonrpc": "2.0", "id": n, "method": call[0], "params": call[1]} for n, call in enumerate(calls)]
        responses = json.loads(self.http("POST", "/", json.dumps(requests))[1]) if requests else []
        return sorted(responses, key=lambda response: response["id"])

    def call(self, method, /, **params):
        response = self.respond(method, params)
        if "error" in response:
            raise RPCError(method, response["error"])
        return response["result"]

    def jobs(self, **params):
        found, cursor = [], {}
        while True:
            page = self.call("jobs.query", limit=1000, **params, **cursor)
            found += page["jobs"]
            if page["next"] is None:
                return found
            cursor = {"cursor": page["next"]}

    def cli(self, *arguments, binary=None, check=True):
        done = subprocess.run(
            [binary or self.binary, *arguments],
            env=ENVIRONMENT | self.variables | {"HERO_ENDPOINTS": self.cli_endpoint, "HERO_SECRET": KEY},
            cwd=self.sandbox.path,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )
        assert not check or done.returncode == 0, f"{arguments} exited with status {done.returncode}: {done.stderr}"
        return done
