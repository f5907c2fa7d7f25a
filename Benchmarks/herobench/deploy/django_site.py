"""A Django application with `code.install`, on three nodes on loopback."""

import contextlib
import http.client
import itertools
import json
import secrets
import shutil
import socket
import subprocess
from pathlib import Path
from typing import Any

from live_nodes import KEY, PATIENCE, ROOT, Node, RPCError, Sandbox, job, wait_for

from .package_index import PACKAGES, PackageIndex

RUNNER = "mailer"
# A failover or a start is in progress.
TRANSIENT = (-32005, -32009)
CODE = {
    "from": "source",
    "install": {
        "files": ["requirements.txt"],
        "command": "python3 -m venv .venv && .venv/bin/pip install -r requirements.txt",
    },
    "prepare": ".venv/bin/python -m compileall -q mailer.py hero_supervisor",
    "before_update": ".venv/bin/python mailer.py migrate",
}
# `healthy_after` replaces the first copy's ten seconds, which would be most of each deployment.
SERVICE = {"runner": RUNNER, "nodes": "all", "worker": True, "healthy_after": "1s"}
WEB = SERVICE | {
    "command": 'echo "$(cat version) $(date +%s.%N)" >>"$STATE/starts"; exec .venv/bin/python -m gunicorn '
    '"mailer:application()" --preload --no-control-socket --bind "unix:$STATE/$HERO_NODE.sock"',
    "check": {"command": 'curl -fsS --unix-socket "$STATE/$HERO_NODE.sock" http://localhost/up', "start_period": "1m"},
    "stop_target": "main",
}
WORKERS = SERVICE | {"command": "exec .venv/bin/python -m hero_supervisor worker mailer:app --concurrency 1"}


class DjangoSite:
    """`file` has further sections for `apply`. Its services and runners are added to the site's own."""

    def __init__(self, binary: str, store: str, stack: contextlib.ExitStack, **file: dict[str, Any]) -> None:
        self.sandbox = sandbox = stack.enter_context(Sandbox())
        self.index, self.state = PackageIndex(sandbox.path / "index", stack), sandbox.path / "state"
        self.state.mkdir()
        self._binary, self._source, self._numbers = binary, sandbox.path / "source", itertools.count(1)
        self.nodes = self._start_nodes(store)
        self._check_out()
        code = CODE | {"env": {"PIP_INDEX_URL": self.index.url, "PIP_CONFIG_FILE": "/dev/null", "PIP_FIND_LINKS": ""}}
        runner = {"workers": "both", "concurrency": 16, "code": code, "env": {"STATE": str(self.state)}}
        runners = file.get("runners", {})
        file["runners"] = runners | {RUNNER: runner | runners.get(RUNNER, {})}
        file["services"] = {"web": WEB} | file.get("services", {})
        (sandbox.path / "hero.yaml").write_text(json.dumps({"name": RUNNER} | file))

    def _start_nodes(self, store: str) -> list[Node]:
        addresses, keys = [f"127.0.0.1:{self.sandbox.port()}" for _ in range(3)], [secrets.token_hex(32)]
        settings, nodes = self.sandbox.store(store), []
        for number, address in enumerate(addresses):
            cluster = {"listen": address, "seeds": addresses[:number], "keys": keys}
            nodes.append(Node(self.sandbox, self._binary, f"n{number + 1}", {"store": settings, "cluster": cluster}))
            nodes[-1].start()
        self.await_members(nodes)
        return nodes

    def await_members(self, nodes: list[Node]) -> None:
        def alive(node: Node) -> int:
            return sum(member["state"] == "alive" for member in node.call("cluster.members"))

        wait_for("all members", lambda: all(node.is_ready() and alive(node) == len(nodes) for node in nodes))

    def _check_out(self) -> None:
        package, ignored = ROOT / "clients/python/hero_supervisor", shutil.ignore_patterns("__pycache__")
        shutil.copytree(package, self._source / package.name, ignore=ignored)
        shutil.copy(Path(__file__).with_name("mailer.py"), self._source)
        (self._source / "requirements.txt").write_text("\n".join([*PACKAGES, ""]))
        self._git("init", "--quiet")

    def _git(self, *arguments: str) -> None:
        author = ["-c", "user.name=Benchmark", "-c", "user.email=benchmark@example.com", "-c", "commit.gpgSign=false"]
        subprocess.run(["git", *author, *arguments], cwd=self._source, check=True)

    def commit(self, is_broken: bool = False) -> str:
        """Changes one line, and returns the new version."""
        version = str(next(self._numbers))
        (self._source / "version").write_text(version + " broken" * is_broken)
        self._git("add", ".")
        self._git("commit", "--quiet", "--message", version)
        return version

    def launch(self, *arguments: str) -> subprocess.Popen[bytes]:
        endpoints = ",".join(node.address for node in self.nodes)
        # An empty patience is the default one.
        variables = {"HERO_ENDPOINTS": endpoints, "HERO_SECRET": KEY, "HERO_PATIENCE": ""}
        return self.sandbox.spawn("command", [self._binary, *arguments], **variables)

    def run(self, *arguments: str) -> None:
        if status := self.launch(*arguments).wait(5 * PATIENCE):
            raise SystemExit(f"no figure: {' '.join(arguments)} exited with status {status}")

    def apply(self) -> None:
        self.run("apply", "-f", "hero.yaml")

    def call(self, method: str, /, **params: object) -> Any:
        """Calls a running node, and repeats that through a failover."""

        def attempt() -> list[Any]:
            try:
                return [next(node for node in self.nodes if node.process.poll() is None).call(method, **params)]
            except RPCError as error:
                if error.code not in TRANSIENT:
                    raise
                return []

        return wait_for(f"{method} to be available", attempt)[0]

    def get(self, node: Node, path: str) -> dict[str, str] | None:
        """Returns the response of the node's copy of `web`: None if it takes no connection, and {} for an error."""
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(PATIENCE)
            try:
                connection.sock.connect(f"{self.state}/{node.name}.sock")
                connection.request("GET", path)
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else {}
            except (ConnectionError, FileNotFoundError):
                return None

    def versions(self) -> set[str | None]:
        """Returns the versions of each node's copy of `web` and of a new job. None stands for a failure."""
        copies = {(self.get(node, "/up") or {}).get("version") for node in self.nodes}
        return copies | {self.call("job.run", job=job(secrets.token_hex(8), RUNNER, "cat version")).get("success")}

    def first_start(self, version: str, since: float) -> float:
        """Returns the seconds until a copy of `web` began with this version."""
        lines = [line.split() for line in (self.state / "starts").read_text().splitlines()]
        return min(float(line[-1]) for line in lines if line[0] == version and float(line[-1]) > since) - since
