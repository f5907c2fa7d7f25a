"""An interface is described as a set of facts, one line each, so that an addition never changes an existing line."""

import json

REQUIRES = " requires "
TYPES = {dict: "an object", list: "an array", str: "a string", bool: "a boolean", int: "a number", float: "a number"}


def breaks(recorded, current):
    """Returns the recorded facts that no longer hold, and the new requirements of things that existed before."""
    lost = [f"no longer true: {fact}" for fact in recorded - current if REQUIRES not in fact]
    added = [f"new requirement: {fact}" for fact in current - recorded if fact.partition(REQUIRES)[0] in recorded]
    return sorted(lost + added)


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
