"""Splits a Markdown page into prose lines and fenced blocks."""

import re
from collections.abc import Iterator
from dataclasses import dataclass


class PageError(Exception):
    """A page that cannot be parsed. The message starts with the line number."""


@dataclass
class Prose:
    line: int
    text: str


@dataclass
class Block:
    line: int
    language: str
    title: str | None
    lines: list[str]


def parts(page: str) -> Iterator[Prose | Block]:
    block = None
    indent = ""
    for number, line in enumerate(page.splitlines(), 1):
        if block is not None and line.strip() == "```":
            yield block
            block = None
        elif block is not None:
            block.lines.append(line.removeprefix(indent))
        elif fence := re.fullmatch(r'( *)```(\w*)(?: title="([^"]+)")?[^`]*', line):
            indent = fence[1]
            block = Block(number, fence[2], fence[3], [])
        else:
            yield Prose(number, line)
    if block is not None:
        raise PageError(f"{block.line}: the code block is not closed")


def prose(page: str) -> list[Prose]:
    return [part for part in parts(page) if isinstance(part, Prose)]
