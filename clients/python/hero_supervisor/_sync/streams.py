"""Socket I/O, `sleep` and concurrency for the blocking client."""

from __future__ import annotations

import contextlib
import contextvars
import os
import socket
import ssl
import threading
from time import sleep as sleep
from typing import Any, Callable, Optional, TypeVar

from .._sockets import is_quiet, prepare, reachable
from ..endpoints import Endpoint

T = TypeVar("T")

Lock = threading.Lock


def offload(function: Callable[..., T], *arguments: Any) -> T:
    """Calls a function that the asyncio client runs in a thread."""
    return function(*arguments)


def run_copies(function: Callable[[], None], count: int) -> None:
    """Calls a function up to `count` times concurrently, and at least once. It must handle its own errors."""
    others = []
    try:
        with contextlib.suppress(RuntimeError):  # No thread can start, as in an `atexit` handler.
            for _ in range(count - 1):
                in_context = contextvars.copy_context().run
                thread = threading.Thread(target=in_context, args=[function], name="hero-transfer", daemon=True)
                thread.start()
                others.append(thread)
        function()
    finally:
        for thread in others:
            thread.join()


class Stream:
    """A connection to a node. Failures raise `OSError` or its subclass `TimeoutError`."""

    def __init__(self, connection: socket.socket) -> None:
        self._socket = connection
        self._process = os.getpid()

    @classmethod
    def open(cls, endpoint: Endpoint, tls: Optional[ssl.SSLContext], timeout: float) -> "Stream":
        """Resolves the host, connects, and performs the TLS handshake if `tls` is given."""
        try:
            if endpoint.socket is not None:
                connection = socket.socket(socket.AF_UNIX)
                connection.settimeout(timeout)
            else:
                connection = socket.create_connection((endpoint.host, endpoint.port), timeout)
            try:
                if endpoint.socket is not None:
                    with reachable(endpoint.socket) as path:
                        connection.connect(path)
                prepare(connection, endpoint)
                if tls:
                    connection = tls.wrap_socket(connection, server_hostname=endpoint.name)
            except BaseException:
                connection.close()
                raise
        except socket.timeout:
            raise TimeoutError(f"no connection within {timeout:g} s") from None
        return cls(connection)

    def send(self, data: memoryview, timeout: Optional[float]) -> int:
        """Sends a prefix of the data and returns its length."""
        self._socket.settimeout(timeout)
        try:
            return self._socket.send(data)
        except socket.timeout:
            raise TimeoutError from None

    def receive(self, timeout: Optional[float]) -> bytes:
        """Returns the next bytes, or an empty result at end of stream."""
        self._socket.settimeout(timeout)
        try:
            return self._socket.recv(65536)
        except socket.timeout:
            raise TimeoutError from None

    def is_reusable(self) -> bool:
        """Whether the connection is still open and was not inherited through a fork."""
        return self._process == os.getpid() and is_quiet(self._socket.fileno())

    def close(self) -> None:
        self._socket.close()
