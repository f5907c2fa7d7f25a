"""The cloud-init recipe: a cluster on PostgreSQL outlives all its machines, and the token reaches only members.

HERO_SEED     chooses the order of the replacements, their victims and the load
HERO_BINARY   packages this program, instead of using what `make dist` wrote
"""

import contextlib
import itertools
import json
import os
import random
import shutil
import socket
import ssl
import threading
import time

import jsonschema
import pytest
from cloud import OFFICE, PAGE, POOL, RECIPE, Cloud, token_secret, user_data
from containers import ONLINE, ROOT, artifact, run
from hosts import DATA, blocks
from live_nodes import BINARY, PATIENCE, Sandbox, wait_for
from steady_load import Load

SEED = int(os.environ.get("HERO_SEED") or 1)
JOIN_FAILED = "init: hero-join.service exited with status"
DRAINED = "init: the stop command of hero-leave.service exited with status"
# When the new machine boots, and whose name and address it gets: the old machine's, an earlier one's, or nobody's.
SUCCESSIONS = [
    ("after", "same", "same"), ("after", "new", "same"), ("after", "same", "new"), ("after", "earlier", "earlier"),
    ("before", "new", "new"), ("before", "same", "earlier"),
]


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    if not os.environ.get("HERO_BINARY"):
        return artifact("*.deb")
    root, deploy = tmp_path_factory.mktemp("package"), ROOT / "deploy"
    for directory, files in {
        "usr/bin": [BINARY, BINARY.with_name("hero-launcher")],
        "usr/share/hero-supervisor": [deploy / "create-user"],
        "lib/systemd/system": [deploy / "hero-supervisor.service"],
        "DEBIAN": [deploy / "debian/postinst"],
    }.items():
        run("install", "-D", "-t", root / directory, *files)
    run("strip", "--strip-debug", root / "usr/bin/hero-supervisor")
    run("sed", "-i", "s|/usr/local/bin/|/usr/bin/|", root / "lib/systemd/system/hero-supervisor.service")
    run("chmod", "-R", "go=rX,g-s", root)
    run("chmod", "-x", root / "lib/systemd/system/hero-supervisor.service")
    fields = "Package: hero-supervisor\nVersion: 0\nArchitecture: all\nMaintainer: tests\nDescription: a test build\n"
    (root / "DEBIAN/control").write_text(fields)
    file = tmp_path_factory.mktemp("packages") / "hero-supervisor.deb"
    run("dpkg-deb", "-Znone", "--build", root, file)
    return file


@pytest.fixture
def cloud(package, tmp_path):
    run("dpkg-deb", "--extract", package, tmp_path)
    with Sandbox() as sandbox:
        # Only the recipe's drain lets long jobs finish.
        settings = "HERO_JOBS_SLOTS=4\nHERO_JOBS_DRAIN_SECONDS=1\n"
        yield Cloud(sandbox, tmp_path / "usr/bin/hero-supervisor", package, settings)
        for log in sorted(sandbox.path.glob("*.log")):
            print(f"--- {log.name}", *log.read_text().splitlines()[-30:], sep="\n")


def wait_for_members(machines):
    expected = {machine.name: f"{machine.address}:7946" for machine in machines}
    for machine in machines:

        def present(machine=machine):
            members = machine.wait_until_ready().ask("cluster members")
            return {row["name"]: row["address"] for row in members if row["state"] in ("alive", "suspect")}

        wait_for(lambda m=machine: f"{m.label} to see {expected}: {present(m)}", lambda: present() == expected)


def complaints(machine):
    status = machine.ask("cluster status")
    # The load's flaky jobs may fail several times in a row on a running node, which is rightly reported.
    excused = [("node_fails_jobs", other.name) for other in machine.cloud.machines if other.is_on]
    found = [problem for problem in status["problems"] if (problem["kind"], problem["subject"]) not in excused]
    found += status["unreachable"]
    for command in ("cluster status", "service list", "job list"):
        done = machine.attempt(f"hero-supervisor {command}")
        found += [f"{command}: {done.stderr}"] if done.returncode or "warning" in done.stdout + done.stderr else []
    return found


