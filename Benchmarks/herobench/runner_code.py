"""What it costs to deploy a runner's code, on the hosts of Tests/Python/Dist."""

import argparse
import contextlib
import json
import random
import shutil
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]
from hosts import DATA, Host, Network, blocks
from live_nodes import ROOT, STORES, Sandbox, job, wait_for
from recipes import WEB, Requests, start_nginx

from . import quick
from .connection import Connection
from .deployments import can_run
from .node import call, resident_mib

RUNNER = {"workers": "cluster", "concurrency": 8}
DEPLOYMENTS_UNDER_LOAD = 2


def make_tree(root: Path, files: int, size: int) -> None:
    """Writes the shop and gunicorn, and fills the rest with incompressible files of unequal sizes."""
    sources = shutil.ignore_patterns("__pycache__")
    shutil.copytree(ROOT / "Tests/Python/Dist/shop", root, ignore=sources)
    [gunicorn] = (ROOT / ".build/pypi-servers").glob("lib/*/site-packages/gunicorn")
    shutil.copytree(gunicorn, root / "gunicorn", ignore=sources)
    (root / "version").write_text("0")
    present = [path.stat().st_size for path in root.rglob("*") if path.is_file()]
    chance = random.Random(1)
    weights = [chance.lognormvariate(0, 1.5) for _ in range(max(files - len(present), 1))]
    scale = max(size - sum(present), 0) / sum(weights)
    for number, weight in enumerate(weights):
        path = root / f"assets/{number // 500}/{number // 20}/{number}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(chance.randbytes(round(weight * scale)))


def seconds_of(action: Callable[[], object]) -> float:
    begun = time.monotonic()
    action()
    return time.monotonic() - begun


