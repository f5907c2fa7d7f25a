import argparse
import functools
import gzip
import importlib
import json
import os
import subprocess
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from live_nodes import BINARY, ROOT, STORES

from . import behaviour, cluster_setup, declarations, stored_data, swift_names
from .facts import breaks
from .recorded import HERE, RELEASES, corrected, lines, recorded_facts

BUILD = Path(os.environ.get("HERO_BUILD") or BINARY.parent).resolve()
# These parts read no fixture, so one description of the build serves all releases.
SHARED = ("api", "flags", "behaviour", "python", "swift")


def flags():
    dump = json.loads(subprocess.check_output([BINARY, "--experimental-dump-help"]))
    return declarations.command_line(dump["command"])


def python(source):
    sys.path.insert(0, str(source / "clients/python"))
    return declarations.python_package(importlib.import_module("hero_supervisor"))


def collectors(source, fixtures):
    return {
        "api": lambda: behaviour.api(BINARY),
        "flags": flags,
        "behaviour": lambda: behaviour.collect(BINARY),
        "config": lambda: behaviour.configuration(BINARY, fixtures),
        "python": lambda: python(source),
        "swift": lambda: swift_names.collect(BUILD, source),
        "sqlite": lambda: stored_data.reopened(BINARY, fixtures, "sqlite"),
        "postgres": lambda: stored_data.reopened(BINARY, fixtures, "postgres"),
        "import-sqlite": lambda: stored_data.imported(BINARY, fixtures, "sqlite"),
        "import-postgres": lambda: stored_data.imported(BINARY, fixtures, "postgres"),
        "init": lambda: cluster_setup.collect(BINARY, fixtures),
    }


def record(fixtures, source, parts):
    for part in parts:
        if part in STORES and not (fixtures / f"{part}.tar.xz").exists():
            stored_data.record(BINARY, fixtures, part)
        if part == "init" and not (fixtures / "init.tar.xz").exists():
            cluster_setup.record(BINARY, fixtures)
        facts = sorted(set(collectors(source, fixtures)[part]()))
        (fixtures / f"{part}.txt.gz").write_bytes(gzip.compress("\n".join([*facts, ""]).encode(), mtime=0))
        print(f"{part}: recorded {len(facts)} facts", flush=True)


@functools.cache
def current_facts(fixtures, part):
    return frozenset(collectors(ROOT, fixtures)[part]())


def check(fixtures, part):
    recorded = corrected(fixtures, recorded_facts(fixtures, part))
    try:
        current, problems = current_facts(None if part in SHARED else fixtures, part), []
        if part == "swift":
            recorded.update(lines(HERE / "deprecated-swift.txt"))
            released = {fact for release in RELEASES for fact in recorded_facts(release, part)}
            problems = swift_names.new_cases(recorded, current - released)
            current |= swift_names.still_callable(recorded, current)
        problems += breaks(recorded, current)
    except Exception:
        problems = traceback.format_exc().splitlines()
    verdict = "FAILED" if problems else "ok"
    heading = f"{verdict}: {part}, {len(recorded)} facts of {fixtures.name}"
    print("\n  ".join([heading, *problems]) + "\n", end="", flush=True)
    return not problems


def check_releases(part):
    releases = [release for release in RELEASES if part != "init" or not stored_data.is_first_format(release)]
    return all([check(release, part) for release in releases])


def main():
    names = list(collectors(ROOT, HERE))
    parser = argparse.ArgumentParser(prog="Tests/Python/Compatibility")
    commands = parser.add_subparsers(dest="command", required=True)
    checking, recording = commands.add_parser("check"), commands.add_parser("record")
    recording.add_argument("release", help="a directory name under releases/")
    recording.add_argument("source", type=Path, help="a checkout of that release")
    for command in (checking, recording):
        command.add_argument("parts", nargs="*", default=names, help=", ".join(names))
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(names):
        parser.error(f"unknown part {min(unknown)} (parts: {', '.join(names)})")
    if arguments.command == "record":
        return record(HERE / "releases" / arguments.release, arguments.source, arguments.parts)
    if any("postgres" in part for part in arguments.parts):
        subprocess.run([ROOT / "scripts/postgres", "install"], check=True)
    with ThreadPoolExecutor(3) as pool:
        return not all(list(pool.map(check_releases, arguments.parts)))


sys.exit(main())