def wait_for_silence(machine):
    wait_for(lambda: f"no complaint from {machine.label}: {complaints(machine)}", lambda: not complaints(machine))


def expect_no_node(machine):
    """Not even on request does a machine that has not joined start a node."""
    refusals = machine.log().count("assertion failed")
    machine.run("systemctl start hero-supervisor")
    machine.wait_for_log("init: assertion failed for hero-supervisor.service", refusals + 1)
    assert list(machine.data.iterdir()) == []


class Group:
    """An autoscaling group. It boots and stops machines, and runs no command of its own on them."""

    def __init__(self, cloud, load):
        self.cloud, self.load, self.choices = cloud, load, random.Random(SEED)
        self.running, self.power_cuts, self.unclean_stops = [cloud.first], [], {}
        self._unused = {"name": (f"n{number}" for number in itertools.count(2)), "address": iter(POOL[1:])}

    def _choose(self, field, origin, old):
        if origin == "same":
            return getattr(old, field)
        earlier = {getattr(machine, field) for machine in self.cloud.machines}
        earlier -= {getattr(machine, field) for machine in [*self.running, old]}
        return self.choices.choice(sorted(earlier)) if origin == "earlier" and earlier else next(self._unused[field])

    def _settle(self):
        wait_for_members(self.running)
        self.load.expect_progress()
        wait_for_silence(self.choices.choice(self.running))

    def _remove(self, machine, how):
        self.cloud.expect_no_token_in(machine.processes())
        if how == "power cut":
            machine.cut_power()
            self.power_cuts.append((machine.name, time.time()))
        else:
            machine.shut_down()
            has_left = machine is self.cloud.first or f"decommissioned {machine.name}" in machine.log()
            assert "accepts runners again" not in machine.log(), "the drain was undone, although peers remain"
            if not has_left or "init: hero-supervisor.service exited with status 0" not in machine.log():
                self.unclean_stops[machine.label] = machine.log().splitlines()[-8:]
        self.running.remove(machine)

    def resize(self, size):
        while len(self.running) < size:
            self.running.append(self.cloud.launch(next(self._unused["name"]), next(self._unused["address"])))
        while len(self.running) > size:
            self._remove(self.choices.choice(self.running), "shutdown")
        self._settle()

    def replace(self, old, how, when, name_origin, address_origin):
        name, address = self._choose("name", name_origin, old), self._choose("address", address_origin, old)
        print(time.strftime("%T"), f"{how} of {old.label} at {old.address}; {name} at {address} boots {when} it")
        if when == "after":
            self._remove(old, how)
        new = self.cloud.launch(name, address)
        if when == "before":
            new.wait_for_log(f"{JOIN_FAILED} 4") if name == old.name else wait_for_members([*self.running, new])
            self._remove(old, how)
            if how == "power cut" and name != old.name:
                # A failure after the new node has joined is no replacement, and needs an operator.
                wait_for("the report", lambda: f"{old.name} is down" in new.run("hero-supervisor status || true"))
                new.run(f"hero-supervisor cluster forget --yes {old.name}")
        self.running.append(new)
        self._settle()

    def was_cut_short(self, entry):
        """An attempt lasts at most 8 s, so its last entry is not much older than the power cut that ended it."""
        return any(name == entry.node and 0 <= at - entry.time < 60 for name, at in self.power_cuts)


def test_a_cluster_outlives_its_machines(cloud):
    print(f"HERO_SEED={SEED}")
    load = Load(cloud, SEED)
    group = Group(cloud, load)
    group.resize(3)
    group.resize(6)
    plan = [(how, *succession) for how in ("shutdown", "power cut") for succession in SUCCESSIONS]
    group.choices.shuffle(plan)
    for _ in range(2):
        for old in group.choices.sample(group.running, 6):
            group.replace(old, *plan.pop())
    group.resize(2)
    load.finish()

    repeated = load.repeated_attempts()
    print(f"{len(load.acknowledged)} jobs were acknowledged, and {len(repeated)} attempts were repeated")
    assert load.overlaps() == []
    assert [entry for entry in repeated if not group.was_cut_short(entry)] == []
    for machine in group.running:
        wait_for_silence(machine)
    cloud.expect_no_token_in(group.running[0].run("hero-supervisor job run env"))
    cloud.expect_no_token_on_disk()
    assert group.unclean_stops == {}