class Shop:
    """Two confined nodes, and a host that has the only copy of the code and runs `apply` and nginx."""

    def __init__(self, options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
        self._network = Network(stack.enter_context(Sandbox()), options.binary)
        self.hosts, self.proxy = self._network.cluster(options.store, size=2), self._network.host("proxy")
        self.version, self._tree = 0, self.proxy.path / "home/shop"
        make_tree(self._tree, options.files, options.megabytes * 1_000_000)
        definition, self._sysctl, _ = blocks(WEB, "Define the service")
        for host in self.hosts:
            host.run(self._sysctl)
        web = yaml.safe_load(definition)["services"]["web"]
        command = web["command"].replace(".venv/bin/gunicorn", "python3 -m gunicorn")
        self.web = web | {"runner": "shop", "command": command, "healthy_after": "3s"}
        data = self.hosts[0].path / "lib/hero-supervisor"
        secret = (data / "admin.secret").read_text().strip()
        self._access = f"--endpoint https://n1:8082 --ca-file {data}/ca.pem --secret-file {data}/admin.secret"
        self._connection = Connection(self.hosts[0].address, 8082, secret, tls=True)
        stack.callback(self._connection.close)

    def call(self, method: str, /, **params: object) -> Any:
        _, response = self._connection.post(call(method, params))
        if "error" in response:
            raise SystemExit(f"no figure: {method}: {response['error']}")
        return response["result"]

    def apply(self) -> None:
        code = {"from": "shop", "prepare": "python3 -m compileall -q shop gunicorn", "before_update": "cat version"}
        runners = {"shop": RUNNER | {"code": code}}
        file = {"name": "shop", "runners": runners, "services": {"web": self.web}}
        (self._tree.parent / "hero.yaml").write_text(json.dumps(file))
        self.proxy.run(f"hero-supervisor apply -f hero.yaml {self._access}")

    def deploy(self) -> None:
        """Changes one small file."""
        self.version += 1
        (self._tree / "version").write_text(str(self.version))
        self.apply()

    def bytes_sent_by(self, action: Callable[[], object]) -> int:
        """Counts whole packets at the interface of the host that runs `apply`."""

        def total() -> int:
            return json.loads(self.proxy.run("ip -json -stats link show eth0"))[0]["stats64"]["tx"]["bytes"]

        before = total()
        action()
        return total() - before

    def join(self) -> Host:
        host = self._network.host("n3")
        host.run(self._sysctl)
        host.run(f"hero-supervisor cluster join {self.hosts[0].run('hero-supervisor cluster token create')}")
        host.start()
        self.hosts.append(host)
        return host

    def run_jobs(self, runner: str, count: int, script: str) -> list[dict[str, Any]]:
        """Releases all jobs at once, and returns them once they have completed."""
        batch = f"batch-{time.time_ns()}"
        self.call("runner.pause", name=runner)
        jobs = [job(f"{batch}-{n}", runner, script, context_id=batch) for n in range(count)]
        self.call("jobs.submit", jobs=jobs)
        self.call("runner.resume", name=runner)
        self.call("job.result", job_id=jobs[-1]["id"])

        def ended() -> list[dict[str, Any]]:
            found = self.call("jobs.query", context_id=batch, limit=1000)["jobs"]
            return found if all(each.get("completed_at") for each in found) else []

        found = wait_for("the jobs to end", ended)
        if [each["status"] for each in found] != ["completed"] * count:
            raise SystemExit(f"no figure: not all of {count} jobs of runner {runner} have completed")
        return found


class Results:
    def __init__(self) -> None:
        self.missed: list[str] = []

    def add(self, title: str, value: float, target: float, detail: str) -> None:
        print(f"{title}: {value:.3g} (target at most {target}); {detail}", flush=True)
        if value > target:
            self.missed.append(title)


def new_machine(shop: Shop, results: Results) -> None:
    """Nothing is done on the machine after its start, so a manual step would show as a timeout or a failed job."""
    host = shop.join()
    seconds = seconds_of(lambda: wait_for("copies on n3", lambda: host.healthy_nodes("web").count(host.name) == 2))
    jobs = shop.run_jobs("shop", 24, f"grep -qx {shop.version} version && sleep 0.3")
    own = sum(shop.call("job.get", job_id=each["id"])["attempts"][0]["node"] == host.name for each in jobs)
    if not own:
        raise SystemExit("no figure: the new machine has run no job")
    results.add("manual steps after join", 0, 0, f"healthy after {seconds:.1f} s; it ran {own} of {len(jobs)} jobs")


def under_load(shop: Shop, results: Results, count: int) -> None:
    start_nginx(shop.proxy)
    failed = total = old = later = 0
    times = []
    for _ in range(count):
        with Requests(shop.proxy) as during:
            during.wait_for_version(str(shop.version))
            times.append(seconds_of(shop.deploy))
            # These clients send no request before `apply` has exited.
            with Requests(shop.proxy) as after:
                wait_for("200 responses", lambda: after.versions.total() + after.failures.total() >= 200)
        failures = during.failures + after.failures
        failed += failures.total()
        total += failures.total() + during.versions.total() + after.versions.total()
        old += after.versions.total() - after.versions[str(shop.version)]
        later += after.versions.total()
    results.add("failed requests", failed, 0, f"of {total}; a deployment took {statistics.mean(times):.0f} s")
    results.add("requests that old code served afterwards", old, 0, f"of {later}")


def unchanged(shop: Shop, results: Results, rounds: int) -> None:
    def pids() -> set[int]:
        return {copy["pid"] for copy in shop.call("service.get", name="web")["copies"]}

    def baseline() -> None:
        shop.proxy.run("tar -c shop | sha256sum")

    before = pids()
    times = [(seconds_of(shop.apply), seconds_of(baseline)) for _ in range(rounds)]
    own, tar = map(statistics.median, zip(*times, strict=True))
    results.add("unchanged apply / tar piped to sha256sum", own / tar, 3, f"{own:.2f} s and {tar:.2f} s")
    results.add("copies that it restarted", len(before - pids()), 0, f"of {len(before)}")


def small_changes(shop: Shop, results: Results, total: int, first_upload: int) -> None:
    # One copy keeps the rollouts short.
    shop.web |= {"nodes": "one", "count": 1, "healthy_after": "1s"}
    shop.apply()
    begun = time.monotonic()
    sent = [shop.bytes_sent_by(shop.deploy) for _ in range(max(total - 1 - shop.version, 1))]
    detail = f"the most of {len(sent)} deployments, of {(time.monotonic() - begun) / len(sent):.1f} s each"
    results.add("MB sent after a small change", max(sent) / 1e6, 2, f"{detail}; at first {first_upload / 1e6:.1f} MB")

    def trees() -> list[int]:
        return [sum(path.is_dir() for path in (host.root / DATA[1:] / "code").iterdir()) for host in shop.hosts]

    # Deletion follows in the background.
    with contextlib.suppress(AssertionError):
        wait_for("old trees to be deleted", lambda: max(trees()) <= 3, 10)
    results.add("trees on a node's disk", max(trees()), 3, f"{trees()} after {shop.version + 1} deployments")


def memory(shop: Shop, results: Results, before: list[float]) -> None:
    """The new machine prepares code as soon as it starts, so it is compared with the smaller of the other two."""
    starts = list(zip(shop.hosts, [*before, min(before)], strict=True))
    peak, now = ([resident_mib(host.node.pid, key) - start for host, start in starts] for key in ("VmHWM", "VmRSS"))
    by_node = ", ".join(f"{each:.1f}" for each in peak)
    results.add("peak MiB added to a node", max(peak), 32, f"by node {by_node}; {max(now):.1f} at the end")


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> list[str]:
    """Returns the figures that miss their targets."""
    print(f"{options.files} files, {options.megabytes} MB, {options.store}, {options.binary}", flush=True)
    shop, results = Shop(options, stack), Results()
    for host in shop.hosts:
        # Resets the peak.
        Path(f"/proc/{host.node.pid}/clear_refs").write_text("5")
    before = [resident_mib(host.node.pid) for host in shop.hosts]
    first_upload = shop.bytes_sent_by(shop.apply)
    if first_upload < options.megabytes * 500_000:
        raise SystemExit(f"no figure: only {first_upload} bytes of the first upload were counted")
    new_machine(shop, results)
    under_load(shop, results, 1 if options.quick else DEPLOYMENTS_UNDER_LOAD)
    unchanged(shop, results, 1 if options.quick else 5)
    small_changes(shop, results, options.deployments, first_upload)
    memory(shop, results, before)
    return results.missed


def main() -> None:
    parser = argparse.ArgumentParser(prog="Benchmarks/code", description=__doc__)
    parser.add_argument("--binary", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--store", choices=STORES, default="sqlite")
    parser.add_argument("--files", type=int, default=5000, help="files in the code (default: 5000)")
    parser.add_argument("--megabytes", type=int, default=80, help="their size (default: 80)")
    parser.add_argument("--deployments", type=int, default=20, help="deployments in all (default: 20)")
    options = quick.parse(parser, files=200, megabytes=4, deployments=4)
    if min(options.files, options.megabytes, options.deployments) < 1:
        parser.error("all numbers must be at least 1")
    if not can_run("code"):
        return
    with contextlib.ExitStack() as stack:
        missed = measure(options, stack)
    if missed:
        quick.missed_target(options, f"missed a target: {'; '.join(missed)}")


if __name__ == "__main__":
    main()
