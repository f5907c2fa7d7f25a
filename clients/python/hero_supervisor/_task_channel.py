"""A child's end of the socket to its worker. Each frame is a message from the child, or a list of the worker's.

The worker sends requests, a `window` of them (see `_task_journal`), `cancel` with the cause of an interruption, and the
`deaths` of an earlier process. The child sends a first message once the app has started, or a `start_error`, then
outcomes, and a `warning` for the worker's log. Calls that share the process have a number, `call`, in all their
messages, and also send their output.
"""

from __future__ import annotations

import collections
import contextlib
import json
import marshal
import socket
import struct
import threading
from collections.abc import Mapping
from typing import Any

Message = dict[str, Any]

_LENGTH = struct.Struct("=Q")


def frame(value: Any) -> bytes:
    """Both processes run the same interpreter, and `marshal` is several times as fast as JSON."""
    data = marshal.dumps(value)
    return _LENGTH.pack(len(data)) + data


class Decoder:
    def __init__(self) -> None:
        self._partial = bytearray()

    def feed(self, data: bytes | bytearray) -> list[Any]:
        """Returns the values of the frames that are now complete."""
        self._partial += data
        pending, values, start = self._partial, [], 0
        while len(pending) >= (body := start + _LENGTH.size):
            if len(pending) < (end := body + _LENGTH.unpack_from(pending, start)[0]):
                break
            values.append(marshal.loads(pending[body:end]))
            start = end
        del pending[:start]
        return values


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
        # Other messages can have values of the app's own classes, such as an `IntEnum`, which `marshal` refuses.
        data = frame(message if "success" in message or "stream" in message else json.loads(json.dumps(message)))
        with self._sending:
            self.socket.sendall(data)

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
        for messages in self._decoder.feed(data):
            self.inbox.extend(messages)
