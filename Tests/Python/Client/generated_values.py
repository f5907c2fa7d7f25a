"""Seeded type hints with values. HERO_SEED chooses others."""

import dataclasses
import enum
import os
import random
import uuid
from collections.abc import Sequence
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Optional, Union

import pydantic
from pydantic import AfterValidator, Field

SEED = int(os.environ.get("HERO_SEED") or 1)
Colour = enum.Enum("Colour", "RED GREEN")
Point = pydantic.create_model("Point", x=(int, ...))
SCALARS = [
    (int, [0, -7, 2**70]),
    (float, [0.1, -2.5e30]),
    (str, ["", 'a"\t:b', "é\0"]),
    (bool, [True, False]),
    (Decimal, [Decimal("0.10"), Decimal("-1E+3")]),
    (uuid.UUID, [uuid.UUID(int=7)]),
    (date, [date(2031, 5, 1)]),
    (datetime, [datetime(2031, 5, 1, 1, 2, 3, 4), datetime(2031, 5, 1, tzinfo=timezone(timedelta(hours=2)))]),
    (timedelta, [timedelta(days=-1, microseconds=5)]),
    (Colour, list(Colour)),
]
#: JSON cannot carry some of these values, or their types.
LOSSY = [
    (Any, [1, (1, 2), date(2031, 5, 1), {3}, Colour.RED, b"a"]),
    (dict, [{"id": uuid.UUID(int=7)}, {1: Decimal("0.10")}]),
    (dict[str, Any], [{"at": datetime(2031, 5, 1)}, {"point": Point(x=1)}]),
    (list[dict], [[{"day": date(2031, 5, 1)}]]),
    (set[Any], [{date(2031, 5, 1), 1}]),
    (Sequence[int], [(1, 2), [3]]),
    (Union[str, date], ["x", date(2031, 5, 1)]),
    (Union[str, Path], [Path("/a")]),
    (bytes, [b"a", b"\xff"]),
]


class Generator:
    """Makes a hint and a function that returns values for it. `is_risky` says whether a value may change."""

    def __init__(self, seed, odd_share=0.03):
        self.random, self.is_risky, self.odd_share = random.Random(seed), False, odd_share

    def risk(self, chance):
        taken = self.random.random() < chance
        self.is_risky |= taken
        return taken

    def hint(self, depth):
        choose = self.random.choice
        if not depth or self.random.random() < 0.4:
            hint, values = choose(LOSSY if self.risk(self.odd_share) else SCALARS)
            return hint, lambda: choose(values)
        if self.random.random() < 0.5:
            return self.record(depth - 1)
        hint, make = self.hint(depth - 1)
        containers = [
            (list[hint], lambda: [make() for _ in range(choose([0, 2]))]),
            (dict[int, hint], lambda: {2: make(), 1: make()}),
            (tuple[hint, int], lambda: (make(), 1)),
            (Optional[hint], lambda: choose([None, make()])),
        ]
        return choose(containers)

    def record(self, depth):
        members = {f"f{number}": self.hint(depth) for number in range(self.random.randint(1, 3))}
        if self.random.random() < 0.3:
            kind = dataclasses.make_dataclass("Record", [(name, hint) for name, (hint, _) in members.items()])
            return kind, lambda: kind(**{name: make() for name, (_, make) in members.items()})
        fields, makers = {}, {}
        for name, (hint, make) in members.items():
            options = self.random.choice([{}, {"default": make()}, {"default_factory": make}])
            is_required, key = not options, self.random.choice([name, name, name.upper()])
            options.update(alias=key, exclude="default_factory" not in options and self.risk(0.03))
            if hint is int and self.risk(0.3):
                hint = Annotated[int, AfterValidator(lambda value: value * 2)]
            fields[name], makers[key] = (hint, Field(**options)), (make, is_required)
        declared = kind = pydantic.create_model("Model", **fields)
        if self.risk(self.odd_share):
            more = self.random.choice([{}, {"more": (int, 1)}])
            kind = pydantic.create_model("Subclass", __base__=declared, **more)

        def make_model():
            chosen = [key for key, (_, is_required) in makers.items() if is_required or self.random.random() < 0.5]
            return kind(**{key: makers[key][0]() for key in chosen})

        return declared, make_model
