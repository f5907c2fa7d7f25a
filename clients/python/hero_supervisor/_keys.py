"""Reads API keys by the same rules as the node and the command line. No message contains a key."""

from __future__ import annotations

import json
import logging
import re
from typing import Optional

log = logging.getLogger("hero_supervisor")

#: The length of the shortest key that a node accepts, in bytes.
_SHORTEST_KEY = 16
_MAX_FILE_BYTES = 1 << 20


def from_file(path: str) -> Optional[str]:
    """Returns the first key in a file, or `None` if the file cannot be opened."""
    try:
        with open(path, "rb") as file:
            data = file.read(_MAX_FILE_BYTES + 1)
    except OSError:
        return None
    if len(data) > _MAX_FILE_BYTES:
        raise ValueError(f"{path} is too large for a key file")
    try:
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        cause = f"is not valid {error.encoding.upper()} ({error.reason})"
        raise ValueError(f"{path} {cause}; save it as UTF-8 text") from None
    if "\0" in text:
        raise ValueError(f"{path} contains a NUL character; save it as UTF-8 text")
    return _first_key(_lines(text), path)


def from_value(text: str, source: str) -> str:
    """Returns the key in an argument or a variable. Several lines with a comment are read as a file's contents."""
    lines = _lines(text)
    filled = [line for line in lines if line]
    if not filled or len(filled) > 1 and any(line.startswith("#") for line in filled):
        return _first_key(lines, source)
    return _stripped(text)


def _first_key(lines: list[str], source: str) -> str:
    keys = []
    for number, line in enumerate(lines, 1):
        if line.startswith("#"):
            if len(line.split()) == 1 and len(line.encode()) >= _SHORTEST_KEY and any(map(str.isalnum, line)):
                log.warning("%s, line %d: ignored as a comment, although it looks like a key", source, number)
        elif line:
            if re.search(r"\s#", line):
                log.warning('%s, line %d: "#" is part of the key; put comments on their own line', source, number)
            keys.append(line)
    if not keys:
        raise ValueError(f"{source} contains no key")
    return keys[0]


def _lines(text: str) -> list[str]:
    return [_stripped(line) for line in re.split(r"\r\n|\r|\n", text)]


def _stripped(text: str) -> str:
    return text.strip("\ufeff" + "".join(filter(str.isspace, set(text))))
