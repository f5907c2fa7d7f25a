"""A server that speaks JSON-RPC over HTTP and does what a test says, for what no real node can be made to do."""

from __future__ import annotations

import base64
import contextlib
import http.server
import json
import queue
import threading
from typing import Any, Callable, TypeVar

from hero_supervisor import RPCError, WrongState

Self = TypeVar("Self", bound="FakeNode")


class Lost(Exception):
    """Raised by a method: the connection is closed without an answer."""


class Clock:
    """Replaces the worker's `time` module, so that a lease runs out only when a test moves `now`."""

    now = 0.0

    def monotonic(self) -> float:
        return self.now


class FakeNode:
    """Answers each method by a function that gets the parameters. `with` ends it."""

    def __init__(self, methods: dict[str, Callable[[Any], Any]], *, closes: bool = False) -> None:
        """
        :param closes: whether it closes each connection after an answer, without having said so.
        """
        self.methods = methods
        #: Released for each connection that is closed.
        self.closed = threading.Semaphore(0)
        #: What was asked, in order: method and parameters.
        self.calls: list[tuple[str, Any]] = []
        #: The keys that came with it.
        self.keys: list[Any] = []
        #: The `Hero-Release` header of each call, or `None`.
        self.releases: list[Any] = []
        #: The nodes whose part each response says that it lacks.
        self.unreachable: list[str] = []
        node = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                node.keys.append(self.headers["Authorization"])
                node.releases.append(self.headers["Hero-Release"])
                node.calls.append((call["method"], call.get("params")))
                answer = {"jsonrpc": "2.0", "id": call["id"]}
                try:
                    answer["result"] = node.methods[call["method"]](call.get("params"))
                except RPCError as error:
                    answer["error"] = {"code": error.code, "message": error.message, "data": error.data}
                except Lost:
                    self.close_connection = True
                    return
                body = json.dumps(answer).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                if node.unreachable:
                    self.send_header("Hero-Unreachable", ", ".join(node.unreachable))
                self.end_headers()
                self.wfile.write(body)
                self.close_connection = closes

            def log_message(self, format: str, *arguments: Any) -> None:
                pass

        class Server(http.server.ThreadingHTTPServer):
            daemon_threads = True

            def shutdown_request(self, request: Any) -> None:
                super().shutdown_request(request)
                node.closed.release()

            def handle_error(self, request: Any, address: Any) -> None:
                pass  # Clients that give up are what tests are about.

        self._server = Server(("127.0.0.1", 0), Handler)
        self.endpoint = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()

    def count(self, method: str) -> int:
        return sum(1 for name, _ in self.calls if name == method)

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *error: Any) -> None:
        self._server.shutdown()
        self._server.server_close()


class LeasingNode(FakeNode):
    """Gives each job once, and keeps what is said of it."""

    def __init__(self, *, lease_seconds: float = 60) -> None:
        super().__init__({f"work.{name}": getattr(self, name) for name in ("fetch", "renew", "output", "finish", "release")})
        self.lease_seconds = lease_seconds
        self.state = "active"
        #: What was reported, by the job's id.
        self.ends: dict[str, Any] = {}
        #: What each job wrote, by the numbers of its pieces.
        self.outputs: dict[str, dict[int, str]] = {}
        #: Raised once each, instead of an answer.
        self.failures: dict[str, list[Exception]] = {}
        self._waiting: queue.Queue[str] = queue.Queue()

    def add(self, *jobs: str) -> None:
        """Queues jobs by their ids: `EXECUTOR-NUMBER`."""
        for job in jobs:
            self._waiting.put(job)

    def fetch(self, params: Any) -> Any:
        self._fail("fetch")
        jobs: list[str] = []
        with contextlib.suppress(queue.Empty):
            jobs.append(self._waiting.get(timeout=min(params["wait_seconds"], 0.1)))
            while len(jobs) < params["max"]:
                jobs.append(self._waiting.get_nowait())
        terms = {"attempt": 1, "max_attempts": 3, "lease_seconds": self.lease_seconds}
        limits = {"max_output_bytes": 1 << 20, "max_inline_output_bytes": 0}
        return [{"job": self._job(job), "lease": f"lease of {job}", **terms, **limits} for job in jobs]

    def _job(self, name: str) -> dict[str, Any]:
        text = dict.fromkeys(["caller_id", "context_id", "payload", "runner", "created_at", "updated_at"], "")
        return {**text, "id": name, "payload": name, "executor": name.split("-")[0], "timeout": 0, "env_vars": {}}

    def renew(self, params: Any) -> Any:
        self._fail("renew")
        return [{"lease": lease, "state": self.state} for lease in params["leases"]]

    def output(self, params: Any) -> bool:
        self._fail("output")
        text = base64.b64decode(params["stdout"]).decode()
        self.outputs.setdefault(params["lease"].split()[-1], {})[params["number"]] = text
        return True

    def finish(self, params: Any) -> None:
        self._fail("finish")
        self.end(params)

    def release(self, params: Any) -> None:
        self.end({**params, "released": True})

    def end(self, params: Any) -> None:
        job = params.pop("lease").split()[-1]
        if job in self.ends:
            raise WrongState(-32003, "the lease is over")
        params.pop("output_times", None)  # Whether a report has them depends on how long the job took.
        self.ends[job] = params

    def _fail(self, method: str) -> None:
        if self.failures.get(method):
            raise self.failures[method].pop(0)
