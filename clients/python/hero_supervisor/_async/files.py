"""Transfers files in chunks, and uploads those of submitted jobs."""

from __future__ import annotations

import base64
import functools
import os
from collections import defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Optional, Protocol, Union

from .. import _files
from ..errors import FileError, Unsupported
from ..types import FileSet, Job, LocalPath
from .streams import Lock, offload, run_copies

#: Chunks can be missing again if the runner moves during an upload.
_UPLOAD_ROUNDS = 5
_CONCURRENT_UPLOADS = 16
#: The job options that the previous release lacks. It would ignore them, and run a job that should be skipped.
_NEW_OPTIONS = frozenset(["is_condition", "is_list", "if_job", "skip_with", "item_from"])

#: For each chunk of one runner, the lock that an upload holds while it sends that chunk.
_Senders = dict[str, Lock]


class Caller(Protocol):
    async def __call__(self, method: str, params: Mapping[str, Any], /) -> Any: ...


class Transfer(Protocol):
    async def __call__(self, call: Caller, /) -> Any: ...


async def transfer_all(call: Caller, transfers: Sequence[Transfer], at_once: int) -> list[Any]:
    """Runs transfers concurrently, and returns their results in order. The first error ends each at its next call."""
    waiting = deque(enumerate(transfers))
    results: list[Any] = [None] * len(transfers)
    errors: list[BaseException] = []

    async def call_unless_failed(method: str, params: Mapping[str, Any]) -> Any:
        if errors:
            raise FileError("another transfer has failed")
        return await call(method, params)

    async def work() -> None:
        while not errors:
            try:
                index, transfer = waiting.popleft()
            except IndexError:  # Checking for emptiness first would race with other threads.
                return
            try:
                results[index] = await transfer(call_unless_failed)
            except BaseException as error:
                errors.append(error)
                if not isinstance(error, Exception):
                    raise

    try:
        await run_copies(work, min(len(transfers), at_once))
    except BaseException as interruption:
        errors.append(interruption)
        raise
    if errors:
        raise errors[0]
    return results


async def upload(
    call: Caller, owner: Mapping[str, str], manifest: _files.Manifest, senders: Optional[_Senders] = None
) -> FileSet:
    """Sends the chunks that the node lacks. `owner` is a `runner`, or empty if `call` adds a lease.

    :param senders: shared by concurrent uploads, so that a file that they have in common is sent once.
    """
    for _ in range(_UPLOAD_ROUNDS):
        state = await call("files.commit", {**owner, **manifest.fields()})
        if state["id"]:
            return FileSet(state["id"])
        # Only the first round relies on other uploads.
        locks, senders = {} if senders is None else senders, None
        sending = Lock()
        async with sending:
            own = [name for name in state["missing"] if locks.setdefault(name, sending) is sending]
            for names in _files.in_calls((name, manifest.size(name)) for name in own):
                chunks = [base64.b64encode(manifest.read(name)).decode() for name in names]
                await call("files.put", {**owner, "chunks": chunks})
        for lock in {locks[name] for name in state["missing"]}:
            async with lock:
                pass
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


def _job_json(job: Job) -> dict[str, Any]:
    if not hasattr(job, "to_json"):
        example = 'Job("default", "echo hello") with a runner and a command, or task.job(…)'
        raise TypeError(f"expected a Job, got {type(job).__name__}; pass {example}")
    return job.to_json()


class Submissions:
    """Turns jobs into JSON, after uploading their files."""

    def __init__(self) -> None:
        self._limits: Mapping[str, Any] = {}

    async def encode(self, call: Caller, jobs: Iterable[Job]) -> list[dict[str, Any]]:
        encoded = list(map(_job_json, jobs))
        if options := {name for job in encoded for name in _NEW_OPTIONS if name in job}:
            await self._require(call, options)
        senders: dict[str, _Senders] = defaultdict(dict)
        uploads: dict[object, Transfer] = {}
        uses = []
        for job in encoded:
            for field in "stdin", "inputs":
                value = job.get(field)
                if value is None or isinstance(value, FileSet):
                    continue
                runner = job["runner"]
                key = runner, field, tuple(value) if isinstance(value, list) else value
                uploads[key] = functools.partial(self._upload, runner, field, value, senders[runner])
                uses.append((job, field, key))
        if uploads:
            await self._load_limits(call)
            uploaded = dict(zip(uploads, await transfer_all(call, list(uploads.values()), _CONCURRENT_UPLOADS)))
            for job, field, key in uses:
                job[field] = uploaded[key]
        return encoded

    async def upload_inputs(self, call: Caller, runner: str, paths: Union[LocalPath, Iterable[LocalPath]]) -> FileSet:
        await self._load_limits(call)
        return await self._upload(runner, "inputs", paths, {}, call)

    async def _require(self, call: Caller, options: set[str]) -> None:
        if self._lacking(options):  # The node may have been upgraded since the last call.
            self._limits = await call("node.features", {})
        if lacking := self._lacking(options):
            raise Unsupported(f"the node does not support {', '.join(lacking)}; it may be older than this program")

    def _lacking(self, options: set[str]) -> list[str]:
        return sorted(options - {option["name"] for option in self._limits.get("job_options", ())})

    async def _load_limits(self, call: Caller) -> None:
        if not self._limits:
            self._limits = await call("node.features", {})

    async def _upload(self, runner: str, field: str, value: Any, senders: _Senders, call: Caller) -> FileSet:
        manifest = await (self._list_stdin(value) if field == "stdin" else self._list_inputs(value))
        return await upload(call, {"runner": runner}, manifest, senders)

    async def _list_inputs(self, paths: Union[LocalPath, Iterable[LocalPath]]) -> _files.Manifest:
        given = [paths] if isinstance(paths, (str, os.PathLike)) else list(paths)
        if not all(given):
            raise FileError("the path of an input is empty")
        roots = [Path(os.path.realpath(path)) for path in given]
        manifest = _files.Manifest(self._limits, roots)
        for path, root in zip(map(Path, given), roots):
            await offload(manifest.add, path, _files.input_name(path), root)
        return manifest

    async def _list_stdin(self, source: Union[LocalPath, bytes]) -> _files.Manifest:
        if not isinstance(source, bytes) and not os.path.isfile(source):
            raise FileError(f"stdin must be bytes or the path of a regular file, got {str(source)[:200]!r}")
        manifest = _files.Manifest(self._limits)
        await offload(manifest.add_content, "stdin", source if isinstance(source, bytes) else Path(source))
        return manifest
