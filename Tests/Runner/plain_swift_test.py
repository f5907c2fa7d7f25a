"""What `swift test` runs without options: the Swift tests of `make test`. It first names the others."""

import os
import subprocess
from collections import Counter

from parts import BUNDLE_COMMAND, QUICK_PARTS, ROOT, SWIFT, SWIFT_PARTS, tier_of


def skipped(tests: list[str]) -> Counter[str]:
    """Counts the tests of the integration tier by their suite, or by their target if that has no others."""
    names = (test.partition("/")[0] for test in tests if tier_of(test) != "quick")
    return Counter(
        target if (target := name.partition(".")[0]) in SWIFT["integration_targets"] else name for name in names
    )


def main() -> None:
    tests = subprocess.check_output([*BUNDLE_COMMAND, "--list-tests"], text=True).splitlines()
    print("== skipped, since they need root or further packages; `make test-integration` runs them")
    for name, count in sorted(skipped(tests).items()):
        print(f"{count:5} of {name}", flush=True)
    script = ROOT / "scripts/test"
    os.execv(script, [script, "--no-build", *(part for part in QUICK_PARTS if part in SWIFT_PARTS)])


if __name__ == "__main__":
    main()
