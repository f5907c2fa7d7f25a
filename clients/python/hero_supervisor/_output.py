"""Buffers a job's output within the node's cap and splits it into `work.output` chunks."""

from __future__ import annotations

import base64
import os
import threading
from typing import Any, Optional, Protocol

from ._masking import Mask, MaskedStream
from ._output_times import OutputClock

#: The default of `jobs.max_output_bytes`, for a `LeasedJob` that no node has sent.
_DEFAULT_LIMIT = 1 << 20
#: The most bytes of one stream in a chunk. It keeps a request below the 1 MiB that proxies commonly allow.
_CHUNK_BYTES = 256 << 10
#: The number of the chunk with the end of each stream. It sorts last, and each upload replaces it.
_TAIL_NUMBER = 2**31 - 1


class Sink(Protocol):
    """Where a process's output for one job goes: an `Output`, or something that creates one on demand."""

    @property
    def is_congested(self) -> bool:
        ...

    def share_mask(self, mask: Mask) -> None:
        ...

    def write(self, name: str, data: bytes) -> None:
        ...


class _Stream:
    """The beginning and the end of one stream, in the proportions that a node uses for its own jobs."""

    def __init__(self, limit: int) -> None:
        self._tail_limit = 0 if limit < 4096 else min(limit // 4, 65536)
        self._head_room = limit - self._tail_limit
        #: The part of the beginning that the node does not have yet.
        self.head = bytearray()
        self.tail = bytearray()
        self.dropped = 0

    def append(self, data: bytes) -> None:
        count = min(len(data), self._head_room)
        self._head_room -= count
        self.head += data[:count]
        self.tail += data[count:]
        excess = max(len(self.tail) - self._tail_limit, 0)
        del self.tail[:excess]
        self.dropped += excess

    def discard(self) -> None:
        """Counts everything that is buffered or written later as dropped."""
        self.dropped += len(self.head) + len(self.tail)
        self._head_room = self._tail_limit = 0
        self.head.clear()
        self.tail.clear()


class Output:
    """The output of one attempt. Any thread may write; one task uploads."""

    def __init__(self, limit: int = _DEFAULT_LIMIT, mask: Optional[Mask] = None) -> None:
        self.mask = mask or Mask()
        self.mask_streams_with(self.mask)
        self._streams = {"stdout": _Stream(limit), "stderr": _Stream(limit)}
        self._clock = OutputClock()
        self._lock = threading.Lock()
        self._pid = os.getpid()
        self._number = 0
        self._has_new_tail = False
        self._is_discarding = False
        self._is_closed = False
        self.is_empty = True
        #: The unacknowledged chunk, and how many bytes of each head it holds.
        self._pending: Optional[dict[str, Any]] = None
        self._pending_sizes: dict[str, int] = {}

    def mask_streams_with(self, mask: Mask) -> None:
        """Call it before the first write. The result keeps `self.mask`."""
        self._filters = {"stdout": MaskedStream(mask), "stderr": MaskedStream(mask)}

    def share_mask(self, mask: Mask) -> None:
        """Adds this job's secrets to a mask for all jobs of its process, and masks the streams with that."""
        mask.patterns |= self.mask.patterns
        self.mask_streams_with(mask)

    def write(self, name: str, data: bytes) -> None:
        if name not in self._streams:
            raise ValueError(f'stream must be "stdout" or "stderr", got {name!r}')
        if os.getpid() != self._pid:
            raise RuntimeError("job.write does not work in a child process; return the text to the parent")
        with self._lock:
            if not self._is_closed:
                self._append(name, self._filters[name].feed(data))

    def _append(self, name: str, data: bytes) -> None:
        stream = self._streams[name]
        stream.append(data)
        self._clock.note(name, len(data))
        self._has_new_tail |= bool(stream.tail or stream.dropped)
        self.is_empty = False

    def close(self) -> None:
        """Ends the output, so that a thread that outlives its job cannot keep the upload from finishing."""
        with self._lock:
            self._is_closed = True
            for name, masked in self._filters.items():
                if held := masked.feed(b"", is_last=True):
                    self._append(name, held)

    def with_counts(self, outcome: dict[str, Any]) -> dict[str, Any]:
        """Adds to the parameters of `work.finish` how often secrets were replaced."""
        counts = {name: masked.count for name, masked in self._filters.items()}
        counts["result"] = self.mask.in_result if "success" in outcome else 0
        if self.is_empty:  # The node then serves the result as stdout.
            counts["stdout"] = counts["result"]
        return {**outcome, "masked": counts} if any(counts.values()) else outcome

    def with_times(self, outcome: dict[str, Any]) -> dict[str, Any]:
        """Adds to the parameters of `work.finish` when the output, or the result that stands for it, was written."""
        if self.is_empty:
            self._clock.note("stdout", len(outcome.get("success", "")))
        marks = self._clock.marks()
        return outcome if marks is None else {**outcome, "output_times": marks}

    def inline(self, limit: int) -> Optional[dict[str, str]]:
        """Returns the `output` of `work.finish`, if all of the closed output is still here and within `limit` bytes."""
        streams = self._streams.values()
        if self._number or any(stream.tail or stream.dropped for stream in streams):
            return None
        if not 0 < sum(len(stream.head) for stream in streams) <= limit:
            return None
        return _encoded({name: stream.head for name, stream in self._streams.items()})

    def next_chunk(self) -> Optional[dict[str, Any]]:
        """Returns the parameters of the next upload. They stay the same until `accepted` or `rejected` is called."""
        with self._lock:
            if self._pending:
                return self._pending
            parts = {name: stream.head[:_CHUNK_BYTES] for name, stream in self._streams.items()}
            self._pending_sizes = {name: len(part) for name, part in parts.items()}
            if any(parts.values()):
                numbers = {"number": self._number}
                self._number += 1
            elif self._has_new_tail:
                self._has_new_tail = False
                parts = {name: stream.tail for name, stream in self._streams.items()}
                numbers = {f"{name}_dropped": stream.dropped for name, stream in self._streams.items()}
                numbers["number"] = _TAIL_NUMBER
            else:
                return None
            self._pending = {**numbers, **_encoded(parts)}
            return self._pending

    @property
    def has_backlog(self) -> bool:
        """Whether a full chunk is waiting."""
        return any(len(stream.head) >= _CHUNK_BYTES for stream in self._streams.values())

    @property
    def is_congested(self) -> bool:
        """Whether so much is waiting that a writer that can pause should do so."""
        return any(len(stream.head) >= 32 * _CHUNK_BYTES for stream in self._streams.values())

    def accepted(self) -> None:
        """Notes that the node has stored the chunk, or counted it as dropped."""
        with self._lock:
            self._pending = None
            for name, size in self._pending_sizes.items():
                del self._streams[name].head[:size]

    def rejected(self) -> None:
        """Notes that the node will not store the chunk. Later chunks only report how many bytes are missing."""
        with self._lock:
            self._pending = None
            self._has_new_tail = not self._is_discarding
            self._is_discarding = True
            for stream in self._streams.values():
                stream.discard()


def _encoded(parts: dict[str, bytearray]) -> dict[str, str]:
    return {**{name: base64.b64encode(part).decode() for name, part in parts.items()}, "encoding": "base64"}
