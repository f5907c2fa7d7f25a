"""Three machines on a switch, each with its own network namespace and a small disk, set up as the manual says."""

import json
import os
import re
import shutil
import subprocess
import time

from episode import Episode
from harness import merged
from hero_supervisor import Client, HeroError
from live_nodes import BINARY, ENVIRONMENT, PATIENCE, ROOT, wait_for
from volumes import MIB, Volume

# Clients and the webhook receiver use the first address. The range is reserved for tests (RFC 2544).
OFFICE, DATABASE = "198.18.0.254", "198.18.0.253"
DATABASE_URL = f"postgresql://hero@{DATABASE}/hero"
AS_USER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
SETTINGS = {"jobs": {"slots": 4}, "retention": {"max_bytes": 3 * MIB, "events": 1000}}


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **{"env": ENVIRONMENT, "cwd": "/"} | options)
    assert done.returncode == 0, f"{command}: status {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def ip(*lines, prefix=()):
    run(*prefix, "ip", "-batch", "-", input="\n".join(lines))


class Machine:
    def __init__(self, site, number):
        self.site, self.name, self.address = site, f"n{number}", f"198.18.0.{number}"
        self.endpoint, self.process = f"https://{self.address}:8082", None
        self.disk = Volume(site.sandbox, site.path / self.name, 64)
        shutil.chown(self.disk.path, "nobody", "nogroup")
        # Landlock would keep a deleted file right beside the data directory; see test_confinement.py.
        self.disk.filler = self.disk.path / "other-program/filler"
        self.disk.filler.parent.mkdir()
        self.data, self.tool = self.disk.path / "data", site.app / f"{self.name}.tool"
        self.install_tool()
        namespace = site.path / f"{self.name}.net"
        namespace.touch()
        run("unshare", f"--net={namespace}", "true")
        site.sandbox.callback(run, "umount", "--lazy", namespace)
        self.inside = ["nsenter", f"--net={namespace}"]
        ip(f"link add {self.name} type veth peer name eth0 netns {namespace}", f"link set {self.name} master switch up")
        ip(f"addr add {self.address}/24 dev eth0", "link set eth0 up", "link set lo up", prefix=self.inside)
        variables = ["PATH=/usr/bin:/bin", f"HERO_DATA_DIR={self.data}", f"HOME={self.data}"]
        self.program = [*self.inside, *AS_USER, "env", "-i", *variables, site.path / "bin/hero-supervisor"]

    def install_tool(self):
        self.tool.symlink_to("/bin/sh")

    def hero(self, *arguments, **options):
        return run(*self.program, *arguments, **options)

    def set_up(self, *arguments):
        output = self.hero("cluster", *arguments, "--name", self.name)
        file = self.data / "node.json"
        executors = {"tool": {"command": [str(self.tool), "{payload_file}"], "payload": "file"}}
        file.write_text(json.dumps(merged(json.loads(file.read_text()), SETTINGS | {"executors": executors})))
        return output

    def start(self):
        self.process = self.site.sandbox.spawn(self.name, [*self.program, "node"])
        wait_for(f"{self.name} to respond", lambda: self.ask("cluster.members"))

    def stop(self):
        self.site.episode.stopped.add(self.name)
        self.process.terminate()
        assert self.process.wait(PATIENCE) == 0, f"{self.name} stopped with status {self.process.returncode}"

    def kill(self):
        self.expect_alive()
        self.site.episode.kills[self.name] = time.time()
        self.process.kill()
        self.process.wait()

    def expect_alive(self):
        assert self.process.poll() is None, f"{self.name} exited with status {self.process.returncode}"

    def ask(self, method, **params):
        """Returns this node's own response, or None."""
        self.expect_alive()
        try:
            with Client(self.endpoint, **self.site.access) as client:
                return client.call(method, params, timeout=10, allow_partial=True)
        except HeroError:
            return None

    def cut_off(self, addresses, port=None):
        listed = ", ".join(addresses)
        source, target = (f"tcp sport {port}", f"tcp dport {port}") if port else ("", "")
        rules = f"""table ip cut {{
            chain in {{ type filter hook input priority 0; ip saddr {{ {listed} }} {source} drop; }}
            chain out {{ type filter hook output priority 0; ip daddr {{ {listed} }} {target} drop; }}
        }}"""
        run(*self.inside, "nft", "-f", "-", input=rules)
    def reconnect(self):
        run(*self.inside, "nft", "delete", "table", "ip", "cut")
class Site:
    def __init__(self, sandbox, store):
        assert run("ip", "-oneline", "link", "show", "up") == "", "run Tests/Python/Unattended/check"
        self.sandbox, self.path, self.store, self.app = sandbox, sandbox.path, store, sandbox.path / "app"
        self.episode = Episode("set-up", store)
        self.install()
        ip("link set lo up", "link add switch address 02:00:00:00:00:01 type bridge", "link set switch up")
        ip(*[f"addr add {address}/24 dev switch" for address in (OFFICE, DATABASE)])
        first, *others = self.machines = [Machine(self, number) for number in (1, 2, 3)]
        self.endpoints = [machine.endpoint for machine in self.machines]
        token = re.search(r"hero1-\S+", first.set_up("init", "--confine"))[0]
        self.access = {"key": (first.data / "admin.secret").read_text().strip(), "ca_file": str(first.data / "ca.pem")}
        first.start()
        for machine in others:
            machine.set_up("join", token, "--sqlite")
            machine.start()

    def move_to_postgres(self):
        self.sandbox.callback(self.database, "stop")
        self.start_database()
        self.machines[0].hero("store", "move", "--postgres", DATABASE_URL, "--yes")

    def install(self):
        [tarball], [wheel] = [(ROOT / ".build/dist").glob(pattern) for pattern in ("*.tar.gz", "*.whl")]
        run("tar", "-C", self.path, "--strip-components=1", "-xf", tarball)
        if os.environ.get("HERO_BINARY"):
            for program in (BINARY, BINARY.with_name("hero-launcher")):
                shutil.copy(program, self.path / "bin")
        shutil.unpack_archive(wheel, self.app, "zip")
        shutil.chown(self.app, "nobody")

    def database(self, action, *arguments):
        run(ROOT / "scripts/postgres", action, self.path / "postgres", *arguments)

    def start_database(self):
        self.database("start", "5432", "listen_addresses='*'", "autovacuum_naptime=10")
