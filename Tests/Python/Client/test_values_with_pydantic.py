"""With `pydantic=True`, a value arrives equal or is refused. HERO_SEED chooses other generated types."""

import dataclasses
import enum
import json
import os
import random
import unittest
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, Optional, Union
from zoneinfo import ZoneInfo

import pydantic
from pydantic import AfterValidator, BaseModel, Field

from hero_supervisor import App, JobFailed, testing

SEED = int(os.environ.get("HERO_SEED") or 1)
Colour = enum.Enum("Colour", "RED GREEN")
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
#: JSON cannot carry some of these values.
LOSSY = [(Any, [1, (1, 2), date(2031, 5, 1)]), (Union[str, date], ["x", date(2031, 5, 1)]), (bytes, [b"a", b"\xff"])]


class Generator:
    """Makes a hint and a function that returns values for it. `is_risky` says whether a refusal is acceptable."""

    def __init__(self, seed):
        self.random, self.is_risky = random.Random(seed), False

    def risk(self, chance):
        taken = self.random.random() < chance
        self.is_risky |= taken
        return taken

    def hint(self, depth):
        choose = self.random.choice
        if not depth or self.random.random() < 0.4:
            hint, values = choose(LOSSY if self.risk(0.03) else SCALARS)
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
        if self.risk(0.03):
            kind = pydantic.create_model("Subclass", __base__=declared, more=(int, 1))

        def make_model():
            chosen = [key for key, (_, is_required) in makers.items() if is_required or self.random.random() < 0.5]
            return kind(**{key: makers[key][0]() for key in chosen})

        return declared, make_model


def set_fields(value):
    if isinstance(value, BaseModel):
        return [sorted(value.model_fields_set), *map(set_fields, vars(value).values())]
    if dataclasses.is_dataclass(value):
        return set_fields(vars(value))
    if isinstance(value, (dict, list, tuple)):
        return list(map(set_fields, value.values() if isinstance(value, dict) else value))
    return None


class ValueTests(unittest.TestCase):
    def run(self, result=None):
        with testing.eager():
            return super().run(result)

    def send(self, hint, value):
        """Returns what the task receives, and what its caller gets when another task returns the value."""
        app, received = App("a", pydantic=True), []

        def take(value):
            received.append(value)

        def give():
            return value

        take.__annotations__, give.__annotations__ = {"value": hint}, {"return": hint}
        try:
            app.task(take).submit(value).result()
        except TypeError:
            self.assertRaisesRegex(JobFailed, "cannot convert the result", app.task(give).submit().result)
            raise
        return received[0], app.task(give).submit().result()

    def test_generated_models_and_dataclasses(self):
        first, refused = SEED * 1000, 0
        for seed in range(first, first + 200):
            generator = Generator(seed)
            hint, make = generator.record(3)
            value = make()
            with self.subTest(seed=seed, value=value):
                try:
                    copies = self.send(hint, value)
                except TypeError as error:
                    self.assertTrue(generator.is_risky, error)
                    refused += 1
                    continue
                for copy in copies:
                    self.assertEqual((copy, set_fields(copy)), (value, set_fields(value)))
        self.assertGreater(refused, 0)

    def test_a_refusal_names_the_field(self):
        class Item(BaseModel):
            token: str = Field("", exclude=True)
            cents: Annotated[int, AfterValidator(lambda value: value * 100)] = 0

        class Special(Item):
            colour: str = "red"

        class Stamped(BaseModel):
            day: date = Field(default_factory=date.today, exclude=True)

        self.assertRaisesRegex(TypeError, "field day is excluded", self.send, Stamped, Stamped())
        cases = {r"\[0\].token": Item(token="t"), r"\[0\].cents": Item(cents=2), "Special.*without colour": Special()}
        for message, item in cases.items():
            self.assertRaisesRegex(TypeError, f"argument 'value'.*{message}", self.send, list[Item], [item])

    def test_a_hint_converts_once(self):
        self.assertEqual(self.send(Annotated[int, AfterValidator(lambda value: value * 100)], 2), (200, 200))
        self.assertEqual(self.send(uuid.UUID, str(uuid.UUID(int=1))), (uuid.UUID(int=1),) * 2)

    def test_common_defaults_and_times_arrive(self):
        class Cat(BaseModel):
            kind: Literal["cat"] = "cat"
            id: uuid.UUID = Field(default_factory=uuid.uuid4)

        class Dog(BaseModel):
            kind: Literal["dog"] = "dog"

        cat = Cat()
        for copy in self.send(Annotated[Union[Dog, Cat], Field(discriminator="kind")], cat):
            self.assertEqual((copy, copy.model_fields_set), (cat, set()))
        repeated = datetime(2031, 10, 26, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))
        self.assertEqual(self.send(datetime, repeated)[0].timestamp(), repeated.timestamp())

    def test_readers_of_plain_json_see_every_field(self):
        class Page(BaseModel):
            size: int = 20

        @App("a", pydantic=True).task
        def show(page: Page) -> None: ...

        self.assertEqual(json.loads(show.job(Page()).payload)["args"], [{"size": 20}])
