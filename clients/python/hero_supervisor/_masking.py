"""Hides a job's secrets in its output, result and errors."""

from __future__ import annotations

import bisect
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from . import _escaping

#: Shorter lines of a multi-line secret, such as `}`, are too common to mask by themselves.
_MIN_LINE_BYTES = 8
#: An escape sequence (ECMA-48) such as a colour, or as much of one as there is.
_SEQUENCE = re.compile(rb"\x1b(?:\[[ -?]*[@-~]?|[ -/]*[0-~]?)")
#: A longer run of sequences ends a match, which bounds the output that is held back.
_LONGEST_GAP = 256


class Mask:
    """The byte patterns that reveal a job's secrets."""

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        self.patterns: set[bytes] = set()
        #: The replacements that `result` and `json` have made.
        self.in_result = 0
        for secret in filter(None, secrets):
            data = secret.encode()
            forms = _escaping.all_forms(data.strip().decode()) if data.strip() else _escaping.literals(secret)
            for line in map(bytes.strip, data.splitlines()):
                if len(line) >= _MIN_LINE_BYTES:
                    forms |= _escaping.literals(line.decode())
            self.patterns |= {form.encode() for form in forms}

    def text(self, text: str) -> str:
        return self._replace(text)[0]

    def result(self, text: str) -> str:
        """Like `text`, but counts the replacements."""
        masked, count = self._replace(text)
        self.in_result += count
        return masked

    def _replace(self, text: str) -> tuple[str, int]:
        if not self.patterns:
            return text, 0
        stream = MaskedStream(self)
        return stream.feed(text.encode("utf-8", "replace"), is_last=True).decode(), stream.count

    def json(self, text: str) -> str:
        """Masks the keys and values of a JSON text, so that it stays valid."""
        return json.dumps(self._value(json.loads(text))) if self.patterns else text

    def _value(self, value: Any) -> Any:
        if isinstance(value, dict):
            value = {self.result(name): self._value(item) for name, item in value.items()}
        elif isinstance(value, list):
            value = [self._value(item) for item in value]
        text = value if isinstance(value, str) else json.dumps(value)
        masked = self.result(text)
        return value if masked == text else masked


class MaskedStream:
    """Masks a stream however it is split into chunks. Overlapping matches become one `***`."""

    def __init__(self, mask: Mask) -> None:
        self._patterns = mask.patterns
        #: The end of the input so far, which may be the beginning of a secret.
        self._held = b""
        #: How many of the held bytes the last `***` already stands for.
        self._covered = 0
        #: The replacements so far.
        self.count = 0

    def feed(self, data: bytes, is_last: bool = False) -> bytes:
        if not self._patterns:
            return data
        data = self._held + data
        cut = len(data) if is_last else min(_partial_match(data, pattern) for pattern in self._patterns)
        matches = list(_matches(data, self._patterns))
        if b"\x1b" in data:
            visible = _Visible(data)
            matches += visible.matches(self._patterns)
            cut = cut if is_last else visible.settled(self._patterns, cut)
        parts, position = [], self._covered
        for start, end in sorted(matches):
            if start >= cut:
                break
            if start >= position:
                parts += [data[position:start], b"***"]
                self.count += 1
            position = max(position, end)
        self._held, self._covered = data[cut:], max(position - cut, 0)
        return b"".join([*parts, data[position:cut]])


class _Visible:
    """The text that a terminal would show of some output. Its methods return positions in that output."""

    def __init__(self, data: bytes) -> None:
        self._size = len(data)
        self._text = _SEQUENCE.sub(b"", data)
        self._sequences = [match.span() for match in _SEQUENCE.finditer(data)]
        #: Where each sequence was in the text, and how many bytes were skipped up to its end.
        self._places, self._skipped = [0], [0]
        for start, end in self._sequences:
            self._places.append(start - self._skipped[-1])
            self._skipped.append(self._skipped[-1] + end - start)

    def matches(self, patterns: set[bytes]) -> Iterator[tuple[int, int]]:
        for start, end in _matches(self._text, patterns):
            yield self._position(start), self._position(end - 1) + 1

    def settled(self, patterns: set[bytes], limit: int) -> int:
        """Returns a position up to `limit` before which no match can begin, and which splits no sequence."""
        if self._text and self._size - self._position(len(self._text) - 1) <= _LONGEST_GAP:
            limit = min(limit, self._position(min(_partial_match(self._text, pattern) for pattern in patterns)))
        for start, end in self._sequences:
            if start < limit <= min(end, start + _LONGEST_GAP):
                return start
        return limit

    def _position(self, index: int) -> int:
        return index + self._skipped[bisect.bisect_right(self._places, index) - 1]


def _matches(data: bytes, patterns: set[bytes]) -> Iterator[tuple[int, int]]:
    for pattern in patterns:
        start = -1
        while (start := data.find(pattern, start + 1)) >= 0:
            yield start, start + len(pattern)


def _partial_match(data: bytes, pattern: bytes) -> int:
    """Returns the start of the longest suffix of `data` that more input could complete to `pattern`."""
    start = max(len(data) - len(pattern), -1)
    while (start := data.find(pattern[:1], start + 1)) >= 0:
        if pattern.startswith(data[start:]):
            return start
    return len(data)


class SecretVariables(dict[str, str]):
    """A job's variables including its secrets, which `repr` does not show."""

    secret_names: tuple[str, ...] = ()

    def add_secrets(self, secrets: Mapping[str, str]) -> None:
        self.update(secrets)
        self.secret_names += tuple(secrets)

    def __repr__(self) -> str:
        return repr({**self, **dict.fromkeys(self.secret_names, "***")})
