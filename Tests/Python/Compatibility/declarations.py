"""Facts about the declared interfaces: the OpenRPC document, the command line and the Python package."""

import dataclasses
import inspect
import json

from .facts import REQUIRES

BOUNDS = ("minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems", "pattern")


def openrpc(document):
    def resolve(node):
        if "$ref" not in node:
            return node
        *_, section, name = node["$ref"].split("/")
        return document["components"][section][name]

    def schema(path, node, is_input):
        node = resolve(node)
        yield path
        types = node.get("type", [])
        yield from (f"{path} may be of type {name}" for name in ([types] if isinstance(types, str) else types))
        yield from (f"{path} may be {json.dumps(value)}" for value in node.get("enum", ()))
        for name in node.get("required", ()):
            yield path + (REQUIRES if is_input else " always has ") + name
        if is_input:
            yield from (f"{path}{REQUIRES}{bound} {node[bound]}" for bound in BOUNDS if bound in node)
        for name, member in node.get("properties", {}).items():
            yield from schema(f"{path}.{name}", member, is_input)
        if "items" in node:
            yield from schema(f"{path}[]", node["items"], is_input)
        for part in node.get("allOf", []) + node.get("anyOf", []) + node.get("oneOf", []):
            yield from schema(path, part, is_input)

    for name, error in document["components"]["errors"].items():
        yield f"error {name} has code {error['code']}"
    for method in document["methods"]:
        name = method["name"]
        yield name
        for index, parameter in enumerate(method["params"]):
            yield f"{name} takes {parameter['name']} at position {index}"
            if parameter.get("required"):
                yield name + REQUIRES + parameter["name"]
            yield from schema(f"{name} {parameter['name']}", parameter["schema"], is_input=True)
        yield from schema(f"{name} result", method["result"]["schema"], is_input=False)


def command_line(command, parent=""):
    """Reads a command of swift-argument-parser's --experimental-dump-help."""
    for spelling in [command["commandName"], *command.get("aliases", ())]:
        path, position = f"{parent} {spelling}".strip(), 0
        yield path
        for argument in command.get("arguments", ()):
            names = [("--" if name["kind"] == "long" else "-") + name["name"] for name in argument.get("names", ())]
            position += not names
            names = names or [f"argument {position}"]
            if not argument["isOptional"]:
                yield path + REQUIRES + max(names, key=len)
            for name in names:
                yield f"{path} {name} ({argument['kind']})"
                yield from (f"{path} {name} may be {value}" for value in argument.get("allValues", ()))
                if argument["isRepeating"]:
                    yield f"{path} {name} may be repeated"
        for subcommand in command.get("subcommands", ()):
            yield from command_line(subcommand, path)


def python_function(path, function):
    yield path
    is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
    yield f"{path} is {'async' if is_async else 'blocking'}"
    for index, (name, parameter) in enumerate(inspect.signature(function).parameters.items()):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"{path} takes {parameter.kind.description} arguments"
            continue
        if parameter.kind != parameter.KEYWORD_ONLY:
            yield f"{path} takes {name} at position {index}"
        if parameter.kind != parameter.POSITIONAL_ONLY:
            yield f"{path} takes {name} by name"
        if parameter.default is parameter.empty:
            yield path + REQUIRES + name
        elif inspect.isfunction(parameter.default):
            # Its repr has an address.
            yield f"{path} defaults {name} to a function"
        else:
            yield f"{path} defaults {name} to {parameter.default!r}"


def python_class(path, cls):
    yield from (f"{path} is a {base.__name__}" for base in cls.__mro__[1:] if not base.__name__.startswith("_"))
    if dataclasses.is_dataclass(cls):
        yield from (f"{path}.{field.name}" for field in dataclasses.fields(cls) if not field.name.startswith("_"))
    protocols = ("__init__", "__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__len__")
    for name, member in inspect.getmembers(cls):
        if name in protocols or not name.startswith("_"):
            if inspect.isfunction(member) or inspect.ismethod(member):
                yield from python_function(f"{path}.{name}", member)
            elif not hasattr(Exception, name):
                yield f"{path}.{name}"


def python_package(package):
    for name in package.__all__:
        member = getattr(package, name)
        yield name
        if inspect.isclass(member):
            yield from python_class(name, member)
        elif inspect.isfunction(member):
            yield from python_function(name, member)
