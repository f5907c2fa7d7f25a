"""Nodes from `cluster init` and `cluster join`."""

import contextlib
import functools
import http.client
import itertools
import json
import shutil
import socket
import subprocess

from harness import LONGEST_STALL, Cluster, Member, merged
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE

# What an operator restores before a node starts on a new disk.
CREDENTIALS = {"node.json", "node.pem", "node.key", "ca.pem", "ca.key", "cluster.keys", "secrets.keys"}
CREDENTIALS |= {"admin.secret", "postgres.url", "recovery.json"}


class LocalConnection(http.client.HTTPConnection):
    """Uses a node's Unix socket, which spares a busy machine thousands of TLS handshakes."""

    def __init__(self, path, address, timeout):
        super().__init__(address, timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self.path))


class JoinedNode(Member):
    def __init__(self, sandbox, name, machines):
        self.machines = machines
        self.sandbox, self.name, self.process, self.binary = sandbox, name, None, BINARY
        self.address, self.peers = (f"127.0.0.1:{sandbox.port()}" for _ in range(2))
        self.data = sandbox.path / name / "data"
        self.variables = {"HERO_DATA_DIR": str(self.data)}
        self.connect = functools.partial(LocalConnection, self.data / "api.sock")
        # The path from which the node runs, where an upgrade puts another program.
        self.program = sandbox.path / "programs" / name
        self.program.parent.mkdir(exist_ok=True)
        self.install(BINARY)

    @property
    def cli_endpoint(self):
        return f"unix:{self.data}/api.sock"

    def try_call(self, method, /, **params):
        """Returns None instead of any error, also if the node freezes meanwhile."""
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        headers = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"}
        with contextlib.closing(self.connect(self.address, timeout=LONGEST_STALL)) as connection:
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection.request("POST", "/", request, headers)
                return json.load(connection.getresponse()).get("result")

    def install(self, binary):
        link = self.program.with_suffix(".new")
        link.symlink_to(binary)
        link.replace(self.program)

    def launch(self, wrapper=()):
        self.process = self.machines.launch(self, [*wrapper, self.program, "node"])

    def set_up(self, *arguments):
        command = [BINARY, "cluster", *arguments, "--name", self.name, "--api", self.address, "--cluster", self.peers]
        options = dict(env=ENVIRONMENT | self.variables, capture_output=True, text=True, timeout=PATIENCE)
        done = subprocess.run(command, **options)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def join(self, token, is_shared):
        self.set_up("join", token, *([] if is_shared else ["--sqlite"]))

    def configure(self, changes):
        file = self.data / "node.json"
        file.write_text(json.dumps(merged(json.loads(file.read_text()), changes)))


class JoinedCluster(Cluster):
    def __init__(self, sandbox, machines, url, size, config, confines=False):
        """`url` is that of the database, or None for SQLite. `config` is merged into each node's file."""
        self.sandbox, self.machines = sandbox, machines
        self.nodes = [JoinedNode(sandbox, f"n{number}", machines) for number in range(1, size + 1)]
        self.numbers = itertools.count(size + 1)
        self.config = merged({"cluster": {"seeds": [node.peers for node in self.nodes]}}, config)
        self.check_patience(config.get("store", {}).get("postgres", {}), config.get("cluster", {}).get("profile"))
        first = self.nodes[0]
        flags = [*(["--postgres", url] if url else []), *(["--confine"] if confines else [])]
        token = json.loads(first.set_up("init", "--json", *flags))["token"]
        (first.data / "admin.secret").write_text(KEY + "\n")
        self.authority = shutil.copy(first.data / "ca.pem", sandbox.path)
        for node in self.nodes:
            if node is not first:
                node.join(token, is_shared=bool(url))
            node.others = self.nodes
            node.configure(config)
            node.start()
            # With them, the first node would have waited for the others.
            node.configure(self.config)
        self.start()

    def new_node(self):
        """Returns a node that has yet to join."""
        node = JoinedNode(self.sandbox, f"n{next(self.numbers)}", self.machines)
        node.others = self.nodes
        return node

    def wipe(self, *nodes):
        """Deletes all but the configuration and the credentials."""
        for path in [path for node in nodes for path in node.data.iterdir() if path.name not in CREDENTIALS]:
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    def start_worker(self, name, runner, *flags):
        """It calls the last node first."""
        endpoints = ",".join(f"https://{node.address}" for node in reversed(self.nodes))
        command = [BINARY, "worker", "--name", name, "--runner", runner, *flags]
        variables = {"HERO_ENDPOINTS": endpoints, "HERO_SECRET": KEY, "HERO_CA_FILE": str(self.authority)}
        return self.sandbox.spawn(name, command, **variables)
