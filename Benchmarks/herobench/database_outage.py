"""What a database outage costs running jobs: how many start again, and how long their results take afterwards."""

import argparse
import contextlib
import fcntl
import os
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

from . import processes
from .cluster.hero import SECRET
from .node import Node, call, free_port, until

NODES = 3
TARGET_SECONDS = 5


class Database:
    def __init__(self, directory: Path, stack: contextlib.ExitStack) -> None:
        self._directory, self._port = directory, str(free_port())
        self.url = f"postgresql://hero@127.0.0.1:{self._port}/hero"
        stack.callback(self.stop)
        self.start()

    def start(self) -> None:
        environment = os.environ | {"POSTGRES_OWNER": str(os.getpid())}
        subprocess.run(["scripts/postgres", "start", self._directory, self._port], check=True, env=environment)

    def stop(self) -> None:
        subprocess.run(["scripts/postgres", "stop", self._directory], check=True)


class Group:
    """Jobs that note their start, and then wait for a file lock, which costs no CPU time."""

    def __init__(self, home: Path, name: str, count: int, stack: contextlib.ExitStack) -> None:
        self.ids = [f"{name}-{number}" for number in range(count)]
        self._gate, self._starts = stack.enter_context((home / name).open("w")), home / f"{name}.starts"
        self._starts.touch()
        fcntl.flock(self._gate, fcntl.LOCK_EX)

    def submit(self, node: Node) -> None:
        payload = f"echo $HERO_JOB_ID >>{self._starts}; flock -s {self._gate.name} echo $HERO_JOB_ID"
        job = {"runner": "bench", "executor": "shell", "payload": payload, "timeout": 86400, "env_vars": {}}
        job |= dict.fromkeys(("caller_id", "context_id", "created_at", "updated_at"), "")
        node.rpc("jobs.submit", {"jobs": [job | {"id": name} for name in self.ids]})
        until(120, "the jobs do not start", lambda: len(self.starts()) == len(self.ids), pause=0.1)

    def starts(self) -> Counter[str]:
        return Counter(self._starts.read_text().split())

    def release(self) -> None:
        fcntl.flock(self._gate, fcntl.LOCK_UN)

    def wait_for_results(self, node: Node) -> None:
        missing = set(self.ids)

        def has_all() -> bool:
            calls = [call("job.result", {"job_id": name, "wait_seconds": 1}, name) for name in missing]
            for response in node.connection.post(calls)[1]:
                if "result" in response:
                    if response["result"] != {"success": f"{response['id']}\n"}:
                        raise SystemExit(f"job {response['id']} did not complete: {response['result']}")
                    missing.remove(response["id"])
            return not missing

        until(600, "the results are not readable", has_all, pause=0.1)


def start_cluster(options: argparse.Namespace, url: str, stack: contextlib.ExitStack) -> list[Node]:
    seeds, key, nodes = [f"127.0.0.1:{free_port()}" for _ in range(NODES)], os.urandom(32).hex(), []
    for number, address in enumerate(seeds, 1):
        settings = {
            "cluster": {"listen": address, "seeds": seeds, "keys": [key]},
            "auth": {"admin_secrets": [SECRET]},
            "store": {"postgres": {"url": url, "lease_seconds": options.lease}},
            "jobs": {"slots": -(-options.jobs // NODES), "drain_seconds": 0},
            "runners": [{"name": "bench", "workers": "cluster", "concurrency": options.jobs}],
        }
        nodes.append(stack.enter_context(Node(options.binary, settings, f"n{number}")))
        nodes[-1].start()
    until(120, "the nodes do not find each other", lambda: all(node.is_complete(NODES) for node in nodes))
    return nodes


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> tuple[int, float]:
    """Returns the number of jobs that started again, and the seconds until the held results were readable."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hero-bench-")))
    home.chmod(0o755)
    database = Database(home / "postgres", stack)
    node = start_cluster(options, database.url, stack)[0]
    ending = Group(home, "ending", options.jobs // 2, stack)
    lasting = Group(home, "lasting", options.jobs - len(ending.ids), stack)
    for group in ending, lasting:
        group.submit(node)

    database.stop()
    time.sleep(options.outage / 2)
    ending.release()
    time.sleep(options.outage / 2)
    database.start()
    back = time.monotonic()
    ending.wait_for_results(node)
    seconds = time.monotonic() - back

    lasting.release()
    lasting.wait_for_results(node)
    return sum(count > 1 for count in (ending.starts() + lasting.starts()).values()), seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--outage", type=int, default=90, help="in seconds (default: 90)")
    parser.add_argument("--lease", type=int, default=240, help="store.postgres.lease_seconds (default: 240)")
    parser.add_argument("--jobs", type=int, default=100)
    options = parser.parse_args()
    if options.outage < 1 or not 3 <= options.lease <= 600 or not 2 <= options.jobs <= 200:
        parser.error("--outage must be at least 1, --lease from 3 to 600, and --jobs from 2 to 200")
    processes.end_tidily()
    with contextlib.ExitStack() as stack:
        restarts, seconds = measure(options, stack)
    print(f"an outage of {options.outage} s under a lease of {options.lease} s:")
    print(f"  {restarts} of {options.jobs} jobs started again (target 0)")
    print(f"  results were readable {seconds:.1f} s after its end (target {TARGET_SECONDS})")
    if restarts or seconds > TARGET_SECONDS:
        raise SystemExit("a target was missed")


if __name__ == "__main__":
    main()
