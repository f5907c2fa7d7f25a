"""Set-up tries the database, and a node that waits for it says why."""

import os
import re
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
from harness import sql
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, Node, Sandbox, wait_for
from test_join import NOBODY, Machine, echo

PASSWORD = "Hush-hush"
TABLES = "SELECT count(*) FROM pg_class WHERE starts_with(relname, 'hero_')"


class Server:
    """A server with TLS, whose roles other than the superuser need their password."""

    def __init__(self, sandbox):
        self.admin = sandbox.store("postgres")["postgres"]["url"]
        self.port, self.count = sql(self.admin, "SHOW port"), 0
        data = Path(sql(self.admin, "SHOW data_directory"))
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost"
        subprocess.run([*request.split(), "-keyout", "server.key", "-out", "server.crt"], cwd=data, check=True)
        shutil.chown(data / "server.key", data.owner())
        self.certificate = shutil.copy(data / "server.crt", sandbox.path)
        user = sql(self.admin, "SELECT current_user")
        (data / "pg_hba.conf").write_text(f"host all {user} all trust\nhost all all all scram-sha-256\n")
        sql(self.admin, "ALTER SYSTEM SET ssl = on")
        sql(self.admin, "SELECT pg_reload_conf()")
        wait_for("TLS", lambda: sql(self.admin, "SHOW ssl") == "on")

    def database(self, owned=True, options=""):
        """Returns the name of a new role and its database, their URL, and the superuser's URL for that database."""
        self.count += 1
        name = f"app{self.count}"
        sql(self.admin, f"CREATE ROLE {name} LOGIN PASSWORD '{PASSWORD}'")
        sql(self.admin, f"CREATE DATABASE {name} {f'OWNER {name}' if owned else ''} {options}")
        sql(self.admin, f"GRANT ALL ON DATABASE {name} TO {name}")
        return (
            name,
            f"postgresql://{name}:{PASSWORD}@localhost:{self.port}/{name}",
            f"{self.admin.rsplit('/', 1)[0]}/{name}",
        )


@pytest.fixture(scope="module")
def server():
    with Sandbox() as sandbox:
        yield Server(sandbox)


def set_up(machine, *arguments, **variables):
    """Returns the warning about the database, if any. The set-up itself must succeed."""
    flags = ["--name", machine.name, "--api", machine.address, "--cluster", machine.peers]
    options = dict(env=ENVIRONMENT | machine.variables | variables, capture_output=True, text=True, timeout=PATIENCE)
    done = subprocess.run([BINARY, "cluster", *arguments, *flags], **options)
    assert done.returncode == 0 and PASSWORD not in done.stdout + done.stderr, done.stderr
    return done.stderr.partition("warning: the database is not ready")[2]


def test_a_database_that_cannot_work_is_reported_with_its_remedy(sandbox, server):
    name, url, _ = server.database()
    cases = [
        (url.replace(server.port, str(sandbox.port())), "refused", "check the host and the port"),
        (url.replace("localhost", "a..b"), "a..b", "correct the host name"),
        (url.replace(PASSWORD, f"{PASSWORD}2"), "authentication failed", "correct the user name or the password"),
        (f"{url}x", f'"{name}x" does not exist', "create the role and its database"),
        (f"{url}?sslmode=verify-full&sslrootcert=/nowhere", "/nowhere", "set sslrootcert"),
        (server.database(options="ENCODING LATIN1 LOCALE 'C' TEMPLATE template0")[1], "LATIN1", "ENCODING 'UTF8'"),
    ]
    for number, (wrong, cause, remedy) in enumerate(cases):
        warning = set_up(Machine(sandbox, f"n{number}"), "init", "--postgres", wrong)
        assert cause in warning and remedy in warning and "postgres.url" in warning, wrong


@pytest.mark.parametrize("lacks", ["privilege", "schema"])
def test_the_named_statement_repairs_a_role(sandbox, server, lacks):
    name, url, admin = server.database(owned=lacks == "schema")
    if lacks == "schema":
        sql(admin, f"ALTER ROLE {name} SET search_path = queue")
    node = Machine(sandbox, "n1")
    warning = set_up(node, "init", "--postgres", url)
    statement = re.search(r"run ((GRANT|CREATE) .*?)( or,|$)", warning, re.M)[1]
    assert sql(admin, TABLES) == "0"
    assert statement in node.run("node", status=1)
    sql(admin, statement)
    echo(node.start())


