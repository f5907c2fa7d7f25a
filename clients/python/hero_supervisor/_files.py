"""The local side of file transfers: listing and hashing files, and writing them without leaving their directory."""

from __future__ import annotations

import contextlib
import copy
import hashlib
import os
import re
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any, BinaryIO, Optional, Union

from . import _links
from .errors import FileError

#: The size of a chunk, which is also the most that one call carries.
CHUNK_BYTES = 512 << 10
_CHUNKS_PER_CALL = 1000
_MAX_PATH_BYTES = 1024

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

    def __init__(self, limits: Mapping[str, Any], roots: Sequence[Path] = (), skips_problems: bool = False) -> None:
        """:param limits: the result of `node.features`.
        :param roots: resolved paths to which any link may lead.
        :param skips_problems: whether an entry that cannot be sent is named in `problems` instead of being an error.
        """
        self.entries: dict[str, Entry] = {}
        self.problems: list[str] = []
        self._roots, self._skips_problems = roots, skips_problems
        self._times: dict[str, int] = {}
        self._links: dict[str, str] = {}
        self._limits = limits
        self._bytes = 0
        self._origins: dict[str, Path] = {}
        self._chunks: dict[str, tuple[Union[Path, bytes], int, int]] = {}

    def copy(self) -> Manifest:
        other = copy.copy(self)
        other.entries, other._origins, other._chunks = dict(self.entries), dict(self._origins), dict(self._chunks)
        other.problems, other._times, other._links = list(self.problems), dict(self._times), dict(self._links)
        return other

    def fields(self) -> dict[str, Any]:
        """Returns the parameters of `files.commit`, with those links that lead to the same file after the transfer."""
        fields: dict[str, Any] = {"files": list(self.entries.values())}
        if self._times:
            links: dict[str, str] = {}
            for name, text in sorted(self._links.items()):
                is_same = self._origins.get(_links.target(name, text) or "") == self._origins[name]
                if is_same and not _links.is_covered(name, links):
                    links[name] = text
            fields["metadata"] = {"mtimes": self._times, "links": links}
        return fields

    def add(self, path: Path, name: str, root: Path, ancestors: tuple[str, ...] = ()) -> bool:
        """Adds a file or directory under `name`. Links are followed if they stay inside `root`, a resolved path.

        Returns whether the entry is in the list afterwards.
        """
        real = Path(os.path.realpath(path))
        try:
            self._inspect(real, name, root, ancestors)
        except (FileError, OSError) as error:
            if not self._skips_problems or len(self.problems) >= self._limits["max_files"]:
                raise
            self.problems.append(f'{error}; left out "{name}"')
            return False
        if name in self._origins:
            if self._origins[name] != real:
                raise FileError(f'{self._origins[name]} and {real} would both be named "{name}"')
            return True
        self._origins[name] = real
        if name != ".":
            self._times[name] = max(-(2**63), min(real.stat().st_mtime_ns, 2**63 - 1))
        if path.is_symlink():
            self._links[name] = os.readlink(path)
        if not real.is_dir():
            self.add_content(name, real)
            return True
        has_children = False
        for child in sorted(real.iterdir()):
            has_children |= self.add(child, str(PurePosixPath(name, child.name)), root, (*ancestors, str(real)))
        if not has_children and name != ".":
            self._count(0)
            self.entries[name] = {"path": name, "directory": True}
        return True

    def _inspect(self, real: Path, name: str, root: Path, ancestors: tuple[str, ...]) -> None:
        """Raises an error if this entry cannot be sent, whatever the others are."""
        if not real.is_relative_to(root) and not any(map(real.is_relative_to, self._roots)):
            raise FileError(f'"{name}" is a link that leaves {root}')
        if str(real) in ancestors:
            raise FileError(f'"{name}" is a link to a directory that contains it')
        if name.encode("utf-8", "replace").decode() != name:
            raise FileError(f"the file name {name!a} is not valid UTF-8")
        if len(name.encode()) > _MAX_PATH_BYTES or re.search(r"[\x00-\x1f\x7f]", name):
            raise FileError(f"the path {name!a} has a control character or more than {_MAX_PATH_BYTES} bytes")
        if real.is_file():
            self._check_bytes(real.stat().st_size)
        elif not real.is_dir():
            raise FileError(f'"{name}" ' + ("is not a file or directory" if real.exists() else "does not exist"))
        if real.is_dir() or real.stat().st_size:
            os.close(os.open(real, os.O_RDONLY))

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

    def _check_bytes(self, size: int) -> None:
        if size > self._limits["max_file_bytes"]:
            raise FileError(f"the files exceed {self._limits['max_file_bytes']} bytes (jobs.max_file_bytes)")

    def _count(self, size: int) -> None:
        self._bytes += size
        self._check_bytes(self._bytes)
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


