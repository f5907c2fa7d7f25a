"""A path behind which each machine has a directory of its own."""

import shutil
import subprocess

import pytest

BIND = 'mount --no-mtab --bind "$1" "$2" && shift 2 && exec "$@"'


class Directories:
    """Each node runs in its own mount namespace, which ends with its last process. The directory behind `path` stays.

    Without namespaces the nodes share `path`, unless the plan needs the machines to differ.
    """

    def __init__(self, sandbox, must_differ):
        self.path, self.root = sandbox.path / "srv", sandbox.path / "machines"
        self.path.mkdir()
        self.root.mkdir()
        trial = [*self.bind(self.root), "true"]
        self.are_private = shutil.which("unshare") and not subprocess.run(trial, capture_output=True).returncode
        if must_differ and not self.are_private:
            pytest.skip("a mount namespace needs root and unshare")

    def bind(self, directory):
        return ["unshare", "--mount", "--propagation", "slave", "sh", "-c", BIND, "sh", directory, self.path]

    def of(self, node):
        """Where the test finds what the node sees at `path`."""
        directory = self.root / node.name if self.are_private else self.path
        directory.mkdir(exist_ok=True)
        return directory

    def wrapper(self, node):
        return self.bind(self.of(node)) if self.are_private else []

    def wipe(self, node):
        shutil.rmtree(self.of(node))
