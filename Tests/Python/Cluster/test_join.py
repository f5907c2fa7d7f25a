"""`cluster init`, `cluster join`, join tokens, certificate renewal and recovery."""

import base64
import functools
import http.client
import json
import os
import shutil
import socket
import ssl
import subprocess
import time
from pathlib import Path

import pytest
from harness import LONG_LEASE, PATIENT_PROFILE, Cluster, Member, error_code, members, settled
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, read_each, wait_for

DAY = 86400
NOBODY = 65534


class Machine(Member):
    """A node that gets nothing but its data directory, and the patience of a `Cluster`."""

    def __init__(self, sandbox, name):
        self.sandbox, self.binary, self.name, self.process = sandbox, BINARY, name, None
        self.address, self.peers = (f"127.0.0.1:{sandbox.port()}" for _ in range(2))
        self.data = sandbox.path / name / "data"
        self.variables = {"HERO_DATA_DIR": str(self.data)}

    def launch(self, wrapper=()):
        settings = [f"HERO_CLUSTER_PROFILE={PATIENT_PROFILE}"]
        if (self.data / "postgres.url").exists():
            settings.append(f"HERO_STORE_POSTGRES_LEASE_SECONDS={LONG_LEASE}")
        super().launch(["env", *settings, *wrapper])

    def run(self, *arguments, status=0, stdin="", cwd=None):
        options = dict(env=ENVIRONMENT | self.variables, capture_output=True, text=True, timeout=PATIENCE)
        done = subprocess.run([BINARY, *arguments], input=stdin, cwd=cwd or self.sandbox.path, **options)
        # The second node of a SQLite cluster makes its choice, unless a usage error is what the test expects.
        if status != 2 and done.returncode == 2 and "pass --sqlite" in done.stderr:
            return self.run(*arguments, "--sqlite", status=status, stdin=stdin, cwd=cwd)
        assert done.returncode == status, done.stderr
        return done.stderr if status else done.stdout

    def set_up(self, *arguments, **options):
        defaults = {"--name": self.name, "--api": self.address, "--cluster": self.peers}
        flags = [word for pair in defaults.items() if pair[0] not in arguments for word in pair]
        return self.run("cluster", *arguments, *flags, **options)

    def init(self, *flags):
        return json.loads(self.set_up("init", "--json", *flags))["token"]

    def join(self, token, *flags):
        self.set_up("join", token, *flags)
        return self

    def refusal(self, status, *arguments):
        """Returns the error of a setup that must leave nothing behind."""
        error = self.set_up(*arguments, status=status)
        assert not self.data.parent.exists()
        return error

    @property
    def trust(self):
        context = ssl.create_default_context(cafile=self.data / "ca.pem")
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    @property
    def connect(self):
        return functools.partial(http.client.HTTPSConnection, context=self.trust)

    def http(self, method, path, body=None, key=None):
        return super().http(method, path, body, (self.data / "admin.secret").read_text().strip())

    @property
    def log(self):
        return (self.sandbox.path / f"{self.name}.log").read_text()

    def files(self):
        found = read_each(filter(Path.is_file, self.data.iterdir()), Path.read_bytes)
        return {path.name: content for path, content in found.items()}

    def days_left(self, host="127.0.0.1"):
        """Verifies the API's certificate for `host`, and returns its remaining lifetime."""
        with socket.create_connection(self.address.split(":")) as plain:
            with self.trust.wrap_socket(plain, server_hostname=host) as secure:
                return (ssl.cert_time_to_seconds(secure.getpeercert()["notAfter"]) - time.time()) / DAY

    def age_certificate(self, seconds_left, age=200 * DAY):
        """Signs the certificate again with an earlier expiry."""
        work = self.data.parent
        (work / "index").write_text("")
        (work / "ca.cnf").write_text(
            "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\ncopy_extensions=copy\n[any]\nCN=supplied\n"
        )
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + by)) for by in (-age, seconds_left))
        for command in (
            "x509 -x509toreq -in data/node.pem -key data/node.key -copy_extensions copy -out request",
            "ca -batch -config ca.cnf -policy any -md sha256 -rand_serial -outdir . -notext -cert data/ca.pem "
            f"-keyfile data/ca.key -in request -out aged -startdate {start} -enddate {end}",
        ):
            subprocess.run(["openssl", *command.split()], cwd=work, check=True)
        (self.data / "node.pem").write_text((work / "aged").read_text() + (self.data / "ca.pem").read_text())


@pytest.fixture
def machines(sandbox):
    return [Machine(sandbox, f"n{number}") for number in range(1, 5)]


def store_flags(store):
    return ["--postgres", store["postgres"]["url"]] if "postgres" in store else []


def echo(machine, *flags):
    assert machine.run("job", "run", "--runner", "default", *flags, "echo hello") == "hello\n"


