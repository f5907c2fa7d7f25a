"""What good and broken deployments of the worker and gunicorn recipes cost under steady load."""

import argparse
import compileall
import contextlib
import json
import os
import shutil
import signal
import threading
import time
from collections import Counter
from dataclasses import dataclass, replace
from pathlib import Path

import yaml  # type: ignore[import-untyped]
from hero_supervisor import Client, HeroError, Job
from hosts import Host, blocks
from live_nodes import ROOT, wait_for
from recipes import WEB, Requests, in_directory, start_nginx

from ..deployments import Site, can_run

WORKERS = "shop-workers"
# In seconds. A task that takes longer has failed.
PATIENCE = 20
FAILING_HOOK = """
@app.on_process_start
def connect():
    time.sleep(3)
    raise ConnectionError("the database does not respond")
"""
FAILING_CHECK = """
def application(environ, start_response, serve=application):
    if environ["PATH_INFO"] != "/up":
        return serve(environ, start_response)
    start_response("503 Service Unavailable", [])
    return []
"""


@dataclass(frozen=True)
class Release:
    """A version of the application. `tasks` and `wsgi` are code to append to those modules."""

    title: str
    is_good: bool = False
    updates_web: bool = False
    is_installed: bool = True
    tasks: str = ""
    wsgi: str = ""


# A rolling update of the web service takes 40 s, so most releases update only the workers.
GOOD = Release("good", is_good=True)
NO_DIRECTORY = Release("missing directory", updates_web=True, is_installed=False)
RELEASES = [
    GOOD,
    Release("missing import", tasks="import missing_module\n"),
    GOOD,
    Release("syntax error in the web application", updates_web=True, wsgi="def broken(:\n"),
    Release("start hook that fails after 3 s", tasks=FAILING_HOOK),
    GOOD,
    NO_DIRECTORY,
    GOOD,
    Release("failing web check", updates_web=True, wsgi=FAILING_CHECK),
    replace(GOOD, updates_web=True),
]


class Tasks(contextlib.AbstractContextManager):
    """Ten clients that run one task after another. Two workers have only eight processes, so all three get some."""

    def __init__(self, host: Host) -> None:
        self._data, self._ended = host.path / "lib/hero-supervisor", threading.Event()
        #: The version and the node of each completed task.
        self.results: list[list[str]] = []
        self.failures: list[str] = []
        self._clients = [threading.Thread(target=self._call) for _ in range(10)]
        for client in self._clients:
            client.start()

    def _call(self) -> None:
        with Client(f"unix:{self._data}/api.sock", (self._data / "admin.secret").read_text().strip()) as client:
            while not self._ended.is_set():
                # A second attempt would hide the loss of the first.
                task = Job("shop", '{"task": "short"}', executor="task", max_attempts=1)
                try:
                    self.results.append(json.loads(client.run(task, wait_seconds=PATIENCE)))
                except HeroError as error:
                    self.failures.append(str(error).replace(task.id, "ID"))
                    self._ended.wait(0.1)

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        for client in self._clients:
            client.join()


