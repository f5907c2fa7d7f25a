"""Jobs that run until a benchmark releases them."""

import contextlib
import fcntl
from collections import Counter
from pathlib import Path

from .load import job
from .node import Node, call, until


class Group:
    """Jobs that note their start, and then wait for a file lock, which costs no CPU time."""

    def __init__(self, home: Path, name: str, count: int, stack: contextlib.ExitStack) -> None:
        self.ids = [f"{name}-{number}" for number in range(count)]
        self._gate, self._starts = stack.enter_context((home / name).open("w")), home / f"{name}.starts"
        self._starts.touch()
        fcntl.flock(self._gate, fcntl.LOCK_EX)

    def submit(self, node: Node, **fields: object) -> None:
        payload = f"echo $HERO_JOB_ID >>{self._starts}; flock -s {self._gate.name} echo $HERO_JOB_ID"
        jobs = [job(name, "shell", payload) | {"timeout": 86400} | fields for name in self.ids]
        node.rpc("jobs.submit", {"jobs": jobs})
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
