"""A PostgreSQL primary that a real standby can replace, any number of times."""

import itertools
import os
import subprocess

from harness import sql
from live_nodes import ENVIRONMENT, ROOT, wait_for


class Server:
    def __init__(self, sandbox, number, port):
        self.directory, self.port = sandbox.path / f"postgres-{number}", str(port)
        sandbox.callback(self.run, "stop")

    def run(self, verb, *arguments):
        environment = ENVIRONMENT | {"POSTGRES_OWNER": str(os.getpid())}
        command = [ROOT / "scripts/postgres", verb, self.directory, *arguments]
        subprocess.run(command, check=True, cwd="/", env=environment)

    def sql(self, statement):
        return sql(f"postgresql://hero@127.0.0.1:{self.port}/hero", statement)

    def set(self, name, value):
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'")
        self.sql("SELECT pg_reload_conf()")


class ReplicatedStores:
    """Like `harness.Stores` for PostgreSQL. Its URLs list two ports, on which the servers take turns."""

    def __init__(self, sandbox):
        self.ports, self.numbers = (sandbox.port(), sandbox.port()), itertools.count()
        self.servers = (Server(sandbox, *each) for each in enumerate(itertools.cycle(self.ports)))
        self.primary, self.standby = next(self.servers), None
        self.primary.run("start", self.primary.port, "fsync=off")

    def __call__(self, kind):
        name, hosts = f"hero{next(self.numbers)}", ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.primary.sql(f"CREATE DATABASE {name}")
        return {kind: {"url": f"postgresql://hero@{hosts}/{name}?target_session_attrs=read-write"}}

    def add_standby(self):
        self.standby = next(self.servers)
        self.standby.run("standby", self.standby.port, self.primary.port)
        self.await_standby()

    def await_standby(self):
        """Waits until the standby has all commits so far."""
        position = self.primary.sql("SELECT pg_current_wal_flush_lsn()")
        query = f"SELECT FROM pg_stat_replication WHERE flush_lsn >= '{position}'"
        wait_for("the standby to catch up", lambda: self.primary.sql(f"SELECT EXISTS ({query})") == "t")

    def make_synchronous(self):
        self.primary.set("synchronous_standby_names", "*")
        query = "SELECT sync_state FROM pg_stat_replication"
        wait_for("a synchronous standby", lambda: self.primary.sql(query) == "sync")
        self.await_standby()

    def stop_replication(self):
        self.await_standby()
        self.standby.set("primary_conninfo", "")
        wait_for("the standby to disconnect", lambda: not self.primary.sql("SELECT pid FROM pg_stat_replication"))

    def kill_primary(self):
        self.primary.run("kill")

    def promote(self):
        self.standby.run("promote")
        self.primary, self.standby = self.standby, None
