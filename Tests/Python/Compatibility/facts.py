"""An interface is described as a set of facts, one line each, so that an addition never changes an existing line."""

import json
import re

REQUIRES = " requires "
BOUND = re.compile(r"(.* requires (max|min)(?:imum|Length|Items) )(-?[\d.]+)")
TYPES = {dict: "an object", list: "an array", str: "a string", bool: "a boolean", int: "a number", float: "a number"}


def breaks(recorded, current):
    """Returns the recorded facts that no longer hold, and the new requirements of things that existed before."""
    lost = [f"no longer true: {fact}" for fact in recorded - current if REQUIRES not in fact]
    added = [fact for fact in current - recorded if fact.partition(REQUIRES)[0] in recorded]
    return sorted(lost + [f"new requirement: {fact}" for fact in added if not is_looser(fact, recorded)])


def is_looser(fact, recorded):
    """Whether the fact is a bound that admits everything that a recorded bound on the same value did."""
    if not (bound := BOUND.fullmatch(fact)):
        return False
    subject, side, new = bound.groups()
    old = [float(line.removeprefix(subject)) for line in recorded if line.startswith(subject)]
    return any(limit <= float(new) if side == "max" else limit >= float(new) for limit in old)


def shape(path, value):
    """Yields the fields and types of a JSON value."""
    yield path
    if value is not None:
        yield f"{path} is {TYPES[type(value)]}"
    if isinstance(value, dict):
        for name, member in value.items():
            yield from shape(f"{path}.{name}", member)
    elif isinstance(value, list):
        for element in value:
            yield from shape(f"{path}[]", element)


def values(path, value, without=()):
    """Yields the contents of a JSON value, leaving out the named fields."""
    if isinstance(value, dict):
        for name in value.keys() - set(without):
            yield from values(f"{path}.{name}", value[name], without)
    elif isinstance(value, list):
        yield f"{path} has length {len(value)}"
        for index, element in enumerate(value):
            yield from values(f"{path}[{index}]", element, without)
    elif isinstance(value, float) and value.is_integer():
        yield f"{path} = {int(value)}"
    else:
        yield f"{path} = {json.dumps(value)}"
