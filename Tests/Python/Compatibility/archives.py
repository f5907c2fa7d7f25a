"""A node's data directory as a fixture."""

import subprocess
import tarfile


def pack(path, node, *others):
    """Leaves out sockets and the workspaces of jobs."""
    stored = [entry for entry in sorted(node.data.iterdir()) if entry.is_file() or entry.suffix == ".d"]
    with tarfile.open(path, "w:xz") as archive:
        for entry in [*others, *stored]:
            archive.add(entry, entry.relative_to(node.sandbox.path))


def unpack(path, node):
    node.data.mkdir(0o700)
    subprocess.run(["tar", "-x", "--touch", "--no-same-owner", "-f", path], cwd=node.sandbox.path, check=True)
