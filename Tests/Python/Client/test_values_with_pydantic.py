"""With `pydantic=True`, a value arrives equal or with a warning. Only an argument that loses content is refused."""

import dataclasses
import json
import unittest
import uuid
from collections.abc import Iterable
from datetime import datetime
from decimal import Decimal
from typing import Annotated, Any, Literal, Optional, Union
from unittest import mock
from zoneinfo import ZoneInfo

from generated_values import SEED, Generator
from pydantic import AfterValidator, BaseModel, Field, PrivateAttr, SecretStr

from hero_supervisor import App, JobFailed, testing


class Item(BaseModel):
    token: Optional[str] = Field(None, exclude=True)
    cents: Annotated[int, AfterValidator(lambda value: value * 100)] = 0
    _cache: int = PrivateAttr(0)


class Special(Item):
    colour: str = "red"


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
        app.task(take).submit(value).result()
        return received[0], app.task(give).submit().result()

    def test_generated_models_and_dataclasses(self):
        first, refused = SEED * 1000, 0
        for seed in range(first, first + 200):
            generator = Generator(seed)
            hint, make = generator.record(3)
            value = make()
            with self.subTest(seed=seed, value=value), mock.patch("hero_supervisor._task_hints.warn_worker") as warn:
                try:
                    copies = self.send(hint, value)
                except TypeError as error:
                    self.assertTrue(generator.is_risky, error)
                    refused += 1
                    continue
                self.assertTrue(generator.is_risky or not warn.called, warn.call_args)
                for copy in () if warn.called else copies:
                    self.assertEqual((copy, set_fields(copy)), (value, set_fields(value)))
        self.assertGreater(refused, 0)

    def test_a_refusal_names_the_field(self):
        cases = {r"\[0\].token": Item(token="t"), r"\[0\].cents": Item(cents=2), "Special.*without colour": Special()}
        for message, item in cases.items():
            self.assertRaisesRegex(TypeError, f"argument 'value'.*{message}", self.send, list[Item], [item])
        self.assertRaisesRegex(TypeError, "token is excluded", self.send, dict, {"item": Item(token="t")})

    def test_a_finished_task_completes_with_one_warning(self):
        @App("a", pydantic=True).task
        def pay() -> tuple[dict, Item]:
            return {"id": uuid.UUID(int=1)}, Special(token="t")

        with self.assertLogs("hero_supervisor") as logs:
            results = [pay.submit().result() for _ in range(2)]
        self.assertEqual(results, [({"id": str(uuid.UUID(int=1))}, Item())] * 2)
        (line,) = logs.output
        self.assertRegex(line, r"the result of .*pay does not arrive equal: field \[0\]\['id'\] is a UUID")

    def test_a_secret_is_no_result(self):
        @App("a", pydantic=True).task
        def reveal() -> dict:
            return {"id": uuid.UUID(int=1), "password": SecretStr("hunter2")}

        self.assertRaisesRegex(JobFailed, "secret_env", reveal.submit().result)

    def test_an_argument_that_keeps_its_public_content_is_accepted(self):
        cached = Item()
        cached._cache = 1
        self.assertEqual(self.send(Item, cached)[0], Item())
        self.assertEqual(self.send(dict[str, Any], {"n": Decimal("sNaN")})[0], {"n": "sNaN"})
        received, _ = self.send(tuple[Iterable[int], Item], ([1, 2], Item()))
        self.assertEqual(list(received[0]), [1, 2])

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
