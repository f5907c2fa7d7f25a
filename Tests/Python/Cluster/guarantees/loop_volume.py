"""A small file system on a loop device of its own, whose writes can be made to hang."""

import contextlib
import shutil
import subprocess
import sys
import threading

import pytest
from volumes import Volume

from . import disk_watchdog

SKIP_REASON = "needs a small disk on a loop device: root, mkfs.ext4 and fsfreeze"


class LoopVolume(Volume):
    def __init__(self, sandbox, path, mebibytes):
        self.path, self.filler, self.lock = path, path / "filler", threading.Lock()
        if not all(map(shutil.which, ("mkfs.ext4", "fsfreeze"))):
            pytest.skip(SKIP_REASON)
        image = path.with_suffix(".img")
        path.mkdir()
        image.touch()
        subprocess.run(["mkfs.ext4", "-q", "-m0", "-O", "^has_journal", image, f"{mebibytes}M"], check=True)
        command = [sys.executable, "-I", disk_watchdog.__file__, image, path]
        options = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.watchdog = sandbox.enter_context(subprocess.Popen(command, **options))
        if not self.watchdog.stdout.readline():
            pytest.skip(SKIP_REASON)

    def adopt(self, process):
        """The watchdog kills the process if it outlives the test. It must not have been reaped."""
        self.request(f"adopt {process.pid}")

    @contextlib.contextmanager
    def frozen(self):
        self.request("freeze")
        try:
            yield
        finally:
            self.request("thaw")

    def request(self, line):
        with self.lock:
            print(line, file=self.watchdog.stdin, flush=True)
            assert self.watchdog.stdout.readline(), f"the watchdog of {self.path} failed to {line}"
