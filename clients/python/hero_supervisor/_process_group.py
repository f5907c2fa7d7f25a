"""Names the subprocesses of tasks that are about to be killed with their process group."""

from __future__ import annotations

import contextlib
import os
import time

from ._outcome import log

#: In seconds, as on a node: the time that a process gets to end by itself, and its limit if it waits for a CPU.
_GRACE, _GRACE_LIMIT, _INTERVAL = 0.1, 3.0, 0.02
_MOST_NAMES = 5


def _members(leader: int) -> list[tuple[str, bytes]]:
    """Returns the name and state of each living process in a group, except its leader. It needs Linux's /proc."""
    found = []
    for entry in os.listdir("/proc") if os.path.isdir("/proc") else ():
        with contextlib.suppress(OSError):  # It has ended.
            if entry.isdigit() and int(entry) != leader and os.getpgid(int(entry)) == leader:
                with open(f"/proc/{entry}/stat", "rb") as file:
                    name, _, rest = file.read().partition(b"(")[2].rpartition(b") ")
                if rest[:1] not in b"ZX":
                    found.append((name.decode(errors="replace"), rest[:1]))
    return found


def wait_for_members(leader: int) -> None:
    """Gives helpers such as the resource tracker of `multiprocessing` time to follow their parent."""
    idle, deadline = 0.0, time.monotonic() + _GRACE_LIMIT
    while idle < _GRACE and time.monotonic() < deadline and (members := _members(leader)):
        if not any(state in b"RD" for _, state in members):
            idle += _INTERVAL
        time.sleep(_INTERVAL)


def warn_of_members(leader: int) -> None:
    if members := _members(leader):
        names = sorted({"".join(c if c.isprintable() else "?" for c in name) for name, _ in members})
        log.warning(
            "killing %s that tasks left running (%s), because their parent ends; wait for subprocesses in the task",
            "1 process" if len(members) == 1 else f"{len(members)} processes",
            ", ".join(names[:_MOST_NAMES] + ["..."] * (len(names) > _MOST_NAMES)),
        )
