"""deploy/patroni on three containers with systemd, whose primary dies under load."""

import contextlib
import itertools
import json
import os
import re
import secrets
import threading
import time

import pytest
from containers import ROOT, attempt, debian, derive, install, run
from live_nodes import Node, RPCError, Sandbox, job, wait_for

ADDRESSES = {f"db{number}": f"198.18.2.1{number}" for number in (1, 2, 3)}
GENERATE = ROOT / "deploy/patroni/generate"
PATRONICTL = ("patronictl", "-c", "/etc/patroni/config.yml")


class Load(contextlib.AbstractContextManager):
    """Submits jobs through every node, and records when each was acknowledged."""

    def __init__(self, nodes):
        self.acknowledged, self.done = {}, threading.Event()
        self.threads = [threading.Thread(target=self.submit, args=[node]) for node in nodes]
        for thread in self.threads:
            thread.start()

    def submit(self, node):
        while not self.done.wait(0.05):
            name = secrets.token_hex(8)
            with contextlib.suppress(RPCError):
                node.call("jobs.create", job=job(name, "load", "true"))
                node.call("job.start", job_id=name)
                self.acknowledged[name] = time.monotonic()

    def wait_for_more(self):
        target = len(self.acknowledged) + 200
        wait_for("jobs to be acknowledged", lambda: len(self.acknowledged) >= target)

    def __exit__(self, *error):
        self.done.set()
        for thread in self.threads:
            thread.join()


def roles(host):
    listed = host.attempt(*PATRONICTL, "list", "--format=json")
    members = json.loads(listed.stdout) if listed.returncode == 0 else []
    return {member["Role"]: member["Member"] for member in members if member["State"] in ("running", "streaming")}


def settled_roles(host):
    def settled():
        time.sleep(2)  # patronictl is costly.
        found = roles(host)
        return found if found.keys() == {"Leader", "Sync Standby", "Replica"} else None

    return wait_for("a primary and two standbys", settled)


def start_hosts(engine, files):
    # The hosts have no network, so the image already has the packages that `install` asks for.
    packages = re.search(r"--no-install-recommends (.*)", (ROOT / "deploy/patroni/install").read_text())[1]
    image = derive(debian("bookworm"), install(f"systemd-sysv {packages}"), "RUN pg_dropcluster 15 main")
    network, hosts = engine.network("198.18.2.0/24"), {}
    for name, address in ADDRESSES.items():
        options = [f"--hostname={name}", f"--ip={address}", f"-v={files / name}:/root/{name}:ro"]
        host = hosts[name] = engine.start(*options, image, "/sbin/init", network=network)
        engine.callback(lambda host=host: print(host.attempt("journalctl", "-n60", "-upatroni", "-uetcd").stdout))
        wait_for("systemd", lambda host=host: host.attempt("systemctl", "is-active", "basic.target").returncode == 0)
        host.run(f"/root/{name}/install")
    return hosts


def start_nodes(sandbox, binary, files):
    page = (ROOT / "docs/operations/postgresql-ha.md").read_text()
    store = {
        "url": (files / "nodes/postgres.url").read_text().strip().replace("/etc/hero-supervisor", f"{files}/nodes"),
        "lease_seconds": int(re.search(r'"lease_seconds": (\d+)', page)[1]),
    }
    peers = {name: f"127.0.0.1:{sandbox.port()}" for name in ("n1", "n2", "n3")}
    runners = [{"name": name, "workers": "cluster"} for name in ("load", "spread")]
    nodes = []
    for name, address in peers.items():
        cluster = {"listen": address, "seeds": [peers["n1"]]}
        config = {"store": {"postgres": store}, "cluster": cluster, "runners": runners, "jobs": {"slots": 4}}
        nodes.append(Node(sandbox, binary, name, config).start())
        nodes[-1].cli("runner", "register", name)
    return nodes


@contextlib.contextmanager
def losing_nothing(sandbox, nodes, failure):
    """Keeps jobs running and arriving during the block, and checks afterwards that each ran exactly once."""
    gate, marks = sandbox.path / f"{failure}-gate", sandbox.path / failure
    marks.touch()
    # More `spread` jobs than one node has free slots, so that some run on a peer of their owner.
    runners = [node.name for node in nodes] + ["spread"] * 4
    long = [f"{failure}-{number}" for number in range(len(runners))]
    for name, runner in zip(long, runners, strict=True):
        script = f"echo {name} >>{marks}; until [ -e {gate} ]; do sleep 1; done"
        nodes[0].call("jobs.create", job=job(name, runner, script, timeout=3600))
        nodes[0].call("job.start", job_id=name)
        wait_for(f"{name} to start", lambda name=name: name in marks.read_text())
    with Load(nodes) as load:
        load.wait_for_more()
        yield
        load.wait_for_more()
    for node in nodes:
        wait_for(f"{node.name} to be ready", node.is_ready)
    gate.touch()
    for status in ("queued", "running"):
        wait_for(f"no job to be {status}", lambda status=status: not nodes[0].jobs(status=status))
    outcomes = {item["id"]: (item["status"], item["attempt"]) for item in nodes[0].jobs()}
    assert not {
        name: outcomes.get(name) for name in [*long, *load.acknowledged] if outcomes.get(name) != ("completed", 1)
    }
    assert marks.read_text().split() == long
    pause = max(after - before for before, after in itertools.pairwise(sorted(load.acknowledged.values())))
    print(f"{failure}: {len(load.acknowledged)} jobs acknowledged; longest pause {pause:.0f} s")


