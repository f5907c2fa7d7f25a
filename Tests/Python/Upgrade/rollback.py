"""One node goes back alone, so that no peer can replace what it fails to read."""

import re
from collections import Counter

from Compatibility import stored_data
from Compatibility.parts import Stores
from Compatibility.recorded import LAST_RELEASE, corrected, recorded_facts
from live_nodes import BINARY, Sandbox


def fields(facts):
    """Counts the fields of all events together, because concurrent jobs log theirs in any order."""
    names = {fact.partition(" = ")[0] for fact in facts if " = " in fact}
    return Counter(re.sub(r"^events\[\d+\]", "events[]", name) for name in names)


def check(store, old_binary):
    """The new version stores data with every old feature, and is killed. Both versions then open a copy of it."""
    readers = {store: stored_data.reopened}
    if store == "sqlite":
        readers["import-sqlite"] = stored_data.imported
    with Sandbox() as sandbox:
        stored_data.record(BINARY, sandbox.path, store)
        stores = Stores(sandbox)
        for part, read in readers.items():
            old, new = (set(read(binary, sandbox.path, stores.new(store))) for binary in (old_binary, BINARY))
            problems = [f"missing: {name}" for name in fields(recorded_facts(LAST_RELEASE, part)) - fields(old)]
            problems += [f"only the old version reads: {fact}" for fact in corrected(LAST_RELEASE, old) - new]
            assert not problems, "\n  ".join([f"{part}, written by the new version:", *sorted(problems)])
            print(f"ok: {part}: the old version reads {len(old)} facts as the new one does", flush=True)
