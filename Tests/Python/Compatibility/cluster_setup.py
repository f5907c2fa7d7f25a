"""Records a data directory from `cluster init`, and yields facts about the cluster that grows from it."""

import contextlib
import functools
import http.client
import json
import ssl
import subprocess

from live_nodes import ENVIRONMENT, PATIENCE, Node, Sandbox, wait_for

from . import archives
from .facts import shape, values

MEMBER_NAME = "hero-supervisor-member.invalid"
JOB = ["job", "run", "--runner", "default", "--secret-env", "S=password", "echo $S | base64"]


class Member(Node):
    """A node that is configured by its data directory. Variables replace the ports, which may be taken by now."""

    def __init__(self, sandbox, binary, name):
        super().__init__(sandbox, binary, name, {})
        peers = f"127.0.0.1:{sandbox.port()}"
        self.flags = ["--name", name, "--api", self.address, "--cluster", peers]
        self.variables = {"HERO_DATA_DIR": str(self.data), "HERO_RETENTION_DAYS": "0"}
        self.variables |= {"HERO_API_LISTEN": self.address, "HERO_CLUSTER_LISTEN": peers}

    def run(self, *arguments, wrapper=()):
        options = dict(env=ENVIRONMENT | {"HERO_DATA_DIR": str(self.data)}, text=True, timeout=PATIENCE)
        done = subprocess.run([*wrapper, self.binary, *arguments], capture_output=True, **options)
        assert done.returncode == 0, f"{arguments} exited with status {done.returncode}: {done.stderr}"
        return done.stdout

    def json(self, *arguments):
        return json.loads(self.run(*arguments, "--json"))

    def start(self):
        # Every member must accept the recorded admin key, and have a certificate of the recorded CA.
        context = ssl.create_default_context(cafile=self.sandbox.path / "n1/ca.pem")
        self.connect = functools.partial(http.client.HTTPSConnection, context=context)
        return super().start()

    def certified_names(self):
        with contextlib.closing(self.connect(self.address, timeout=PATIENCE)) as connection:
            connection.connect()
            return [name for _, name in connection.sock.getpeercert()["subjectAltName"]]

    def http(self, method, path, body=None, key=None):
        return super().http(method, path, body, (self.sandbox.path / "n1/admin.secret").read_text().strip())


def record(binary, fixtures):
    with Sandbox() as sandbox:
        node = Member(sandbox, binary, "n1")
        # The recorded certificate and token have already expired, so that no fact changes until the CA does.
        node.run("cluster", "init", *node.flags, wrapper=["faketime", "--exclude-monotonic", "3 years ago"])
        expired = {path: path.read_bytes() for path in (node.data / "node.pem", node.data / "node.key")}
        node.start().call("secret.set", runner="default", name="password", value="recorded")
        node.run(*JOB, "--id", "recorded")
        node.stop()
        for path, content in expired.items():
            path.write_bytes(content)
        archives.pack(fixtures / "init.tar.xz", node)


def collect(binary, fixtures):
    with Sandbox() as sandbox:
        first, joined, recovered = (Member(sandbox, binary, name) for name in ("n1", "n2", "n3"))
        archives.unpack(fixtures / "init.tar.xz", first)
        settings = first.run("config", "show", "--json").replace(str(sandbox.path), ".")
        yield from values("settings", json.loads(settings)["configuration"])
        yield from values("tokens", first.start().json("cluster", "token", "list"))
        yield from values("the recorded job", first.call("job.result", job_id="recorded"))
        yield f"a new job prints {first.run(*JOB)!r}"

        created = first.json("cluster", "token", "create")
        yield from shape("`cluster token create` output", created)
        yield from shape("`cluster token show` output", first.json("cluster", "token", "show", created["token"]))
        choice = ["--sqlite"] if "--sqlite" in joined.run("cluster", "join", "--help") else []
        joining = joined.json("cluster", "join", created["token"], *joined.flags, *choice)
        yield from shape("`cluster join` output", joining)
        yield from shape("`cluster token revoke` output", first.json("cluster", "token", "revoke", created["token"]))
        joined.start()
        for member in (first, joined):
            yield f"the certificate of {member.name} names {MEMBER_NAME}: {MEMBER_NAME in member.certified_names()}"
        yield from values("secrets at a new member", wait_for("the secret", lambda: joined.call("secret.list")))

        first.run("store", "export", "--allow-partial", "--output", sandbox.path / "export.jsonl")
        recovery = ["--recover", first.data / "recovery.json"]
        yield from shape("`cluster init` output", recovered.json("cluster", "init", *recovery, *recovered.flags))
        recovered.run("store", "import", sandbox.path / "export.jsonl")
        yield f"a job of the recovered cluster prints {recovered.start().run(*JOB)!r}"
