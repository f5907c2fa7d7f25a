"""What the jobs themselves have written down: each start and each end, whatever the cluster believes."""

from collections import namedtuple

Entry = namedtuple("Entry", "word job node time")
# The same format as `shop.record`.
SCRIPT = """#!/bin/sh
echo "$1 $HERO_JOB_ID $HERO_NODE $(date +%s.%N)" >>"${0%/*}/ledger"
"""


def install(app):
    """A shell job calls `record start` and `record end`."""
    for name, text, mode in (("record", SCRIPT, 0o755), ("ledger", "", 0o666)):
        (app / name).write_text(text)
        (app / name).chmod(mode)


def entries(app):
    # A line that is being appended can be read in part.
    *lines, _ = (app / "ledger").read_text().split("\n")
    return [Entry(word, job, node, float(time)) for word, job, node, time in map(str.split, lines)]


def repeats(app):
    """Returns each end after which the same job started again, with that start."""
    ends, found = {}, []
    for entry in entries(app):
        if entry.word == "end":
            ends[entry.job] = entry
        elif entry.job in ends:
            found.append((ends.pop(entry.job), entry))
    return found
