"""Hides a job's secrets in its output, result and errors."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

#: Shorter lines of a multi-line secret, such as `}`, are too common to mask by themselves.
_MIN_LINE_BYTES = 8


class Mask:
    """The byte patterns that reveal a job's secrets."""

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        self.patterns: set[bytes] = set()
        for secret in secrets:
            data = secret.encode()
            lines = [line.strip() for line in data.splitlines() if len(line.strip()) >= _MIN_LINE_BYTES]
            for part in filter(None, [data.strip() or data, *lines]):
                text = part.decode()
                # Exceptions and JSON show a value in escaped form.
                quoted = [repr(text), repr(part)[1:], json.dumps(text), json.dumps(text, ensure_ascii=False)]
                self.patterns |= {part, *(form[1:-1].encode() for form in quoted)}

    def text(self, text: str) -> str:
        if not self.patterns:
            return text
        return MaskedStream(self).feed(text.encode("utf-8", "replace"), is_last=True).decode()

    def json(self, text: str) -> str:
        """Masks the keys and values of a JSON text, so that it stays valid."""
        return json.dumps(self._value(json.loads(text))) if self.patterns else text

    def _value(self, value: Any) -> Any:
        if isinstance(value, dict):
            value = {self.text(name): self._value(item) for name, item in value.items()}
        elif isinstance(value, list):
            value = [self._value(item) for item in value]
        text = value if isinstance(value, str) else json.dumps(value)
        masked = self.text(text)
        return value if masked == text else masked


class MaskedStream:
    """Masks a stream however it is split into chunks. Overlapping matches become one `***`."""

    def __init__(self, mask: Mask) -> None:
        self._patterns = mask.patterns
        #: The end of the input so far, which may be the beginning of a secret.
        self._held = b""
        #: How many of the held bytes the last `***` already stands for.
        self._covered = 0

    def feed(self, data: bytes, is_last: bool = False) -> bytes:
        if not self._patterns:
            return data
        data = self._held + data
        cut = len(data) if is_last else min(_partial_match(data, pattern) for pattern in self._patterns)
        matches = []
        for pattern in self._patterns:
            start = -1
            while 0 <= (start := data.find(pattern, start + 1)) < cut:
                matches.append((start, start + len(pattern)))
        parts, position = [], self._covered
        for start, end in sorted(matches):
            if start >= position:
                parts += [data[position:start], b"***"]
            position = max(position, end)
        self._held, self._covered = data[cut:], max(position - cut, 0)
        return b"".join([*parts, data[position:cut]])


def _partial_match(data: bytes, pattern: bytes) -> int:
    """Returns the start of the longest suffix of `data` that more input could complete to `pattern`."""
    start = max(len(data) - len(pattern), -1)
    while (start := data.find(pattern[:1], start + 1)) >= 0:
        if pattern.startswith(data[start:]):
            return start
    return len(data)


class SecretVariables(dict[str, str]):
    """A job's variables including its secrets, which `repr` does not show."""

    _hidden: tuple[str, ...] = ()

    def add_secrets(self, secrets: Mapping[str, str]) -> None:
        self.update(secrets)
        self._hidden += tuple(secrets)

    def __repr__(self) -> str:
        return repr({**self, **dict.fromkeys(self._hidden, "***")})
