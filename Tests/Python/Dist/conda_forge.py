"""Packages from conda-forge that are older or newer than Debian's."""

import hashlib
import shutil

from containers import CACHE, ONLINE, run


def prefix(*packages):
    """Returns a cached directory with these packages, which may name a version: `libpq=14`."""
    path = CACHE / f"conda-{hashlib.sha256(' '.join(packages).encode()).hexdigest()[:12]}"
    if not (path / "complete").exists():
        assert shutil.which("micromamba"), f"install micromamba to get {packages} from conda-forge"
        shutil.rmtree(path, ignore_errors=True)
        run(*ONLINE, "micromamba", "create", "-y", "-p", path, "--override-channels", "-c", "conda-forge", *packages)
        (path / "complete").touch()
    return path
