"""Machines that boot from deploy/cloud-init, and what docs/operations/autoscaling.md puts around them. Needs root.

A machine has its own network, processes, host name and disk, on a switch that leads nowhere else.
"""

import base64
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import yaml
from hosts import ADDRESSES, DATA, DIES_WITH_PARENT, Network, blocks, ip
from live_nodes import PATIENCE, ROOT, wait_for

PAGE = "operations/autoscaling.md"
RECIPE = ROOT / "deploy/cloud-init/user-data.yaml"
# The test's own address serves the package, and has the balancer and the database.
OFFICE, BALANCER = ADDRESSES["db"], "lb.test:8082"
POOL = [f"198.18.0.{number}" for number in range(11, 31)]
ENVIRONMENT = ["env", "-i", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8"]
BOOT = """
for name in etc usr var; do
  mount -t overlay overlay -o lowerdir=/$name,upperdir=$PWD/disk/$name,workdir=$PWD/work/$name /$name
done
mount -t tmpfs tmpfs /run
mount -t tmpfs -o mode=755 tmpfs /etc/apt
mkdir /etc/apt/apt.conf.d /etc/apt/preferences.d /etc/apt/sources.list.d
echo 'Dpkg::Use-Pty "0";' >/etc/apt/apt.conf
mount --bind ../shared /srv
mount --bind disk/tmp /tmp
hostname "$0"
cd /
exec /usr/bin/python3 /srv/unit_runner.py
"""
SYSTEMCTL = """#!/bin/sh
set -e
for unit; do :; done
case "$*" in
  daemon-reload) exit ;;
  "enable --now "*) /usr/bin/systemctl --root=/ enable "$unit" ;;
  "start "*) ;;
  *) echo "the test's systemctl cannot $*" >&2; exit 1 ;;
esac
echo "$unit" >/run/systemd/requests
"""


def user_data():
    return yaml.safe_load(RECIPE.read_text())


def token_secret(token):
    """The part of a token that `join` sends, in hexadecimal."""
    return base64.urlsafe_b64decode(token.removeprefix("hero1-") + "==")[32:64].hex()


class Machine:
    def __init__(self, cloud, name, address):
        self.cloud, self.name, self.address, self.process = cloud, name, address, None
        self.label = f"{len(cloud.machines)}-{name}"
        self.path = cloud.sandbox.path / self.label
        self.disk, self.data = self.path / "disk", self.path / "disk" / DATA[1:]
        for directory in ("disk/etc", "disk/usr", "disk/var", "disk/tmp", "work/etc", "work/usr", "work/var"):
            (self.path / directory).mkdir(parents=True)
        (self.disk / "tmp").chmod(0o1777)
        cloud.machines.append(self)
        cloud.sandbox.callback(self.cut_power)

    @property
    def is_on(self):
        return self.process is not None and self.process.poll() is None

    def boot(self):
        self._log_start = len(self.log(whole=True))
        namespaces = ["unshare", "--net", "--uts", "--pid", "--kill-child", "--mount-proc", "--propagation=private"]
        command = [*DIES_WITH_PARENT, "env", f"--chdir={self.path}", *ENVIRONMENT, *namespaces, "sh", "-ec", BOOT]
        self.process = self.cloud.sandbox.spawn(self.label, [*command, self.name])
        self.wait_for_log("init: booted")
        self.pid = int(Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text())
        self.inside = ["nsenter", f"--target={self.pid}", "--net", "--uts", "--pid", "--mount", "--wdns=/tmp"]
        self.port = f"port{self.pid}"
        # As in a cloud, a reused address does not wait for its neighbours' ARP caches.
        hardware = f"02:00:00:00:01:{int(self.address.split('.')[-1]):02x}"
        ip(f"link add {self.port} type veth peer name eth0 address {hardware} netns {self.pid}")
        ip(f"link set {self.port} master switch up")
        ip(f"addr add {self.address}/24 dev eth0", "link set eth0 up", "link set lo up", prefix=self.inside)
        self.run("touch /run/network-online")
        return self

    def prepare_image(self):
        self.write("/etc/hosts", f"127.0.0.1 localhost\n{OFFICE} lb.test packages.test\n")
        self.write("/etc/dpkg/dpkg.cfg.d/test", "force-unsafe-io\n")
        self.write("/usr/local/sbin/systemctl", SYSTEMCTL, "0755")
        self.run("rm -f /etc/resolv.conf /usr/local/bin/hero-*")
        return self

    def apply_user_data(self, print_token="cat /srv/vault/token", settings="", **values):
        """Does what cloud-init does at the first boot, after the edits that the recipe asks for."""
        values = self.cloud.values | values
        for file in user_data()["write_files"]:
            text = file["content"]
            if file["path"].endswith("/machine"):
                text = re.sub(r"^(\w+)=.*", lambda line: f"{line[1]}={values[line[1]]}", text, flags=re.M)
            elif file["path"].endswith("/environment"):
                text += self.cloud.settings + settings
            elif file["path"].endswith("/print-token"):
                text = re.sub(r"^exec .*", print_token, text, flags=re.M)
            self.write(file["path"], text, file.get("permissions", "0644"))
        self.run("\n".join(user_data()["runcmd"]))
        return self

    def attempt(self, script, stdin=""):
        command = [*self.inside, *ENVIRONMENT, "sh", "-ec", script]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=PATIENCE)

    def run(self, script, stdin=""):
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"{self.label}: {script}: status {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def ask(self, command):
        return json.loads(self.run(f"hero-supervisor {command} --json"))

    def write(self, path, text, mode="0644"):
        self.run(f"mkdir -p {os.path.dirname(path)}; cat >{path}; chmod {mode} {path}", text)

    def log(self, whole=False):
        """Returns the output of all units since the last boot."""
        file = self.path.with_name(f"{self.label}.log")
        return file.read_text()[0 if whole else self._log_start:] if file.exists() else ""

    def wait_for_log(self, text, times=1):
        def is_logged():
            assert self.is_on, f"{self.label} is off:\n{self.log()}"
            return self.log().count(text) >= times

        wait_for(lambda: f"{text!r} from {self.label}:\n{self.log()[-3000:]}", is_logged)
        return self

    def wait_until_ready(self):
        return self.wait_for_log("init: started hero-supervisor.service")

    def processes(self):
        """Returns the arguments and the environment of every process."""
        return self.run("cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null || true")

    def begin_shutdown(self):
        os.kill(self.pid, signal.SIGTERM)

    def wait_until_off(self):
        wait_for(lambda: f"{self.label} to shut down:\n{self.log()[-3000:]}", lambda: not self.is_on)
        # Closing sockets may keep the namespace alive, where it would respond for the next owner of its address.
        subprocess.run(["ip", "link", "delete", self.port], capture_output=True)
        assert "init: powered off" in self.log(), self.log()

    def shut_down(self):
        self.begin_shutdown()
        self.wait_until_off()

    def cut_power(self):
        """The link goes first, so that no peer sees a connection close."""
        if self.is_on:
            ip(f"link set {self.port} down")
            os.kill(self.pid, signal.SIGKILL)
            self.process.wait()


