"""Lets a child run a window of calls without waking its worker for each.

The child appends the outcome of each success to a file, and only then checks the window's deadline. So once that has
passed, the worker can tell from the file which calls have finished, and that only the next one can be running. The
outcomes outlast a crash of the child.

The worker does not read the child's stdout and stderr meanwhile. Each outcome says how many bytes they hold, which
divides the output among the calls.
"""

from __future__ import annotations

import fcntl
import os
import sys
import termios

from ._outcome import Outcome
from ._task_channel import Decoder, frame

#: Elsewhere, the writing end of a pipe does not tell how much it holds.
IS_SUPPORTED = sys.platform == "linux" and hasattr(os, "memfd_create")
#: The key of a child's message that it has ended a window between two calls.
WINDOW_OVER = "is_window_over"
#: A window ends before its reports exceed what proxies allow, and before a full pipe blocks a call.
_MAX_BYTES, _MAX_OUTPUT_BYTES = 256 << 10, 48 << 10


class JournalReader:
    """The worker's end."""

    def __init__(self) -> None:
        self.descriptor = os.memfd_create("hero-outcomes")
        fcntl.fcntl(self.descriptor, fcntl.F_SETFL, os.O_APPEND)
        self._position, self._decoder = 0, Decoder()

    def clear(self) -> None:
        os.ftruncate(self.descriptor, 0)
        self._position, self._decoder = 0, Decoder()

    def read(self) -> list[Outcome]:
        """Returns the outcomes that are new and complete."""
        data = os.pread(self.descriptor, _MAX_BYTES, self._position)
        self._position += len(data)
        return self._decoder.feed(data)

    def close(self) -> None:
        os.close(self.descriptor)


class JournalWriter:
    """The child's end, for one window."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor, self._room = descriptor, _MAX_BYTES
        self._count = bytearray(4)

    def write(self, outcome: Outcome) -> bool:
        """Returns `False`, and writes nothing, if the window has no room for the outcome."""
        try:
            sizes = self._unread(1), self._unread(2)
            data = frame({**outcome, "unread": sizes})
            self._room -= len(data)
            if max(sizes) > _MAX_OUTPUT_BYTES:
                return False
            return self._room >= 0 and os.write(self._descriptor, data) == len(data)
        except OSError:
            return False

    def _unread(self, descriptor: int) -> int:
        fcntl.ioctl(descriptor, termios.FIONREAD, self._count)
        return int.from_bytes(self._count, sys.byteorder)
