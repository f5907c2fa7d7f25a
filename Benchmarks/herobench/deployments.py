"""What a deployment costs under steady load, beside supervisord, on the hosts of Tests/Python/Dist."""

import argparse
import contextlib
import os
import shlex
import time
from collections.abc import Callable

import yaml  # type: ignore[import-untyped]
from hosts import Host, Network, blocks
from live_nodes import Sandbox, wait_for
from recipes import QUEUE, WEB, Requests, Tasks, in_directory, install_shop, start_nginx, start_queue, start_web

PROGRAM = """[program:{name}]
command=sh -c {command}
process_name=%(process_num)d
numprocs={count}
user=hero-supervisor
directory={directory}
environment=HERO_REPLICA=%(process_num)d,{variables}
startsecs={healthy_after}
stopwaitsecs={stop_grace}
"""


def seconds(text: str) -> int:
    return int(text[:-1]) * {"s": 1, "m": 60}[text[-1]]


class Supervisord:
    """Runs the last service of a guide's file on each host, with the same command, user and times."""

    def __init__(self, hosts: list[Host], file: str, variables: str = "") -> None:
        name, settings = list(yaml.safe_load(in_directory(file))["services"].items())[-1]
        service = {"name": name, "count": 1} | settings
        times = {key: seconds(service[key]) for key in ("healthy_after", "stop_grace")}
        command = {"command": shlex.quote(service["command"])}
        program = PROGRAM.format(**service | times | command, variables=variables)
        self._hosts, self._copies = hosts, [f"{service['name']}:{number}" for number in range(service["count"])]
        hosts[0].run(f"hero-supervisor service stop {service['name']}")
        wait_for("the copies to stop", lambda: not hosts[0].service(service["name"])["copies"])
        for host in hosts:
            host.write("/etc/supervisor/conf.d/bench.conf", program)
            host.run("mkdir /var/log/supervisor")
            host.spawn("supervisord", "supervisord", "--nodaemon", "-c", "/etc/supervisor/supervisord.conf")
        wait_for("supervisord", lambda: all(host.attempt("supervisorctl status").returncode == 0 for host in hosts))

    def restart(self) -> None:
        for host in self._hosts:
            for copy in self._copies:
                host.run(f"supervisorctl restart {copy}")

    def reload(self) -> None:
        for host in self._hosts:
            host.run("supervisorctl signal HUP all")


class Site:
    """Three confined nodes, and a host for nginx and the clients."""

    def __init__(self, binary: str, stack: contextlib.ExitStack) -> None:
        network = Network(stack.enter_context(Sandbox()), binary)
        self.hosts, self.proxy, self.version = network.cluster(), network.host("proxy"), 0
        install_shop([*self.hosts, self.proxy], "0")

    def deploy(self, load: Requests | Tasks, action: Callable[[], object]) -> float:
        """Installs a new version under load, and returns the seconds that `action` took."""
        load.wait_for_version(str(self.version))
        self.version += 1
        install_shop(self.hosts, str(self.version))
        begun = time.monotonic()
        action()
        taken = time.monotonic() - begun
        load.wait_for_version(str(self.version))
        return taken

    def service(self, arguments: str) -> Callable[[], object]:
        return lambda: self.hosts[0].run(f"hero-supervisor service {arguments}")


def can_run(part: str) -> bool:
    if os.geteuid() != 0:
        print(f"{part}: skipped, since only root can create the hosts")
    return os.geteuid() == 0


def gunicorn(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    if not can_run("gunicorn"):
        return
    site = Site(options.binary, stack)

    def measure(title: str, action: Callable[[], object]) -> None:
        with Requests(site.proxy) as requests:
            taken = sum(site.deploy(requests, action) for _ in range(options.rounds)) / options.rounds
        failed = requests.failures.total()
        total = failed + requests.versions.total()
        print(f"{title}: {failed} of {total} requests failed (target 0); {taken:.1f} s each", *requests.failures)

    start_web(site.hosts, in_directory)
    start_nginx(site.proxy)
    measure("rolling update, hero", site.service("restart web"))
    measure("reload, hero", site.service("signal web HUP"))
    peer = Supervisord(site.hosts, blocks(WEB, "Define the service")[0])
    measure("rolling update, supervisord", peer.restart)
    measure("reload, supervisord", peer.reload)


def celery(options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
    if not can_run("celery"):
        return
    site = Site(options.binary, stack)
    url = start_queue(site.hosts, in_directory)

    def measure(title: str, action: Callable[[], object]) -> None:
        with Tasks(site.proxy, url) as tasks:
            taken = sum(site.deploy(tasks, action) for _ in range(options.rounds)) / options.rounds
        print(f"{title}: {len(tasks.lost())} of {len(tasks.submitted)} tasks lost (target 0); {taken:.1f} s each")

    measure("Celery deployment, hero", site.service("restart celery"))
    peer = Supervisord(site.hosts, blocks(QUEUE, "Define the services")[0], f'CELERY_BROKER_URL="{url}"')
    measure("Celery deployment, supervisord", peer.restart)
