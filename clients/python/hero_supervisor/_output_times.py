"""Records when an attempt writes its output, for the parameter `output_times` of `work.finish`."""

from __future__ import annotations

import time
from typing import Callable, Optional

_MAX_MARKS = 1000


class OutputClock:
    """Keeps at most one mark a second. The spacing doubles whenever the marks become too many."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._start = now()
        self._spacing = 1000
        self._marks: list[list[int]] = []
        self._sizes = {"stdout": 0, "stderr": 0}

    def note(self, stream: str, size: int) -> None:
        if not size:
            return
        self._add([int((self._now() - self._start) * 1000), *self._sizes.values()])
        self._sizes[stream] += size
        while len(self._marks) > _MAX_MARKS:
            marks, self._marks = self._marks, []
            self._spacing *= 2
            for mark in marks:
                self._add(mark)

    def _add(self, mark: list[int]) -> None:
        if mark[0] - (self._marks[-1][0] if self._marks else 0) >= self._spacing:
            self._marks.append(mark)

    def marks(self) -> Optional[list[list[int]]]:
        """Returns what to report if the attempt ends now. For a short one, its start says it all."""
        return self._marks if self._now() - self._start >= 1 and any(self._sizes.values()) else None