def test_cluster_outlives_its_first_node(machines, store):
    n1, n2, n3, n4 = machines
    printed = n1.set_up("init", *store_flags(store))
    assert ("With SQLite" in printed) == ("sqlite" in store)
    first = printed.split("hero-supervisor cluster join ")[1].split()[-1]
    assert ("cluster join --sqlite hero1-" in printed) == ("sqlite" in store)
    n1.start()
    n2.set_up("join", "-", stdin=f"\ufeff{first[:50]}\r\n{first[50:]}\r\n")
    assert {path.stat().st_mode & 0o777 for path in n2.data.iterdir()} == {0o600}
    assert n1.files()["admin.secret"] == n2.files()["admin.secret"]
    assert n1.files()["node.key"] != n2.files()["node.key"]
    n2.start()
    assert n2.call("cluster.status")["store"]["shared"] == ("postgres" in store)
    assert '"cluster"' in json.dumps(n2.call("runner.get", name="default"))
    echo(n2)

    second = n1.run("cluster", "token", "create").strip()
    wait_for("both tokens to reach n2", lambda: len(n2.call("token.list")) == 2)
    n1.process.kill()
    n1.process.wait()
    n3.join(second).start()
    assert "--endpoint" in n4.refusal(3, "join", first)
    n4.join(first, "--endpoint", n3.address).start()
    wait_for("the members", lambda: members(n4) == {"n1": "failed", "n2": "alive", "n3": "alive", "n4": "alive"})
    settled(n4, "runner.move", name="default", node="n4")
    echo(n4)


def test_refused_joins_leave_nothing(machines):
    n1, n2, n3, stranger = machines
    token = n1.init()
    assert f"cannot reach a node at https://{n1.address}" in n2.refusal(3, "join", token)
    n1.start()
    for damaged in ("nonsense", "hero1-", token[:-4], token[:60] + token[60:80].swapcase() + token[80:]):
        assert "invalid or incomplete" in n2.refusal(2, "join", damaged)
    assert "no join token" in n2.refusal(2, "join", "-")
    assert "was not sent" in n2.refusal(3, "join", stranger.init(), "--endpoint", n1.address)
    assert "--endpoint" in n2.refusal(2, "join", token, "--endpoint", f"http://{n1.address}")
    assert "cluster.join" not in n1.log
    assert error_code(n1, "cluster.join", token_secret="0" * 64, node="n2", claim="") == -32001
    assert "is taken" in n2.refusal(4, "join", token, "--name", "n1")
    assert "uses SQLite" in n2.refusal(2, "join", token, "--postgres", "dbname=other")

    short = json.loads(n1.run("cluster", "token", "create", "--expires-in", "1s", "--json"))["token"]
    wait_for("the token to expire", lambda: n1.call("token.list")[1]["state"] == "expired")
    assert "expired" in n2.refusal(4, "join", short)

    n2.join(token)
    assert "has not started yet" in n3.refusal(4, "join", token, "--name", "n2")
    for holder in (n1, n2):
        assert f"address {holder.peers} is taken" in n3.refusal(4, "join", token, "--advertise", holder.peers)
    shutil.rmtree(n2.data)
    n2.join(token).start()
    token_id = n2.run("cluster", "token", "list", "--quiet").split()[0]
    audited = [set(line.split()) for line in n1.log.splitlines() if "dry_run" not in line]
    assert sum({"method=cluster.join", "node=n2", f"token={token_id}", "outcome=ok"} <= line for line in audited) == 2
    secret = base64.urlsafe_b64decode(token.removeprefix("hero1-") + "==")[32:64].hex()
    assert secret not in n1.log

    n2.stop()
    wait_for("n2 to have left", lambda: members(n1)["n2"] == "left")
    assert "cluster forget" in n3.refusal(4, "join", token, "--name", "n2")
    n1.run("cluster", "forget", "n2")
    n3.join(token, "--name", "n2")

    assert n1.run("cluster", "token", "revoke", token) == f"revoked {token_id}\n"
    n1.stop()
    n1.variables["HERO_CLUSTER_JOIN_TIMEOUT_SECONDS"] = "0"
    n1.start()
    assert "revoked" in Machine(n1.sandbox, "n5").refusal(4, "join", token)


def test_a_chain_that_merely_includes_the_ca_is_not_trusted(machines):
    n1, n2, other, _ = machines
    token = n1.init()
    other.init()
    (other.data / "node.pem").write_bytes(other.files()["node.pem"] + n1.files()["ca.pem"])
    other.start()
    assert "was not sent" in n2.refusal(3, "join", token, "--endpoint", other.address)
    assert "cluster.join" not in other.log


def test_closed_cluster_port(machines):
    n1, n2, absent, _ = machines
    token = n1.init("--advertise", absent.peers)
    n1.start()
    assert f"cluster port of any member: {absent.peers}" in n2.refusal(3, "join", token)


