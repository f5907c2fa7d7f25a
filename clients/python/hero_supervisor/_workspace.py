"""The temporary directory of a leased job that has inputs or artifacts."""

from __future__ import annotations

import asyncio
import dataclasses
import functools
import os
import stat
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Callable, Optional

from ._async.files import Caller, download, transfer_all, upload
from ._files import Manifest
from ._patterns import search
from .errors import FileError
from .types import LeasedJob

#: How many of the entries that were left out a job's error names.
_NAMED_PROBLEMS = 20
_CONCURRENT_SOURCES = 32


class Workspace:
    def __init__(self, job: LeasedJob) -> None:
        self._job = job
        self._directory = tempfile.TemporaryDirectory(prefix="hero-job-")
        self._path = Path(self._directory.name).resolve() / "work"
        self._path.mkdir()

    async def fill(self, call: Caller) -> LeasedJob:
        """Downloads the inputs, and returns the job with their local paths."""
        job, stdin, sources = self._job, None, []
        for part in await call("work.inputs", {}) if job.stdin or job.inputs or job.input_from else []:
            if part["source"] == "stdin":
                (stdin,) = await download(call, {"source": "stdin"}, part["files"], self._path.with_name("stdin"))
            elif part["source"] == "inputs":  # They go first, since they may contain the directory of a source.
                await self._download(part, call)
            else:
                sources.append(functools.partial(self._download, part))
            if "warning" in part:
                job.write(f"hero-supervisor: warning: {part['warning']}\n", stream="stderr")
        await transfer_all(call, sources, _CONCURRENT_SOURCES)
        return dataclasses.replace(job, workspace=self._path, stdin=stdin)

    async def _download(self, part: Mapping[str, Any], call: Caller) -> None:
        source = {"source": part["source"]}
        paths = await download(call, source, part["files"], self._path, metadata=part.get("metadata"))
        for path in paths if part.get("unreadable") else ():
            _make_unreadable(path)

    async def collect(self, call: Caller, limits: Mapping[str, Any], check: Callable[[], None]) -> None:
        """Uploads the artifacts that can be collected, and then raises an error about the others.

        :param check: called regularly, from another thread. It raises an exception to end the search.
        """
        manifest = Manifest(limits, skips_problems=True)
        missing: Optional[str] = None
        for name in self._job.artifacts or ():
            before = manifest.copy()
            try:
                if not await asyncio.to_thread(self._add, name, manifest, check):
                    missing = missing or name
            except (FileError, OSError) as error:
                manifest = before
                manifest.problems.append(f'{error}; left out "{name}"')
        if manifest.entries:
            await upload(call, {}, manifest)
        problems = manifest.problems[:_NAMED_PROBLEMS]
        if more := len(manifest.problems) - len(problems):
            problems.append(f"left out {more} more")
        if problems or missing:
            raise FileError("\n".join(problems) or f'artifact "{missing}" does not exist')

    def _add(self, artifact: str, manifest: Manifest, check: Callable[[], None]) -> bool:
        """Returns whether anything matches."""
        matches = search(artifact, self._path, manifest.problems, check)
        for name in matches:
            manifest.add(self._path / name, name, self._path)
        return bool(matches)

    async def remove(self) -> None:
        await asyncio.to_thread(self._directory.cleanup)


def _make_unreadable(directory: Path) -> None:
    """Replaces an empty directory by a socket, which patterns such as `*/stdout` match but not even root can open."""
    directory.rmdir()
    try:
        os.mknod(directory, stat.S_IFSOCK)
    except OSError:
        directory.mkdir()