def test_all_machines_reboot_at_once_without_a_token(cloud):
    load = Load(cloud, SEED)
    machines = [cloud.launch(f"n{number}", POOL[number]) for number in (1, 2)]
    wait_for_members([cloud.first, *machines])
    machines[0].run("hero-supervisor cluster decommission first")
    cloud.first.shut_down()
    load.expect_progress()
    (cloud.shared / "vault/token").unlink()

    def boot_again():
        for machine in machines:
            machine.wait_until_off()
        wait_for_members([machine.boot() for machine in machines])
        load.expect_progress()

    for machine in machines:
        machine.begin_shutdown()
    boot_again()

    # The worst order: a job ends on a drained node, after the last undrained node has left.
    drained, last = machines
    gated = "echo start >>/tmp/gated; until [ -e /tmp/gate ]; do sleep 0.2; done"
    drained.run(f"hero-supervisor job submit --id gated --require node={drained.name} '{gated}'")
    wait_for("the gated job", (drained.disk / "tmp/gated").exists)
    drained.begin_shutdown()
    drained.wait_for_log("method=node.drain")
    last.shut_down()
    (drained.disk / "tmp/gate").touch()
    boot_again()
    last.run("hero-supervisor job wait gated")
    assert (drained.disk / "tmp/gated").read_text() == "start\n"

    load.finish()
    assert load.overlaps() == []
    wait_for_silence(machines[0])


def test_the_drain_has_a_limit_and_the_page_s_settings_apply(cloud):
    settings = blocks(PAGE, "Configure the nodes")[0].replace("hero.internal", "lb.test")
    machine = cloud.launch("n1", POOL[1], settings=settings, DRAIN_TIMEOUT="1s")
    wait_for_members([cloud.first, machine])
    machine.run("hero-supervisor cluster drain first")
    curl = f"curl -sf --cacert {DATA}/ca.pem --connect-to ::{machine.address}: https://lb.test:8082/ready"
    wait_for("a certificate with the balancer's name", lambda: machine.attempt(curl).returncode == 0)
    cloud.launch("n2", POOL[2]).wait_until_ready()

    cloud.first.run("hero-supervisor job submit --require node=n1 'touch /tmp/running; sleep 3600'")
    wait_for("the job", (machine.disk / "tmp/running").exists)
    machine.shut_down()
    assert f"{DRAINED} 124" in machine.log()


def test_a_failed_join_leaves_no_node_and_no_token(cloud):
    machine = cloud.launch("n1", POOL[1], PACKAGE_SHA256="0" * 64).wait_for_log("did NOT match")
    assert machine.attempt("dpkg --status hero-supervisor").returncode == 1
    machine.shut_down()

    # The token command traces itself, and fails half way.
    halting = 'set -x; token=$(cat /srv/vault/token); printf %.90s "$token"; exit 7'
    machine = cloud.launch("n1", POOL[1], print_token=halting)
    machine.wait_for_log("print-token failed with status 7").wait_for_log(f"{JOIN_FAILED} 2")
    expect_no_node(machine)

    valid = cloud.tokens[-1]
    cloud.store_token(cloud.first.run("hero-supervisor cluster token create --expires-in 1s"))
    wait_for("the token to expire", lambda: "expired" in cloud.first.run("hero-supervisor cluster token list"))
    machine.write("/etc/hero-supervisor/print-token", "#!/bin/sh\nexec cat /srv/vault/token\n", "0700")
    machine.cut_power()
    machine.boot().wait_for_log("the join token expired").wait_for_log(f"{JOIN_FAILED} 4")
    expect_no_node(machine)

    # What a power cut during `join` leaves.
    machine.shut_down()
    for name in ("ca.pem", "admin.secret"):
        shutil.copy(cloud.first.data / name, machine.data)
    cloud.store_token(valid)
    wait_for_members([cloud.first, machine.boot()])
    cloud.expect_no_token_on_disk()


