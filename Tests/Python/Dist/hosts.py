"""Machines for following the manual word for word. Each has its own network, /etc, /srv, /var/lib and host name.

They share a switch that leads nowhere else. Needs root.
"""

import ctypes
import json
import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from live_nodes import PATIENCE, ROOT, wait_for

CLONE_NEWNET = 0x40000000
DATA = "/var/lib/hero-supervisor"
# The range is reserved for tests (RFC 2544).
ADDRESSES = {"n1": "198.18.0.1", "n2": "198.18.0.2", "n3": "198.18.0.3", "proxy": "198.18.0.4", "db": "198.18.0.254"}
VARIABLES = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HERO_DATA_DIR": DATA, "LANG": "C.UTF-8"}
DIES_WITH_PARENT = ["setpriv", "--pdeathsig=KILL"]
BOOT = """
mount -t overlay overlay -o lowerdir=/etc,upperdir=$PWD/etc,workdir=$PWD/work /etc
mount --bind srv /srv
mount --bind lib /var/lib
mount --bind ../bin /usr/local/bin
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
hostname "$0"
echo ready
exec sleep infinity
"""
# What the systemd unit does to the paths and the umask that the recipes use.
UNIT = """
for path in $(cat /etc/systemd/system/hero-supervisor.service.d/*.conf 2>/dev/null | sed -n 's/^ReadWritePaths=//p'); do
  mount --bind "$path" "$path"
done
mount -o remount,bind,ro /srv
umask 077
exec "$@"
"""


def blocks(page, heading=None):
    """Returns the code blocks of one section of a page under docs/, or those before the first section."""
    introduction, *sections = re.split(r"^## ", (ROOT / "docs" / page).read_text(), flags=re.M)
    [text] = [section for section in sections if section.startswith(f"{heading}\n")] if heading else [introduction]
    return re.findall(r"^```.*?\n(.*?)^```", text, re.S | re.M)


def ip(*lines, prefix=()):
    subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)


class Host:
    def __init__(self, sandbox, name):
        self.sandbox, self.name, self.address, self.node = sandbox, name, ADDRESSES[name], None
        self.path = sandbox.path / name
        for directory in ("etc", "work", "srv", "lib", "home"):
            (self.path / directory).mkdir(parents=True)
        names = "".join(f"{address} {host}\n" for host, address in ADDRESSES.items())
        (self.path / "etc/hosts").write_text(f"127.0.0.1 localhost\n{names}")
        (self.path / "etc/resolv.conf").touch()
        command = ["unshare", "--net", "--uts", "--mount", "--propagation=private", "sh", "-ec", BOOT, name]
        holder = subprocess.Popen([*DIES_WITH_PARENT, *command], cwd=self.path, stdout=subprocess.PIPE)
        sandbox.enter_context(holder)
        sandbox.callback(holder.kill)
        assert holder.stdout.readline() == b"ready\n", f"cannot create the namespaces of {name}"
        self.root = Path(f"/proc/{holder.pid}/root")
        self.inside = ["nsenter", f"--target={holder.pid}", "--net", "--uts", "--mount", f"--wdns={self.path}/home"]
        self.inside += ["env", "-i", *[f"{key}={value}" for key, value in VARIABLES.items()]]
        ip(f"link add {name} type veth peer name eth0 netns {holder.pid}", f"link set {name} master switch up")
        ip(f"addr add {self.address}/24 dev eth0", "link set eth0 up", "link set lo up", prefix=self.inside)

    def attempt(self, script, stdin=""):
        """Runs a script as root. There is no systemd, so the caller does what its `systemctl` lines would."""
        command = [*self.inside, "sh", "-ec", re.sub(r"^systemctl .*", "", script, flags=re.M)]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * PATIENCE)

    def run(self, script, stdin=""):
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"{self.name}: {script}: status {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def write(self, path, text):
        self.run(f"cat > {shlex.quote(path)}", text)

    def spawn(self, name, *command):
        """Starts a server, and stops it gracefully at the end, so that it takes its children along."""
        process = self.sandbox.spawn(f"{self.name}-{name}", [*self.inside, *command])
        self.sandbox.callback(process.wait, PATIENCE)
        self.sandbox.callback(process.terminate)
        return process

    def configure(self, settings):
        """Replaces sections of node.json."""
        file = self.root / DATA[1:] / "node.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | settings))

    def start(self, *flags, user="hero-supervisor"):
        unit = ["unshare", "--mount", "sh", "-ec", UNIT, "unit", "prlimit", "--nofile=16384", *DIES_WITH_PARENT]
        unit += [f"--reuid={user}", f"--regid={user}", "--clear-groups", "--no-new-privs", "env", f"HOME={DATA}"]
        self.node = self.sandbox.spawn(self.name, [*self.inside, *unit, "hero-supervisor", "node", *flags])

        def is_ready():
            assert self.node.poll() is None, f"{self.name} exited with status {self.node.returncode}"
            return self.attempt("hero-supervisor health --ready || { sleep 0.3; false; }").returncode == 0

        wait_for(f"{self.name} to be ready", is_ready)

    def stop(self):
        self.node.terminate()
        assert self.node.wait(PATIENCE) == 0, f"{self.name} stopped with status {self.node.returncode}"

    def kill(self):
        self.node.kill()
        self.node.wait()

    def service(self, name, flags="--allow-partial"):
        return json.loads(self.run(f"hero-supervisor service show {name} --json {flags}; sleep 0.2"))

    def healthy_nodes(self, name):
        """Returns the node of each healthy copy."""
        return sorted(copy["node"] for copy in self.service(name)["copies"] if copy["state"] == "healthy")

    def wait_for_copies(self, name, nodes):
        """Waits until the service's healthy copies are on exactly these nodes, and returns all copies."""
        wait_for(lambda: f"copies on {nodes}: {self.service(name)}", lambda: self.healthy_nodes(name) == sorted(nodes))
        return self.service(name)["copies"]


