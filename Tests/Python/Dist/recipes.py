"""The guides' recipes for gunicorn, Redis and Celery, and steady load for them. Benchmarks/services uses them too."""

import contextlib
import http.client
import json
import secrets
import shutil
import subprocess
import threading
import time
from collections import Counter
from pathlib import Path

import yaml
from hosts import blocks
from live_nodes import PATIENCE, ROOT, wait_for

WEB, QUEUE = "guides/gunicorn.md", "guides/redis-and-celery.md"


def install_shop(hosts, version):
    """Installs or updates /srv/shop, with the virtualenv from `scripts/pypi servers`."""
    virtualenv = hosts[0].sandbox.path / "virtualenv"
    if not virtualenv.exists():
        shutil.copytree(ROOT / ".build/pypi-servers", virtualenv, symlinks=True)
    for host in hosts:
        shop = host.path / "srv/shop"
        if not shop.exists():
            shutil.copytree(Path(__file__).with_name("shop"), shop)
            (shop / ".venv").symlink_to(virtualenv)
        (shop / "next").write_text(version)
        (shop / "next").replace(shop / "version")


def check_out_shop(host, version):
    """Puts the application in the directory from which the host's commands run."""
    shutil.copytree(Path(__file__).with_name("shop"), host.path / "home", dirs_exist_ok=True)
    (host.path / "home/version").write_text(version)


def without_index(definition, host):
    """Returns a recipe's file with a `prepare` that copies the virtualenv, since the hosts reach no package index."""
    file = yaml.safe_load(definition)
    relocate = 'sed -i "1c #!$PWD/.venv/bin/python" .venv/bin/celery .venv/bin/gunicorn'
    for runner in file["runners"].values():
        del runner["code"]["install"]
        runner["code"]["prepare"] = f"cp -R {host.sandbox.path}/virtualenv .venv; {relocate}"
    return json.dumps(file)


def in_directory(definition, _=None):
    """Returns a recipe's file without its code, for the application that `install_shop` has put on each host."""
    file = yaml.safe_load(definition)
    for runner in file["runners"].values():
        runner.pop("code", None)
    for service in file["services"].values():
        service.setdefault("directory", "/srv/shop")
        if service.get("nodes") != "all" and "node" not in service:
            service["failover"] = True
    return json.dumps(file)


def start_nginx(proxy):
    proxy.write("/etc/nginx/conf.d/shop.conf", blocks(WEB, "Configure nginx")[0])
    proxy.run("mkdir /var/lib/nginx /var/log/nginx")
    proxy.spawn("nginx", "nginx", "-g", "daemon off;")
    wait_for("nginx to listen", lambda: proxy.run("ss -Hlnt sport = 80"))


def start_web(hosts, adapt=without_index):
    definition, sysctl, apply = blocks(WEB, "Define the service")
    for host in hosts:
        host.run(sysctl)
    hosts[0].write("web.yaml", adapt(definition, hosts[0]))
    hosts[0].run(apply)


def start_queue(hosts, adapt=without_index):
    """Starts Redis on the third host and Celery on all, and returns the broker's URL."""
    hosts[2].run(blocks(QUEUE, "Prepare the data directory")[0])
    hosts[2].stop()
    hosts[2].start()
    password = hosts[0].run(blocks(QUEUE, "Store the password")[0] + "echo $password").split()[-1]
    definition, apply = blocks(QUEUE, "Define the services")
    hosts[0].write("shop.yaml", adapt(definition, hosts[0]))
    hosts[0].run(apply)
    return f"redis://default:{password}@n3:6379"


class Requests(contextlib.AbstractContextManager):
    """Eight clients that call nginx without a pause. `versions` counts the responses, and `failures` the rest."""

    def __init__(self, proxy, methods=("GET", "POST")):
        self._address, self._lock, self._ended = proxy.address, threading.Lock(), threading.Event()
        self.versions, self.failures, self._latest = Counter(), Counter(), []
        self._clients = [threading.Thread(target=self._call, args=[methods[n % len(methods)]]) for n in range(8)]
        for client in self._clients:
            client.start()

    def _call(self, method):
        while not self._ended.is_set():
            try:
                with contextlib.closing(http.client.HTTPConnection(self._address, timeout=PATIENCE)) as connection:
                    connection.request(method, "/", b"order" if method == "POST" else None, {"Host": "shop.example"})
                    response = connection.getresponse()
                    status, text = response.status, response.read().decode()
            except (OSError, http.client.HTTPException) as error:
                status, text = type(error).__name__, ""
            with self._lock:
                if status == 200:
                    self.versions[text] += 1
                    self._latest.append(text)
                else:
                    self.failures[f"{method} {status}"] += 1
            if status != 200:
                time.sleep(0.1)

    def wait_for_version(self, version):
        """Waits for 100 further responses in a row from this version."""
        with self._lock:
            self._latest = []
        wait_for(
            lambda: f"version {version}: {self.versions}, {self.failures}",
            lambda: self._latest[-100:] == [version] * 100,
        )

    def __exit__(self, *_):
        self._ended.set()
        for client in self._clients:
            client.join()


class Tasks(contextlib.AbstractContextManager):
    """Submits Celery tasks of two seconds each from `client`, until the block ends."""

    def __init__(self, client, url):
        self._client, self._url, self._prefix, self.submitted = client, url, secrets.token_hex(4), []
        command = f"cd /srv/shop; CELERY_BROKER_URL={url} exec .venv/bin/python -m shop.tasks {self._prefix}"
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._process = subprocess.Popen([*client.inside, "sh", "-ec", command], text=True, **pipes)

    def done(self):
        """Returns the name and the worker's version of each completed task."""
        lines = self._client.run(f"redis-cli -u {self._url} lrange done 0 -1; sleep 0.2").splitlines()
        return [tuple(line.split()) for line in lines if line.startswith(self._prefix)]

    def wait_for_version(self, version):
        """Waits until twelve further tasks in a row were run by this version."""
        before = len(self.done())
        wait_for(
            lambda: f"version {version}: {self.done()}",
            lambda: [found for _, found in self.done()[before:]][-12:] == [version] * 12,
        )

    def lost(self):
        """Returns the submitted tasks that remain unfinished when the workers have nothing left."""
        count = f"for query in 'llen celery' 'hlen unacked'; do redis-cli -u {self._url} $query; done; sleep 0.2"
        wait_for("an empty queue", lambda: self._client.run(count).split() == ["0", "0"])

        def missing():
            return sorted(set(self.submitted) - {name for name, _ in self.done()})

        deadline = time.monotonic() + PATIENCE / 10
        wait_for("the last tasks", lambda: not missing() or time.monotonic() > deadline)
        return missing()

    def __exit__(self, *_):
        self.submitted = self._process.communicate(timeout=PATIENCE)[0].split()
        assert self._process.returncode == 0, "cannot submit tasks"
