import functools
from collections.abc import Callable

from ..command import Command
from ..processes import raise_open_files
from . import nodes, owner, silence

PARTS: dict[str, Callable[..., None]] = {
    "owner-sqlite": functools.partial(owner.measure, is_shared=False),
    "owner-postgres": functools.partial(owner.measure, is_shared=True),
    "nodes": nodes.measure,
    "connections": nodes.measure_connections,
    "silence": silence.measure,
}


def main() -> None:
    command = Command("scale", PARTS)
    options = command.parse()
    raise_open_files()
    command.run(options, lambda name, stack: PARTS[name](options, stack))


if __name__ == "__main__":
    main()
