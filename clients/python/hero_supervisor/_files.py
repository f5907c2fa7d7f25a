"""The local side of file transfers: listing and hashing files, and writing them without leaving their directory."""

from __future__ import annotations

import contextlib
import copy
import hashlib
import os
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any, BinaryIO, Union

from .errors import FileError

#: The size of a chunk, which is also the most that one call carries.
CHUNK_BYTES = 512 << 10
_CHUNKS_PER_CALL = 1000

Entry = Mapping[str, Any]
#: A chunk's name and size.
Chunk = tuple[str, int]


def chunks_of(entries: Iterable[Entry]) -> Iterator[Chunk]:
    for entry in entries:
        for index, name in enumerate(entry.get("chunks", ())):
            yield name, min(entry["size"] - index * CHUNK_BYTES, CHUNK_BYTES)


def in_calls(chunks: Iterable[Chunk]) -> Iterator[list[str]]:
    """Groups chunks so that small files share a call."""
    names: list[str] = []
    total = 0
    for name, size in chunks:
        if total + size > CHUNK_BYTES or len(names) == _CHUNKS_PER_CALL:
            yield names
            names, total = [], 0
        names.append(name)
        total += size
    if names:
        yield names


class Manifest:
    """Files to upload. It records where their chunks are, and reads them again when they are sent."""

    def __init__(self, limits: Mapping[str, Any]) -> None:
        """:param limits: the result of `node.features`."""
        self.entries: dict[str, Entry] = {}
        self._limits = limits
        self._bytes = 0
        self._origins: dict[str, Path] = {}
        self._chunks: dict[str, tuple[Union[Path, bytes], int, int]] = {}

    def copy(self) -> Manifest:
        other = copy.copy(self)
        other.entries, other._origins, other._chunks = dict(self.entries), dict(self._origins), dict(self._chunks)
        return other

    def add(self, path: Path, name: str, root: Path, ancestors: tuple[str, ...] = ()) -> None:
        """Adds a file or directory under `name`. Links are followed if they stay inside `root`, a resolved path."""
        real = Path(os.path.realpath(path))
        if not real.is_relative_to(root):
            raise FileError(f'"{name}" is a link that leaves {root}')
        if str(real) in ancestors:
            raise FileError(f'"{name}" is a link to a directory that contains it')
        if name.encode("utf-8", "replace").decode() != name:
            raise FileError(f"the file name {name!a} is not valid UTF-8")
        if name in self._origins:
            if self._origins[name] != real:
                raise FileError(f'{self._origins[name]} and {real} would both be named "{name}"')
            return
        self._origins[name] = real
        if real.is_dir():
            children = sorted(real.iterdir())
            for child in children:
                self.add(child, str(PurePosixPath(name, child.name)), root, (*ancestors, str(real)))
            if not children and name != ".":
                self._count(0)
                self.entries[name] = {"path": name, "directory": True}
        elif real.is_file():
            self.add_content(name, real)
        else:
            raise FileError(f'"{name}" ' + ("is not a file or directory" if real.exists() else "does not exist"))

    def add_content(self, name: str, source: Union[Path, bytes]) -> None:
        size = len(source) if isinstance(source, bytes) else source.stat().st_size
        self._count(size)
        entry: dict[str, Any] = {"path": name, "size": size, "chunks": []}
        for offset in range(0, size, CHUNK_BYTES):
            place = source, offset, min(size - offset, CHUNK_BYTES)
            digest = hashlib.sha256(_read(*place)).hexdigest()
            self._chunks[digest] = place
            entry["chunks"].append(digest)
        if isinstance(source, Path) and source.stat().st_mode & 0o100:
            entry["executable"] = True
        self.entries[name] = entry

    def size(self, chunk: str) -> int:
        return self._chunks[chunk][2]

    def read(self, chunk: str) -> bytes:
        data = _read(*self._chunks[chunk])
        if hashlib.sha256(data).hexdigest() != chunk:
            raise FileError(f"{self._chunks[chunk][0]!s} changed during its upload")
        return data

    def _count(self, size: int) -> None:
        self._bytes += size
        if self._bytes > self._limits["max_file_bytes"]:
            raise FileError(f"the files exceed {self._limits['max_file_bytes']} bytes (jobs.max_file_bytes)")
        if len(self.entries) >= self._limits["max_files"]:
            raise FileError(f"there are more than {self._limits['max_files']} files (jobs.max_files)")


def _read(source: Union[Path, bytes], offset: int, size: int) -> bytes:
    if isinstance(source, bytes):
        return source[offset : offset + size]
    with source.open("rb") as file:
        return os.pread(file.fileno(), size, offset)


def input_name(path: Path) -> str:
    """Returns where an input appears in the workspace."""
    return os.path.basename(os.path.abspath(path)) if path.is_absolute() or ".." in path.parts else str(path)


def require_declared(entries: Iterable[Entry], declared: Sequence[str]) -> None:
    for entry in entries:
        if not any(PurePosixPath(entry["path"]).is_relative_to(path) for path in declared):
            raise FileError(f"{entry['path']!r} is not a declared artifact")


def is_present(entry: Entry, path: Path) -> bool:
    """Whether `path` is a regular file with the entry's content."""
    if path.is_symlink() or not path.is_file() or path.stat().st_size != entry.get("size"):
        return False
    if entry.get("executable") and not path.stat().st_mode & 0o100:
        return False
    chunks = enumerate(chunks_of([entry]))
    return all(hashlib.sha256(_read(path, n * CHUNK_BYTES, size)).hexdigest() == name for n, (name, size) in chunks)


def destinations(entries: Iterable[Entry], directory: Path, force: bool) -> list[Path]:
    """Checks every entry before the first is written, and returns their paths."""
    root, paths = os.path.realpath(directory), []
    for entry in entries:
        path, is_directory = directory / entry["path"], entry.get("directory", False)
        is_malformed = "\0" in entry["path"] or {"", ".", ".."} & set(entry["path"].split("/"))
        if is_malformed or not Path(os.path.realpath(path)).is_relative_to(root):
            raise FileError(f"{entry['path']!r} leaves {directory}")
        if os.path.lexists(path) and path.is_dir() != is_directory:
            raise FileError(f"{path} is {'not ' if is_directory else ''}a directory")
        if os.path.lexists(path) and not is_directory and not force and not is_present(entry, path):
            raise FileError(f"{path} already exists; pass force=True to overwrite it")
        paths.append(path)
    return paths


@contextlib.contextmanager
def writing(path: Path, is_executable: bool) -> Iterator[BinaryIO]:
    """Opens a file that gets its name only when it is complete."""
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_name(f".hero-{uuid.uuid4().hex}")
    mode = 0o777 if is_executable else 0o666
    if path.is_file():  # Overwriting a private file must not expose it.
        mode &= path.stat().st_mode | 0o700
    try:
        with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as f:
            yield f
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)
