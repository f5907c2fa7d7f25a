"""HTTP/1.1 encoding and parsing without I/O, shared by both clients."""

from __future__ import annotations

import re
from collections.abc import Generator
from dataclasses import dataclass
from typing import Optional
from urllib.parse import unquote

from .endpoints import Endpoint

_MAX_LINE = 64 * 1024

#: A token (RFC 9110, section 5.6.2), short enough for any limit on headers.
_TOKEN = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,128}")

#: A parsing step that yields when it needs more bytes. Empty input means end of stream.
_Read = Generator[None, bytes, bytes]


class Malformed(Exception):
    """The response is not valid HTTP."""


class Ended(Exception):
    """The connection ended before the answer did."""


@dataclass
class Request:
    body: bytes
    wants_progress: bool


@dataclass
class Answer:
    status: int
    body: bytes
    #: Whether the connection can be used again.
    keeps_alive: bool
    #: The members that did not contribute to the response (`Hero-Unreachable`).
    unreachable: tuple[str, ...]


#: A larger body uses `Expect: 100-continue` (RFC 9110, section 10.1.1). Otherwise a node that rejects its size could
#: close the connection before the client reads the reason.
_LARGE_BODY = 1 << 20


def request_head(
    endpoint: Endpoint, key: Optional[str], length: int, wants_progress: bool = False, release: str = ""
) -> bytes:
    """Returns the request line and headers of a JSON POST.

    :param length: the size of the body in bytes.
    :param wants_progress: asks the node to send spaces ahead of a slow response, as long as the call makes progress.
    :param release: the caller's release, whose tasks the node keeps from older workers. Ignored unless it is a token.
    """
    authorization = f"Authorization: Bearer {key}\r\n" if key else ""
    expectation = "Expect: 100-continue\r\n" if expects_continue(length) else ""
    progress = "Hero-Progress: 1\r\n" if wants_progress else ""
    origin = f"Hero-Release: {release}\r\n" if _TOKEN.fullmatch(release) else ""
    return (
        f"POST {endpoint.path} HTTP/1.1\r\nHost: {endpoint.authority}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {length}\r\nAccept: application/json\r\n{authorization}{expectation}{progress}{origin}\r\n"
    ).encode()


def expects_continue(length: int) -> bool:
    """Whether a body of this size must wait for `100 Continue`."""
    return length > _LARGE_BODY


class AnswerParser:
    """An incremental parser for one response.

    >>> parser = AnswerParser()
    >>> parser.feed(b"HTTP/1.1 200 OK\\r\\nContent-Le")
    >>> parser.feed(b"ngth: 2\\r\\n\\r\\n{}").body
    b'{}'
    """

    def __init__(self) -> None:
        #: Whether `100 Continue` has arrived.
        self.got_continue = False
        self._buffer = bytearray()
        self._steps = self._answer()
        next(self._steps)

    def feed(self, data: bytes) -> Optional[Answer]:
        """The answer, once it is complete.

        :param data: empty at the end of the connection.
        """
        try:
            self._steps.send(data)
        except StopIteration as end:
            answer: Answer = end.value
            return answer
        return None

    def _answer(self) -> Generator[None, bytes, Answer]:
        status = 100
        while status < 200:
            version, _, rest = (yield from self._line()).partition(b" ")
            if not version.startswith(b"HTTP/1.") or not rest[:3].isdigit():
                raise Malformed("not HTTP/1.x")
            status = int(rest[:3])
            fields: dict[str, str] = {}
            for line in (yield from self._fields()):
                name, _, value = line.partition(":")
                name, value = name.lower(), value.strip()
                # The same field again continues the list (RFC 9110, section 5.3).
                fields[name] = f"{fields[name]}, {value}" if name in fields else value
            self.got_continue = self.got_continue or status < 200
        keeps_alive = version == b"HTTP/1.1" and "close" not in fields.get("connection", "").lower()
        if status == 204:
            body = b""
        elif "transfer-encoding" in fields:
            body = yield from self._chunks()
        elif "content-length" in fields:
            body = yield from self._exactly(_number(fields["content-length"].encode(), 10))
        else:
            body, keeps_alive = (yield from self._rest()), False
        names = fields.get("hero-unreachable")
        unreachable = tuple(unquote(name.strip()) for name in names.split(",") if name.strip()) if names else ()
        # Unexpected bytes after the response make the connection unsafe to reuse.
        return Answer(status, body, keeps_alive and not self._buffer, unreachable)

    def _fields(self) -> Generator[None, bytes, list[str]]:
        block, end, _ = self._buffer.partition(b"\r\n\r\n")
        lines = block.decode("latin-1").split("\n")
        if end and "" not in lines and "\r" not in lines:  # They usually arrive together.
            del self._buffer[: len(block) + len(end)]
            return lines
        lines = []
        while line := (yield from self._line()):
            lines.append(line.decode("latin-1"))
        return lines

    def _line(self) -> _Read:
        while (end := self._buffer.find(b"\n")) < 0:
            if len(self._buffer) > _MAX_LINE:
                raise Malformed("header line too long")
            yield from self._more()
        line = bytes(self._buffer[:end]).rstrip(b"\r")
        del self._buffer[: end + 1]
        return line

    def _exactly(self, count: int) -> _Read:
        while len(self._buffer) < count:
            yield from self._more()
        data = bytes(self._buffer[:count])
        del self._buffer[:count]
        return data

    def _chunks(self) -> _Read:
        parts = []
        while size := _number((yield from self._line()).partition(b";")[0], 16):
            parts.append((yield from self._exactly(size)))
            yield from self._line()
        while (yield from self._line()):
            pass  # Ignore trailers.
        return b"".join(parts)

    def _rest(self) -> _Read:
        while data := (yield):
            self._buffer += data
        rest = bytes(self._buffer)
        self._buffer.clear()
        return rest

    def _more(self) -> Generator[None, bytes, None]:
        data = yield
        if not data:
            raise Ended("closed by the server")
        self._buffer += data


def _number(text: bytes, base: int) -> int:
    try:
        number = int(text, base)
    except ValueError:
        number = -1
    if number < 0:
        raise Malformed(f"invalid length {text[:20]!r}")
    return number
