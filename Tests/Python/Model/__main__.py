import os
import sys

from live_nodes import BINARY, ROOT, STORES, Node, Sandbox

from .history import History

# Add each seed that finds a fault.
SEEDS = "2 3 7 10"


def main():
    seeds = [int(seed) for seed in (os.environ.get("HERO_SEED") or SEEDS).split()]
    steps = int(os.environ.get("HERO_STEPS") or 150)
    if not set(sys.argv[1:]) <= set(STORES):
        return "usage: Tests/Python/Model/check [sqlite|postgres]"
    failed = False
    for store in sys.argv[1:] or STORES:
        with Sandbox() as sandbox:
            node = Node(sandbox, BINARY, "n1", {"store": sandbox.store(store), "jobs": {"priority_aging": 0}}).start()
            for seed in seeds:
                history = History(node, seed)
                try:
                    history.run(steps)
                    print(f"ok: {store}, seed {seed}: {history.count} jobs, {len(history.trace)} calls", flush=True)
                except AssertionError as failure:
                    failed, trace = True, ROOT / f".build/model/{store}-{seed}.txt"
                    trace.parent.mkdir(parents=True, exist_ok=True)
                    trace.write_text("\n".join(history.trace) + "\n")
                    print(f"FAILED: HERO_SEED={seed} HERO_STEPS={steps} Tests/Python/Model/check {store}")
                    print(f"  {failure}\n  All calls: {trace}", flush=True)
    return failed


sys.exit(main())
