"""Records the fixtures of a release. Run it with the script `record`."""

import argparse
import gzip
from pathlib import Path

from live_nodes import BINARY, STORES, Sandbox

from . import cluster_setup, stored_data
from .parts import DATA, INTERFACES, Stores
from .recorded import HERE


def record(fixtures, source, part, stores):
    if part in STORES and not (fixtures / f"{part}.tar.xz").exists():
        stored_data.record(BINARY, fixtures, part)
    if part == "init" and not (fixtures / "init.tar.xz").exists():
        cluster_setup.record(BINARY, fixtures)
    facts = sorted(set(DATA[part](fixtures, stores) if part in DATA else INTERFACES[part](source)))
    (fixtures / f"{part}.txt.gz").write_bytes(gzip.compress("\n".join([*facts, ""]).encode(), mtime=0))
    print(f"{part}: recorded {len(facts)} facts", flush=True)


def main():
    names = [*INTERFACES, *DATA]
    parser = argparse.ArgumentParser(prog="Tests/Python/Compatibility/record")
    parser.add_argument("release", help="a directory name under releases/")
    parser.add_argument("source", type=Path, help="a checkout of that release")
    parser.add_argument("parts", nargs="*", default=names, help=", ".join(names))
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(names):
        parser.error(f"unknown part {min(unknown)} (parts: {', '.join(names)})")
    with Sandbox() as sandbox:
        stores = Stores(sandbox)
        for part in arguments.parts:
            record(HERE / "releases" / arguments.release, arguments.source, part, stores)


if __name__ == "__main__":
    main()
