"""The recorded facts of the releases, and their corrections."""

import gzip
from pathlib import Path

HERE = Path(__file__).resolve().parent
RELEASES = sorted((HERE / "releases").iterdir())
# Only this release's interfaces are promised.
LAST_RELEASE = HERE / "releases/1da13b44"


def lines(path):
    return [line for line in path.read_text().splitlines() if line and not line.startswith("#")]


def recorded_facts(fixtures, part):
    return gzip.decompress((fixtures / f"{part}.txt.gz").read_bytes()).decode().splitlines()


def corrected(fixtures, facts):
    corrections = dict(line.split(" => ") for line in lines(HERE / "corrections.txt"))
    return {corrections.get(f"{fixtures.name}: {fact}", fact) for fact in facts}
