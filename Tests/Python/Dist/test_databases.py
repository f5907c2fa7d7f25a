"""The manual's set-up of PostgreSQL, on conda-forge's newest server, with TLS and a role that is no superuser."""

import json
import re
import signal

import conda_forge
import pytest
from containers import ONLINE, attempt, run
from hosts import DATA, Network, blocks
from live_nodes import PATIENCE, Sandbox, wait_for

PASSWORD = "password-for-tests-only"
CA = "/etc/hero-supervisor/db-ca.crt"
# The server refuses to run as root, and another real user may be unable to reach the cache.
NOT_ROOT = ["unshare", "--user", "--map-user=1000", "--map-group=1000"]


class Server:
    def __init__(self, sandbox, programs):
        self.path = sandbox.path / "database"
        self.variables = {"PATH": f"{programs}:/usr/bin", "PGHOST": str(sandbox.path), "PGUSER": "postgres"}
        run(*NOT_ROOT, programs / "initdb", self.path, "--username=postgres", "--no-sync", "--no-locale", "-E", "UTF8")
        (self.path / "pg_hba.conf").write_text("local all postgres trust\nhostssl all all all scram-sha-256\n")
        run(
            "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=db",
            "-addext", "subjectAltName=DNS:db", "-keyout", "server.key", "-out", "server.crt", cwd=self.path,
        )
        settings = ["--listen_addresses=*", "--ssl=on", "--fsync=off", f"--unix_socket_directories={sandbox.path}"]
        process = sandbox.spawn("database", [*NOT_ROOT, programs / "postgres", "-D", self.path, *settings])
        sandbox.callback(process.wait, PATIENCE)
        sandbox.callback(process.send_signal, signal.SIGINT)
        wait_for("the database", lambda: attempt("pg_isready", env=self.variables).returncode == 0)

    def shell(self, script):
        """Without a terminal, `createuser` reads the password from its input."""
        return run("setsid", "--wait", "sh", "-ec", script, env=self.variables, input=f"{PASSWORD}\n" * 2)

    def sql(self, statement):
        return run("psql", "-XAt", "--dbname=hero", "--command", statement, env=self.variables)


class Site:
    """The server and two hosts. It checks that no command prints the password."""

    def __init__(self, sandbox, binary, programs):
        network = Network(sandbox, binary)
        self.server = Server(sandbox, programs)
        self.hosts = [network.host(name) for name in ("n1", "n2")]
        manual = blocks("operations/postgresql.md", "Set up")
        [commands] = [block for block in manual if "createuser" in block]
        self.commands = commands.replace("sudo -u postgres ", "")
        [url] = [block for block in manual if block.startswith("postgresql://")]
        self.hosts[0].write("postgres.url", url.replace("PASSWORD", PASSWORD).replace("db1,db2", "db"))
        self.hosts[0].run("chmod 600 postgres.url")
        for host in self.hosts:
            host.write(CA, (self.server.path / "server.crt").read_text())

    def hero(self, host, arguments):
        done = host.attempt(f"hero-supervisor {arguments}")
        assert done.returncode == 0 and PASSWORD not in done.stdout + done.stderr, done
        return done

    def form_cluster(self, initialized):
        """Joins the second host, and runs a job on each."""
        first, second = self.hosts
        first.start()
        joined = self.hero(second, "cluster join " + re.search(r"hero1-\S+", initialized.stdout)[0])
        assert not warnings(joined)
        second.start()
        for host, other in (first, second), (second, first):
            assert self.hero(host, f"job run --require node={other.name} 'echo $HERO_NODE'").stdout == f"{other.name}\n"
            for arguments in ("cluster status", "cluster status --json", f"config check {DATA}/node.json"):
                self.hero(host, arguments)
        assert self.server.sql("SELECT count(*) FROM hero_jobs") == "2"
        assert self.server.sql("SELECT rolsuper FROM pg_roles WHERE rolname = 'hero'") == "f"
        for host in self.hosts:
            host.stop()
            assert PASSWORD not in (host.sandbox.path / f"{host.name}.log").read_text()


def warnings(done):
    """Returns each warning with its indented lines."""
    return re.findall(r"^warning: .*(?:\n .*)*", done.stderr, re.M)


@pytest.fixture(scope="module")
def programs():
    """Asks for the newest version each time, because the cache would keep an earlier one."""
    search = ["micromamba", "search", "--json", "--override-channels", "-c", "conda-forge", "postgresql"]
    versions = [package["version"] for package in json.loads(run(*ONLINE, *search))["result"]["pkgs"]]
    releases = [version for version in versions if re.fullmatch(r"[\d.]+", version)]
    newest = max(releases, key=lambda version: [int(number) for number in version.split(".")])
    print(f"PostgreSQL {newest}")
    return conda_forge.prefix(f"postgresql={newest}") / "bin"


@pytest.fixture
def site(binary, programs):
    with Sandbox() as sandbox:
        yield Site(sandbox, binary, programs)


def test_the_owner_of_the_database_runs_a_cluster(site):
    site.server.shell(site.commands)
    initialized = site.hero(site.hosts[0], "cluster init --postgres file:postgres.url")
    assert not warnings(initialized)
    site.form_cluster(initialized)


def test_another_role_is_told_the_grant_that_it_lacks(site):
    assert "--owner hero" in site.commands
    site.server.shell(site.commands.replace("--owner hero", ""))
    site.server.sql("GRANT ALL ON DATABASE hero TO hero")
    initialized = site.hero(site.hosts[0], "cluster init --postgres file:postgres.url")
    grant = re.search(r'GRANT CREATE ON SCHEMA "?\w+"? TO "?\w+"?', "\n".join(warnings(initialized)))
    assert grant, initialized.stderr
    site.server.sql(grant[0])
    site.form_cluster(initialized)
