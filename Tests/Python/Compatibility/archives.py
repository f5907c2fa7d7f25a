"""A node's data directory as a fixture."""

import json
import subprocess
import tarfile

NOT_STORED = ("api.sock", "jobs.db.reserve", "work")


def pack(path, node, *others):
    """Leaves out sockets, the disk reserve and the workspaces of jobs."""
    stored = [entry for entry in sorted(node.data.iterdir()) if entry.name not in NOT_STORED]
    with tarfile.open(path, "w:xz") as archive:
        for entry in [*others, *stored]:
            archive.add(entry, entry.relative_to(node.sandbox.path))


def issued(path):
    """Returns the keys, leases and cursor that the recorded node had handed out."""
    with tarfile.open(path) as archive:
        return json.load(archive.extractfile("issued.json"))


def unpack(path, node):
    node.data.mkdir(0o700)
    subprocess.run(["tar", "-x", "--touch", "--no-same-owner", "-f", path], cwd=node.sandbox.path, check=True)