class Impostor(contextlib.AbstractContextManager):
    """A TLS server under the balancer's name. It notes what each connection sends, and never responds."""

    def __init__(self):
        self.received, self.context, self._connections = [], None, contextlib.ExitStack()
        self._listener = socket.create_server((OFFICE, 8443))
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def present(self, chain, key):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(chain, key)
        self.context = context

    def _serve(self):
        with contextlib.suppress(OSError):
            while connection := self._listener.accept()[0]:
                context, data = self.context, b""
                with contextlib.suppress(OSError):
                    connection.settimeout(PATIENCE)
                    connection = self._connections.enter_context(context.wrap_socket(connection, server_side=True))
                    while b"}" not in data and (chunk := connection.recv(65536)):
                        data += chunk
                self.received.append((context, data))

    def next_request(self):
        """Returns what the first connection sent to the current certificate."""
        return wait_for("a connection", lambda: [data for used, data in self.received if used is self.context])[0]

    def __exit__(self, *_):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._listener.close()
        self._connections.close()


def test_only_a_member_or_the_named_host_gets_the_token(cloud):
    hero, other = cloud.sandbox.path / "bin/hero-supervisor", cloud.sandbox.path / "other-cluster"
    run(hero, "cluster", "init", "--data-dir", other, "--name", "first", "--api", f"{OFFICE}:8443")

    def issue(authority, host):
        directory = cloud.sandbox.path / f"{authority.name}-{host}"
        run("install", "-D", "-m", "600", "-t", directory, authority / "ca.pem", authority / "ca.key")
        run(hero, "cluster", "certs", "issue", "server", "--authority", directory, "--dns", host)
        # `join` looks for the token's CA in the chain.
        chain = [directory / "server.pem", authority / "ca.pem", cloud.first.data / "ca.pem"]
        (directory / "chain.pem").write_text("".join(dict.fromkeys(file.read_text() for file in chain)))
        return directory / "chain.pem", directory / "server.key"

    strangers = [(other / "node.pem", other / "node.key"), issue(other, "lb.test"), issue(cloud.first.data, "app.test")]
    with Impostor() as impostor:
        impostor.present(*strangers[0])
        machine = cloud.launch("n1", POOL[1], JOIN_ENDPOINT="lb.test:8443")
        for stranger in strangers:
            impostor.present(*stranger)
            assert impostor.next_request() == b""
        machine.wait_for_log(f"{JOIN_FAILED} 3", len(strangers))
        assert {data for _, data in impostor.received} == {b""}
        expect_no_node(machine)

        # This shows that the server would notice a token. It also holds `join` while it has the token.
        impostor.present(*issue(cloud.first.data, "lb.test"))
        assert token_secret(cloud.tokens[-1]).encode() in impostor.next_request()
        processes = machine.processes()
        assert "cluster\0join\0" in processes
        cloud.expect_no_token_in(processes)
        machine.shut_down()
        assert f"{JOIN_FAILED} -15" in machine.log()
    cloud.expect_no_token_on_disk()


def test_cloud_init_s_schema_accepts_the_recipe(tmp_path):
    """Only the schema is taken from the package, so that nothing looks for a metadata service."""
    run(*ONLINE, "apt-get", "download", "cloud-init", cwd=tmp_path)
    run("dpkg-deb", "--extract", *tmp_path.glob("*.deb"), tmp_path)
    [schema] = tmp_path.rglob("schema-cloud-config-v1.json")
    jsonschema.Draft4Validator(json.loads(schema.read_text())).validate(user_data())
    assert RECIPE.read_text().startswith("#cloud-config\n")
    assert set(user_data()) == {"write_files", "runcmd"}
    assert set(blocks(PAGE)[0].splitlines()) <= set(user_data()["write_files"][0]["content"].splitlines())


def test_systemd_and_shellcheck_accept_the_files(cloud):
    machine = cloud.launch("n1", POOL[1]).wait_until_ready()
    done = machine.attempt("systemd-analyze verify --man=no hero-supervisor.service /etc/systemd/system/hero-*.service")
    assert (done.returncode, done.stdout + done.stderr) == (0, "")
    for file in user_data()["write_files"]:
        if file["content"].startswith("#!"):
            run("shellcheck", "-", input=file["content"])
