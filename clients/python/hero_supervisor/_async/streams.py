"""Socket I/O, `sleep` and concurrency for the asyncio client."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import sys
from collections.abc import Awaitable
from typing import Callable, Optional

from .._cancelling import cancel
from .._sockets import is_quiet, prepare, reachable
from ..endpoints import Endpoint

sleep = asyncio.sleep
offload = asyncio.to_thread
Lock = asyncio.Lock


async def run_copies(function: Callable[[], Awaitable[None]], count: int) -> None:
    """Calls a function `count` times concurrently, and at least once. It must handle its own errors."""
    others = [asyncio.ensure_future(function()) for _ in range(count - 1)]
    try:
        await function()
        if others:
            await asyncio.wait(others)
    finally:
        await cancel(*others)


class Stream:
    """A connection to a node. Failures raise `OSError` or its subclass `TimeoutError`."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()

    @classmethod
    async def open(cls, endpoint: Endpoint, tls: Optional[ssl.SSLContext], timeout: float) -> "Stream":
        """Resolves the host, connects, and performs the TLS handshake if `tls` is given."""
        try:
            reader, writer = await asyncio.wait_for(_connect(endpoint, tls), timeout)
        except asyncio.TimeoutError:
            raise TimeoutError(f"no connection within {timeout:g} s") from None
        stream = cls(reader, writer)
        connection = writer.get_extra_info("socket")
        if connection is None:
            return stream  # Already closed; the first read or write reports why.
        try:
            prepare(connection, endpoint)
        except BaseException:
            stream.close()
            raise
        return stream

    async def send(self, data: memoryview, timeout: Optional[float]) -> int:
        """Sends a prefix of the data and returns its length."""
        part = data[:65536]
        self._writer.write(part)
        if self._is_open() and not self._writer.transport.get_write_buffer_size():
            return len(part)
        try:
            await asyncio.wait_for(self._writer.drain(), timeout)
        except asyncio.TimeoutError:
            raise TimeoutError from None
        return len(part)

    async def receive(self, timeout: Optional[float]) -> bytes:
        """Returns the next bytes, or an empty result at end of stream."""
        try:
            if sys.version_info >= (3, 11, 3):  # It needs no task. Earlier versions fail in a cancelled task.
                async with asyncio.timeout(timeout):
                    return await self._reader.read(65536)
            return await asyncio.wait_for(self._reader.read(65536), timeout)
        except asyncio.TimeoutError:
            raise TimeoutError from None

    def _is_open(self) -> bool:
        # Before Python 3.11, a lost TLS connection does not count as closing.
        return not self._writer.is_closing() and self._writer.get_extra_info("socket") is not None

    def is_reusable(self) -> bool:
        """Whether the connection is still open and belongs to the running event loop."""
        if self._loop is not asyncio.get_running_loop() or not self._is_open() or self._reader.at_eof():
            return False
        # Poll the socket too: the event loop may not have seen the EOF yet.
        return is_quiet(self._writer.get_extra_info("socket").fileno())

    def hang_up(self) -> None:
        """Ends this side of the connection. A response that is on its way can still be read."""
        with contextlib.suppress(OSError, AttributeError):  # It is closed.
            self._writer.get_extra_info("socket").shutdown(socket.SHUT_WR)

    def close(self) -> None:
        # A forked child shares the loop's epoll instance, and would unregister its parent's socket.
        if not self._loop.is_closed() and self._pid == os.getpid():
            self._writer.transport.abort()


async def _connect(
    endpoint: Endpoint, tls: Optional[ssl.SSLContext]
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    if endpoint.socket is not None:
        with reachable(endpoint.socket) as path:
            return await asyncio.open_unix_connection(path)
    if tls:
        return await asyncio.open_connection(endpoint.host, endpoint.port, ssl=tls, server_hostname=endpoint.name)
    return await asyncio.open_connection(endpoint.host, endpoint.port)
