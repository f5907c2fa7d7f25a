"""Measures the CPU time and peak memory of one task in a reused process."""

from __future__ import annotations

import contextlib
import os
from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage


class Meter:
    def __init__(self) -> None:
        self._reset = self._status = -1
        with contextlib.suppress(OSError):
            self._reset = os.open("/proc/self/clear_refs", os.O_WRONLY)
            self._status = os.open("/proc/self/status", os.O_RDONLY)
        #: The page faults when the sizes were read. Without a fault the process cannot grow, so they still hold.
        self._faults = -1
        self._peak_kib, self._resident_kib = 1, 0
        self._seconds, self._children_kib = 0.0, 0

    def start(self) -> None:
        """Begins a task after a pause. `stop` begins one too."""
        self._seconds, self._children_kib, faults = self._usage()
        if faults != self._faults:
            self._forget_peak()

    def stop(self) -> dict[str, float]:
        seconds, children_kib, faults = self._usage()
        usage = {"cpu_seconds": max(round(seconds - self._seconds, 6), 0), "total_cpu_seconds": seconds}
        if self._status >= 0:
            if faults != self._faults:
                status, self._faults = os.pread(self._status, 65536, 0), faults
                self._peak_kib = int(status.partition(b"VmHWM:")[2].split(None, 1)[0])
                self._resident_kib = int(status.partition(b"VmRSS:")[2].split(None, 1)[0])
            usage["resident_bytes"] = 1024 * self._resident_kib
            # The subprocesses' peak cannot be reset, so it belongs to this task only if it rose.
            of_children = children_kib if children_kib > self._children_kib else 0
            usage["peak_memory_bytes"] = 1024 * max(self._peak_kib, of_children)
            if self._peak_kib > self._resident_kib:
                self._forget_peak()
        self._seconds, self._children_kib = seconds, children_kib
        return usage

    def _forget_peak(self) -> None:
        if self._status >= 0:
            os.write(self._reset, b"5")  # Resets VmHWM; see proc(5).
        self._faults = -1

    @staticmethod
    def _usage() -> tuple[float, int, int]:
        own, children = getrusage(RUSAGE_SELF), getrusage(RUSAGE_CHILDREN)
        seconds = own.ru_utime + own.ru_stime + children.ru_utime + children.ru_stime
        return seconds, children.ru_maxrss, own.ru_minflt + own.ru_majflt