class Shop:
    """Both recipes on three nodes, with each version in its own directory."""

    def __init__(self, binary: str, stack: contextlib.ExitStack) -> None:
        site = Site(binary, stack)
        self.hosts, self.proxy = site.hosts, site.proxy
        self._package = site.proxy.sandbox.path / "hero_supervisor"
        shutil.copytree(ROOT / "clients/python/hero_supervisor", self._package)
        compileall.compile_dir(self._package, quiet=1)
        web, sysctl, _ = blocks(WEB, "Define the service")
        self._file = yaml.safe_load(in_directory(blocks("guides/services.md", "Run Python workers on every node")[0]))
        self._file["services"][WORKERS].pop("check", None)
        for section in "runners", "services":
            self._file[section] |= yaml.safe_load(in_directory(web))[section]
        #: The version of each service that should serve.
        self._versions, self._latest = {WORKERS: "0", "web": "0"}, 0
        for host in self.hosts:
            host.run(sysctl)
        self._install(GOOD, "0")
        self.hosts[0].run("hero-supervisor apply -f -", self._definitions(self._versions))
        start_nginx(self.proxy)

    def _install(self, release: Release, version: str) -> None:
        for host in self.hosts:
            home = host.path / f"srv/shop-{version}"
            shutil.copytree(host.path / "srv/shop", home, symlinks=True)
            (home / "hero_supervisor").symlink_to(self._package)
            (home / "version").write_text(version)
            (home / "shop/__init__.py").write_text(Path(__file__).with_name("shop.py").read_text() + release.tasks)
            with (home / "shop/wsgi.py").open("a") as wsgi:
                wsgi.write(release.wsgi)

    def _definitions(self, versions: dict[str, str]) -> str:
        services = {
            name: service | {"directory": f"/srv/shop-{versions[name]}"}
            for name, service in self._file["services"].items()
        }
        return json.dumps(self._file | {"name": "shop", "services": services})

    def deploy(self, release: Release, requests: Requests, tasks: Tasks) -> tuple[bool, bool]:
        """Returns whether the exit status is wrong, and whether anything but the right version serves afterwards."""
        self._latest += 1
        version = str(self._latest)
        if release.is_installed:
            self._install(release, version)
        versions = self._versions | {WORKERS: version} | ({"web": version} if release.updates_web else {})
        begun = time.monotonic()
        # Only 0.6.0 needs the flag.
        done = self.hosts[0].attempt("hero-supervisor apply -f - --undo-on-failure", self._definitions(versions))
        seconds = time.monotonic() - begun
        if release.is_good:
            self._versions = versions

        web, workers = self._serving(requests, tasks)
        has_wrong_status = done.returncode != (0 if release.is_good else 1)
        expected = {(self._versions[WORKERS], host.name) for host in self.hosts}
        has_wrong_version = web != {self._versions["web"]} or workers != expected
        served = f"; it served {requests.versions[version]} requests" if release.updates_web else ""
        print(
            f"  {version}. {release.title}{', with web' * release.updates_web}: status {done.returncode} after "
            f"{seconds:.0f} s{served}; failed so far: {len(tasks.failures)} tasks, "
            f"{requests.failures.total()} requests",
            flush=True,
        )
        if has_wrong_status or has_wrong_version:
            print(f"    expected {self._versions}, found web {sorted(web)} and workers {sorted(workers)}")
            print(*(f"    {line}" for line in done.stderr.splitlines()[-6:]), sep="\n")
        return has_wrong_status, has_wrong_version

    def _serving(self, requests: Requests, tasks: Tasks) -> tuple[set[str], set[tuple[str, ...]]]:
        """Returns the versions in the next 100 responses, and the versions and nodes of the next 20 tasks."""
        responses, completed = requests.versions.copy(), len(tasks.results)

        def has_sample() -> bool:
            return (requests.versions.copy() - responses).total() >= 100 and len(tasks.results) >= completed + 20

        with contextlib.suppress(AssertionError):
            wait_for("responses and results", has_sample, PATIENCE)
        return set(requests.versions.copy() - responses), set(map(tuple, tasks.results[completed:]))

    def kill_copies(self) -> None:
        # 0.6.0 lacks the default flag.
        for copy in [copy for name in self._versions for copy in self.hosts[0].service(name, flags="")["copies"]]:
            if copy["pid"]:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(copy["pid"], signal.SIGKILL)


def check_counters(shop: Shop) -> None:
    """Causes each kind of failure, and ends the benchmark unless it is counted."""
    with Requests(shop.proxy) as requests, Tasks(shop.hosts[0]) as tasks:
        mislabelled = replace(NO_DIRECTORY, title="control: a missing directory, expected to work", is_good=True)
        wrong = shop.deploy(mislabelled, requests, tasks)
        shop.kill_copies()
        with contextlib.suppress(AssertionError):
            wait_for("failures", lambda: tasks.failures and requests.failures, PATIENCE)
    print(f"  control: kill -9 of all copies failed {len(tasks.failures)} tasks, {requests.failures.total()} requests")
    if not (all(wrong) and tasks.failures and requests.failures):
        raise SystemExit("no figure: the counters missed a deliberate failure")


def measure(binary: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    if not can_run("ten-deployments"):
        return True
    releases = RELEASES[1:3] if options.quick else RELEASES
    if options.always_web:
        releases = [replace(release, updates_web=True) for release in releases]
    shop = Shop(binary, stack)
    with Requests(shop.proxy) as requests, Tasks(shop.hosts[0]) as tasks:
        outcomes = [shop.deploy(release, requests, tasks) for release in releases]
    statuses, versions = map(sum, zip(*outcomes, strict=True))
    failed = requests.failures.total()
    figures = {
        "failed tasks": (len(tasks.failures), len(tasks.failures) + len(tasks.results)),
        "failed requests": (failed, failed + requests.versions.total()),
        "deployments with a wrong exit status": (statuses, len(releases)),
        "deployments that left a wrong version": (versions, len(releases)),
    }
    for title, (count, total) in figures.items():
        print(f"  {title}: {count} of {total} (target 0)")
    for reason, count in (Counter(tasks.failures) + requests.failures).most_common(5):
        print(f"    {count} times: {reason}")
    check_counters(shop)
    return not any(count for count, _ in figures.values())
