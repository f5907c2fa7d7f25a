"""Parses the examples of a page. test_pages.py describes the notation."""

import json
import re
import shlex
from dataclasses import dataclass, field

from pages import Block, PageError, parts


@dataclass
class Step:
    line: int
    command: str
    #: None if the output is not compared.
    expected: list[str] | None = None


@dataclass
class Examples:
    steps: list[Step] = field(default_factory=list)
    needs_node: bool = True
    needs_peer: bool = False
    config: dict[str, object] = field(default_factory=dict)


def until(line: int, command: str) -> Step:
    return Step(line, f"until {command}; do sleep 0.1; done")


def commands(block: Block) -> list[Step]:
    steps: list[Step] = []
    output: list[str] = []
    for number, line in enumerate(block.lines, block.line + 1):
        if steps and steps[-1].command.endswith("\\"):
            steps[-1].command += "\n" + line
        elif line.startswith("$ "):
            output = []
            steps.append(Step(number, line[2:], output))
        elif steps:
            output.append(line)
        else:
            raise PageError(f'{number}: a console block must start with "$ "')
    return [Step(step.line, step.command) if step.command.endswith(" &") else step for step in steps]


def parse(page: str) -> Examples:
    examples = Examples()
    content = list(parts(page))
    files = {part.title: "\n".join(part.lines) for part in content if isinstance(part, Block)}
    for part in content:
        if isinstance(part, Block):
            if part.title:
                write = f"printf '%s\\n' {shlex.join(part.lines)} > {shlex.quote(part.title)}"
                examples.steps.append(Step(part.line, write))
            elif part.language == "console":
                examples.steps += commands(part)
        elif directive := re.fullmatch(r"<!-- check: (.*) -->", part.text.strip()):
            match directive[1].split(" ", 1):
                case ["no", "node"]:
                    examples.needs_node = False
                case ["peer"]:
                    examples.needs_peer = True
                case ["until", command]:
                    examples.steps.append(until(part.line, command))
                case ["config", name] if name in files:
                    examples.config.update(json.loads(files[name]))
                case _:
                    raise PageError(f"{part.line}: unknown directive or file: {directive[1]}")
    return examples


def matches(output: str, expected: list[str]) -> bool:
    def normalized(lines: list[str]) -> list[str]:
        return [" ".join(line.split()) + "\n" for line in lines if line.strip()]

    pattern = "".join(
        r"(?:.*\n)*" if line == "…\n" else ".*".join(map(re.escape, line.split("…"))) for line in normalized(expected)
    )
    return re.fullmatch(pattern, "".join(normalized(output.splitlines()))) is not None
