"""A loopback proxy that adds latency before a PostgreSQL server and counts what its clients send.

    with DelayProxy("127.0.0.1", 5432, delay_ms=10) as proxy:
        url = proxy.url("postgresql://hero@127.0.0.1:5432/hero")
        before = proxy.counts()
        ...
        print(proxy.counts() - before)

The proxy runs in a child process, so that the caller's threads cannot add to the delay. It cannot count TLS traffic.
"""

from __future__ import annotations

import asyncio
import dataclasses
import json
import re
import selectors
import signal
import socket
import struct
import subprocess
import sys
import threading
from collections import Counter, deque
from typing import Any, cast
from urllib.parse import urlsplit

# Message types: https://www.postgresql.org/docs/current/protocol-message-formats.html
PARSE, BIND, SYNC, QUERY = b"PBSQ"
LENGTH = struct.Struct("!I")
PROTOCOL_3 = b"\0\3"
SQL_START_LENGTH = 60
TRANSACTION_CONTROL = re.compile(r"(begin|commit|rollback)\b", re.IGNORECASE)


@dataclasses.dataclass(frozen=True)
class Traffic:
    # Round trips: Sync and simple Query messages.
    requests: int = 0
    statements: int = 0
    # From the clients to the server, and back.
    bytes_up: int = 0
    bytes_down: int = 0

    def values(self) -> tuple[int, int, int, int]:
        return self.requests, self.statements, self.bytes_up, self.bytes_down


@dataclasses.dataclass(frozen=True)
class Counts(Traffic):
    """The total traffic, and its parts by the name of the request.

    A statement's name is that of the prepared statement, or else the start of its SQL. A request's name joins those of
    its statements with " + ", without repetitions and without BEGIN and COMMIT.
    """

    by_name: dict[str, Traffic] = dataclasses.field(default_factory=dict)

    @classmethod
    def of(cls, by_name: dict[str, Traffic]) -> Counts:
        used = {name: traffic for name, traffic in by_name.items() if any(traffic.values())}
        columns = zip(Traffic().values(), *(traffic.values() for traffic in used.values()), strict=True)
        requests, statements, bytes_up, bytes_down = map(sum, columns)
        return cls(requests, statements, bytes_up, bytes_down, used)

    def __sub__(self, earlier: Counts) -> Counts:
        def difference(name: str) -> Traffic:
            new, old = (counts.by_name.get(name, Traffic()).values() for counts in (self, earlier))
            return Traffic(*(a - b for a, b in zip(new, old, strict=True)))

        return self.of({name: difference(name) for name in self.by_name | earlier.by_name})

    def only(self, pattern: str) -> Counts:
        """Keeps the requests whose names contain the regular expression."""
        return self.of({name: traffic for name, traffic in self.by_name.items() if re.search(pattern, name)})

    def without(self, pattern: str) -> Counts:
        return self - self.only(pattern)

    @property
    def requests_by_name(self) -> Counter[str]:
        return Counter({name: traffic.requests for name, traffic in self.by_name.items() if traffic.requests})

    def __str__(self) -> str:
        names = "; ".join(f"{count} x {name}" for name, count in self.requests_by_name.most_common(6))
        totals = f"{self.requests} requests, {self.statements} statements"
        return f"{totals}, {self.bytes_up} bytes up, {self.bytes_down} bytes down ({names})"


class DelayProxy:
    """Listens on `port` inside its `with` block. `delay_ms` is the added round trip, half of it in each direction."""

    port: int
    process: subprocess.Popen[str]

    def __init__(self, target_host: str, target_port: int, delay_ms: float = 0) -> None:
        self._target, self._delay_ms, self._lock = (target_host, str(target_port)), delay_ms, threading.Lock()

    @classmethod
    def before(cls, database_url: str, delay_ms: float = 0) -> DelayProxy:
        """Returns a proxy for the server of a URL."""
        parts = urlsplit(database_url)
        return cls(parts.hostname or "127.0.0.1", parts.port or 5432, delay_ms)

    def __enter__(self) -> DelayProxy:
        command = [sys.executable, "-I", __file__, *self._target]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.port = self._exchange()["port"]
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()

    @property
    def delay_ms(self) -> float:
        return self._delay_ms

    @delay_ms.setter
    def delay_ms(self, value: float) -> None:
        self._delay_ms = value
        self._exchange()

    def counts(self) -> Counts:
        """Returns the traffic since the start. Subtract an earlier value for that of a period."""
        return Counts.of({name: Traffic(*values) for name, values in self._exchange()["traffic"].items()})

    def url(self, database_url: str) -> str:
        """Rewrites a URL to go through the proxy, without TLS."""
        parts = urlsplit(database_url)
        user, at, _ = parts.netloc.rpartition("@")
        options = [option for option in parts.query.split("&") if option and not option.startswith("sslmode=")]
        query = "&".join([*options, "sslmode=disable"])
        return parts._replace(netloc=f"{user}{at}127.0.0.1:{self.port}", query=query).geturl()

    def _exchange(self) -> Any:
        """Sends the delay to the child process, and returns its state."""
        assert self.process.stdin and self.process.stdout
        with self._lock:
            print(self._delay_ms, file=self.process.stdin, flush=True)
            return json.loads(self.process.stdout.readline())


