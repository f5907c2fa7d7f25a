"""Running work rides out a switchover and a killed primary, with Debian's Patroni and etcd on loopback."""

import contextlib
import json
import re
import shutil
import subprocess
import time
import urllib.request
from pathlib import Path

import yaml
from holders import ALL, Holders, completed, expect, finish, release, wait_for_starts
from live_nodes import ENVIRONMENT, PATIENCE, ROOT, Sandbox, wait_for

AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]


class Member:
    """A Patroni process and its PostgreSQL server, with the timing and replication settings of deploy/patroni."""

    def __init__(self, sandbox, name, etcd):
        self.name, self.directory = name, sandbox.path / name
        self.api, self.address = (f"127.0.0.1:{sandbox.port()}" for _ in range(2))
        self.directory.mkdir()
        shutil.chown(self.directory, "postgres")
        bootstrap = yaml.safe_load((ROOT / "deploy/patroni/patroni.yml").read_text())["bootstrap"]
        del bootstrap["post_bootstrap"]
        config = {
            "scope": "hero",
            "name": name,
            "restapi": {"listen": self.api, "connect_address": self.api},
            "etcd3": {"hosts": etcd},
            "bootstrap": bootstrap,
            "postgresql": {
                "listen": self.address,
                "connect_address": self.address,
                "bin_dir": str(max(Path("/usr/lib/postgresql").glob("*/bin"))),
                "data_dir": f"{self.directory}/data",
                "pgpass": f"{self.directory}/pgpass",
                "basebackup": {"checkpoint": "fast"},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": str(self.directory)},
                "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
            },
        }
        path = self.directory / "patroni.yml"
        path.write_text(yaml.safe_dump(config))
        self.process = sandbox.spawn(name, [*AS_POSTGRES, "patroni", path], HOME=str(self.directory))
        sandbox.callback(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()
        subprocess.run([ROOT / "scripts/postgres", "kill", self.directory], check=True, env=ENVIRONMENT)

    def request(self, path, body=None):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.api}{path}", body and json.dumps(body).encode(), PATIENCE) as response:
            return response.read().decode()


def start_members(sandbox):
    client, peer = (f"127.0.0.1:{sandbox.port()}" for _ in range(2))
    urls = [f"--{name}-client-urls=http://{client}" for name in ("listen", "advertise")]
    urls += [f"--{name}-peer-urls=http://{peer}" for name in ("listen", "initial-advertise")]
    sandbox.spawn("etcd", ["etcd", "--data-dir=etcd", f"--initial-cluster=default=http://{peer}", *urls])
    return {name: Member(sandbox, name, client) for name in ("db1", "db2", "db3")}


def wait_for_roles(members):
    """Returns the primary and its synchronous standby, once all members run."""

    def found():
        time.sleep(0.5)
        with contextlib.suppress(OSError):
            listed = json.loads(next(iter(members.values())).request("/cluster"))["members"]
            running = [row for row in listed if row["state"] in ("running", "streaming") and row["name"] in members]
            roles = {row["role"]: members[row["name"]] for row in running}
            if len(running) == len(members) and {"leader", "sync_standby"} <= roles.keys():
                return roles["leader"], roles["sync_standby"]

    return wait_for("a primary and its standbys", found)


def test_running_work_rides_out_a_switchover_and_a_killed_primary(binary):
    with Sandbox() as sandbox:
        members = start_members(sandbox)
        primary, standby = wait_for_roles(members)
        url = f"postgresql://postgres@{','.join(member.address for member in members.values())}/postgres"
        lease = re.search(r'"lease_seconds": (\d+)', (ROOT / "docs/operations/postgresql-ha.md").read_text())[1]
        holders = Holders(sandbox, {"postgres": {"url": url, "lease_seconds": int(lease)}}, binary)
        holders.add_runners(ALL, slots=2)
        long, short = (holders.submit(ALL, name, max_attempts=1) for name in ("long", "short"))
        service = holders.start_service()
        wait_for_starts(long + short)

        primary.request("/switchover", {"leader": primary.name, "candidate": standby.name})
        primary, successor = wait_for_roles(members)
        assert primary is standby

        # The election takes longer than the job leases.
        members.pop(primary.name).kill()
        finish(short)
        assert wait_for_roles(members)[0] is successor
        expect((short, completed()))

        assert [job.id for job in long if not job.is_running()] == []
        release(long)
        expect((long, completed()))
        assert service.is_running() and len(service.starts()) == 1
