"""Small real file systems, which only root may mount."""

import errno
import shutil
import subprocess

import pytest

MIB = 1 << 20


class Volume:
    def __init__(self, sandbox, path, mebibytes):
        self.path, self.filler = path, path / "filler"
        path.mkdir()
        options = f"size={mebibytes}m,mode=0700"
        if subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", path], check=False).returncode:
            pytest.skip("cannot mount a tmpfs")
        sandbox.callback(subprocess.run, ["umount", "--lazy", path], check=True)

    @property
    def free_bytes(self):
        return shutil.disk_usage(self.path).free

    def fill(self):
        # ext4 may refuse a large write while a job's files would still fit.
        for size in MIB, 1024:
            with self.filler.open("ab", buffering=0) as file, pytest.raises(OSError, match=rf"Errno {errno.ENOSPC}\b"):
                while True:
                    file.write(bytes(size))

    def free(self):
        self.filler.unlink()


def disk(node):
    return next(disk for disk in node.call("cluster.status")["disks"] if disk["node"] == node.name)


def low_disks(node):
    problems = node.call("cluster.problems")["problems"]
    return [problem["subject"] for problem in problems if problem["kind"] == "disk_low"]