class Cloud:
    """A database, a package server, a balancer and the first node, which is set up as the page says."""

    def __init__(self, sandbox, binary, package, settings=""):
        self.sandbox, self.settings, self.machines, self.tokens = sandbox, settings, [], []
        network = Network(sandbox, binary)
        self.shared = sandbox.path / "shared"
        (self.shared / "vault").mkdir(0o700, parents=True)
        shutil.copy(Path(__file__).with_name("unit_runner.py"), self.shared)
        server = [sys.executable, "-m", "http.server", "--bind", OFFICE, "--directory", package.parent, "80"]
        sandbox.spawn("packages", [*DIES_WITH_PARENT, *server])
        self.values = {
            "PACKAGE_URL": f"http://packages.test/{package.name}",
            "PACKAGE_SHA256": hashlib.sha256(package.read_bytes()).hexdigest(),
            "JOIN_ENDPOINT": BALANCER, "DRAIN_TIMEOUT": "10m",
        }
        first = self.first = Machine(self, "first", POOL[0]).boot().prepare_image()
        first.write("/tmp/postgres.url", network.database())
        shutil.copy(package, first.disk / "tmp/hero.deb")
        first.run("apt-get install -qq /tmp/hero.deb; rm /tmp/hero.deb")
        # Each power cut costs one lease.
        setup = blocks(PAGE, "Set up the first node")[0].replace("cluster init", "cluster init --node-lease 15s")
        self.tokens += re.findall(r"hero1-\S+", first.run(setup))
        first.wait_until_ready()
        self.ca = shutil.copy(first.data / "ca.pem", sandbox.path)
        self.key = (first.data / "admin.secret").read_text().strip()
        self.store_token(first.run(blocks(PAGE, "Supply the token")[0]))
        self._start_balancer()

    def _start_balancer(self):
        servers = "".join(f"  server {address} {address}:8082\n" for address in POOL)
        text = re.sub(r"  server .*\n", servers, blocks(PAGE, "Add a load balancer")[0])
        (self.sandbox.path / "haproxy.cfg").write_text(text.replace("/etc/ssl/hero-cluster-ca.pem", str(self.ca)))
        self.sandbox.spawn("haproxy", [*DIES_WITH_PARENT, "/usr/sbin/haproxy", "-db", "-n", "500", "-f", "haproxy.cfg"])
        log = self.sandbox.path / "haproxy.log"
        wait_for("the balancer's first checks", lambda: log.read_text().count(" is DOWN") >= 2 * (len(POOL) - 1))

    def store_token(self, token):
        self.tokens.append(token)
        (self.shared / "vault/token").write_text(f"{token}\n")

    def launch(self, name, address, **edits):
        return Machine(self, name, address).boot().prepare_image().apply_user_data(**edits)

    def traces_of_tokens(self):
        """Each token's secret, and the part of its text that encodes it."""
        return [trace for token in self.tokens for trace in (token_secret(token), token[50:80])]

    def expect_no_token_in(self, text):
        assert not any(trace in text for trace in self.traces_of_tokens()), "a token has leaked"

    def expect_no_token_on_disk(self):
        """Searches the machines' disks, all logs and the database."""
        command = ["grep", "-rlF", "--devices=skip", "--exclude-dir=vault", "-f", "-"]
        traces = "\n".join(self.traces_of_tokens())
        found = subprocess.run([*command, self.sandbox.path], input=traces, capture_output=True, text=True)
        assert found.stdout == "", f"a token is in {found.stdout}"
