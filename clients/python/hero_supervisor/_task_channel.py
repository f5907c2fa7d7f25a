"""A child's end of the socket to its worker. Each message is a line of JSON.

The worker sends requests, `cancel` with the cause of an interruption, and the `deaths` of an earlier process. The child
sends a first line once the app has started, or a `start_error`, then outcomes, and a `warning` for the worker's log.
Calls that share the process have a number, `call`, in all their messages, and also send their output.
"""

from __future__ import annotations

import collections
import contextlib
import json
import socket
import threading
from collections.abc import Mapping
from typing import Any

Message = dict[str, Any]


class Decoder:
    def __init__(self) -> None:
        self._partial = bytearray()

    def feed(self, data: bytes | bytearray) -> list[Message]:
        if not self._partial and 0 < data.find(b"\n") == len(data) - 1:
            return [json.loads(data.decode())]
        lines, newline, rest = data.rpartition(b"\n")
        if not newline:
            self._partial += rest
            return []
        lines, self._partial = self._partial + lines, bytearray(rest)
        return list(json.loads("[" + lines.decode().replace("\n", ",") + "]"))


class Channel:
    def __init__(self, descriptor: int) -> None:
        self.socket = socket.socket(fileno=descriptor)
        self.socket.setblocking(True)
        self.socket.set_inheritable(False)
        self._sending = threading.RLock()  # A finalizer or a signal handler may print.
        self._decoder = Decoder()
        self.inbox: collections.deque[Message] = collections.deque()
        self.is_closed = False

    def send(self, message: Mapping[str, Any]) -> None:
        line = json.dumps(message).encode() + b"\n"
        with self._sending:
            self.socket.sendall(line)

    def wait(self) -> bool:
        """Blocks until `inbox` has a message. Returns `False` if the worker will send no more."""
        while not self.inbox and not self.is_closed:
            self._receive(0)
        return bool(self.inbox)

    def poll(self) -> None:
        """Adds to `inbox` without blocking."""
        with contextlib.suppress(BlockingIOError):
            self._receive(socket.MSG_DONTWAIT)

    def _receive(self, flags: int) -> None:
        data = self.socket.recv(65536, flags)
        self.is_closed = not data
        self.inbox.extend(self._decoder.feed(data))