def test_bad_input_and_existing_state(machines, sandbox):
    n1, n2, *_ = machines
    for flag, value in [
        ("--api", "nowhere"),
        ("--api", "127.0.0.1:0"),
        ("--cluster", n1.address),
        ("--advertise", "0.0.0.0:7000"),
        ("--name", "a b"),
        ("--postgres", "env:UNSET"),
        ("--postgres", "nonsense"),
        ("--recover", sandbox.path / "missing"),
    ]:
        assert flag in n1.refusal(2, "init", flag, value)
    token = n1.init()
    before = n1.files()
    for command in (["init"], ["join", token]):
        assert "already holds" in n1.set_up(*command, status=2)
    assert n1.files() == before

    damaged = sandbox.path / "damaged.json"
    for part, message in [("cluster.keys", "hexadecimal"), ("ca.key", "CA is damaged"), ("future.key", "newer")]:
        recovery = json.loads(before["recovery.json"])
        recovery["credentials"][part] = "x"
        damaged.write_text(json.dumps(recovery))
        assert message in n2.refusal(2, "init", "--recover", damaged)


def test_explicit_configuration_wins(machines, sandbox):
    n1 = machines[0]
    n1.variables["URL"] = "dbname=jobs"
    assert "file:PATH" in n1.refusal(2, "init", "--postgres", "postgres.url")
    assert str(n1.data / "postgres.url") in n1.set_up("init", "--postgres", "env:URL")
    assert n1.files()["postgres.url"] == b"dbname=jobs\n"
    other = sandbox.path / "other.json"
    other.write_text('{"node_name": "other"}')
    for flags, name in [([], "n1"), (["--config", other], "other"), (["--config", other, "--name", "x"], "x")]:
        assert json.loads(n1.run("config", "show", "--json", *flags))["node"]["name"] == name


def test_tokens_need_the_ca(sandbox, new_store):
    node = Cluster(sandbox, new_store("sqlite"), size=1).nodes[0]
    assert "cluster init" in node.cli("cluster", "token", "create", check=False).stderr


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may chown")
def test_root_writes_as_the_owner(machines):
    n1, n2, *_ = machines
    for machine in (n1, n2):
        machine.data.mkdir(0o700, parents=True)
        os.chown(machine.data, NOBODY, NOBODY)
    n1.init()
    member = machines[2]
    token = member.init()
    member.start()
    n2.join(token)
    assert {path.stat().st_uid for machine in (n1, n2) for path in machine.data.iterdir()} == {NOBODY}


def test_certificates_renew_without_the_first_node(machines):
    n1, n2, n3, _ = machines
    token = n1.init()
    n1.start()
    n2.join(token).start()
    n3.join(token)
    n1.stop()
    n2.stop()

    n2.age_certificate(-DAY)
    n2.variables |= {"HERO_LOG_LEVEL": "debug", "HERO_CLUSTER_JOIN_TIMEOUT_SECONDS": "0"}
    assert n2.start().days_left() > 364

    n3.age_certificate(120 * DAY + 4)
    n3.start()
    wait_for("the renewal", lambda: n3.days_left("localhost") > 364)
    if "cluster certificates reloaded" in n3.log:  # On a slow machine, it was due at the start.
        wait_for("a new link", lambda: sum("peer link" in line and "n3" in line for line in n2.log.splitlines()) > 1)
    assert members(n2)["n3"] == "alive" and "link broke" not in n3.log

    n3.stop()
    n3.variables["HERO_API_ALLOWED_HOSTS"] = "Hero.example:443"
    assert n3.start().days_left("hero.example") > 364
    assert n3.log.count("certificate renewed") == 2


def test_recovery_from_the_loss_of_every_disk(machines, sandbox, store, new_store):
    n1, n2, *_ = machines
    old_token = n1.init(*store_flags(store))
    recovery, backup = (n1.data / "recovery.json").rename(sandbox.path / "recovery.json"), sandbox.path / "backup"
    n1.start()
    n2.join(old_token).start()
    echo(n2, "--id", "before")
    n2.run("key", "create", "ci", "--scope", "user")
    n2.run("secret", "set", "password", "--runner", "default", stdin="hunter2")
    n2.run("store", "export", "--cluster", "--output", backup)
    before = n1.files()
    for machine in (n1, n2):
        machine.stop()
        shutil.rmtree(machine.data.parent)

    token = n1.init("--recover", recovery, *store_flags(new_store(*store)))
    n1.run("store", "import", backup)
    n1.start()
    assert "not known" in n2.refusal(4, "join", old_token)
    n2.join(token).start()
    assert all(n2.files()[name] == before[name] for name in ("ca.pem", "admin.secret", "cluster.keys"))
    assert n2.run("job", "logs", "before") == "hello\n"
    assert n2.run("key", "list", "--quiet") == "ci\n"
    assert n2.run("job", "run", "--allow-partial", "--secret-env", "S=password", "echo $S ${#S}") == "*** 7\n"
    echo(n2)