def require_declared(entries: Iterable[Entry], declared: Sequence[str], links: Iterable[str] = ()) -> None:
    paths = set(declared)
    for name in [*(entry["path"] for entry in entries), *links]:
        if not _links.is_covered(name, paths):
            raise FileError(f"{name!r} is not a declared artifact")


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
        if not Path(os.path.realpath(path.parent)).is_relative_to(root):
            raise FileError(f"{entry['path']!r} leaves {directory}")
        _links.refuse_linked_parents(entry["path"] + ("/." if is_directory else ""), directory)
        if os.path.lexists(path) and not path.is_symlink() and path.is_dir() != is_directory:
            raise FileError(f"{path} is {'not ' if is_directory else ''}a directory")
        if os.path.lexists(path) and not is_directory and not force and not is_present(entry, path):
            raise FileError(f"{path} already exists; pass force=True to overwrite it")
        paths.append(path)
    return paths


class Download:
    """What a download has to write. Creating it checks every path, and writes nothing."""

    def __init__(self, entries: Sequence[Entry], metadata: Mapping[str, Any], directory: Path, force: bool) -> None:
        for entry in entries:
            if "\0" in entry["path"] or {"", ".", ".."} & set(entry["path"].split("/")):
                raise FileError(f"{entry['path']!r} leaves {directory}")
        names = {name for entry in entries for name in _links.lineage(entry["path"])}
        self._directory = directory
        links = metadata.get("links", {})
        folders = names - {entry["path"] for entry in entries if not entry.get("directory")}
        self._replaced = _links.in_the_way(folders, links, directory) if force else set()
        self._links = _links.plan(links, names, directory, force, self._replaced)
        originals = [entry for entry in entries if not _links.is_covered(entry["path"], self._links)]
        destinations((e for e in originals if not _links.is_covered(e["path"], self._replaced)), directory, force)
        paths = [directory / entry["path"] for entry in originals]
        # Without `force`, a file that exists has the right content.
        self.needed = [(entry, path) for entry, path in zip(originals, paths) if force or not path.exists()]
        self.times: Mapping[str, int] = metadata.get("mtimes", {})
        self._new_directories = [
            name
            for name in folders.intersection(self.times)
            if not _links.is_covered(name, self._links)
            and (_links.is_covered(name, self._replaced) or not (directory / name).exists())
        ]

    def begin(self) -> None:
        for name in self._replaced:
            (self._directory / name).unlink()

    def finish(self) -> None:
        for name, text in self._links.items():
            _links.create(self._directory / name, text)
        # Last, since each new entry changes the time of its directory.
        for name in self._new_directories:
            _set_time(self._directory / name, self.times[name])


def _set_time(path: Path, nanoseconds: int) -> None:
    with contextlib.suppress(PermissionError):  # Some network shares let no user set times.
        os.utime(path, ns=(path.stat().st_atime_ns, nanoseconds))


@contextlib.contextmanager
def writing(path: Path, is_executable: bool, time: Optional[int] = None) -> Iterator[BinaryIO]:
    """Opens a file that gets its name only when it is complete."""
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_name(f".hero-{uuid.uuid4().hex}")
    mode = 0o777 if is_executable else 0o666
    if path.is_file():  # Overwriting a private file must not expose it.
        mode &= path.stat().st_mode | 0o700
    try:
        with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as f:
            yield f
        if time is not None:
            _set_time(partial, time)
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)
