"""Each queue with its store and its worker, behind one interface."""

import abc
import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence

import asyncpg  # type: ignore[import-not-found]
import redis  # type: ignore[import-not-found]
from pgqueuer import AsyncpgDriver, Queries  # type: ignore[import-not-found]

from hero_supervisor import Client

from .. import processes
from ..store import nodes
from ..store.servers import Postgres
from . import celery_app, dramatiq_app, hero_app


class Contender(abc.ABC):
    def __init__(
        self, stack: contextlib.ExitStack, servers: list[int], worker: Sequence[str], variables: Mapping[str, str]
    ) -> None:
        """:param worker: the arguments after `python -m`."""
        self.servers, self.variables = servers, {**os.environ, **variables}
        command = [sys.executable, "-m", *worker]
        self.worker = processes.start(command, env=self.variables, stdout=subprocess.DEVNULL, start_new_session=True)
        stack.callback(self.worker.wait)
        stack.callback(os.killpg, self.worker.pid, signal.SIGKILL)

    @abc.abstractmethod
    def enqueue(self, numbers: range) -> None:
        """In bulk, if the queue has a call for that."""

    @abc.abstractmethod
    def unfinished(self) -> int:
        """The tasks whose end the store has not recorded."""


class Hero(Contender):
    def __init__(
        self, stack: contextlib.ExitStack, binary: str, store: str | Postgres, *options: str, package: str = ""
    ) -> None:
        """:param package: the directory of another version of the Python package."""
        where = nodes.sqlite(store) if isinstance(store, str) else nodes.postgres(store.create("queues"))
        self._node = nodes.start(binary, where, stack, workers="remote")
        self._node.rpc("runner.update", {"name": "bench", "concurrency": 1024})
        endpoint = f"{self._node.address}:{self._node.port}"
        self._client = stack.enter_context(Client(endpoint, self._node.secret))
        self._task = hero_app.shared if "--async-concurrency" in options else hero_app.plain
        variables = {"HERO_ENDPOINTS": endpoint, "HERO_SECRET": self._node.secret}
        variables["PYTHONPATH"] = f"{package}:{os.environ['PYTHONPATH']}".lstrip(":")
        worker = ["hero_supervisor", "worker", "herobench.queues.hero_app:app", "--log-level=error", *options]
        super().__init__(stack, [self._node.pid, *([] if isinstance(store, str) else [store.pid])], worker, variables)

    def enqueue(self, numbers: range) -> None:
        hero_app.app.client = self._client
        self._task.map(numbers)

    def unfinished(self) -> int:
        status = self._node.rpc("get_runner_status", ["bench"])
        return int(status["queued"] + status["running"])

    def round_trip(self, numbers: range) -> float:
        command = [sys.executable, "-m", "herobench.queues.hero_app", str(numbers.start), str(numbers.stop)]
        return float(subprocess.check_output(command, env=self.variables))


class Celery(Contender):
    def __init__(self, stack: contextlib.ExitStack, server: int) -> None:
        self._redis = redis.Redis.from_url(os.environ["HERO_BENCH_REDIS"])
        worker = ["celery", "-q", "-A", "herobench.queues.celery_app", "worker", "--loglevel=error"]
        worker += ["--without-gossip", "--without-mingle", "--without-heartbeat"]
        super().__init__(stack, [server], worker, {"C_FORCE_ROOT": "1", "PYTHONWARNINGS": "ignore"})

    def enqueue(self, numbers: range) -> None:
        with celery_app.app.producer_or_acquire() as producer:
            for number in numbers:
                celery_app.task.apply_async([number], producer=producer)

    def unfinished(self) -> int:
        return int(self._redis.llen("celery") + self._redis.hlen("unacked"))


class Dramatiq(Contender):
    def __init__(self, stack: contextlib.ExitStack, server: int, *options: str) -> None:
        self._redis = redis.Redis.from_url(os.environ["HERO_BENCH_REDIS"])
        super().__init__(stack, [server], ["dramatiq", "herobench.queues.dramatiq_app", "--skip-logging", *options], {})

    def enqueue(self, numbers: range) -> None:
        for number in numbers:
            dramatiq_app.task.send(number)

    def unfinished(self) -> int:
        return int(self._redis.hlen("dramatiq:default.msgs"))


class PgQueuer(Contender):
    def __init__(self, stack: contextlib.ExitStack, server: Postgres, *batch: str) -> None:
        url, self._runner = server.create("queues"), stack.enter_context(asyncio.Runner())
        self._connection = self._runner.run(asyncpg.connect(url))
        stack.callback(lambda: self._runner.run(self._connection.close()))
        self._queries = Queries(AsyncpgDriver(self._connection))
        self._runner.run(self._queries.install())
        super().__init__(stack, [server.pid], ["herobench.queues.pgqueuer_app", url, *batch], {})

    def enqueue(self, numbers: range) -> None:
        for start in range(0, len(numbers), 500):
            payloads = [b"%d" % number for number in numbers[start : start + 500]]
            self._runner.run(self._queries.enqueue(["mark"] * len(payloads), payloads, [0] * len(payloads)))

    def unfinished(self) -> int:
        return int(self._runner.run(self._connection.fetchval("SELECT count(*) FROM pgqueuer")))
