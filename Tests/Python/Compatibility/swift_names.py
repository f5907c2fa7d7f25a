"""Facts about the public Swift declarations, from the symbol graphs of the built modules.

A fact names the module that a program imports, so a declaration may move to any module that this one re-exports.
"""

import collections
import itertools
import json
import re
import subprocess
import tempfile
from pathlib import Path

from .facts import REQUIRES

# Not products, but no program can use SupervisorClient without them.
CLIENT_MODULES = ["EventLoop", "JSONRPC", "TLS"]
INVISIBLE_TO_CALLERS = re.compile(
    r"(@discardableResult|@frozen|\bfinal|\bconvenience|\bindirect|\bnonisolated\(nonsending\)) "
)


def collect(build, source):
    products = re.findall(r'\.library\(\s*name: "(\w+)"', (source / "Package.swift").read_text())
    description = json.loads((build / "description.json").read_text())
    commands = {command["moduleName"]: command for command in description["swiftCommands"].values()}
    # Since 0.5.0, the product Configuration has an empty C module of that name. It never had public declarations.
    for module in [name for name in products if name != "Configuration" or name in commands] + CLIENT_MODULES:
        compiler = commands[module]
        pairs = itertools.pairwise(compiler["otherArguments"])
        flags = [word for pair in pairs if pair[0] in ("-Xcc", "-target") for word in pair]
        with tempfile.TemporaryDirectory() as output:
            subprocess.run(
                [Path(compiler["executable"]).resolve().with_name("swift-symbolgraph-extract"), *flags]
                + ["-module-name", module, "-I", build / "Modules", "-module-cache-path", build / "ModuleCache"]
                + ["-output-dir", output, "-experimental-allowed-reexported-modules=" + ",".join(commands)]
                + ["-skip-synthesized-members", "-skip-inherited-docs"],
                check=True,
            )
            for graph in Path(output).iterdir():
                yield from graph_facts(module, json.loads(graph.read_text()))


def graph_facts(module, graph):
    paths = {symbol["identifier"]["precise"]: ".".join(symbol["pathComponents"]) for symbol in graph["symbols"]}
    for symbol in graph["symbols"]:
        path = f"{module} {'.'.join(symbol['pathComponents']).partition('(')[0]}"
        fragments = [part["spelling"] for part in symbol["declarationFragments"] if part["kind"] != "internalParam"]
        if symbol["kind"]["identifier"] == "swift.func.op":
            fragments = [re.sub(r"(\(|, )\w*:", r"\1_:", "".join(fragments))]
        text = INVISIBLE_TO_CALLERS.sub("", "".join(fragments)).replace(" :", ":")
        if symbol["kind"]["identifier"] == "swift.protocol":
            yield path
        if "nonisolated " in text:
            yield f"{path} is nonisolated"
        if re.search(r"\bvar ", text) and ("{" not in text or "set }" in text):
            yield f"{path} is settable"
        text = re.sub(r"nonisolated | \{ get( set)? \}", "", text)
        yield f"{path}: " + " ".join(re.sub(r"\blet ", "var ", text).split())
    defaults = {link["target"] for link in graph["relationships"] if link["kind"] == "defaultImplementationOf"}
    for link in graph["relationships"]:
        source = paths.get(link["source"])
        target = paths.get(link["target"]) or link.get("targetFallback", "").partition(".")[2]
        # The compiler infers these protocols, and its versions differ in which it lists.
        is_inferred = target in ("Copyable", "Escapable", "BitwiseCopyable", "SendableMetatype")
        if source and link["kind"] == "conformsTo" and not is_inferred:
            yield f"{module} {source} conforms to {target}"
        if link["kind"] == "requirementOf" and link["source"] not in defaults:
            yield f"{module} {target}{REQUIRES}{source}"


def split(declaration):
    """Returns the text around a function's parameter list, and the parameters."""
    head, _, rest = declaration.partition("(")
    parameters, depth, start = [], 0, 0
    for token in re.finditer(r'"(?:\\.|[^"\\])*"|->| << |[][(){}<>,]', rest):
        if depth == 0 and token[0] in (",", ")"):
            parameters.append(rest[start : token.start()].strip())
            start = token.end()
            if token[0] == ")":
                break
        depth += (token[0] in "([{<") - (token[0] in ")]}>")
    return (head, rest[start:]), list(filter(None, parameters))


def extends(current, recorded):
    """Whether a function differs from the recorded one only by parameters that have defaults."""
    (frame, parameters), (old_frame, remaining) = split(current), split(recorded)
    # A pattern must list all associated values of an enum case.
    if frame != old_frame or ": case " in recorded:
        return False
    for parameter in parameters:
        if remaining and remaining[0] in (parameter, parameter.partition(" = ")[0]):
            remaining.pop(0)
        elif " = " not in parameter:
            return False
    return not remaining


def still_callable(recorded, current):
    overloads = collections.defaultdict(list)
    for fact in current:
        overloads[fact.partition("(")[0]].append(fact)
    missing = recorded - current
    protocols = set(map(unordered, current))
    extended = {old for old in missing if any(extends(new, old) for new in overloads[old.partition("(")[0]])}
    return extended | {old for old in missing if unordered(old) in protocols}


def unordered(fact):
    """The compiler lists the protocols that one inherits by module name, so their order changes when one moves."""
    match = re.fullmatch(r"(.*: protocol \w+: )([\w, ]+)", fact)
    return match[1] + ", ".join(sorted(match[2].split(", "))) if match else fact


def new_cases(recorded, added):
    """Returns the added cases of recorded enums. Each breaks the exhaustive `switch` statements of other packages."""
    enums = {match[1] for fact in recorded if (match := re.match(r"(\w+ \S+): (@\S+ )*enum ", fact))}
    cases = (re.match(r"(\w+ \S+)\.\S+: (@\S+ )*case .*", fact) for fact in added)
    return sorted(f"new enum case: {case[0]}" for case in cases if case and case[1] in enums)