def test_a_joining_node_and_a_second_cluster_try_the_database_too(sandbox, server):
    name, url, admin = server.database()
    n1, n2, n3, n4, other = (Machine(sandbox, name) for name in ("n1", "n2", "n3", "n4", "other"))
    assert set_up(n1, "init", "--postgres", url) == "" and sql(admin, TABLES) == "0"
    token = n1.start().call("token.create")["token"]
    assert set_up(n2, "join", token) == ""
    assert "authentication failed" in set_up(n3, "join", token, "--postgres", url.replace(PASSWORD, "x"))
    stranger = server.database()[0]
    assert f"GRANT {name} TO {stranger}" in set_up(n4, "join", token, "--postgres", url.replace(name, stranger, 1))
    assert "n1 of another cluster" in set_up(other, "init", "--postgres", url)


def test_the_system_s_authorities_verify_the_server(sandbox, server):
    url = server.database()[1] + "?sslrootcert=system"
    trusting = {"SSL_CERT_FILE": str(server.certificate)}
    n1, n2, n3, n4 = (Machine(sandbox, f"n{number}") for number in range(1, 5))
    assert "certificate verify failed" in set_up(n1, "init", "--postgres", f"{url}&sslmode=verify-full")
    other_name = url.replace("localhost", "127.0.0.1") + "&sslmode=verify-full"
    assert "does not match" in set_up(n2, "init", "--postgres", other_name, **trusting)
    assert "does not match" in set_up(n3, "init", "--postgres", url.replace("localhost", "127.0.0.1"), **trusting)
    assert set_up(n4, "init", "--postgres", url, **trusting) == ""
    n4.variables |= trusting
    echo(n4.start())


@pytest.mark.parametrize("source", ["url", "require", "disable", "variable", "service", "service variable"])
def test_the_system_s_authorities_imply_verification_wherever_they_are_named(sandbox, server, source):
    services = sandbox.path / "services"
    services.write_text("[hero]\nsslrootcert=system\n")
    query, variables = {
        "url": ("?sslrootcert=system", {}),
        "require": ("?sslrootcert=system&sslmode=require", {}),
        "disable": ("?sslrootcert=system", {"PGSSLMODE": "disable"}),
        "variable": ("", {"PGSSLROOTCERT": "system"}),
        "service": ("?service=hero", {"PGSERVICEFILE": str(services)}),
        "service variable": ("", {"PGSERVICEFILE": str(services), "PGSERVICE": "hero"}),
    }[source]
    url = server.database()[1] + query
    assert "certificate verify failed" in set_up(Machine(sandbox, "n1"), "init", "--postgres", url, **variables)
    variables["SSL_CERT_FILE"] = str(server.certificate)
    assert set_up(Machine(sandbox, "n2"), "init", "--postgres", url, **variables) == ""


def test_a_node_that_asks_for_the_system_s_authorities_never_connects_in_plain_text(sandbox, new_store):
    url = new_store("postgres")["postgres"]["url"]
    Node(sandbox, BINARY, "n1", {"store": {"postgres": {"url": f"{url}?sslrootcert=system"}}}).launch()
    wait_for("the reason", lambda: "implies sslmode=verify-full" in (sandbox.path / "n1.log").read_text())
    assert sql(url, TABLES) == "0"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may chown")
def test_root_s_home_does_not_spoil_the_trial_for_the_node_s_user(sandbox, server):
    node, home = Machine(sandbox, "n1"), sandbox.path / "home"
    home.mkdir(0o700)
    node.data.mkdir(parents=True)
    os.chown(node.data, NOBODY, NOBODY)
    assert set_up(node, "init", "--postgres", f"{server.database()[1]}?sslmode=require", HOME=str(home)) == ""


def test_a_waiting_node_tells_systemd_and_the_command_line_why(sandbox, server):
    url, node = server.database()[1], Machine(sandbox, "n1")
    set_up(node, "init", "--postgres", url.replace(server.port, str(sandbox.port())))
    manager = sandbox.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
    manager.bind(str(sandbox.path / "notify"))
    manager.settimeout(PATIENCE)
    node.launch([f"NOTIFY_SOCKET={sandbox.path}/notify"])
    status = manager.recv(4096).decode()
    assert status.startswith("STATUS=The node waits for its database: ") and "\n" not in status
    for text in (status, node.run("cluster", "status", status=3), node.run("health", status=1)):
        assert "Connection refused" in text and "check the host and the port" in text and PASSWORD not in text
    (node.data / "new").write_text(url)
    (node.data / "new").rename(node.data / "postgres.url")
    assert list(iter(lambda: manager.recv(4096), b"READY=1"))[-1] == b"STATUS="
