"""Symbolic links within a transferred tree. Its list of files also has a copy of what each link leads to."""

from __future__ import annotations

import itertools
import os
from collections.abc import Container, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Optional

from .errors import FileError

_MAX_TEXT_BYTES = 1024


def lineage(path: str) -> Iterator[str]:
    """Yields the path itself, then each directory above it."""
    while path:
        yield path
        path = path.rpartition("/")[0]


def is_covered(path: str, links: Container[str]) -> bool:
    """Whether the path is one of the links, or is inside one."""
    return any(name in links for name in lineage(path))


def target(path: str, text: str) -> Optional[str]:
    """Returns the path that a link leads to, or `None` if it might leave the tree or leads back to the link.

    A `..` is accepted only at the start, because after the name of another link it could lead anywhere.
    """
    parents, steps = path.split("/")[:-1], [step for step in text.split("/") if step not in ("", ".")]
    names = list(itertools.dropwhile(lambda step: step == "..", steps))
    depth = len(parents) - (len(steps) - len(names))
    if text.startswith("/") or len(os.fsencode(text)) > _MAX_TEXT_BYTES or depth < 0 or ".." in names:
        return None
    found = "/".join(parents[:depth] + names)
    return found if found and found not in lineage(path) and path not in lineage(found) else None


def refuse_linked_parents(path: str, directory: Path) -> None:
    for parent in itertools.islice(lineage(path), 1, None):
        if (directory / parent).is_symlink():
            raise FileError(f"{path!r} would be written through the link {parent!r}")


def in_the_way(folders: Iterable[str], links: Container[str], directory: Path) -> set[str]:
    """Returns the outermost links in `directory` that stay inside it, and stand where a download has a folder."""
    root = os.path.realpath(directory)
    found = {name for name in folders if not is_covered(name, links) and (directory / name).is_symlink()}
    outermost = [name for name in found if not is_covered(name.rpartition("/")[0], found)]
    return {name for name in outermost if Path(os.path.realpath(directory / name)).is_relative_to(root)}


def plan(
    links: Mapping[str, str], paths: Container[str], directory: Path, force: bool, replaced: Container[str]
) -> dict[str, str]:
    """Checks the links of a download, and returns those to use. A copy from an earlier download stays a copy."""
    kept = {}
    for name, text in links.items():
        if name not in paths or (target(name, text) or "") not in paths or is_covered(name.rpartition("/")[0], links):
            raise FileError(f"the link {name!r} does not lead to another of the files")
        if is_covered(name, replaced):
            kept[name] = text
            continue
        refuse_linked_parents(name, directory)
        path = directory / name
        if path.is_symlink() and not force and os.readlink(path) != text:
            raise FileError(f"{path} already exists; pass force=True to overwrite it")
        if path.is_symlink() or not path.exists() or (force and not path.is_dir()):
            kept[name] = text
    return kept


def create(path: Path, text: str) -> None:
    if not path.is_symlink() or os.readlink(path) != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.symlink_to(text)
