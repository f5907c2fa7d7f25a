"""Transfers files in chunks, and prepares jobs that use optional features."""

from __future__ import annotations

import base64
import os
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Optional, Protocol, Union

from .. import _files
from ..errors import FileError, MethodNotFound, Unsupported
from ..types import FileSet, Job, LocalPath
from .streams import offload

#: The feature that each job field needs. A node without it would ignore the field.
_FEATURES = {
    "resources": "resources",
    "require": "resources",
    "directory": "directory",
    "args": "args",
    "secret_env": "secrets",
    **dict.fromkeys(["stdin", "inputs", "artifacts", "input_from"], "files"),
    **dict.fromkeys(["strict", "always", "allow_failure"], "strict"),
}
#: Chunks can be missing again if the runner moves during an upload.
_UPLOAD_ROUNDS = 5


class Caller(Protocol):
    async def __call__(self, method: str, params: Mapping[str, Any], /) -> Any: ...


async def upload(call: Caller, owner: Mapping[str, str], manifest: _files.Manifest) -> FileSet:
    """Sends the chunks that the node lacks. `owner` is a `runner`, or empty if `call` adds a lease."""
    for _ in range(_UPLOAD_ROUNDS):
        state = await call("files.commit", {**owner, **manifest.fields()})
        if state["id"]:
            return FileSet(state["id"])
        for names in _files.in_calls((name, manifest.size(name)) for name in state["missing"]):
            chunks = [base64.b64encode(manifest.read(name)).decode() for name in names]
            await call("files.put", {**owner, "chunks": chunks})
    raise FileError(f"the node still lacks chunks after {_UPLOAD_ROUNDS} uploads")


async def download(
    call: Caller,
    source: Mapping[str, str],
    entries: Sequence[_files.Entry],
    directory: Path,
    force: bool = False,
    metadata: Optional[Mapping[str, Any]] = None,
) -> list[Path]:
    plan = await offload(_files.Download, entries, metadata or {}, directory, force)
    await offload(plan.begin)
    calls = _files.in_calls(_files.chunks_of(entry for entry, _ in plan.needed))
    received: deque[str] = deque()
    for entry, path in plan.needed:
        if entry.get("directory"):
            path.mkdir(parents=True, exist_ok=True)
            continue
        with _files.writing(path, entry.get("executable", False), plan.times.get(entry["path"])) as file:
            for _ in entry["chunks"]:
                if not received:
                    received.extend(await call("files.get", {**source, "chunks": next(calls)}))
                file.write(base64.b64decode(received.popleft()))
            if file.tell() != entry["size"]:
                raise FileError(f"received {file.tell()} of the {entry['size']} bytes of {entry['path']!r}")
    await offload(plan.finish)
    return [directory / entry["path"] for entry in entries]


class Submissions:
    """Turns jobs into JSON, after confirming that the cluster supports their fields and uploading their files."""

    def __init__(self) -> None:
        self._support: Mapping[str, Any] = {"features": ()}

    async def confirm(self, call: Caller, job: Mapping[str, Any]) -> None:
        for field, feature in _FEATURES.items():
            if field not in job or feature in self._support["features"]:
                continue
            await self._refresh(call)
            if feature not in self._support["features"]:
                release = "0.2.0" if feature in ("args", "files", "secrets") else "0.4.0"
                raise Unsupported(f"the cluster does not support {field}; upgrade all nodes to {release} or later")

    async def confirm_retry_timeout(self, call: Caller) -> None:
        """An older node would ignore the timeout of a retry."""
        if self._support.get("retry_timeout"):
            return
        await self._refresh(call)
        if not self._support.get("retry_timeout"):
            raise Unsupported("a retry with a timeout needs 0.4.0 or later on all nodes; upgrade them first")

    async def _refresh(self, call: Caller) -> None:
        try:
            self._support = await call("node.features", {})
        except MethodNotFound:
            pass

    async def encode(self, call: Caller, jobs: Iterable[Job]) -> list[dict[str, Any]]:
        encoded = [job.to_json() for job in jobs]
        uploaded: dict[object, FileSet] = {}
        for job in encoded:
            await self.confirm(call, job)
            for field in "stdin", "inputs":
                value = job.get(field)
                if value is None or isinstance(value, FileSet):
                    continue
                key = job["runner"], field, tuple(value) if isinstance(value, list) else value
                if key not in uploaded:
                    send = self._upload_stdin if field == "stdin" else self.upload_inputs
                    uploaded[key] = await send(call, job["runner"], value)
                job[field] = uploaded[key]
        return encoded

    async def upload_inputs(self, call: Caller, runner: str, paths: Union[LocalPath, Iterable[LocalPath]]) -> FileSet:
        await self.confirm(call, {"inputs": paths})
        if not self._support.get("file_metadata"):  # The cluster may have been upgraded since.
            self._support = await call("node.features", {})
        given = [paths] if isinstance(paths, (str, os.PathLike)) else list(paths)
        if not all(given):
            raise FileError("the path of an input is empty")
        roots = [Path(os.path.realpath(path)) for path in given]
        manifest = _files.Manifest(self._support, roots)
        for path, root in zip(map(Path, given), roots):
            await offload(manifest.add, path, _files.input_name(path), root)
        return await upload(call, {"runner": runner}, manifest)

    async def _upload_stdin(self, call: Caller, runner: str, source: Union[LocalPath, bytes]) -> FileSet:
        if not isinstance(source, bytes) and not os.path.isfile(source):
            raise FileError(f"stdin must be bytes or the path of a regular file, got {str(source)[:200]!r}")
        manifest = _files.Manifest(self._support)
        await offload(manifest.add_content, "stdin", source if isinstance(source, bytes) else Path(source))
        return await upload(call, {"runner": runner}, manifest)