class _Meter:
    """Counts the traffic of one connection. A response belongs to the connection's latest request."""

    def __init__(self, traffic: dict[str, list[int]]) -> None:
        self._traffic, self._buffer, self._has_started = traffic, bytearray(), False
        self._latest = traffic.setdefault("(connection)", [0, 0, 0, 0])
        self._prepared: dict[bytes, str] = {}
        # The statements and the size of the request that is being received.
        self._names: list[str] = []
        self._size = 0

    def count_response(self, data: bytes) -> None:
        self._latest[3] += len(data)

    def count_request(self, data: bytes) -> None:
        buffer, start = self._buffer, 0
        buffer += data
        while len(buffer) - start >= 5:
            # Messages have no type until the startup message has been sent.
            header = start + self._has_started
            end = header + LENGTH.unpack_from(buffer, header)[0]
            if end > len(buffer) or end < header + 4:
                break
            if self._has_started:
                self._size += end - start
                self._count_message(buffer[start], header + 4)
            else:
                self._latest[2] += end - start
                self._has_started = buffer.startswith(PROTOCOL_3, header + 4)
            start = end
        del buffer[:start]

    def _count_message(self, kind: int, body: int) -> None:
        if kind == PARSE:
            name = self._string(body)
            # Drivers that generate names, such as asyncpg and psycopg, start them with an underscore.
            is_named = name and not name.startswith(b"_")
            self._prepared[name] = name.decode(errors="replace") if is_named else self._sql_start(body + len(name) + 1)
        elif kind == BIND:
            portal = self._string(body)
            self._names.append(self._prepared.get(self._string(body + len(portal) + 1), "(unknown)"))
        elif kind == QUERY:
            self._names.append(self._sql_start(body))
        if kind in (SYNC, QUERY):
            names = [name for name in dict.fromkeys(self._names) if not TRANSACTION_CONTROL.match(name)]
            self._latest = self._traffic.setdefault(" + ".join(names or self._names) or "(prepare)", [0, 0, 0, 0])
            self._latest[0] += 1
            self._latest[1] += len(self._names)
            self._latest[2] += self._size
            self._names, self._size = [], 0

    def _string(self, start: int) -> bytes:
        return bytes(self._buffer[start : self._buffer.index(0, start)])

    def _sql_start(self, start: int) -> str:
        return " ".join(self._string(start)[: 4 * SQL_START_LENGTH].decode(errors="replace").split())[:SQL_START_LENGTH]


class _Side(asyncio.Protocol):
    """One socket of a proxied connection. It sends what the other side has received, late and in order."""

    other: _Side

    def __init__(self, server: _Server, meter: _Meter) -> None:
        self.server, self.meter = server, meter
        self.transport: asyncio.Transport | None = None
        # Due times and data. Empty data closes the socket.
        self._queue: deque[tuple[float, bytes]] = deque()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._send_due()

    def connection_lost(self, error: Exception | None) -> None:
        self.other.send(b"")

    def send(self, data: bytes) -> None:
        self._queue.append((self.server.loop.time() + self.server.one_way_seconds, data))
        if len(self._queue) == 1:
            self._send_due()

    def _send_due(self) -> None:
        loop = self.server.loop
        while self.transport and self._queue:
            due, data = self._queue[0]
            if due > loop.time():
                loop.call_at(due, self._send_due)
                return
            self._queue.popleft()
            if not data:
                self.transport.close()
            elif not self.transport.is_closing():
                self.transport.write(data)


class _DatabaseSide(_Side):
    def data_received(self, data: bytes) -> None:
        self.other.send(data)
        self.meter.count_response(data)


class _ClientSide(_Side):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.other = _DatabaseSide(self.server, self.meter)
        self.other.other = self
        # The loop keeps only a weak reference to a task.
        self._connecting = self.server.loop.create_task(self._connect())

    async def _connect(self) -> None:
        try:
            await self.server.loop.create_connection(lambda: self.other, *self.server.target)
        except OSError:
            self.send(b"")

    def data_received(self, data: bytes) -> None:
        self.other.send(data)
        self.meter.count_request(data)


class _Server:
    """The child process. It reads a delay from each line of its input, replies with its state, and exits at the end."""

    def __init__(self, host: str, port: int) -> None:
        # epoll would round each delay up to a whole millisecond.
        self.loop = asyncio.SelectorEventLoop(selectors.SelectSelector())
        self.target, self.one_way_seconds = (host, port), 0.0
        self._traffic: dict[str, list[int]] = {}
        self._listener = socket.create_server(("127.0.0.1", 0))

    def run(self) -> None:
        listening = self.loop.create_server(lambda: _ClientSide(self, _Meter(self._traffic)), sock=self._listener)
        self.loop.run_until_complete(listening)
        self.loop.add_reader(sys.stdin, self._reply)
        self.loop.run_forever()

    def _reply(self) -> None:
        if not (line := sys.stdin.readline()):
            self.loop.stop()
            return
        self.one_way_seconds = float(line) / 2000
        print(json.dumps({"port": self._listener.getsockname()[1], "traffic": self._traffic}), flush=True)


if __name__ == "__main__":
    # After Ctrl-C, the parent's nodes still need their database to shut down.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    _Server(sys.argv[1], int(sys.argv[2])).run()
