"""The recorded facts of the releases, and their corrections."""

import gzip
import re
from pathlib import Path

HERE = Path(__file__).resolve().parent
RELEASES = sorted((HERE / "releases").iterdir())
# Only this release's interfaces are promised.
LAST_RELEASE = HERE / "releases/1da13b44"


def lines(path):
    return [line for line in path.read_text().splitlines() if line and not line.startswith("#")]


def recorded_facts(fixtures, part):
    return gzip.decompress((fixtures / f"{part}.txt.gz").read_bytes()).decode().splitlines()


def removals():
    """Returns the regular expression of each line of removals.txt."""
    return {line: re.compile(".*".join(map(re.escape, line.split("*")))) for line in lines(HERE / "removals.txt")}


def corrected(fixtures, facts):
    corrections, removed = dict(line.split(" => ") for line in lines(HERE / "corrections.txt")), removals().values()
    named = {f"{fixtures.name}: {fact}": fact for fact in facts}
    kept = [key for key in named if not any(pattern.fullmatch(key) for pattern in removed)]
    return {corrections.get(key, named[key]) for key in kept}