class Network:
    """Moves this thread into a new network namespace with a switch, until the sandbox closes."""

    def __init__(self, sandbox, binary):
        self.sandbox = sandbox
        libc, former = ctypes.CDLL(None, use_errno=True), sandbox.enter_context(open("/proc/thread-self/ns/net"))
        if libc.unshare(CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        sandbox.callback(libc.setns, former.fileno(), CLONE_NEWNET)
        ip("link set lo up", "link add switch address 02:00:00:00:00:01 type bridge", "link set switch up")
        ip(f"addr add {ADDRESSES['db']}/24 dev switch")
        (sandbox.path / "bin").mkdir()
        for program in (Path(binary), Path(binary).with_name("hero-launcher")):
            shutil.copy(program, sandbox.path / "bin")

    def host(self, name):
        host = Host(self.sandbox, name)
        host.run(f"sh {ROOT}/deploy/create-user; mkdir -p /etc/hero-supervisor")
        return host

    def database(self):
        """Starts PostgreSQL, and returns its URL."""
        script, directory = ROOT / "scripts/postgres", self.sandbox.path / "postgres"
        options = dict(check=True, cwd="/", env=os.environ | {"POSTGRES_OWNER": str(os.getpid())})
        self.sandbox.callback(subprocess.run, [script, "stop", directory], **options)
        subprocess.run([script, "start", directory, "5432", "listen_addresses='*'", "fsync=off"], **options)
        return f"postgresql://hero@{ADDRESSES['db']}/hero"

    def cluster(self, store="sqlite", size=3):
        """Returns the hosts of a running cluster, which `cluster init` confines."""
        first, *others = hosts = [self.host(f"n{number + 1}") for number in range(size)]
        flags = f"--postgres {self.database()}" if store == "postgres" else ""
        token = re.search(r"hero1-\S+", first.run(f"hero-supervisor cluster init {flags}"))[0]
        first.start()
        for host in others:
            host.run(f"hero-supervisor cluster join {token}{'' if flags else ' --sqlite'}")
            host.start()
        for host in hosts:
            denied = host.run(f"hero-supervisor job run '! cat {DATA}/admin.secret 2>&1'")
            assert "Permission denied" in denied, denied
        return hosts
