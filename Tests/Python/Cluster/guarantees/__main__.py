"""Plays each event with every feature, every ordered pair of events and some longer sequences, or the given plans."""

import argparse
import json
import os
import random
import shutil
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Stores
from live_nodes import BINARY, ROOT, Sandbox

from . import driver, plans

OUTPUT = ROOT / ".build/combinations"
KEPT = ("*.log", "app/ledger", "app/history.pickle")
# The exit status of a plan that this machine cannot play.
SKIPPED = 77


def play_here(plan):
    """Returns the exit status. A failure leaves its logs."""
    with Sandbox() as sandbox:
        try:
            driver.play(plan, sandbox, Stores(sandbox))
            return 0
        except pytest.skip.Exception as reason:
            print(reason)
            return SKIPPED
        except Exception:
            traceback.print_exc(-4, file=sys.stdout)
            kept = OUTPUT / str(plan).replace("/", "_")
            shutil.rmtree(kept, ignore_errors=True)
            kept.mkdir(parents=True)
            for log in [log for pattern in KEPT for log in sandbox.path.glob(pattern)]:
                shutil.copy(log, kept)
            print(f"The logs are in {kept}")
            return 1


def play(plan):
    """Returns the failure, or None. Each plan has its own process, whose end also ends the threads of a failed one."""
    command = [sys.executable, "-B", "-m", __package__, "--here", str(plan)]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode == SKIPPED:
        pytest.skip(done.stdout.splitlines()[-1])
    if not done.returncode:
        print(*(f"{plan}: {line}\n" for line in done.stdout.splitlines()), sep="", end="")
    return done.stdout or f"exit status {done.returncode}" if done.returncode else None


class Progress:
    """The seed and the plans that have passed with this program, so that an interrupted run continues."""

    def __init__(self):
        self.path, self.program = OUTPUT / "progress.json", f"{BINARY} {BINARY.stat().st_mtime_ns}"
        known = json.loads(self.path.read_text()) if self.path.exists() else {}
        known = known if known.get("program") == self.program else {}
        self.seed = known.get("seed") or os.environ.get("HERO_SEED") or str(random.getrandbits(32))
        self.passed = known.get("passed", [])

    def add(self, plan):
        self.passed.append(str(plan))
        part = self.path.with_suffix(f".{len(self.passed)}")
        part.write_text(json.dumps({"program": self.program, "seed": self.seed, "passed": self.passed}))
        part.replace(self.path)


def main():
    parser = argparse.ArgumentParser(prog="scripts/test-combinations", description=__doc__)
    parser.add_argument(
        "plans", nargs="*", type=plans.Plan.parse, help="such as postgres/defaults/5/drain+kill@owner,move"
    )
    parser.add_argument("--width", type=int, default=2 * os.cpu_count(), help="how many run at a time")
    parser.add_argument("--sequences", type=int, default=20, help="how many longer sequences follow the pairs")
    parser.add_argument("--list", action="store_true", help="only print the plans")
    parser.add_argument("--no-shrinking", action="store_true", help="do not look for a shorter failing sequence")
    parser.add_argument("--here", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    OUTPUT.mkdir(parents=True, exist_ok=True)
    if options.here:
        return play_here(*options.plans)
    progress = None if options.plans else Progress()
    chosen = options.plans or [
        *plans.single_events(),
        *plans.interruptions(),
        *plans.pairs(progress.seed),
        *plans.sequences(progress.seed, options.sequences),
    ]
    if options.list:
        return print(*chosen, sep="\n")

    def judge(plan):
        if progress and str(plan) in progress.passed:
            return "passed"
        try:
            start, failure = time.monotonic(), play(plan)
        except pytest.skip.Exception as reason:
            print(f"skipped {plan}: {reason}", flush=True)
            return "skipped"
        print(f"{'FAILED' if failure else 'passed'} {plan} in {time.monotonic() - start:.0f} s", flush=True)
        if failure:
            shortest, failure = (plan, failure) if options.no_shrinking else plans.shrink(plan, failure, play)
            print(f"{failure}The shortest failing sequence: scripts/test-combinations {shortest}\n", flush=True)
        elif progress:
            progress.add(plan)
        return "failed" if failure else "passed"

    if progress:
        print(
            f"HERO_SEED={progress.seed}: {len(chosen)} plans, of which {len(progress.passed)} have passed", flush=True
        )
    with ThreadPoolExecutor(options.width) as pool:
        passed, failed, skipped = map(list(pool.map(judge, chosen)).count, ("passed", "failed", "skipped"))
    if progress and not failed:
        progress.path.unlink()
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return min(failed, 1)


sys.exit(main())
