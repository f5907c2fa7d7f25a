"""Runs random histories of queue features on a real node, and compares each step with a model.

HERO_SEED   seeds to use instead of the fixed ones, separated by spaces
HERO_STEPS  the length of each history
"""

import os

import pytest
from live_nodes import BINARY, ROOT, STORES, Node, Sandbox

from Model.history import History

# Add each seed that finds a fault.
FIXED_SEEDS = "2 3 7 10"
SEEDS = [int(seed) for seed in (os.environ.get("HERO_SEED") or FIXED_SEEDS).split()]
STEPS = int(os.environ.get("HERO_STEPS") or 150)
# The node keeps its lease, and so its runners, through a stall.
LEASE_SECONDS = 60


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("kind", STORES)
def test_the_node_agrees_with_the_model(kind, seed):
    with Sandbox() as sandbox:
        store = sandbox.store(kind)
        if kind == "postgres":
            store["postgres"]["lease_seconds"] = LEASE_SECONDS
        node = Node(sandbox, BINARY, "n1", {"store": store, "jobs": {"priority_aging": 0}}).start()
        history = History(node, seed)
        try:
            history.run(STEPS)
        except AssertionError as failure:
            trace = ROOT / f".build/model/{kind}-{seed}.txt"
            trace.parent.mkdir(parents=True, exist_ok=True)
            trace.write_text("\n".join(history.trace) + "\n")
            failure.add_note(f"Repeat it with HERO_SEED={seed} HERO_STEPS={STEPS}. All calls: {trace}")
            raise
