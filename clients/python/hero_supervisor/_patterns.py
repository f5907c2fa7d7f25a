"""Artifact patterns. The rules are those of a node's `NamePattern` and `PatternSearch`, which `glob` does not share."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Callable

from ._links import is_covered
from .errors import FileError

#: Links can lead through the same directories any number of times.
_MAX_ENTRIES = 1_000_000
#: A set, in whose first place `]` is a member, or any one character.
_TOKEN = re.compile(r"\[(?:[!^].|[^!^])[^\]]*\]|.", re.DOTALL)
_RANGE = re.compile(r"(.)(?:-(.))?", re.DOTALL)


def search(pattern: str, root: Path, problems: list[str], check: Callable[[], None]) -> list[str]:
    """Returns the matches below the resolved path `root` that are not inside another. An existing name wins.

    :param problems: receives the reason for each directory that cannot be searched.
    :param check: called for each directory. It raises an exception to end the search.
    """
    if os.path.lexists(root / pattern):
        return [pattern]
    parts = pattern.split("/")
    if parts[-1] == "**":
        parts.append("*")
    found: set[str] = set()
    visited: set[tuple[str, int]] = set()
    pending, count = [("", 0)], 0
    while pending:
        check()
        prefix, index = place = pending.pop()
        if place in visited or not Path(os.path.realpath(root / prefix)).is_relative_to(root):
            continue
        visited.add(place)
        part = parts[index]
        try:
            names = _candidates(part, root / prefix)
        except OSError as error:
            problems.append(f'cannot list "{prefix or "."}": {error.strerror}')
            continue
        count += len(names) + 1
        if count > _MAX_ENTRIES:
            raise FileError(f"the pattern searches more than {_MAX_ENTRIES} files")
        tokens = _TOKEN.findall(part)
        paths = [prefix + name for name in names if name == part or _matches(tokens, name)]
        if index == len(parts) - 1:
            found.update(paths)
            continue
        directories = [path for path in paths if os.path.isdir(root / path)]
        if part == "**":
            pending += [(path + "/", index) for path in directories if not os.path.islink(root / path)]
            pending.append((prefix, index + 1))
        else:
            pending += [(path + "/", index + 1) for path in directories]
    return sorted(path for path in found if not is_covered(path.rpartition("/")[0], found))


def _candidates(part: str, directory: Path) -> list[str]:
    if part != "**":
        try:
            os.lstat(directory / part)
            return [part]
        except FileNotFoundError:
            if not re.search(r"[*?[]", part):
                return []
    return os.listdir(directory)


def _matches(tokens: Sequence[str], name: str) -> bool:
    if name.startswith(".") and tokens[0] != ".":
        return False
    # The lengths of the beginnings of the name that the tokens so far match.
    ends: Sequence[int] = [0]
    for token in tokens:
        if token == "*":
            ends = range(ends[0], len(name) + 1)
        else:
            ends = [end + 1 for end in ends if end < len(name) and _accepts(token, name[end])]
        if not ends:
            return False
    return ends[-1] == len(name)


def _accepts(token: str, character: str) -> bool:
    if len(token) == 1:
        return token in ("?", character)
    is_negated = token[1] in "!^"
    ranges = _RANGE.findall(token[2 if is_negated else 1 : -1])
    return any(low <= character <= (high or low) for low, high in ranges) != is_negated