@pytest.mark.parametrize("third, error", [("db3", "IPv4"), ("198.18.2.256", "IPv4"), ("198.18.2.1", "must differ")])
def test_generate_rejects_wrong_addresses(tmp_path, third, error):
    assert error in attempt(GENERATE, tmp_path / "ha", "198.18.2.1", "198.18.2.2", third).stderr
    assert not (tmp_path / "ha").exists()


@pytest.fixture
def files(binary, tmp_path):
    generate = binary.parents[1] / "share/hero-supervisor/patroni/generate"
    run(generate, tmp_path / "ha", *ADDRESSES.values(), env={"PATH": f"{binary.parent}:{os.environ['PATH']}"})
    return tmp_path / "ha"


def sql(host, *statements):
    return host.run("runuser", "-u", "postgres", "--", "psql", "-XAtq", "-vON_ERROR_STOP=1", input=";".join(statements))


def wait_for_sql(host, condition):
    wait_for(condition, lambda: time.sleep(1) or sql(host, f"SELECT {condition}") == "t")


def miss_wal(hosts, name, primary):
    """Keeps a host down until its slot is gone, and then for 320 MiB of WAL and a checkpoint."""
    hosts[name].signal("KILL")
    wait_for_sql(primary, f"NOT pg_is_in_recovery() AND '{name}' NOT IN (SELECT slot_name FROM pg_replication_slots)")
    sql(primary, *["SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()"] * 20)
    wait_for_sql(primary, "min(restart_lsn) >= pg_current_wal_lsn() - 1000000 FROM pg_replication_slots")
    sql(primary, "CHECKPOINT")
    run("podman", "start", hosts[name].name)


def wait_for_standbys(primary):
    position = sql(primary, "SELECT pg_current_wal_lsn()")
    wait_for_sql(primary, f"count(*) = 2 FROM pg_stat_replication WHERE replay_lsn >= '{position}'")


def test_a_host_that_missed_wal_rejoins(engine, files):
    hosts = start_hosts(engine, files)
    for absent, successor in (("Replica", "Leader"), ("Leader", "Sync Standby")):
        before = settled_roles(hosts["db1"])
        name, primary = before[absent], hosts[before[successor]]
        miss_wal(hosts, name, primary)
        wait_for_standbys(primary)

    # Beyond wal_keep_size, the manual's check shows the lag, and its remedy works.
    primary.run(*PATRONICTL, "edit-config", "--force", "--pg", "wal_keep_size=128MB")
    wait_for_sql(primary, "current_setting('wal_keep_size') = '128MB'")
    name = settled_roles(primary)["Replica"]
    miss_wal(hosts, name, primary)
    log = ("journalctl", "-upatroni", "--grep=has already been removed")
    wait_for("the standby to lack WAL", lambda: time.sleep(1) or hosts[name].attempt(*log).returncode == 0)
    settled_roles(primary)
    members = json.loads(primary.run(*PATRONICTL, "list", "--format=json"))
    assert [member["Member"] for member in members if member.get("Lag in MB", 0) > 128] == [name]
    primary.run(*PATRONICTL, "reinit", "--force", "hero", name)
    wait_for_standbys(primary)


def test_failover_loses_and_kills_no_job(engine, binary, files):
    hosts = start_hosts(engine, files)
    before = settled_roles(hosts["db1"])
    primary, standby = hosts[before["Leader"]], hosts[before["Sync Standby"]]
    with Sandbox() as sandbox:
        nodes = start_nodes(sandbox, binary, files)
        with losing_nothing(sandbox, nodes, "host"):
            # A host that loses power does not close its connections.
            run("nsenter", "--net", "--target", primary.inspect()["State"]["Pid"], "ip", "link", "set", "eth0", "down")
            primary.signal("KILL")
        assert roles(standby)["Leader"] == before["Sync Standby"]

        run("podman", "start", primary.name)
        assert settled_roles(standby)["Replica"] == before["Leader"]
        with losing_nothing(sandbox, nodes, "process"):
            standby.shell("pid=$(head -1 /var/lib/postgresql/*/hero/postmaster.pid); kill -9 $pid")
