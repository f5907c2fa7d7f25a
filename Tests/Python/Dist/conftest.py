import shutil

import pytest
from containers import ROOT, Engine, artifact, isolate, run


@pytest.fixture(scope="session", autouse=True)
def isolated():
    with isolate():
        yield


@pytest.fixture
def engine():
    with Engine() as engine:
        yield engine


@pytest.fixture(scope="session")
def binary(tmp_path_factory):
    """The tarball's program."""
    directory = tmp_path_factory.mktemp("tarball")
    run("tar", "-C", directory, "--strip-components=1", "-xf", artifact("*.tar.gz"))
    return directory / "bin/hero-supervisor"


@pytest.fixture
def sources(tmp_path):
    """A copy of the work tree, without what git ignores."""
    copy = tmp_path / "hero-supervisor"
    for name in run("git", "-C", ROOT, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"):
        if (ROOT / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, copy / name)
    return copy
