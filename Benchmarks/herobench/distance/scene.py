"""What the parts share: a database behind the proxy, a node on it, and the figures that they report."""

import contextlib
import dataclasses
import os
import time
import uuid
from collections.abc import Generator, Iterator
from typing import Any

import psycopg  # type: ignore[import-not-found]
from delay_proxy import Counts, DelayProxy

from ..node import Node, until
from ..postgres import Server


@dataclasses.dataclass(frozen=True)
class Figure:
    name: str
    value: float
    at_most: float | None = None
    at_least: float | None = None
    # Unlike a time, a count hardly depends on the machine, so a miss fails the benchmark.
    is_count: bool = False
    traffic: Counts | None = None

    @property
    def is_missed(self) -> bool:
        is_high = self.at_most is not None and self.value > self.at_most
        return is_high or self.at_least is not None and self.value < self.at_least


Figures = Generator[Figure, None, None]


class Database:
    """A new database. `url` leads through the proxy, which adds a delay only within `delayed`."""

    def __init__(self, server: Server, stack: contextlib.ExitStack) -> None:
        name = f"bench_{os.urandom(4).hex()}"
        with psycopg.connect(server.url, autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {name}")
        self.direct_url = f"{server.url.rpartition('/')[0]}/{name}"
        self._connection = stack.enter_context(psycopg.connect(self.direct_url, autocommit=True))
        self._proxy = stack.enter_context(DelayProxy("127.0.0.1", server.port, 0))
        self.url = self._proxy.url(self.direct_url)

    def execute(self, sql: str, *parameters: object) -> Any:
        """Bypasses the proxy, and returns the cursor."""
        return self._connection.execute(sql, parameters or None)

    def value(self, sql: str) -> Any:
        return self.execute(sql).fetchone()[0]

    def counts(self) -> Counts:
        return self._proxy.counts()

    @contextlib.contextmanager
    def delayed(self, milliseconds: int) -> Iterator[None]:
        self._proxy.delay_ms = milliseconds
        try:
            yield
        finally:
            self._proxy.delay_ms = 0


def start_node(binary: str, database: Database, stack: contextlib.ExitStack, **runners: dict[str, object]) -> Node:
    """Starts a node with these runners, each with its own queue, and waits until it owns them."""
    definitions = [{"name": name, "queue": name, **settings} for name, settings in runners.items()]
    store, jobs = {"postgres": {"url": database.url}}, {"slots": 256, "drain_seconds": 0}
    node = stack.enter_context(Node.standalone(binary, definitions, store=store, jobs=jobs))

    def owns_all() -> bool:
        return all(node.rpc("get_runner_status", [name])["state"] == "running" for name in runners)

    until(120, "the node does not take its runners", owns_all, pause=0.05)
    return node


def client_environment(node: Node) -> dict[str, str]:
    return os.environ | {"HERO_ENDPOINTS": f"{node.address}:{node.port}", "HERO_SECRET": node.secret}


def submit(node: Node, jobs: list[dict[str, object]]) -> None:
    """Submits jobs, and gives an id to those that have none."""
    jobs = [{"id": str(uuid.uuid4()), **job} for job in jobs]
    if refused := [outcome for outcome in node.rpc("jobs.submit", {"jobs": jobs}) if "error" in outcome]:
        raise SystemExit(f"no figure: {refused[0]}")


def wait_for_result(node: Node, job_id: str) -> dict[str, str]:
    deadline = time.monotonic() + 90
    while "error" in (response := node.answer("job.result", {"job_id": job_id, "wait_seconds": 10})):
        if time.monotonic() > deadline:
            raise SystemExit(f"no figure: job {job_id} has no result after 90 s: {response['error']}")
        time.sleep(0.1)
    return response["result"]
