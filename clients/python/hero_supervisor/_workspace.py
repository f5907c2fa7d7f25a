"""The temporary directory of a leased job that has inputs or artifacts."""

from __future__ import annotations

import asyncio
import dataclasses
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Optional

from ._async.files import Caller, download, upload
from ._files import Manifest
from .errors import FileError
from .types import LeasedJob


class Workspace:
    def __init__(self, job: LeasedJob) -> None:
        self._job = job
        self._directory = tempfile.TemporaryDirectory(prefix="hero-job-")
        self._path = Path(self._directory.name).resolve() / "work"
        self._path.mkdir()

    async def fill(self, call: Caller) -> LeasedJob:
        """Downloads the inputs, and returns the job with their local paths."""
        job, stdin = self._job, None
        for part in await call("work.inputs", {}) if job.stdin or job.inputs or job.input_from else []:
            source = {"source": part["source"]}
            if part["source"] == "stdin":
                (stdin,) = await download(call, source, part["files"], self._path.with_name("stdin"))
            else:
                await download(call, source, part["files"], self._path)
        return dataclasses.replace(job, workspace=self._path, stdin=stdin)

    async def collect(self, call: Caller, limits: Mapping[str, Any]) -> None:
        """Uploads the artifacts that can be collected, and then raises an error about the others."""
        manifest = Manifest(limits)
        problems: list[str] = []
        missing: Optional[str] = None
        for name in self._job.artifacts or ():
            if not (self._path / name).exists():
                missing = missing or name
                continue
            before = manifest.copy()
            try:
                await asyncio.to_thread(manifest.add, self._path / name, name, self._path)
            except (FileError, OSError) as error:
                manifest = before
                problems.append(f'{error}; left out "{name}"')
        if manifest.entries:
            await upload(call, {}, manifest)
        if problems or missing:
            raise FileError("\n".join(problems) or f'artifact "{missing}" does not exist')

    async def remove(self) -> None:
        await asyncio.to_thread(self._directory.cleanup)
