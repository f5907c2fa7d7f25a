"""Additions must pass the comparison, and removals and changes must fail it."""

import unittest

from . import behaviour, declarations, facts, swift_names


class ComparisonTests(unittest.TestCase):
    def compare(self, describe, old, passing, failing):
        recorded = set(describe(old))
        for new in [old, *passing]:
            self.assertEqual(facts.breaks(recorded, set(describe(new))), [], new)
        for new in failing:
            self.assertTrue(facts.breaks(recorded, set(describe(new))), new)

    def test_flags(self):
        def flag(name, **changes):
            names = [{"kind": "long", "name": name}]
            return {"names": names, "kind": "flag", "isOptional": True, "isRepeating": False} | changes

        self.compare(
            lambda arguments: declarations.command_line({"commandName": "list", "arguments": arguments}),
            [flag("wide")],
            passing=[[flag("all"), flag("wide")]],
            failing=[[], [flag("long")], [flag("wide", kind="option")], [flag("wide"), flag("x", isOptional=False)]],
        )

    def test_json_shape(self):
        failing = [[{}], [{"id": 1}], [{"id": None}], {"jobs": [{"id": "a"}]}]
        self.compare(lambda value: facts.shape("", value), [{"id": "a"}], [[{"id": "b", "new": 1}]], failing)

    def test_stored_values(self):
        failing = [{}, {"after": ["b"]}, {"after": ["a", "b"]}]
        self.compare(lambda value: facts.values("", value), {"after": ["a"]}, [{"after": ["a"], "new": 1}], failing)

    def test_metrics(self):
        old = '# TYPE jobs gauge\njobs{runner="a"} 1\n'
        failing = [old.replace(word, "other") for word in ("jobs", "gauge", "runner")]
        self.compare(behaviour.metrics, old, [old.replace("}", ',node="n"}')], failing)

    def test_methods(self):
        def describe(schemas):
            method = {"name": "m", "params": [{"name": "p", "schema": schemas[0]}], "result": {"schema": schemas[1]}}
            return declarations.openrpc({"components": {"errors": {}}, "methods": [method]})

        optional = {"properties": {"a": {"enum": [1, 2]}}}
        required = optional | {"required": ["a"]}
        wider = {"properties": {"a": {"enum": [1, 2, 3]}, "new": required}}
        narrower = {"properties": {"a": {"enum": [1]}}}
        failing = [(required, required), (optional, optional), (narrower, required), ({}, required)]
        self.compare(describe, (optional, required), [(wider, required)], failing)
        self.compare(describe, (required, optional), [(optional, required)], [(required, {})])
        bounded = {"minItems": 1, "maxItems": 10}
        looser = [(bounded | change, {}) for change in ({"minItems": 0}, {"maxItems": 20})]
        stricter = [(bounded | change, {}) for change in ({"minItems": 2}, {"maxItems": 9}, {"maxLength": 20})]
        self.compare(describe, (bounded, {}), looser, stricter)

    def test_python(self):
        self.compare(
            lambda function: declarations.python_function("f", function),
            lambda a, b=1: 0,
            passing=[lambda a, b=1, c=2: 0, lambda a=0, b=1: 0],
            failing=[lambda a: 0, lambda a, b=2: 0, lambda a, c=2, b=1: 0, lambda a, b=1, *, c: 0, lambda x, b=1: 0],
        )

    def test_swift_functions(self):
        old = "M f: func f(_: (A, B) -> C, size: Int = 1 << 20) -> D"
        for before, after, is_callable in [
            ("size", 'new: String = ",)", size', True),
            ("-> C", "-> C = g", True),
            ("size", "new: Int, size", False),
            ("size", "count", False),
            (" = 1 << 20", "", False),
            ("Int", "UInt", False),
            ("-> D", "async -> D", False),
        ]:
            self.assertEqual(bool(swift_names.still_callable({old}, {old.replace(before, after)})), is_callable, after)
        self.assertFalse(swift_names.extends("M E.a: case a(Int, b: Int = 0)", "M E.a: case a(Int)"))

    def test_swift_properties(self):
        def describe(text):
            symbol = {"identifier": {"precise": text}, "kind": {"identifier": "swift.property"}}
            symbol |= {"pathComponents": ["T", "a"], "declarationFragments": [{"kind": "text", "spelling": text}]}
            return swift_names.graph_facts("M", {"symbols": [symbol], "relationships": []})

        self.compare(describe, "let a: Int", ["var a: Int { get }", "var a: Int"], ["let a: Int?"])
        self.compare(describe, "var a: Int", ["var a: Int { get set }"], ["let a: Int", "var a: Int { get }"])
